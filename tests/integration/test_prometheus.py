"""The backtest, `init` and the agent's meter against a real Prometheus.

The month has eight GPUs at 60 % and 450 W. Each day every GPU gets a new pod, whose series overlaps
the old one's. The monitoring is down for three hours, and single GPUs have their own faults.
"""

import json
import time

import httpx
import pytest
from ape import chain

import rackstream
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import parse_utc
from rackstream.host.machine import config
from rackstream.oracle.agent.sources.prometheus import PrometheusMeter
from rackstream.oracle.recordings.gpu_metrics import BUSY, ENERGY, ENGINE, POWER, XID
from rackstream.oracle.recordings.prometheus import Prometheus
from rackstream.simulate.backtesting import tokens
from tests.support.cli.hosting import run
from tests.support.measuring.prometheus import backfill, cluster_file, line, prometheus

HOUR = 3_600
DAY = 24 * HOUR
START = parse_utc("2026-11-01")
UNTIL = "2026-12-01"
OWN_SELECTOR = 'cluster="a"'

MONITORING_GAP = range(10 * DAY, 10 * DAY + 3 * HOUR)
DEAD = range(20 * DAY, 22 * DAY)
FAULTY = range(5 * DAY, 5 * DAY + 6 * HOUR)
UP_HOURS = 8 * (720 - 3) - 48 - 6


def month():
    for second in range(-600 + 17, 30 * DAY, 300):
        if second in MONITORING_GAP:
            continue
        at = START + second
        yield line(BUSY, {"UUID": "GPU-other", "cluster": "b"}, 100, at)
        if second >= 28 * DAY:
            yield line(BUSY, {"UUID": "GPU-late", "cluster": "late"}, 100, at)
        since_restart = (second + 900) % (7 * DAY) + 283
        yield line(tokens.INPUT, {"cluster": "a"}, 10_000 * since_restart, at)
        yield line(tokens.OUTPUT, {"cluster": "a"}, 1_000 * since_restart, at)
        for gpu in range(8):
            if gpu == 0 and second in DEAD:
                continue
            for pod in {second // DAY, (second - 600) // DAY}:
                labels = {"UUID": f"GPU-{gpu}", "cluster": "a", "pod": f"job-{pod}"}
                if gpu == 1:
                    for instance, profile in ((1, "3g.40gb"), (2, "3g.40gb")):
                        yield line(
                            ENGINE,
                            labels | {"GPU_I_ID": instance, "GPU_I_PROFILE": profile},
                            0.7,
                            at,
                        )
                else:
                    yield line(BUSY, labels, 60, at)
                if gpu == 2:
                    yield line(POWER, labels, 450, at)
                elif gpu == 3 and second >= FAULTY.stop:
                    # The reset ends its fault.
                    yield line(ENERGY, labels, 450_000 * (second - FAULTY.stop + 283), at)
                else:
                    yield line(ENERGY, labels, 450_000 * since_restart, at)
                if gpu == 3:
                    yield line(XID, labels, 79 if second in FAULTY else 0, at)


@pytest.fixture(scope="module")
def month_url(tmp_path_factory):
    folder = tmp_path_factory.mktemp("month")
    backfill(folder, month())
    # A day has more samples than this, so the backtest must ask for less at once.
    with prometheus(folder, flags=["--query.max-samples=4000"]) as url:
        yield url


def test_backtest__month_with_pods_outages_and_resets__has_the_known_figures(month_url, tmp_path):
    """Eight GPUs run at 60% and 450 W, so an hour earns $1.26. Monitoring is down for 3 hours,
    GPU-0 is missing for 48 more, and GPU-3 is faulty for 6."""
    file = cluster_file(tmp_path, gpus=8)
    picture = tmp_path / "month.png"

    done = run(
        f"backtest {file} --prometheus {month_url} --days 30 --until {UNTIL}"
        f" --selector '{OWN_SELECTOR}' --rent 2.10 --picture {picture} --json"
    )

    result, _ = json.JSONDecoder().raw_decode(done.output.lstrip())
    assert result["contractedGpuSeconds"] == 8 * 720 * HOUR
    assert result["availableGpuSeconds"] == UP_HOURS * HOUR
    assert result["busyGpuSeconds"] == UP_HOURS * HOUR * 6 // 10
    assert int(result["incomeUsd6"]) == UP_HOURS * 1_260_000
    # The faulty GPU draws power too. The steps beside a gap are lost or modelled.
    assert result["energyWh"] == pytest.approx((UP_HOURS + 6) * 450, abs=400)
    assert result["sharedGaps"] == [
        {"start": START + MONITORING_GAP.start, "end": START + MONITORING_GAP.stop}
    ]
    assert "3 hours from 2026-11-11 00:00" in result["warnings"][0]
    causes = {gpu["gpu"]: gpu["secondsByCause"] for gpu in result["downtime"][:2]}
    assert causes == {
        "GPU-0": {"no data": (3 + 48) * HOUR},
        "GPU-3": {"XID 79": 6 * HOUR, "no data": 3 * HOUR},
    }
    assert picture.read_bytes().startswith(b"\x89PNG")


def test_backtest__at_token_prices__counts_across_restarts_and_gaps(month_url, tmp_path):
    """The cluster serves 10,000 input and 1,000 output tokens per second."""
    result = rackstream.backtest(
        cluster_file(tmp_path, gpus=8),
        prometheus=month_url,
        until=UNTIL,
        selector=OWN_SELECTOR,
        input_price="0.20",
        output_price=1,
    )

    assert result.income_usd6 == 30 * DAY * (10_000 * 0.20 + 1_000 * 1)


def test_backtest__of_a_saved_answer__agrees_with_the_server(month_url, tmp_path):
    """Eight GPUs are 60% busy, which earns $1.20 per hour each at the default rent."""
    query = {"query": f'{{__name__=~"{BUSY}|{ENGINE}",{OWN_SELECTOR}}}', "step": 300}
    query |= {"start": START + 20, "end": START + DAY}
    trace = tmp_path / "month.json"
    trace.write_bytes(httpx.get(f"{month_url}/api/v1/query_range", params=query).content)
    file = cluster_file(tmp_path, gpus=8)

    saved = rackstream.backtest(file, trace=trace)
    served = rackstream.backtest(
        file, prometheus=month_url, days=1, until="2026-11-02", selector=OWN_SELECTOR
    )

    assert saved.income_usd6 == served.income_usd6 == 8 * 24 * 1_200_000
    assert "Energy is modelled" in str(saved)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({}, "10 GPUs were up .* has 8"),
        ({"selector": 'cluster="c"'}, "has no GPU utilisation data.*DCGM_FI_DEV_GPU_UTIL"),
        ({"selector": "cluster=a"}, "labels in quotes"),
        ({"selector": 'cluster=~"("'}, "says: .*regexp"),
    ],
)
def test_backtest__wrong_choice_of_gpus__is_refused(month_url, tmp_path, options, words):
    with pytest.raises(RackstreamError, match=words):
        rackstream.backtest(
            cluster_file(tmp_path, gpus=8), prometheus=month_url, until=UNTIL, days=1, **options
        )


