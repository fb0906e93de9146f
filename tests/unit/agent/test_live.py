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
GPU = Reading("GPU-a", 5_000, 1_000, None, 0)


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


def showing(*gpus: Reading, missing: tuple[str, ...] = ()) -> ScriptedMeter:
    return ScriptedMeter(lambda _: Readings(gpus, missing))


async def run(
    source: LiveSource, start_ms: int, end_ms: int, step_ms: int = 10_000
) -> list[Collected]:
    found = [await source.collect(now_ms) for now_ms in range(start_ms, end_ms, step_ms)]
    return [collected for collected in found if collected is not None]


async def test_collect__every_interval__gives_a_sample_a_gpu():
    other = Reading("GPU-b", 100, 5, None, 31)
    collected = await run(LiveSource(showing(GPU, other), INTERVAL), 30_000, 250_000)
    assert [one.through_ms for one in collected] == [60_000, 120_000, 180_000, 240_000]
    assert [sample.gpu for sample in collected[0].samples] == [
        gpu_id_of("GPU-a"),
        gpu_id_of("GPU-b"),
    ]
    assert collected[0].samples[0][1:] == (60_000, 5_000, 0, 1_000, 0)
    assert collected[0].samples[1][1:] == (60_000, 100, 0, 5, 31)


async def test_collect__busy__is_the_mean_of_the_intervals_readings():
    def busy(number: int) -> Readings:
        return Readings((Reading("GPU-a", 1_000 * (number % 6), 0, None, 0),))

    collected = await run(LiveSource(ScriptedMeter(busy), INTERVAL), 10_000, 190_000)
    assert [one.samples[0].busy_bps for one in collected] == [2_500, 2_500, 2_500]


async def test_collect__between_polls__does_not_read():
    meter = showing(GPU)
    await run(LiveSource(meter, INTERVAL), 1_000, 21_000, step_ms=100)
    assert meter.reads == 2


async def test_collect__billable__is_all_busy_time():
    source = LiveSource(showing(GPU), INTERVAL, is_billable=True)
    assert (await run(source, 30_000, 70_000))[0].samples[0].billable_bps == 5_000


async def test_collect__no_counter__integrates_power():
    def power(number: int) -> Readings:
        return Readings((Reading("GPU-a", 0, None, 400_000 if number % 2 else 200_000, 0),))

    collected = await run(LiveSource(ScriptedMeter(power), INTERVAL), 0, 190_000)
    # 300 W on average: 300 mJ a millisecond.
    assert [one.samples[0].energy_mj for one in collected] == [
        18_000_000,
        36_000_000,
        54_000_000,
    ]


async def test_collect__power_after_a_pause__does_not_count_the_pause():
    source = LiveSource(showing(Reading("GPU-a", 0, None, 1_000, 0)), INTERVAL)
    await run(source, 0, 20_000)
    collected = await run(source, 600_000, 670_000)
    assert collected[-1].samples[0].energy_mj == 10_000 + 60_000


async def test_collect__neither_counter_nor_power__counts_no_energy():
    source = LiveSource(showing(Reading("GPU-a", 0, None, None, 0)), INTERVAL)
    assert {one.samples[0].energy_mj for one in await run(source, 0, 300_000)} == {0}


async def test_collect__counter_reset__is_passed_on_unchanged():
    def counter(number: int) -> Readings:
        return Readings((Reading("GPU-a", 0, (0, 500, 900, 20, 60)[number], None, 0),))

    source = LiveSource(ScriptedMeter(counter), 10_000)
    collected = await run(source, 0, 50_000)
    assert [one.samples[0].energy_mj for one in collected] == [500, 900, 20, 60]


async def test_collect__draining_error_in_the_interval__is_sampled_at_once():
    def xid(number: int) -> Readings:
        return Readings(
            (
                Reading(
                    "GPU-a", 0, 100 if number < 6 else 1, None, {1: 13, 3: 79, 4: 31}.get(number, 0)
                ),
            )
        )

    collected = await run(LiveSource(ScriptedMeter(xid), INTERVAL), 0, 130_000)
    assert {one.through_ms: one.samples[0].xid for one in collected} == {
        30_000: 79,
        60_000: 0,
        120_000: 0,
    }


