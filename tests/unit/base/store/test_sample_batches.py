"""Sample batches are stored once, found by time, and counted up to the first gap."""

from typing import NamedTuple

import pytest

from rackstream.base.store.database import Database
from rackstream.base.store.samples.batches import MAX_SPAN_MS, BatchStore
from rackstream.base.store.samples.commits import CommitStore, key_of
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.packed_batches import PackedBatch, pack_batch
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SignedBatch
from rackstream.domain.telemetry.sequences import Progress, Sequences
from rackstream.domain.types import Address, ClusterId, Digest, EnergySource

CLUSTER = ClusterId(1)
AGENT, OTHER = Address("0x" + "11" * 20), Address("0x" + "22" * 20)
HOUR_MS = 3_600_000
START_MS = 472_222 * HOUR_MS
END_MS = START_MS + HOUR_MS


class Record(NamedTuple):
    id: Digest
    signed: SignedBatch


def sample_batch(
    sequence,
    through_ms,
    *,
    first_ms=None,
    last_ms=None,
    agent=AGENT,
    cluster_id=CLUSTER,
    variant="",
) -> Record:
    times = [] if first_ms is None else [first_ms, last_ms]
    samples = [Sample(bytes([gpu]) * 32, at_ms, 0, 0, 0, 0) for gpu, at_ms in enumerate(times)]
    batch = SampleBatch.of(cluster_id, agent, sequence, through_ms, EnergySource.METERED, samples)
    batch_id = keccak256(f"{cluster_id} {agent} {sequence} {variant}".encode())
    return Record(batch_id, SignedBatch(batch, bytes(65)))


@pytest.fixture
def store(database: Database) -> BatchStore:
    return BatchStore(database)


async def add_batches(store: BatchStore, *records: Record) -> list[Digest]:
    for entry in records:
        async with CommitStore(store._database).commit() as commit:
            await commit.lock([], create=[key_of(entry.signed.batch)])
            commit.add(PackedBatch.of(*entry), 7)
    return [entry.id for entry in records]


@pytest.mark.parametrize(
    ("first_ms", "last_ms", "is_found"),
    [
        (START_MS - 2, START_MS - 1, False),
        (START_MS - 1, START_MS, True),
        (START_MS, END_MS, True),
        (END_MS - 1, END_MS + 5, True),
        (END_MS, END_MS + 5, False),
        (START_MS - 5, END_MS + 5, True),
        (END_MS - 1, END_MS - 1 + MAX_SPAN_MS, True),
        (None, None, False),
    ],
)
async def test_with_samples__window__returns_overlapping_batches(
    store, first_ms, last_ms, is_found
):
    (kept,) = await add_batches(
        store, sample_batch(sequence=1, through_ms=1, first_ms=first_ms, last_ms=last_ms)
    )
    found = await store.with_samples([CLUSTER], START_MS, END_MS)
    assert [entry.id for entry in found] == ([kept] if is_found else [])
    assert await store.with_samples([ClusterId(2)], START_MS, END_MS) == []


async def test_list_window__declarations__includes_each_agents_first_complete_one(store):
    inside = sample_batch(
        sequence=1, through_ms=START_MS + 5, first_ms=START_MS, last_ms=START_MS + 5
    )
    incomplete = sample_batch(sequence=2, through_ms=END_MS - 1)
    closing = sample_batch(sequence=3, through_ms=END_MS)
    later = sample_batch(sequence=4, through_ms=END_MS + 9)
    others = sample_batch(sequence=1, through_ms=END_MS + 3, agent=OTHER)
    await add_batches(store, later, closing, inside, incomplete, others)
    found = await store.list_window([CLUSTER], START_MS, END_MS)
    assert {entry.id for entry in found} == {inside.id, closing.id, others.id}


async def test_list_window__two_clusters__has_the_samples_and_closing_batches_of_both(store):
    second = ClusterId(2)
    expected_ids = await add_batches(
        store,
        sample_batch(sequence=1, through_ms=START_MS + 5, first_ms=START_MS, last_ms=START_MS + 5),
        sample_batch(sequence=2, through_ms=END_MS),
        sample_batch(sequence=3, through_ms=END_MS, cluster_id=second),
    )
    incomplete = sample_batch(sequence=1, through_ms=END_MS - 1, cluster_id=second)
    of_third_cluster = sample_batch(sequence=3, through_ms=END_MS, cluster_id=ClusterId(3))
    await add_batches(store, incomplete, of_third_cluster)

    found = await store.list_window([CLUSTER, second], START_MS, END_MS)

    assert sorted(entry.id for entry in found) == sorted(expected_ids)
    assert {entry.cluster_id for entry in found} == {CLUSTER, second}


