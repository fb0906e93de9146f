"""Each source of the agent against one truth, measured by the reporters' rules."""

import json
from types import SimpleNamespace

import httpx
import pytest

from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.telemetry.figures import floor_totals, total
from rackstream.domain.telemetry.rules import RULES
from rackstream.oracle.agent.sources.amd import parse_amd
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.exporter import ExporterMeter
from rackstream.oracle.agent.sources.live import LiveSource
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from rackstream.oracle.agent.sources.posts import PostedGpu
from rackstream.oracle.agent.sources.prometheus import MAX_AGE_SECONDS, PrometheusMeter
from rackstream.oracle.agent.sources.push import PushSource
from rackstream.oracle.recordings.prometheus import Prometheus
from tests.integration.measuring import exporters
from tests.integration.measuring.truth import IS_LONG, Metrics, Truth, seeds, unix
from tests.support.measuring.prometheus import backfill, line, prometheus
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn, lost

INTERVAL_MS = 60_000


@pytest.fixture(params=seeds(short=1, long=2))
def truth(request):
    return Truth(request.param, hours=24 if IS_LONG else 2)


@pytest.fixture
def clock():
    return SimpleNamespace(second=0)


async def run_agent(truth, meter, clock, before_reading=None, delay=0):
    """Run the agent's source. `delay` is the seconds by which the meter lags."""
    return await measure(truth, LiveSource(meter, INTERVAL_MS), clock, before_reading, delay)


async def measure(truth, source, clock, before_reading, delay=0):
    samples = {}
    through_ms = 0
    for second in range(truth.seconds):
        clock.second = second
        if before_reading:
            await before_reading(second)
        try:
            collected = await source.collect(unix(second) * 1_000)
        except SourceUnavailable:
            continue
        if collected:
            for sample in collected.samples:
                assert through_ms <= sample.at_ms <= collected.through_ms
                own = samples.setdefault(sample.gpu, [])
                assert not own or own[-1].at_ms < sample.at_ms
                own.append(sample)
            through_ms = collected.through_ms
    await source.close()
    service = SimpleNamespace(from_ms=0, until_ms=2**60, sample_interval_ms=INTERVAL_MS)
    period_ms = [unix(second + delay) * 1_000 for second in (truth.period.start, truth.period.stop)]
    sums = (RULES[max(RULES)].measure_gpu(service, own, *period_ms) for own in samples.values())
    return Metrics.of(floor_totals(total(sums), 700))


async def test_push__random_history__matches_the_true_metrics(truth, clock, tmp_path):
    truth.without_fault_codes()
    gpus = {gpu.uuid: PostedGpu(1, None, 700) for gpu in truth.gpus}
    source = PushSource(gpus, INTERVAL_MS, stored_ms=lambda: 0, folder=tmp_path, is_billable=False)
    post_seconds = set(map(int, truth.scrapes()))

    async def post(second):
        if second not in post_seconds:
            return
        readings = [
            {
                "gpu": gpu.uuid,
                "up": bool(gpu.is_up[second]),
                "utilisation": gpu.percent[second] / 100,
                "watts": int(gpu.watts[second]),
            }
            for gpu in truth.gpus
        ]
        source.accept(json.dumps(readings).encode(), unix(second) * 1_000)

    measured = await measure(truth, source, clock, before_reading=post)
    truth.check(measured, post_seconds)


async def test_nvml__random_history__matches_the_true_metrics(truth, clock):
    nvml = NvmlStandIn(*(Gpu(gpu.uuid) for gpu in truth.gpus))

    async def update_devices(second):
        for gpu, device in zip(truth.gpus, nvml.gpus, strict=True):
            device.busy_percent = int(gpu.percent[second]) if gpu.answers[second] else lost()
            device.energy_mj = int(gpu.energy_mj[second])
            if gpu.xid[second] and not gpu.xid[second - 1]:
                nvml.xids.append((device, gpu.xid[second]))

    meter = NvmlMeter(nvml, deadline_seconds=60)
    # Each reading goes through threads, so reading every second would take minutes.
    meter.poll_ms = 10_000

    measured = await run_agent(truth, meter, clock, before_reading=update_devices)
    truth.check(measured)


@pytest.mark.parametrize(
    ("exporter", "parse"), [(exporters.dcgm, parse_dcgm), (exporters.amd, parse_amd)]
)
async def test_exporter__random_history__matches_the_true_metrics(truth, clock, exporter, parse):
    if exporter is exporters.amd:
        truth.without_fault_codes()

    def answer(_):
        # The exporter fails now and then.
        if clock.second % 130 == 0:
            return httpx.Response(503)
        metrics = (metric for gpu in truth.gpus for metric in exporter(gpu, clock.second))
        return httpx.Response(200, text="".join(line(*metric, 0) for metric in metrics))

    client = httpx.AsyncClient(transport=httpx.MockTransport(answer))
    meter = ExporterMeter(["http://127.0.0.1/metrics"], parse, client)

    measured = await run_agent(truth, meter, clock)
    truth.check(measured)


@pytest.mark.parametrize("replicas", ["a", "ab"] if IS_LONG else ["ab"])
async def test_prometheus__random_history__matches_the_true_metrics(
    truth, clock, replicas, tmp_path
):
    class InThePast(Prometheus):
        def request(self, endpoint, **parameters):
            return super().request(endpoint, time=unix(clock.second), **parameters)

    lines = []
    for replica in replicas:
        scrapes = truth.scrapes()
        lines += exporters.scraped(truth, exporters.dcgm, scrapes, prometheus_replica=replica)
    backfill(tmp_path, lines)

    with prometheus(tmp_path) as url:
        meter = PrometheusMeter(InThePast(url))
        measured = await run_agent(truth, meter, clock, delay=MAX_AGE_SECONDS)
        truth.check(measured, scrapes)
