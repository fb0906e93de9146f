"""Slow and silent monitoring, on an event loop whose clock skips every wait."""

import asyncio
from collections import defaultdict
from contextlib import suppress
from selectors import DefaultSelector
from types import SimpleNamespace

import httpx
import pytest

from rackstream.base.settings import AgentSettings
from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.telemetry.figures import measure_gpu
from rackstream.kit.service.preflight.findings import Verdict
from rackstream.oracle.agent.gpu_check import check_gpus
from rackstream.oracle.agent.meters import deadline_of
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.exporter import ExporterMeter
from rackstream.oracle.agent.sources.live import LiveSource
from rackstream.oracle.agent.sources.nvml import NvmlMeter

SETTINGS = AgentSettings.model_construct(source="dcgm")
WATTS = 500
NEVER = 10**6


class SkippingSelector(DefaultSelector):
    now = 0.0

    def select(self, timeout=None):
        self.now += timeout
        return super().select(0)


def run(coroutine):
    selector = SkippingSelector()
    loop = asyncio.SelectorEventLoop(selector)
    loop.time = lambda: selector.now
    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        return runner.run(coroutine)


def now():
    return asyncio.get_running_loop().time()


def exporters(deadline_seconds, **delays):
    """One exporter per GPU, without an energy counter. A function gives each answer's delay."""

    async def answer(request):
        gpu = request.url.host
        await asyncio.sleep(delays[gpu]())
        values = {"GPU_UTIL": 60, "POWER_USAGE": WATTS}
        lines = (f'DCGM_FI_DEV_{name}{{UUID="{gpu}"}} {value}\n' for name, value in values.items())
        return httpx.Response(200, text="".join(lines))

    async def resolve(_):
        return ["127.0.0.1"]

    client = httpx.AsyncClient(transport=httpx.MockTransport(answer))
    urls = [f"http://{gpu}/metrics" for gpu in delays]
    return ExporterMeter(urls, parse_dcgm, client, resolve, deadline_seconds=deadline_seconds)


async def samples_of(meter):
    """Sample for eight minutes."""
    source = LiveSource(meter, 60_000)
    samples = defaultdict(list)
    while now() < 480:
        with suppress(SourceUnavailable):
            collected = await source.collect(int(now() * 1_000))
            for sample in collected.samples if collected else ():
                samples[source.name_of(sample.gpu)].append(sample)
        await asyncio.sleep(0.5)
    await source.close()
    return samples


def seconds_up(samples):
    """The uptime in the 300 seconds from second 120."""
    gpu = SimpleNamespace(from_ms=0, until_ms=10**9, sample_interval_ms=60_000)
    return measure_gpu(gpu, samples, 120_000, 420_000).available_ms / 1_000


def mean_watts(samples):
    return (samples[-1].energy_mj - samples[0].energy_mj) / (samples[-1].at_ms - samples[0].at_ms)


@pytest.mark.parametrize(
    ("source", "interval_ms", "seconds"),
    [("nvml", 60_000, 20), ("nvml", 1_000, 3), ("amd", 9_000, 5), ("prometheus", 60_000, 25)],
)
def test_deadline_of__any_source__is_a_third_of_the_interval_or_its_minimum(
    source, interval_ms, seconds
):
    settings = AgentSettings.model_construct(source=source, sample_interval_ms=interval_ms)
    assert deadline_of(settings) == seconds


@pytest.mark.parametrize("poll_ms", [ExporterMeter.poll_ms, NvmlMeter.poll_ms])
@pytest.mark.parametrize("delay", [6, 19])
def test_collect__slow_readings__keep_their_uptime_and_energy(delay, poll_ms):
    meter = exporters(deadline_of(SETTINGS), slow=lambda: delay)
    meter.poll_ms = poll_ms

    samples = run(samples_of(meter))

    assert seconds_up(samples["slow"]) == 300
    assert mean_watts(samples["slow"]) == WATTS


@pytest.mark.parametrize(
    ("poll_ms", "silent_from"),
    [(ExporterMeter.poll_ms, 170), (ExporterMeter.poll_ms, 180), (NvmlMeter.poll_ms, 179)],
)
def test_collect__one_gpu_falls_silent__costs_the_others_nothing(poll_ms, silent_from):
    meter = exporters(
        deadline_of(SETTINGS), healthy=lambda: 0, silent=lambda: NEVER * (now() >= silent_from)
    )
    meter.poll_ms = poll_ms

    samples = run(samples_of(meter))

    assert seconds_up(samples["healthy"]) == 300
    assert mean_watts(samples["healthy"]) == WATTS
    assert seconds_up(samples["silent"]) == pytest.approx(silent_from - 120, abs=0.01)


@pytest.mark.parametrize(
    ("delays", "first_line", "too_slow"),
    [
        ([30, 25], "1 read", ["a reading took 25.0 s, but the agent waits only 20 s"]),
        ([30, 6], "1 read", []),
        ([NEVER], "did not answer within 60 s", []),
    ],
)
def test_check_gpus__slow_readings__are_compared_with_the_agents_deadline(
    tmp_path, delays, first_line, too_slow
):
    meter = exporters(60, slow=iter(delays).__next__)

    _, findings = run(check_gpus(meter, SETTINGS.model_copy(update={"data_dir": tmp_path})))

    assert first_line in findings[0].text
    notes = [finding for finding in findings if finding.subject == "speed"]
    assert [note.text.partition(". Slower")[0] for note in notes] == too_slow
    assert all(note.verdict is not Verdict.BAD for note in notes)
