import asyncio
from collections.abc import Callable
from typing import NamedTuple

import httpx
import pytest

from rackstream.domain.errors import SourceUnavailable, Unavailable
from rackstream.domain.telemetry.samples import Sample, SampleBatch
from rackstream.domain.types import ClusterId, EnergySource, GpuId
from rackstream.oracle.agent import sampler as sampler_module
from rackstream.oracle.agent.errors import ClockSetBack, OutboxUnavailable
from rackstream.oracle.agent.outbox import Outbox
from rackstream.oracle.agent.sampler import Sampler
from rackstream.oracle.agent.sources.source import Collected
from rackstream.oracle.agent.unregistered_gpus import UnregisteredGpus
from tests.support.clock import ManualClock
from tests.unit.oracle.agent.batches import (
    DOMAIN,
    REPORTER_A,
    SIGNER,
    undelivered,
    unregistered_gpus,
)

HOUR_MS = 3_600_000
GPUS = [GpuId(bytes([number]) * 32) for number in range(1, 5)]
Given = Collected | Unavailable | None


class ScriptedSource:
    """Returns the given results, one per call, then None."""

    energy_source = EnergySource.METERED

    def __init__(self, *given: Given) -> None:
        self.remaining = list(given)
        self.releases = 0

    async def collect(self, now_ms: int) -> Collected | None:
        following = self.remaining.pop(0) if self.remaining else None
        if isinstance(following, Unavailable):
            raise following
        return following

    def name_of(self, gpu: GpuId) -> str:
        return f"number {gpu[0]}"

    async def release(self) -> None:
        self.releases += 1

    async def close(self) -> None:
        """There is nothing to close."""


def samples_at(*moments: int, through_ms: int | None = None, gpus: int = 1) -> Collected:
    samples = [
        Sample(gpu, at, busy_bps=100, billable_bps=0, energy_mj=at, xid=0)
        for at in moments
        for gpu in GPUS[:gpus]
    ]
    return Collected(samples, moments[-1] if through_ms is None else through_ms)


@pytest.fixture
def outbox(open_outbox: Callable[..., Outbox]) -> Outbox:
    return open_outbox(REPORTER_A)


def sampler_of(
    outbox: Outbox,
    source: ScriptedSource,
    *,
    max_batch_samples: int = 1_000,
    flush_ms: int = 60_000,
    exit_after_seconds: float = 300,
    exits_after_reading: bool = True,
    unregistered: UnregisteredGpus | None = None,
) -> Sampler:
    return Sampler(
        source,
        outbox,
        ManualClock(100 * HOUR_MS),
        SIGNER,
        DOMAIN,
        ClusterId(1),
        unregistered or unregistered_gpus(outbox, httpx.AsyncClient()),
        on_stored=lambda: None,
        max_batch_samples=max_batch_samples,
        flush_ms=flush_ms,
        poll_ms=10,
        retention_ms=86_400_000,
        exit_after_seconds=exit_after_seconds,
        exits_after_reading=exits_after_reading,
    )


async def run_steps(sampler, count):
    """Run it until it begins the step after these."""
    steps = [sampler.step] * count
    sampler.step = lambda: steps.pop()()
    with pytest.raises(IndexError, match="pop from empty list"):
        await sampler.run()


def stored_batches(outbox: Outbox) -> list[SampleBatch]:
    return undelivered(outbox, REPORTER_A)


class BatchSummary(NamedTuple):
    samples: int
    through_ms: int


def stored_summaries(outbox: Outbox) -> list[BatchSummary]:
    return [BatchSummary(len(batch.samples), batch.through_ms) for batch in stored_batches(outbox)]


async def wait_for_a_stored_batch(outbox: Outbox) -> None:
    async with asyncio.timeout(60):
        while outbox.undelivered(REPORTER_A) == 0:  # noqa: ASYNC110 - the outbox has no event to offer
            await asyncio.sleep(0.01)


async def take_steps(sampler: Sampler, count: int) -> None:
    for _ in range(count):
        await sampler.step()


