from collections.abc import Callable

import pytest

from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.types import EnergySource
from rackstream.oracle.agent.errors import ClockSetBack
from rackstream.oracle.agent.sources.live import LiveSource
from rackstream.oracle.agent.sources.meter import Reading, Readings
from rackstream.oracle.agent.sources.source import Collected

MINUTE_MS = 60_000
GPU_A = Reading("GPU-a", busy_bps=5_000, energy_mj=1_000, power_mw=None, xid=0)


class ScriptedMeter:
    """Returns the readings that a function computes from the number of the call."""

    poll_ms = 10_000
    deadline_seconds = 5

    def __init__(self, show: Callable[[int], Readings]) -> None:
        self._show = show
        self.reads = 0
        self.releases = 0
        self.is_closed = False

    async def read(self) -> Readings:
        self.reads += 1
        return self._show(self.reads - 1)

    async def release(self) -> None:
        self.releases += 1

    async def close(self) -> None:
        self.is_closed = True


def reading(
    busy_bps: int = 0, energy_mj: int | None = None, power_mw: int | None = None, xid: int = 0
) -> Reading:
    return Reading("GPU-a", busy_bps, energy_mj, power_mw, xid)


def meter_showing(readings: list[Reading]) -> ScriptedMeter:
    """A meter of one GPU that returns these readings in turn."""
    return ScriptedMeter(lambda number: Readings((readings[number],)))


def constant_meter(*gpus: Reading, missing: tuple[str, ...] = ()) -> ScriptedMeter:
    return ScriptedMeter(lambda _: Readings(gpus, missing))


async def collect_between(
    source: LiveSource, start_ms: int, end_ms: int, step_ms: int = 10_000
) -> list[Collected]:
    found = [await source.collect(now_ms) for now_ms in range(start_ms, end_ms, step_ms)]
    return [collected for collected in found if collected is not None]


async def test_collect__every_interval__gives_one_sample_per_gpu():
    gpu_a = Reading("GPU-a", busy_bps=5_000, energy_mj=1_000, power_mw=None, xid=0)
    gpu_b = Reading("GPU-b", busy_bps=100, energy_mj=5, power_mw=None, xid=31)
    source = LiveSource(constant_meter(gpu_a, gpu_b), MINUTE_MS)

    collected = await collect_between(source, start_ms=30_000, end_ms=250_000)

    assert [batch.through_ms for batch in collected] == [60_000, 120_000, 180_000, 240_000]
    assert collected[0].samples == [
        Sample(gpu_id_of("GPU-a"), 60_000, busy_bps=5_000, billable_bps=0, energy_mj=1_000, xid=0),
        Sample(gpu_id_of("GPU-b"), 60_000, busy_bps=100, billable_bps=0, energy_mj=5, xid=31),
    ]


async def test_collect__busy__is_the_mean_of_the_intervals_readings():
    minute = [reading(busy_bps=bps, energy_mj=0) for bps in (0, 1_000, 2_000, 3_000, 4_000, 5_000)]
    source = LiveSource(meter_showing(minute * 3), MINUTE_MS)

    collected = await collect_between(source, start_ms=10_000, end_ms=190_000, step_ms=10_000)

    assert [batch.samples[0].busy_bps for batch in collected] == [2_500, 2_500, 2_500]


async def test_collect__uneven_readings__are_weighted_by_their_time():
    """The reading that a due sample forces follows the last poll by only 3 seconds."""
    seconds = (0, 12, 24, 36, 47, 57, 60)
    meter = meter_showing([reading(busy_bps=10_000 * (second == 60)) for second in seconds])
    source = LiveSource(meter, MINUTE_MS)

    *_, collected = [await source.collect(1_000 * second) for second in seconds]

    assert collected.samples[0].busy_bps == 10_000 * 3 // 60


async def test_collect__between_polls__does_not_read():
    """The meter is polled every 10 seconds."""
    meter = constant_meter(GPU_A)
    await collect_between(LiveSource(meter, MINUTE_MS), start_ms=1_000, end_ms=21_000, step_ms=100)
    assert meter.reads == 2


async def test_collect__billable__is_all_busy_time():
    source = LiveSource(constant_meter(GPU_A), MINUTE_MS, is_billable=True)
    (batch,) = await collect_between(source, start_ms=30_000, end_ms=70_000)
    assert batch.samples[0].billable_bps == GPU_A.busy_bps


