"""The backtest with the servers, collectors and exporters that real fleets have."""

import httpx
import pytest

import rackstream
from rackstream.domain.errors import SourceUnavailable
from rackstream.oracle.agent.sources.prometheus import PrometheusMeter
from rackstream.oracle.recordings.gpu_metrics import BUSY, BUSY_RATIO
from rackstream.oracle.recordings.prometheus import Prometheus, QueryTooLarge
from tests.support.measuring.fake_prometheus import REFUSED_PATTERN, FakePrometheus
from tests.support.measuring.prometheus import cluster_file

UNTIL = "2025-03-03"
LAST_NOON = 1_740_916_800
"""Twelve hours before UNTIL."""


@pytest.fixture
def server():
    return FakePrometheus()


@pytest.fixture
def backtest(server, tmp_path, monkeypatch):
    """Backtests two GPUs."""
    source = {"prometheus": server.serve(monkeypatch), "days": 1, "until": UNTIL}
    return lambda **options: rackstream.backtest(cluster_file(tmp_path, 2), **source | options)


def busy_percent(result):
    return 100 * result.busy_gpu_seconds / result.contracted_gpu_seconds


def test_backtest__a_server_that_takes_only_exact_names__gives_the_same_result(server, backtest):
    server.add(BUSY, 80, UUID="a")
    server.add("amd_gpu_gfx_activity", 20, serial_number="b")
    server.add("DCGM_FI_DEV_POWER_USAGE", 400, UUID="a")
    server.add("DCGM_FI_DEV_POWER_USAGE_INSTANT", 9, UUID="a")
    server.add("vllm_prompt_tokens_total", lambda at: 100 * at)
    server.add("vllm:generation_tokens_total", lambda at: 10 * at)
    by_pattern = backtest(input_price=1, output_price=2)

    server.takes_patterns = False
    by_name = backtest(input_price=1, output_price=2)

    assert by_name.model_dump() == by_pattern.model_dump()
    assert busy_percent(by_name) == 50
    assert by_name.income_usd6 == 86_400 * (100 * 1 + 10 * 2)


def test_series_in__a_large_query_that_the_error_quotes__is_only_too_large():
    error = 'cannot select more than 1000 samples for {__name__=~"a|b"}'

    with pytest.raises(QueryTooLarge):
        Prometheus("http://127.0.0.1").series_in(httpx.Response(422, json={"error": error}))


async def test_read__the_agent_at_a_server_of_exact_names__names_another_source(monkeypatch):
    transport = httpx.MockTransport(lambda _: httpx.Response(400, json=REFUSED_PATTERN))
    monkeypatch.setattr(
        "rackstream.oracle.agent.sources.exporter.AsyncLimitedClient",
        lambda **_: httpx.AsyncClient(transport=transport),
    )

    with pytest.raises(SourceUnavailable, match="--dcgm-url"):
        await PrometheusMeter(Prometheus("http://127.0.0.1")).read()


@pytest.mark.parametrize(
    ("name", "values", "percent"),
    [
        pytest.param(BUSY, (90, 1), 45.5, id="percent"),
        pytest.param(BUSY, (1, 0), 0.5, id="idle percent"),
        pytest.param(BUSY, (89.5, 0.5), 45, id="averaged percent"),
        pytest.param(BUSY, (0.5, 1), 75, id="scaled by a collector"),
        pytest.param(BUSY_RATIO, (0.5, 1), 75, id="ratio"),
        pytest.param(BUSY_RATIO, (1, 0), 50, id="whole ratio"),
        pytest.param(BUSY_RATIO, (90, 1), 45.5, id="DCGM 4.6"),
        pytest.param(BUSY_RATIO, (90, 0.5), 70, id="DCGM 4.6 beside 4.7"),
    ],
)
def test_backtest__utilisation__is_read_in_the_fleets_unit(server, backtest, name, values, percent):
    for uuid, value in zip("ab", values, strict=True):
        server.add(name, value, UUID=uuid)

    assert busy_percent(backtest()) == percent


def test_backtest__both_names__takes_the_older(server, backtest):
    for name in (BUSY, BUSY_RATIO):
        server.add(name, 1, UUID="a")

    assert busy_percent(backtest()) == 0.5


def test_backtest__a_scaled_metric__is_named_as_an_assumption(server, backtest):
    server.add(BUSY, 0.85, UUID="a")

    assert any("1 means fully busy" in text for text in backtest().assumed)


def test_backtest__a_unit_that_shows_too_late__warns(server, backtest):
    for uuid in "ab":
        server.add(BUSY_RATIO, lambda at: 1 if at < LAST_NOON else 90, UUID=uuid)

    assert "wrong unit" in backtest(days=2).warnings[0]
    assert backtest(days=1).warnings == []