async def test_step__within_an_epoch__waits_for_more(outbox):
    await take_steps(sampler_of(outbox, ScriptedSource(samples_at(5), samples_at(10))), count=2)
    assert stored_batches(outbox) == []


async def test_step__gpu_falls_off_the_bus_and_returns__is_faulty_meanwhile(outbox):
    fallen = Collected(
        [Sample(GPUS[0], at_ms=5, busy_bps=0, billable_bps=0, energy_mj=5, xid=79)], through_ms=5
    )
    sampler = sampler_of(outbox, ScriptedSource(fallen, samples_at(10)))
    await sampler.step()
    assert sampler.faulty == {GPUS[0]}

    await sampler.step()
    assert not sampler.faulty


async def test_step__start_of_an_outage__is_no_fault(outbox):
    """The sample has Xid 79, but only because the GPU could not be read."""
    outage = Collected(
        [Sample(GPUS[0], at_ms=5, busy_bps=0, billable_bps=0, energy_mj=5, xid=79)],
        through_ms=5,
        unavailable=frozenset(GPUS),
    )
    sampler = sampler_of(outbox, ScriptedSource(outage))
    await sampler.step()
    assert not sampler.faulty


async def test_step__epoch_over__stores_it_with_its_watermark(outbox):
    source = ScriptedSource(samples_at(5), samples_at(10), samples_at(20, through_ms=HOUR_MS))
    await take_steps(sampler_of(outbox, source), count=3)
    (batch,) = stored_batches(outbox)

    assert [sample.at_ms for sample in batch.samples] == [5, 10, 20]
    assert batch.through_ms == HOUR_MS
    assert batch.sequence == 1
    assert batch.agent == SIGNER.address
    assert batch.energy_source is EnergySource.METERED


async def test_step__epoch_over_without_samples__stores_an_empty_batch(outbox):
    source = ScriptedSource(
        samples_at(5, through_ms=HOUR_MS),
        Collected(samples=[], through_ms=HOUR_MS + 7),
        Collected(samples=[], through_ms=2 * HOUR_MS),
    )
    await take_steps(sampler_of(outbox, source), count=3)
    assert stored_summaries(outbox) == [
        BatchSummary(samples=1, through_ms=HOUR_MS),
        BatchSummary(samples=0, through_ms=2 * HOUR_MS),
    ]


async def test_step__nothing_ever_collected__declares_nothing(outbox):
    source = ScriptedSource(
        Collected(samples=[], through_ms=5 * HOUR_MS),
        Collected(samples=[], through_ms=5 * HOUR_MS + 9),
    )
    await take_steps(sampler_of(outbox, source), count=2)
    assert stored_batches(outbox) == []


async def test_step__batch_full__is_stored_in_parts(outbox):
    """Twelve samples are stored in batches of at most five."""
    sampler = sampler_of(outbox, ScriptedSource(samples_at(5, 6, 7, gpus=4)), max_batch_samples=5)

    await sampler.step()

    # Only the last part of an instant declares it.
    assert stored_summaries(outbox) == [
        BatchSummary(samples=5, through_ms=5),
        BatchSummary(samples=5, through_ms=6),
        BatchSummary(samples=2, through_ms=7),
    ]


async def test_step__more_than_an_epochs_length__is_stored_in_parts(outbox):
    """A batch spans less than an hour, and ends 1 ms before the next batch's first sample."""
    sampler = sampler_of(outbox, ScriptedSource(samples_at(5, HOUR_MS, HOUR_MS + 5, 9 * HOUR_MS)))

    await sampler.step()

    assert stored_summaries(outbox) == [
        BatchSummary(samples=2, through_ms=HOUR_MS + 4),
        BatchSummary(samples=1, through_ms=9 * HOUR_MS - 1),
        BatchSummary(samples=1, through_ms=9 * HOUR_MS),
    ]


