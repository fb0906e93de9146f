from __future__ import annotations

from collections.abc import Callable

import pytest

from rackstream.agent.errors import ClockSetBack
from rackstream.agent.sources.live import LiveSource
from rackstream.agent.sources.meter import Reading, Readings
from rackstream.agent.sources.source import Collected
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.errors import SourceUnavailable
from rackstream.types import EnergySource

INTERVAL = 60_000
GPU = Reading("GPU-a", busy_bps=5_000, energy_mj=1_000, power_mw=None, xid=0)


class ScriptedMeter:
    """Returns the readings that a function computes from the number of the call."""

    poll_ms = 10_000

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


def constant_meter(*gpus: Reading, missing: tuple[str, ...] = ()) -> ScriptedMeter:
    return ScriptedMeter(lambda _: Readings(gpus, missing))


async def collect_between(
    source: LiveSource, start_ms: int, end_ms: int, step_ms: int = 10_000
) -> list[Collected]:
    found = [await source.collect(now_ms) for now_ms in range(start_ms, end_ms, step_ms)]
    return [collected for collected in found if collected is not None]


async def test_collect__every_interval__gives_one_sample_per_gpu():
    """A sample is (gpu, at_ms, busy_bps, billable_bps, energy_mj, xid)."""
    other = Reading("GPU-b", busy_bps=100, energy_mj=5, power_mw=None, xid=31)
    collected = await collect_between(
        LiveSource(constant_meter(GPU, other), INTERVAL), start_ms=30_000, end_ms=250_000
    )
    assert [batch.through_ms for batch in collected] == [60_000, 120_000, 180_000, 240_000]
    assert [sample.gpu for sample in collected[0].samples] == [
        gpu_id_of("GPU-a"),
        gpu_id_of("GPU-b"),
    ]
    assert collected[0].samples[0][1:] == (60_000, GPU.busy_bps, 0, GPU.energy_mj, 0)
    assert collected[0].samples[1][1:] == (60_000, 100, 0, 5, 31)


async def test_collect__busy__is_the_mean_of_the_intervals_readings():
    """Each interval has six readings: 0, 1,000, …, 5,000."""

    def busy(number: int) -> Readings:
        return Readings(
            (Reading("GPU-a", 1_000 * (number % 6), energy_mj=0, power_mw=None, xid=0),)
        )

    collected = await collect_between(
        LiveSource(ScriptedMeter(busy), INTERVAL), start_ms=10_000, end_ms=190_000
    )
    assert [batch.samples[0].busy_bps for batch in collected] == [2_500, 2_500, 2_500]


async def test_collect__between_polls__does_not_read():
    """The meter is polled every 10 seconds."""
    meter = constant_meter(GPU)
    await collect_between(LiveSource(meter, INTERVAL), start_ms=1_000, end_ms=21_000, step_ms=100)
    assert meter.reads == 2


async def test_collect__billable__is_all_busy_time():
    source = LiveSource(constant_meter(GPU), INTERVAL, is_billable=True)
    assert (await collect_between(source, start_ms=30_000, end_ms=70_000))[0].samples[
        0
    ].billable_bps == GPU.busy_bps


async def test_collect__no_counter__integrates_power():
    def power(number: int) -> Readings:
        return Readings(
            (
                Reading(
                    "GPU-a",
                    busy_bps=0,
                    energy_mj=None,
                    power_mw=400_000 if number % 2 else 200_000,
                    xid=0,
                ),
            )
        )

    collected = await collect_between(
        LiveSource(ScriptedMeter(power), INTERVAL), start_ms=0, end_ms=190_000
    )
    # 300 W on average: 300 mJ a millisecond.
    assert [batch.samples[0].energy_mj for batch in collected] == [
        300 * INTERVAL * n for n in (1, 2, 3)
    ]