async def test_packed_and_missing__more_ids_than_query_parameters__are_found(store):
    kept = sample_batch(sequence=1, through_ms=END_MS)
    await add_batches(store, kept)
    ids = [kept.id, *(Digest(number.to_bytes(32, "big")) for number in range(70_000))]
    assert await store.missing(ids) == ids[1:]
    assert await store.packed(ids) == {kept.id: pack_batch(kept.signed, received_at_ms=7)}


@pytest.mark.parametrize(
    ("through_ms_by_sequence", "expected"),
    [
        pytest.param({}, None, id="nothing"),
        pytest.param({1: START_MS + 1}, Progress(1, START_MS + 1), id="one batch"),
        pytest.param(
            {1: START_MS - 1, 2: START_MS + 1, 3: END_MS},
            Progress(3, END_MS),
            id="from before the epoch on",
        ),
        pytest.param(
            {1: START_MS - 1, 3: END_MS}, Progress(1, START_MS - 1), id="gap after the last epoch"
        ),
        pytest.param(
            {1: START_MS + 1, 2: START_MS + 2, 4: END_MS},
            Progress(2, START_MS + 2),
            id="gap within the epoch",
        ),
        pytest.param(
            {7: START_MS + 1, 8: END_MS}, Progress(8, END_MS), id="first kept is not the first sent"
        ),
        pytest.param(
            {1: START_MS + 9, 2: START_MS + 2}, Progress(2, START_MS + 9), id="never backwards"
        ),
        pytest.param(
            {1: START_MS - 9 * HOUR_MS, 5: END_MS}, Progress(5, END_MS), id="silent for hours"
        ),
    ],
)
async def test_progress__batches__counted_to_the_first_gap(store, through_ms_by_sequence, expected):
    batches = [sample_batch(sequence, ms) for sequence, ms in through_ms_by_sequence.items()]
    await add_batches(store, *reversed(batches))
    progress = await store.progress(CLUSTER, START_MS)
    assert progress == ({} if expected is None else {AGENT: expected})


async def test_progress__duplicate_sequence_number__is_no_gap(store):
    await add_batches(
        store,
        sample_batch(sequence=1, through_ms=START_MS + 1),
        sample_batch(sequence=2, through_ms=START_MS + 2),
        sample_batch(sequence=2, through_ms=START_MS + 2, variant="contradiction"),
        sample_batch(sequence=3, through_ms=END_MS),
    )
    assert await store.progress(CLUSTER, START_MS) == {
        AGENT: Progress(sequence=3, through_ms=END_MS)
    }


async def test_declared__agent_with_a_sequence_gap__is_excluded_only_if_a_start_is_given(store):
    await add_batches(
        store,
        sample_batch(sequence=3, through_ms=START_MS),
        sample_batch(sequence=5, through_ms=END_MS),
        sample_batch(sequence=1, through_ms=END_MS - 1, agent=OTHER),
    )
    agent = address_bytes(AGENT)
    other = address_bytes(OTHER)
    assert await store.declared([CLUSTER], END_MS) == {CLUSTER: {agent}}
    assert await store.declared([CLUSTER], END_MS - 1) == {CLUSTER: {agent, other}}
    assert await store.declared([CLUSTER], END_MS - 1, START_MS) == {CLUSTER: {other}}


async def test_declared__two_clusters__are_separate(store):
    second = ClusterId(2)
    await add_batches(
        store,
        sample_batch(sequence=1, through_ms=END_MS),
        sample_batch(sequence=1, through_ms=END_MS, agent=OTHER, cluster_id=second),
    )
    assert await store.declared([second], END_MS) == {second: {address_bytes(OTHER)}}
    assert await store.count_declared([CLUSTER, second], END_MS) == {CLUSTER: 1, second: 1}


def test_has__too_many_gaps__never_denies_a_stored_number():
    """Only the newest 64 runs are kept. None means that an older number is unknown."""
    sequences = Sequences()
    for number in [*range(2, 400, 2), 1]:
        sequences.add(number, END_MS)
    assert len(sequences.runs) == 64
    assert [sequences.has(number) for number in (1, 2, 397, 398)] == [None, None, False, True]
