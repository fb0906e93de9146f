"""A GPU's scrapes: how they are fetched, what time they cover, and which faults they show."""

import httpx
import numpy as np
import pytest

from rackstream.domain.telemetry.xids import SLOWED
from rackstream.oracle.agent.sources.faults import FaultWatch
from rackstream.oracle.recordings.gpu_metrics import BUSY, ENERGY, POWER, VITALS, XID
from rackstream.oracle.recordings.prometheus import Prometheus
from rackstream.simulate.backtesting.coverage import coverage_of
from rackstream.simulate.backtesting.gpu_scrapes import GpuScrapes
from rackstream.simulate.backtesting.history import FROZEN
from rackstream.simulate.backtesting.scrapes import ScrapeReader, Scrapes

FAILED_REMAPPINGS = VITALS[1]
CLOCK_EVENTS = VITALS[3]


def test_read__rate_limited_tenant__waits_as_long_as_the_server_asks(monkeypatch):
    pauses = []
    monkeypatch.setattr("rackstream.simulate.backtesting.scrapes.time.sleep", pauses.append)

    def answer(request):
        assert request.headers["X-Scope-OrgID"] == "team"
        if not pauses:
            return httpx.Response(429, headers={"Retry-After": "5"})
        return httpx.Response(200, json={"data": {"result": []}})

    http = httpx.Client(transport=httpx.MockTransport(answer))
    ScrapeReader(http, Prometheus("http://127.0.0.1", tenant="team"), 1).read(range(60_000), BUSY)

    assert pauses == [5]


@pytest.mark.parametrize(
    ("scrape_seconds", "covered_seconds"),
    [
        pytest.param(range(0, 7_200, 600), 7_200, id="rare"),
        pytest.param([*range(0, 600, 15), *range(600, 7_200, 300)], 7_200, id="changed interval"),
        pytest.param(
            [second for second in range(0, 7_200, 60) if second != 600],
            7_200,
            id="one failed scrape",
        ),
        pytest.param(
            [second for second in range(0, 7_200, 30) if second % 120 < 60],
            3_600,
            id="down every other minute",
        ),
    ],
)
def test_coverage_of__scrapes__covers_the_uptime(scrape_seconds, covered_seconds):
    at_ms = 1_000 * np.array(scrape_seconds)

    assert coverage_of(at_ms, [Scrapes({}, at_ms, at_ms)]).cover_ms.sum() == 1_000 * covered_seconds


@pytest.mark.parametrize(
    ("metrics", "codes"),
    [
        pytest.param(
            {XID: [0, 79, 0, 0], ENERGY: [10, 11, 12, 1]},
            [0, 79, 79, 0],
            id="an error is held until the energy counter resets",
        ),
        pytest.param({XID: [0, 79, 0, 0]}, [0, 79, 0, 0], id="not held without a counter"),
        pytest.param({FAILED_REMAPPINGS: [0, 1, 0]}, [0, 64, 0], id="failed remapping is Xid 64"),
        pytest.param({CLOCK_EVENTS: [0x40] * 11}, [0] * 10 + [SLOWED], id="thermal slowdown"),
        pytest.param({ENERGY: [5] * 6 + [6]}, [0] * 5 + [FROZEN, 0], id="frozen exporter"),
        pytest.param({ENERGY: [5] * 7, POWER: [280, 281] * 3 + [280]}, [0] * 7, id="stuck counter"),
    ],
)
@pytest.mark.parametrize("scrape_delay_ms", [0, 700])
def test_codes__unhealthy_gpu__are_those_of_the_agent(metrics, codes, scrape_delay_ms):
    """One scrape per minute. A slowdown counts after ten minutes, a frozen exporter after five."""
    at_ms = 60_000 * np.arange(len(codes))
    gpu = GpuScrapes()
    gpu.add(Scrapes({"__name__": BUSY}, at_ms, np.ones(len(codes))))
    for name, values in metrics.items():
        gpu.add(Scrapes({"__name__": name}, at_ms + scrape_delay_ms, np.array(values, float)))

    assert list(gpu.codes(at_ms, FaultWatch()) + gpu.unreadable_codes(at_ms)) == codes


@pytest.mark.parametrize(
    ("counted_minutes", "watts"),
    [
        pytest.param(np.arange(30), 200, id="working"),
        pytest.param(np.zeros(30), 280, id="stuck"),
        pytest.param(np.arange(30) // 20 * 20, 280, id="catches up"),
    ],
)
def test_used_mj__counter_of_200_watts__counts_unless_it_fails(counted_minutes, watts):
    at_ms = 60_000 * np.arange(30)
    busy = Scrapes({"__name__": BUSY}, at_ms, 50.0 + np.arange(30) % 2)
    gpu = GpuScrapes()
    gpu.add(busy)
    gpu.add(Scrapes({"__name__": POWER}, at_ms, np.full(30, 280.0)))
    gpu.add(Scrapes({"__name__": ENERGY}, at_ms, 1e9 + 200 * 60_000 * counted_minutes))

    used_mj = gpu.used_mj(at_ms, coverage_of(at_ms, [busy]))

    assert list(used_mj[:-1]) == [watts * 60_000] * 29


@pytest.mark.parametrize("values", [[0.01, 0.97], [1, 97]], ids=["DCGM 4.7", "DCGM 4.6"])
def test_busy_bps__newer_name__is_read_in_the_unit_of_its_series(values):
    at_ms = np.array([0, 60_000])
    gpu = GpuScrapes()

    gpu.add(Scrapes({"__name__": "DCGM_FI_DEV_GPU_UTIL_RATIO"}, at_ms, np.array(values)))

    assert list(gpu.busy_bps(at_ms)) == [100, 9_700]