async def test_collect__power_after_a_pause__does_not_count_the_pause():
    """The GPU draws 1 mJ per millisecond. It is read for 10 s, and later for 60 s."""
    source = LiveSource(
        constant_meter(Reading("GPU-a", busy_bps=0, energy_mj=None, power_mw=1_000, xid=0)),
        INTERVAL,
    )
    await collect_between(source, start_ms=0, end_ms=20_000)
    collected = await collect_between(source, start_ms=600_000, end_ms=670_000)
    assert collected[-1].samples[0].energy_mj == 10_000 + 60_000


async def test_collect__neither_counter_nor_power__counts_no_energy():
    source = LiveSource(
        constant_meter(Reading("GPU-a", busy_bps=0, energy_mj=None, power_mw=None, xid=0)), INTERVAL
    )
    assert {
        batch.samples[0].energy_mj
        for batch in await collect_between(source, start_ms=0, end_ms=300_000)
    } == {0}


async def test_collect__counter_reset__is_passed_on_unchanged():
    def counter(number: int) -> Readings:
        return Readings(
            (
                Reading(
                    "GPU-a",
                    busy_bps=0,
                    energy_mj=(0, 500, 900, 20, 60)[number],
                    power_mw=None,
                    xid=0,
                ),
            )
        )

    source = LiveSource(ScriptedMeter(counter), interval_ms=10_000)
    collected = await collect_between(source, start_ms=0, end_ms=50_000)
    assert [batch.samples[0].energy_mj for batch in collected] == [500, 900, 20, 60]


async def test_collect__draining_error_in_the_interval__is_sampled_at_once():
    """Readings are 10 s apart. Only Xid 79, at 30 s, is serious. The GPU is reset at 60 s."""

    def xid(number: int) -> Readings:
        return Readings(
            (
                Reading(
                    "GPU-a",
                    busy_bps=0,
                    energy_mj=100 if number < 6 else 1,
                    power_mw=None,
                    xid={1: 13, 3: 79, 4: 31}.get(number, 0),
                ),
            )
        )

    collected = await collect_between(
        LiveSource(ScriptedMeter(xid), INTERVAL), start_ms=0, end_ms=130_000
    )
    assert {batch.through_ms: batch.samples[0].xid for batch in collected} == {
        30_000: 79,
        60_000: 0,
        120_000: 0,
    }


async def test_collect__gpu_gone__is_down_from_its_first_failure_and_is_named():
    """GPU-b is gone from second 30 on. It gets a sample with Xid 79 ("fallen off the bus")."""
    other = Reading("GPU-b", busy_bps=1, energy_mj=1, power_mw=None, xid=0)

    def gone(number: int) -> Readings:
        return Readings((GPU, other)) if number < 3 else Readings((GPU,), ("GPU-b fell off",))

    collected = await collect_between(
        LiveSource(ScriptedMeter(gone), INTERVAL), start_ms=0, end_ms=70_000
    )
    assert collected[0].samples == [(gpu_id_of("GPU-b"), 30_000, 0, 0, 1, 79)]
    assert collected[0].unavailable == {gpu_id_of("GPU-b")}
    assert [sample.gpu for sample in collected[1].samples] == [gpu_id_of("GPU-a")]
    assert collected[0].missing == ("GPU-b fell off", "GPU GPU-b gave no reading")


async def test_collect__gpu_unreadable_when_its_sample_is_due__is_sampled_at_the_next_reading():
    other = Reading("GPU-b", busy_bps=1, energy_mj=9, power_mw=None, xid=79)
    back = Reading("GPU-b", busy_bps=300, energy_mj=2, power_mw=None, xid=0)

    def flaky(number: int) -> Readings:
        if number == 6:
            return Readings((GPU,), ("GPU GPU-b: Unknown Error",))
        return Readings((GPU, other if number < 6 else back))

    collected = await collect_between(
        LiveSource(ScriptedMeter(flaky), INTERVAL), start_ms=0, end_ms=130_000
    )
    times = [(batch.through_ms, [sample.gpu for sample in batch.samples]) for batch in collected]
    first = gpu_id_of("GPU-a")
    second = gpu_id_of("GPU-b")
    assert times == [(60_000, [first]), (70_000, [second]), (120_000, [first, second])]
    assert collected[1].samples[0][2:] == (300, 0, 2, 0)
    assert [batch.missing for batch in collected] == [
        ("GPU GPU-b: Unknown Error", "GPU GPU-b gave no reading"),
        (),
        (),
    ]


