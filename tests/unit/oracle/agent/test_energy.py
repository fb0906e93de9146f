"""The energy that reporters bill for a GPU that draws 200 W, whatever its counter shows."""

from types import SimpleNamespace

import pytest

from rackstream.domain.telemetry.figures import measure_gpu
from rackstream.oracle.agent.sources.live import LiveSource
from rackstream.oracle.agent.sources.meter import Reading, Readings
from tests.unit.oracle.agent.test_live import (
    MINUTE_MS,
    ScriptedMeter,
    collect_between,
    meter_showing,
)

MINUTE_MJ = 200 * MINUTE_MS
OLD_MJ = 10**12
GPU_B = Reading("GPU-b", busy_bps=0, energy_mj=None, power_mw=None, xid=0)


def true_energy_at(minute):
    return OLD_MJ + minute * MINUTE_MJ


def shows_once(value):
    return lambda minute: value if minute == 5 else true_energy_at(minute)


def jumps_by(by_mj):
    return lambda minute: true_energy_at(minute) + by_mj * (minute >= 5)


async def run_agent(counter, minutes, folder=None):
    """Run an agent for these minutes. The GPU reports Xid 79 once, in minute 2."""

    def show(number):
        minute = minutes[number]
        return Readings((Reading("GPU-a", 0, counter(minute), None, 79 * (minute == 2)),))

    start_ms = minutes.start * MINUTE_MS
    last_ms = start_ms - MINUTE_MS
    source = LiveSource(ScriptedMeter(show), MINUTE_MS, after_ms=last_ms, health_folder=folder)
    found = await collect_between(source, start_ms, minutes.stop * MINUTE_MS, MINUTE_MS)
    return [collected.samples[0] for collected in found]


def billed_minutes(samples):
    gpu = SimpleNamespace(from_ms=0, until_ms=3_600_000, sample_interval_ms=MINUTE_MS)
    return measure_gpu(gpu, samples, 0, 3_600_000).energy_mj / MINUTE_MJ