async def test_step__waited_long_enough__is_stored(outbox):
    sampler = sampler_of(outbox, ScriptedSource(samples_at(5)), flush_ms=0)

    await sampler.step()

    assert stored_summaries(outbox) == [BatchSummary(samples=1, through_ms=5)]


async def test_step__gpu_not_registered__has_no_sample_and_is_missing(outbox):
    unregistered = unregistered_gpus(outbox, httpx.AsyncClient())
    sampler = sampler_of(outbox, ScriptedSource(samples_at(5, gpus=3)), unregistered=unregistered)
    # The sampler's clock shows this time, so its step will not ask the reporters again.
    await unregistered.refresh(100 * HOUR_MS)
    unregistered.left_out = frozenset({GPUS[1]})
    await sampler.step()
    sampler.store_all()
    (batch,) = stored_batches(outbox)

    assert [sample.gpu for sample in batch.samples] == [GPUS[0], GPUS[2]]
    assert sampler.missing == ("GPU number 2 is not registered for this agent",)
    assert sampler.unregistered == {"number 2": sampler.missing[0]}


async def test_step__source_behind_the_clock__returns_true(outbox):
    """`step` returns whether more samples are waiting. The clock shows hour 100."""
    source = ScriptedSource(samples_at(5), samples_at(6, through_ms=100 * HOUR_MS), None)
    sampler = sampler_of(outbox, source)
    assert [await sampler.step() for _ in range(3)] == [True, False, False]


async def test_step__source_unavailable__stores_what_was_collected(outbox):
    source = ScriptedSource(samples_at(5), SourceUnavailable("gone"))
    sampler = sampler_of(outbox, source, flush_ms=20)
    await sampler.step()
    await asyncio.sleep(0.03)

    with pytest.raises(SourceUnavailable, match="gone"):
        await sampler.step()
    assert stored_summaries(outbox) == [BatchSummary(samples=1, through_ms=5)]


async def test_step__disk_full_for_a_while__loses_and_repeats_nothing(outbox, monkeypatch):
    append = outbox.append
    is_full = iter([False, True, True])  # the second and third writes fail

    def full(*arguments: object) -> object:
        if next(is_full, False):
            raise OutboxUnavailable("disk is full")
        return append(*arguments)

    monkeypatch.setattr(outbox, "append", full)
    source = ScriptedSource(samples_at(5, 6, 7, 8), samples_at(9), samples_at(10), samples_at(11))
    sampler = sampler_of(outbox, source, max_batch_samples=2)

    for _ in range(2):
        with pytest.raises(OutboxUnavailable):
            await sampler.step()
    await take_steps(sampler, count=2)
    sampler.store_all()

    batches = stored_batches(outbox)
    assert [sample.at_ms for batch in batches for sample in batch.samples] == list(range(5, 12))
    assert [batch.sequence for batch in batches] == list(range(1, len(batches) + 1))


async def test_step__disk_full_and_memory_full__stops_sampling(outbox, monkeypatch):
    monkeypatch.setattr(sampler_module, "MAX_PENDING_SAMPLES", 3)

    def full(*_: object) -> object:
        raise OutboxUnavailable("disk is full")

    monkeypatch.setattr(outbox, "append", full)
    source = ScriptedSource(samples_at(5, 6), samples_at(7, 8), samples_at(9), samples_at(10))
    sampler = sampler_of(outbox, source, max_batch_samples=1)
    for _ in range(4):
        with pytest.raises(OutboxUnavailable):
            await sampler.step()
    # Two steps collected four samples, which is over the limit. The other two collected none.
    assert source.remaining == [samples_at(9), samples_at(10)]


async def test_store_all__when_stopping__stores_pending_samples(outbox):
    sampler = sampler_of(outbox, ScriptedSource(samples_at(5)))
    await sampler.step()
    sampler.store_all()
    sampler.store_all()
    assert stored_summaries(outbox) == [BatchSummary(samples=1, through_ms=5)]