async def test_collect__energy_counter_missing_once__is_still_the_counter():
    def counter(number: int) -> Readings:
        return Readings(
            (
                Reading(
                    "GPU-a",
                    busy_bps=0,
                    energy_mj=None if number == 0 else 10**12,
                    power_mw=500_000,
                    xid=0,
                ),
            )
        )

    collected = await collect_between(
        LiveSource(ScriptedMeter(counter), INTERVAL), start_ms=0, end_ms=130_000
    )
    assert [batch.samples[0].energy_mj for batch in collected] == [10**12, 10**12]


async def test_collect__only_some_registered__samples_those():
    other = Reading("GPU-b", busy_bps=1, energy_mj=1, power_mw=None, xid=0)
    source = LiveSource(constant_meter(GPU, other), INTERVAL, only=frozenset({"GPU-b", "GPU-c"}))
    collected = await collect_between(source, start_ms=30_000, end_ms=70_000)
    assert [sample.gpu for sample in collected[0].samples] == [gpu_id_of("GPU-b")]
    assert collected[0].missing == ("GPU GPU-c gave no reading",)


async def test_collect__no_gpu_at_all__is_unavailable_and_comes_back():
    def away(number: int) -> Readings:
        return Readings((), ("GPU GPU-a: GPU is lost",)) if number == 1 else Readings((GPU,))

    source = LiveSource(ScriptedMeter(away), INTERVAL)
    assert await source.collect(30_000) is None
    with pytest.raises(SourceUnavailable, match="GPU is lost"):
        await source.collect(60_000)
    collected = await source.collect(65_000)
    assert collected is not None
    assert collected.through_ms == 65_000


async def test_collect__after_a_failure__repeats_it_until_the_next_reading():
    meter = ScriptedMeter(lambda _: Readings((), ("GPU GPU-a: GPU is lost",)))
    source = LiveSource(meter, INTERVAL)
    for now_ms in (1_000, 1_250, 1_500):
        with pytest.raises(SourceUnavailable):
            await source.collect(now_ms)
    assert meter.reads == 1


async def test_collect__clock_set_back__waits_until_it_has_caught_up():
    """The last sample was at 100,000 ms. The clock may be at most 60,000 ms behind it."""
    source = LiveSource(constant_meter(GPU), INTERVAL, after_ms=100_000)
    with pytest.raises(
        ClockSetBack, match="clock went back, and is 60001 ms behind the last sample"
    ):
        await source.collect(100_000 - 60_001)
    collected = await collect_between(source, start_ms=40_000, end_ms=200_000)
    assert [batch.through_ms for batch in collected] == [120_000, 180_000]


async def test_collect__after_a_short_restart__gives_the_sample_that_is_due():
    source = LiveSource(constant_meter(GPU), INTERVAL, after_ms=60_000)
    collected = await collect_between(source, start_ms=123_000, end_ms=190_000)
    assert [batch.through_ms for batch in collected] == [123_000, 183_000]


async def test_close__of_the_source__closes_the_meter():
    meter = constant_meter(GPU)
    source = LiveSource(meter, INTERVAL)
    assert source.energy_source is EnergySource.METERED
    await source.close()
    assert meter.is_closed


async def test_collect__counter_that_stays_0__integrates_the_power():
    source = LiveSource(
        constant_meter(Reading("GPU-a", busy_bps=9_000, energy_mj=0, power_mw=500_000, xid=0)),
        INTERVAL,
    )
    energies = [
        batch.samples[0].energy_mj
        for batch in await collect_between(source, start_ms=0, end_ms=190_000)
    ]
    assert energies == [500 * INTERVAL * n for n in (1, 2, 3)]