async def test_collect__no_counter__integrates_power():
    meter = meter_showing([reading(power_mw=200_000), reading(power_mw=400_000)] * 10)
    source = LiveSource(meter, MINUTE_MS)

    collected = await collect_between(source, start_ms=0, end_ms=190_000)

    mean_watts = 300
    energies_mj = [batch.samples[0].energy_mj for batch in collected]
    assert energies_mj == [mean_watts * ms for ms in (60_000, 120_000, 180_000)]


async def test_collect__power_after_a_pause__does_not_count_the_pause():
    """The GPU draws 1 mJ per millisecond. It is read for 10 s, and later for 60 s."""
    source = LiveSource(
        constant_meter(Reading("GPU-a", busy_bps=0, energy_mj=None, power_mw=1_000, xid=0)),
        MINUTE_MS,
    )
    await collect_between(source, start_ms=0, end_ms=20_000)
    collected = await collect_between(source, start_ms=600_000, end_ms=670_000)
    assert collected[-1].samples[0].energy_mj == 10_000 + 60_000


async def test_collect__neither_counter_nor_power__counts_no_energy():
    source = LiveSource(constant_meter(reading(energy_mj=None, power_mw=None)), MINUTE_MS)
    collected = await collect_between(source, start_ms=0, end_ms=300_000)
    assert {batch.samples[0].energy_mj for batch in collected} == {0}


async def test_collect__counter_reset__is_passed_on_unchanged():
    meter = meter_showing([reading(energy_mj=mj) for mj in (0, 500, 900, 20, 60)])
    source = LiveSource(meter, interval_ms=10_000)

    collected = await collect_between(source, start_ms=0, end_ms=50_000)

    assert [batch.samples[0].energy_mj for batch in collected] == [500, 900, 20, 60]


async def test_collect__draining_error_in_the_interval__is_sampled_at_once():
    """Of these errors, only Xid 79 takes a GPU out of service."""
    first_minute = [reading(energy_mj=100, xid=xid) for xid in (0, 13, 0, 79, 31, 0)]
    after_reset = [reading(energy_mj=1, xid=0)] * 7
    source = LiveSource(meter_showing(first_minute + after_reset), MINUTE_MS)

    collected = await collect_between(source, start_ms=0, end_ms=130_000, step_ms=10_000)

    xid_by_time = {batch.through_ms: batch.samples[0].xid for batch in collected}
    assert xid_by_time == {30_000: 79, 60_000: 0, 120_000: 0}


async def test_collect__gpu_gone__is_down_from_its_first_failure_and_is_named():
    """GPU-b is gone from second 30 on. It gets a sample with Xid 79 ("fallen off the bus")."""
    gpu_b = Reading("GPU-b", busy_bps=1, energy_mj=1, power_mw=None, xid=0)

    def gone(number: int) -> Readings:
        return Readings((GPU_A, gpu_b)) if number < 3 else Readings((GPU_A,), ("GPU-b fell off",))

    source = LiveSource(ScriptedMeter(gone), MINUTE_MS)

    at_failure, at_minute = await collect_between(source, start_ms=0, end_ms=70_000)

    assert at_failure.samples == [
        Sample(gpu_id_of("GPU-b"), at_ms=30_000, busy_bps=0, billable_bps=0, energy_mj=1, xid=79)
    ]
    assert at_failure.unavailable == {gpu_id_of("GPU-b")}
    assert [sample.gpu for sample in at_minute.samples] == [gpu_id_of("GPU-a")]
    assert at_failure.missing == ("GPU-b fell off", "GPU GPU-b gave no reading")


async def test_collect__gpu_unreadable_when_its_sample_is_due__is_sampled_at_the_next_reading():
    """Readings are 10 s apart, so GPU-b is unreadable at 60 s."""
    gpu_b = Reading("GPU-b", busy_bps=1, energy_mj=9, power_mw=None, xid=79)
    back = Reading("GPU-b", busy_bps=300, energy_mj=2, power_mw=None, xid=0)

    def flaky(number: int) -> Readings:
        if number == 6:
            return Readings((GPU_A,), ("GPU GPU-b: Unknown Error",))
        return Readings((GPU_A, gpu_b if number < 6 else back))

    source = LiveSource(ScriptedMeter(flaky), MINUTE_MS)

    collected = await collect_between(source, start_ms=0, end_ms=130_000)

    times = [(batch.through_ms, [sample.gpu for sample in batch.samples]) for batch in collected]
    id_a = gpu_id_of("GPU-a")
    id_b = gpu_id_of("GPU-b")
    assert times == [(60_000, [id_a]), (70_000, [id_b]), (120_000, [id_a, id_b])]
    assert collected[1].samples == [
        Sample(id_b, at_ms=70_000, busy_bps=300, billable_bps=0, energy_mj=2, xid=0)
    ]
    assert [batch.missing for batch in collected] == [
        ("GPU GPU-b: Unknown Error", "GPU GPU-b gave no reading"),
        (),
        (),
    ]


