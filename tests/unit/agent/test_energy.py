"""The energy that reporters bill for a GPU that draws 200 W, whatever its counter shows."""

from types import SimpleNamespace

import pytest

from rackstream.agent.sources.live import LiveSource
from rackstream.agent.sources.meter import Reading, Readings
from rackstream.domain.telemetry.figures import measure_gpu
from tests.unit.agent.test_live import INTERVAL, ScriptedMeter, collect_between

MINUTE_MJ = 200 * INTERVAL
OLD_MJ = 10**12


def healthy(minute):
    return OLD_MJ + minute * MINUTE_MJ


def once(value):
    return lambda minute: value if minute == 5 else healthy(minute)


def shifted(by_mj):
    return lambda minute: healthy(minute) + by_mj * (minute >= 5)


async def sampled(counter, minutes, folder=None):
    """Run an agent for these minutes. The GPU reports Xid 79 once, in minute 2."""

    def show(number):
        minute = minutes[number]
        return Readings((Reading("GPU-a", 0, counter(minute), None, 79 * (minute == 2)),))

    start_ms = minutes.start * INTERVAL
    source = LiveSource(ScriptedMeter(show), INTERVAL, after_ms=start_ms - 1, health_folder=folder)
    found = await collect_between(source, start_ms, minutes.stop * INTERVAL, INTERVAL)
    return [collected.samples[0] for collected in found]


def billed_minutes(samples):
    gpu = SimpleNamespace(from_ms=0, until_ms=3_600_000, sample_interval_ms=INTERVAL)
    return measure_gpu(gpu, samples, 0, 3_600_000).energy_mj / MINUTE_MJ


@pytest.mark.parametrize("restart", [11, 5, 8])
@pytest.mark.parametrize(
    ("counter", "minutes", "xid"),
    [
        pytest.param(healthy, 10, 79, id="healthy"),
        pytest.param(once(healthy(4) - 1), 10, 79, id="1 mJ back"),
        pytest.param(once(healthy(1)), 10, 79, id="an old value"),
        pytest.param(once(0), 10, 79, id="0 once"),
        pytest.param(once(OLD_MJ // 2), 10, 79, id="half once"),
        pytest.param(once(2**63), 10, 79, id="a spike"),
        pytest.param(shifted(10**11), 9, 79, id="leaps ahead"),
        pytest.param(shifted(-(10**10)), 9, 79, id="leaps back"),
        pytest.param(shifted(-healthy(4)), 10, 0, id="a reset"),
        pytest.param(lambda minute: healthy(minute) * (minute >= 5), 5, 79, id="starts late"),
    ],
)
async def test_collect__any_counter__bills_only_used_energy_and_keeps_faults(
    tmp_path, counter, minutes, xid, restart
):
    """The GPU runs for 10 minutes and reports Xid 79 in minute 2. Its counter errs in minute 5."""
    samples = await sampled(counter, range(restart), tmp_path)
    samples += await sampled(counter, range(restart, 11), tmp_path)
    assert billed_minutes(samples) == minutes
    assert samples[-1].xid == xid


async def test_collect__after_an_agent_that_saved_no_counter__continues_its_samples(tmp_path):
    samples = await sampled(healthy, range(5, 8), tmp_path)
    assert [sample.energy_mj for sample in samples] == [healthy(5), healthy(6), healthy(7)]


async def test_collect__saved_counters_are_damaged__loses_one_interval(tmp_path):
    """Of 10 minutes, the counter's leap costs one, and the damaged file another."""
    samples = await sampled(shifted(10**11), range(8), tmp_path)
    (tmp_path / "energy" / "counters.json").write_text("{")
    samples += await sampled(shifted(10**11), range(8, 11), tmp_path)
    assert billed_minutes(samples) == 10 - 1 - 1