@pytest.mark.parametrize("restart_minute", [11, 5, 8])
@pytest.mark.parametrize(
    ("counter", "minutes", "xid"),
    [
        pytest.param(true_energy_at, 10, 79, id="healthy"),
        pytest.param(shows_once(true_energy_at(4) - 1), 10, 79, id="1 mJ back"),
        pytest.param(shows_once(true_energy_at(1)), 10, 79, id="an old value"),
        pytest.param(shows_once(0), 10, 79, id="0 once"),
        pytest.param(shows_once(OLD_MJ // 2), 10, 79, id="half once"),
        pytest.param(shows_once(2**63), 10, 79, id="a spike"),
        # The minute of a lasting leap is not billed.
        pytest.param(jumps_by(10**11), 9, 79, id="leaps ahead"),
        pytest.param(jumps_by(-(10**10)), 9, 79, id="leaps back"),
        # Only a reset of the GPU clears its fault.
        pytest.param(jumps_by(-true_energy_at(4)), 10, 0, id="a reset"),
        pytest.param(
            lambda minute: true_energy_at(minute) * (minute >= 5), 5, 79, id="starts late"
        ),
    ],
)
async def test_collect__any_counter__bills_only_used_energy_and_keeps_faults(
    tmp_path, counter, minutes, xid, restart_minute
):
    """The GPU runs for 10 minutes and reports Xid 79 in minute 2. Its counter errs in minute 5."""
    samples = await run_agent(counter, minutes=range(restart_minute), folder=tmp_path)
    samples += await run_agent(counter, minutes=range(restart_minute, 11), folder=tmp_path)
    assert billed_minutes(samples) == minutes
    assert samples[-1].xid == xid


async def test_collect__after_an_agent_that_saved_no_counter__continues_its_samples(tmp_path):
    samples = await run_agent(true_energy_at, minutes=range(5, 8), folder=tmp_path)
    assert [sample.energy_mj for sample in samples] == [
        true_energy_at(5),
        true_energy_at(6),
        true_energy_at(7),
    ]


async def test_collect__counters_could_not_be_saved__bills_nothing_twice(tmp_path):
    """After the restart the GPU shows no counter, so its samples repeat the loaded value."""
    file = tmp_path / "energy" / "counters.json"
    samples = await run_agent(lambda minute: 1 + minute * MINUTE_MJ, range(3), tmp_path)
    before_the_disk_was_full = file.read_bytes()
    samples += await run_agent(lambda minute: 1 + minute * MINUTE_MJ, range(3, 8), tmp_path)
    file.write_bytes(before_the_disk_was_full)

    samples += await run_agent(lambda minute: None, range(8, 11), tmp_path)

    assert billed_minutes(samples) == 7


async def test_collect__counters_that_0_14_0_saved__continue(tmp_path):
    (tmp_path / "energy").mkdir()
    mark = f"[{true_energy_at(4)}, {4 * MINUTE_MS}]"
    (tmp_path / "energy" / "counters.json").write_text(f'{{"GPU-a": [7, {mark}]}}')

    (sample,) = await run_agent(true_energy_at, range(5, 6), tmp_path)

    assert sample.energy_mj == 7 + MINUTE_MJ


async def test_collect__saved_counters_are_damaged__loses_one_interval(tmp_path):
    """Of 10 minutes, the counter's leap costs one, and the damaged file another."""
    samples = await run_agent(jumps_by(10**11), minutes=range(8), folder=tmp_path)
    (tmp_path / "energy" / "counters.json").write_text("{")
    samples += await run_agent(jumps_by(10**11), minutes=range(8, 11), folder=tmp_path)
    assert billed_minutes(samples) == 10 - 1 - 1


def used_mj(second):
    return 200_000 * second


def reading_at(second, counter):
    """A reading of about 200 W."""
    power_mw = 201_000 if second % 20 else 199_000
    return Reading("GPU-a", 8_500, counter(second), power_mw, 0)


async def run_with_power(counter, folder=None, seconds=range(0, 3_601, 10)):
    meter = meter_showing([reading_at(second, counter) for second in seconds])
    start_ms = seconds.start * 1_000
    source = LiveSource(meter, MINUTE_MS, after_ms=start_ms - MINUTE_MS, health_folder=folder)
    found = await collect_between(source, start_ms, seconds.stop * 1_000)
    return [collected.samples[0] for collected in found]


def fails_after(seconds, value):
    return lambda second: OLD_MJ + used_mj(second) if second < seconds else value


def moves_every(seconds):
    return lambda second: OLD_MJ + used_mj(second - second % seconds)


@pytest.mark.parametrize(
    "counter",
    [
        pytest.param(lambda second: OLD_MJ, id="stands still"),
        pytest.param(lambda second: OLD_MJ + used_mj(second) // 1_000, id="creeps"),
        pytest.param(fails_after(1_000, OLD_MJ + used_mj(1_000)), id="stops"),
        pytest.param(fails_after(120, 0), id="drops to 0"),
        pytest.param(fails_after(120, None), id="vanishes"),
        pytest.param(moves_every(20 * 60), id="moves every 20 minutes"),
        pytest.param(moves_every(450), id="moves every 7.5 minutes"),
        pytest.param(moves_every(30), id="moves every 30 seconds"),
    ],
)
async def test_collect__counter_behind_the_power_readings__bills_the_used_energy(counter):
    """The hour's last sample is that of minute 59."""
    samples = await run_with_power(counter)
    assert billed_minutes(samples) == pytest.approx(59, abs=0.01)


async def test_collect__power_readings_catch_only_peaks__passes_the_counter_on():
    def counter(second):
        return OLD_MJ + used_mj(second) // 7

    samples = await run_with_power(counter)

    assert [sample.energy_mj for sample in samples] == [counter(60 * n) for n in range(61)]


@pytest.mark.parametrize("frozen_seconds", [290, 600])
async def test_collect__exporter_was_frozen__passes_the_counter_on_afterwards(frozen_seconds):
    """The exporter freezes in second 600. After five minutes, its meter leaves the GPU out."""

    def counter(second):
        return OLD_MJ + used_mj(second) * 9 // 10

    def show(number):
        second = 10 * number
        if not 600 < second < 600 + frozen_seconds:
            return Readings((GPU_B, reading_at(second, counter)))
        return Readings((GPU_B, reading_at(600, counter)) if second < 900 else (GPU_B,))

    source = LiveSource(ScriptedMeter(show), MINUTE_MS)
    *_, last = await collect_between(source, 0, 1_800_001)

    assert last.samples[0].energy_mj == counter(1_800)


@pytest.mark.parametrize("stop_minute", [19, 16], ids=["during", "after"])
async def test_collect__failed_counter_catches_up_at_a_restart__bills_nothing_twice(
    stop_minute, tmp_path
):
    """The minute in which the agent is stopped is not billed."""
    counter = moves_every(20 * 60)
    samples = await run_with_power(counter, tmp_path, range(0, stop_minute * 60 + 1, 10))
    samples += await run_with_power(counter, tmp_path, range((stop_minute + 1) * 60, 3_601, 10))
    assert billed_minutes(samples) == pytest.approx(59 - 1, abs=0.01)