async def test_sampler__restarted__continues_with_the_next_sequence(open_outbox):
    first = sampler_of(open_outbox(REPORTER_A), ScriptedSource(samples_at(5, through_ms=HOUR_MS)))
    await first.step()
    again = open_outbox(REPORTER_A)
    await sampler_of(again, ScriptedSource(samples_at(HOUR_MS + 1, through_ms=2 * HOUR_MS))).step()

    assert [batch.sequence for batch in stored_batches(again)] == [1, 2]
    assert [batch.through_ms for batch in stored_batches(again)] == [HOUR_MS, 2 * HOUR_MS]


async def test_run__temporary_error__resumes_sampling(outbox):
    source = ScriptedSource(SourceUnavailable("gone"), samples_at(5))
    task = asyncio.create_task(sampler_of(outbox, source, flush_ms=0).run())
    await wait_for_a_stored_batch(outbox)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_run__old_deliveries__expire(outbox):
    """Batch 1 was stored at hour 0. The clock shows hour 100, and batches are kept for a day."""
    outbox.append(
        lambda sequence: sampler_of(outbox, ScriptedSource())._sign(1, [], sequence), stored_ms=0
    )
    sampler = sampler_of(outbox, ScriptedSource(samples_at(5)), flush_ms=0)
    await sampler.step()
    assert stored_summaries(outbox) == [BatchSummary(samples=1, through_ms=5)]
    assert [refusal.sequence for refusal in outbox.refusals()] == [1]


async def test_run__no_gpu_for_too_long__ends_with_the_reason(outbox):
    source = ScriptedSource(samples_at(5), SourceUnavailable("all lost"))
    sampler = sampler_of(outbox, source, exit_after_seconds=0)
    with pytest.raises(SourceUnavailable, match="all lost"):
        await sampler.run()
    assert sampler.failure == "all lost"


async def test_run__exporter_fails_after_it_was_read__does_not_end(outbox):
    source = ScriptedSource(samples_at(5), SourceUnavailable("frozen"), SourceUnavailable("frozen"))
    sampler = sampler_of(outbox, source, exit_after_seconds=0, exits_after_reading=False)
    await run_steps(sampler, count=2)
    assert sampler.failure == "frozen"


async def test_run__exporter_was_never_read__ends(outbox):
    never_read = ScriptedSource(SourceUnavailable("frozen"))
    with pytest.raises(SourceUnavailable, match="frozen"):
        await sampler_of(outbox, never_read, exit_after_seconds=0, exits_after_reading=False).run()


async def test_run__clock_set_back__is_a_failure_but_does_not_end(outbox):
    source = ScriptedSource(
        samples_at(5), ClockSetBack(behind_ms=7, limit_ms=5), ClockSetBack(behind_ms=7, limit_ms=5)
    )
    sampler = sampler_of(outbox, source, flush_ms=0, exit_after_seconds=0)
    await run_steps(sampler, count=2)
    assert sampler.failure is not None
    assert sampler.failure.startswith(
        "this machine's clock went back, and is 7 ms behind the last sample"
    )


async def test_run__disk_full_for_long__does_not_end(outbox, monkeypatch):
    def full(*_: object) -> object:
        raise OutboxUnavailable("disk is full")

    monkeypatch.setattr(outbox, "append", full)
    sampler = sampler_of(outbox, ScriptedSource(samples_at(5)), flush_ms=0, exit_after_seconds=0)
    await run_steps(sampler, count=1)
    assert sampler.failure == "disk is full"


async def test_release_gpus__while_sampling__closes_them_and_continues(outbox):
    source = ScriptedSource(samples_at(5))
    sampler = sampler_of(outbox, source, flush_ms=0)
    sampler.release_gpus(0.05)
    task = asyncio.create_task(sampler.run())
    await asyncio.sleep(0)
    assert source.releases == 1
    assert len(source.remaining) == 1
    assert sampler.failure == "the GPUs are released for a reset"

    await wait_for_a_stored_batch(outbox)
    assert source.releases == 1
    assert sampler.failure is None
    task.cancel()