async def test_collect__gpu_gone__is_down_from_its_first_failure_and_is_named():
    other = Reading("GPU-b", 1, 1, None, 0)

    def gone(number: int) -> Readings:
        return Readings((GPU, other)) if number < 3 else Readings((GPU,), ("GPU-b fell off",))

    collected = await run(LiveSource(ScriptedMeter(gone), INTERVAL), 0, 70_000)
    assert collected[0].samples == [(gpu_id_of("GPU-b"), 30_000, 0, 0, 1, 79)]
    assert collected[0].unavailable == {gpu_id_of("GPU-b")}
    assert [sample.gpu for sample in collected[1].samples] == [gpu_id_of("GPU-a")]
    assert collected[0].missing == ("GPU-b fell off", "GPU GPU-b gave no reading")


async def test_collect__gpu_unreadable_when_its_sample_is_due__gets_it_with_its_next_reading():
    other = Reading("GPU-b", 1, 9, None, 79)
    back = Reading("GPU-b", 300, 2, None, 0)

    def flaky(number: int) -> Readings:
        if number == 6:
            return Readings((GPU,), ("GPU GPU-b: Unknown Error",))
        return Readings((GPU, other if number < 6 else back))

    collected = await run(LiveSource(ScriptedMeter(flaky), INTERVAL), 0, 130_000)
    times = [(one.through_ms, [sample.gpu for sample in one.samples]) for one in collected]
    first = gpu_id_of("GPU-a")
    second = gpu_id_of("GPU-b")
    assert times == [(60_000, [first]), (70_000, [second]), (120_000, [first, second])]
    assert collected[1].samples[0][2:] == (300, 0, 2, 0)
    assert [one.missing for one in collected] == [
        ("GPU GPU-b: Unknown Error", "GPU GPU-b gave no reading"),
        (),
        (),
    ]


async def test_collect__energy_counter_missing_once__is_still_the_counter():
    def counter(number: int) -> Readings:
        return Readings((Reading("GPU-a", 0, None if number == 0 else 10**12, 500_000, 0),))

    collected = await run(LiveSource(ScriptedMeter(counter), INTERVAL), 0, 130_000)
    assert [one.samples[0].energy_mj for one in collected] == [10**12, 10**12]


async def test_collect__only_some_registered__samples_those():
    other = Reading("GPU-b", 1, 1, None, 0)
    source = LiveSource(showing(GPU, other), INTERVAL, only=frozenset({"GPU-b", "GPU-c"}))
    collected = await run(source, 30_000, 70_000)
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
    source = LiveSource(showing(GPU), INTERVAL, after_ms=100_000)
    with pytest.raises(
        ClockSetBack, match="clock went back, and is 60001 ms behind the last sample"
    ):
        await source.collect(39_999)
    collected = await run(source, 40_000, 200_000)
    assert [one.through_ms for one in collected] == [120_000, 180_000]


async def test_collect__after_a_short_restart__gives_the_sample_that_is_due():
    source = LiveSource(showing(GPU), INTERVAL, after_ms=60_000)
    collected = await run(source, 123_000, 190_000)
    assert [one.through_ms for one in collected] == [123_000, 183_000]


async def test_close__of_the_source__closes_the_meter():
    meter = showing(GPU)
    source = LiveSource(meter, INTERVAL)
    assert source.energy_source is EnergySource.METERED
    await source.close()
    assert meter.is_closed


async def test_collect__counter_that_stays_0__integrates_the_power():
    source = LiveSource(showing(Reading("GPU-a", 9_000, 0, 500_000, 0)), INTERVAL)
    energies = [one.samples[0].energy_mj for one in await run(source, 0, 190_000)]
    assert energies == [30_000_000, 60_000_000, 90_000_000]