def test_backtest__longer_than_the_data__leaves_out_the_time_before_it(month_url, tmp_path):
    """The data has eight GPUs, and begins on 1 November."""
    result = rackstream.backtest(
        cluster_file(tmp_path, gpus=9),
        prometheus=month_url,
        days=3,
        until="2026-11-02",
        selector=OWN_SELECTOR,
    )

    assert "at most 8 were up" in result.warnings[0]
    assert "no data before 2026-11-01 00:00" in result.warnings[1]
    assert result.start == START
    assert result.available_gpu_seconds == 8 * DAY


def test_backtest__gpus_begin_later_than_other_series__names_the_days_that_fit(month_url, tmp_path):
    """The GPU of the cluster "late" has data only for the last two days."""
    result = rackstream.backtest(
        cluster_file(tmp_path, gpus=1),
        prometheus=month_url,
        days=4,
        until=UNTIL,
        selector='cluster="late"',
    )

    assert result.contracted_gpu_seconds == 2 * result.available_gpu_seconds
    assert "Use days 2" in result.warnings[1]


@pytest.fixture
def live_url(tmp_path):
    """A fleet that is scraped now and for the next ten minutes, except for one dead exporter."""
    now = int(time.time())
    own = {"cluster": "a", "modelName": "NVIDIA L40S"}
    lines = [
        line(BUSY, own | {"UUID": "GPU-dead"}, 99, now - 120),
        line(BUSY, own | {"UUID": "GPU-a", "pod": "old"}, 99, now - 15),
    ]
    for at in range(now - 10, now + 600, 10):
        lines.append(line(BUSY, own | {"UUID": "GPU-a", "pod": "new"}, 20, at))
        lines.append(line(BUSY, {"UUID": "GPU-b", "cluster": "b"}, 30, at))
    backfill(tmp_path, lines)
    with prometheus(tmp_path) as url:
        yield url


async def test_read__dead_exporter_and_old_pod__do_not_count(live_url):
    """GPU-a is at 20% and GPU-b at 30%. GPU-a's old pod and a dead exporter last showed 99%."""
    meter = PrometheusMeter(Prometheus(live_url))
    readings = await meter.read()
    await meter.close()

    assert {gpu.uuid: gpu.busy_bps for gpu in readings.gpus} == {"GPU-a": 2_000, "GPU-b": 3_000}


def test_init__with_a_selector_then_another__keeps_the_first_gpus(
    live_url, tmp_path, monkeypatch, accounts
):
    """Cluster "a" has one running L40S, GPU-a. Cluster "b" has GPU-b."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    path = tmp_path / "rackstream.toml"
    source = f"--prometheus {live_url} --selector '{OWN_SELECTOR}'"
    run(f"init --rpc-url {chain.provider.http_uri} --account TEST::0 {source}")
    assert config.read(path).cluster.spec["gpuMaxPowerWatts"] == 350  # of an L40S
    assert run("apply").exit_code == 0

    # The file's selector changes from cluster "a" to cluster "b".
    path.write_text(path.read_text().replace(r"\"a\"", r"\"b\""))

    grown = run("apply --find-gpus")

    assert "gpuCount: 1 → 2" in grown.output
    assert {gpu.uuid for gpu in config.read(path).gpus} == {"GPU-a", "GPU-b"}