async def test_collect__energy_counter_missing_once__is_still_the_counter():
    without_counter = reading(energy_mj=None, power_mw=500_000)
    with_counter = reading(energy_mj=10**12, power_mw=500_000)
    source = LiveSource(meter_showing([without_counter] + [with_counter] * 12), MINUTE_MS)

    collected = await collect_between(source, start_ms=0, end_ms=130_000)

    assert [batch.samples[0].energy_mj for batch in collected] == [10**12, 10**12]


async def test_collect__only_some_registered__samples_those():
    gpu_b = Reading("GPU-b", busy_bps=1, energy_mj=1, power_mw=None, xid=0)
    source = LiveSource(constant_meter(GPU_A, gpu_b), MINUTE_MS, only=frozenset({"GPU-b", "GPU-c"}))
    collected = await collect_between(source, start_ms=30_000, end_ms=70_000)
    assert [sample.gpu for sample in collected[0].samples] == [gpu_id_of("GPU-b")]
    assert collected[0].missing == ("GPU GPU-c gave no reading",)


async def test_collect__no_gpu_at_all__is_unavailable_and_comes_back():
    def away(number: int) -> Readings:
        return Readings((), ("GPU GPU-a: GPU is lost",)) if number == 1 else Readings((GPU_A,))

    source = LiveSource(ScriptedMeter(away), MINUTE_MS)
    assert await source.collect(now_ms=30_000) is None
    with pytest.raises(SourceUnavailable, match="GPU is lost"):
        await source.collect(now_ms=60_000)
    collected = await source.collect(now_ms=65_000)
    assert collected is not None
    assert collected.through_ms == 65_000


async def test_collect__after_a_failure__repeats_it_until_the_next_reading():
    meter = ScriptedMeter(lambda _: Readings((), ("GPU GPU-a: GPU is lost",)))
    source = LiveSource(meter, MINUTE_MS)
    for now_ms in (1_000, 1_250, 1_500):
        with pytest.raises(SourceUnavailable):
            await source.collect(now_ms)
    assert meter.reads == 1


async def test_collect__clock_set_back__waits_until_it_has_caught_up():
    """The last sample was at 100,000 ms. The clock may be at most 60,000 ms behind it."""
    source = LiveSource(constant_meter(GPU_A), MINUTE_MS, after_ms=100_000)
    with pytest.raises(
        ClockSetBack, match="clock went back, and is 60001 ms behind the last sample"
    ):
        await source.collect(now_ms=100_000 - 60_001)
    collected = await collect_between(source, start_ms=40_000, end_ms=200_000)
    assert [batch.through_ms for batch in collected] == [120_000, 180_000]


async def test_collect__after_a_short_restart__gives_the_sample_that_is_due():
    source = LiveSource(constant_meter(GPU_A), MINUTE_MS, after_ms=60_000)
    collected = await collect_between(source, start_ms=123_000, end_ms=190_000)
    assert [batch.through_ms for batch in collected] == [123_000, 183_000]


async def test_close__of_the_source__closes_the_meter():
    meter = constant_meter(GPU_A)
    source = LiveSource(meter, MINUTE_MS)
    assert source.energy_source is EnergySource.METERED
    await source.close()
    assert meter.is_closed


async def test_collect__counter_that_stays_0__integrates_the_power():
    watts = 500
    meter = constant_meter(reading(busy_bps=9_000, energy_mj=0, power_mw=watts * 1_000))
    source = LiveSource(meter, MINUTE_MS)

    collected = await collect_between(source, start_ms=0, end_ms=190_000)

    energies_mj = [batch.samples[0].energy_mj for batch in collected]
    assert energies_mj == [watts * ms for ms in (60_000, 120_000, 180_000)]
