"""The close of a shard equals the plain definitions of the figures and the tree."""

import random
from array import array

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import NotFound, OutOfRange
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.signing.merkle import verify_proof
from rackstream.domain.telemetry.blocks import BatchColumns
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.figures import measure, total
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.packed_batches import pack_batch, unpack_batches
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import RULES
from rackstream.domain.telemetry.sample_tree import (
    cluster_root,
    counted_samples,
    node_trees,
    shard_roots,
)
from rackstream.domain.telemetry.samples import (
    Sample,
    SampleBatch,
    SignedBatch,
    canonical_samples,
    sample_leaf,
)
from rackstream.domain.telemetry.shard_close import close_shard
from rackstream.domain.telemetry.shards import (
    Selection,
    StoredBatches,
    parse_shard_roots,
    split_roots,
)
from rackstream.domain.types import UINT64_MAX, ZERO_DIGEST, EnergySource
from tests.support.search import searched

EPOCH = 472_222
START, END = epoch_window_ms(EPOCH)
XIDS = RULES[3].draining_xids
AGENTS = [to_address(bytes([shard, node]) + bytes(18)) for shard, node in [(0, 0), (0, 1), (9, 0)]]
GPU = GpuRecord("GPU-1", AGENTS[0], 0, UINT64_MAX, 60_000)


def idle_sample(gpu_id, at_ms, energy_mj=0):
    return Sample(gpu_id, at_ms, busy_bps=0, billable_bps=0, energy_mj=energy_mj, xid=0)


def gpu_sampled_each_minute(uuid, agent):
    return GpuRecord(uuid, agent, from_ms=0, until_ms=UINT64_MAX, sample_interval_ms=60_000)


def signed_batch(samples, agent=AGENTS[0], sequence=1):
    batch = SampleBatch.of(1, agent, sequence, END, EnergySource.METERED, samples)
    return SignedBatch(batch, bytes(65))


def packed(*batches, received_at_ms=0):
    return b"".join(pack_batch(batch, received_at_ms) for batch in batches)


def irregular(rng):
    """GPUs, and batches with gaps, jitter, resets, errors, repeats and contradictions."""
    edges = [0, START - 70_000, START, START + 600_000, END - 60_000, END, UINT64_MAX]
    gpus = [
        GpuRecord(
            f"GPU-{number}",
            rng.choice(AGENTS),
            *(sorted(rng.sample(edges, 2)) if rng.random() < 0.5 else (0, UINT64_MAX)),
            rng.choice([1_000, 57_000, 60_000, 200_000, 300_000]),
        )
        for number in range(rng.randrange(1, 8))
    ]

    def sample(gpu, at):
        busy = rng.choice([0, 10_000, rng.randrange(10_000)])
        energy = rng.choice([at, at, at, 0, UINT64_MAX, rng.getrandbits(64)])
        xid = rng.choice([0] * 8 + [13, 79, 119])
        return Sample(gpu.gpu_id, at, busy, rng.randint(0, busy), energy, xid)

    batches = []
    for agent in AGENTS:
        own = [gpu for gpu in gpus if gpu.agent == agent or rng.random() < 0.05]
        at = START - rng.choice([360_000, 300_000, 300_001, 0])
        pending = {}
        while at < END + 100_000:
            pending |= {(gpu, at): sample(gpu, at) for gpu in own if rng.random() < 0.95}
            if rng.random() < 0.8:
                batches.append(signed_batch(pending.values(), agent, len(batches) + 1))
                pending = {}
            at += rng.choice([60_000] * 6 + [0, 1, 90_000, 90_001, 300_000, 450_000])
    batches += rng.sample(batches, rng.choice([0, 0, 2]))
    if rng.random() < 0.5:
        rng.shuffle(batches)
    return GpuSet(1, gpus[rng.random() < 0.2 :]), batches


def nearly_regular(rng):
    """Nodes that send a reading in each batch, and at most one fault of each."""
    gpus = []
    batches = []
    for agent in AGENTS:
        fault = rng.choice([None] * 5 + ["gpu", "gap", "again", "late", "xid", "reset", "huge"])
        terms = [rng.choice([0, START + 70_000]), rng.choice([UINT64_MAX, END - 70_000]), 60_000]
        own = [GpuRecord(f"{agent}-{n}", agent, *terms) for n in range(rng.randrange(1, 4))]
        if fault == "gpu":
            changed, value = rng.choice([(0, START + 1), (1, END - 1), (2, 200_000)])
            terms[changed] = value
            own.append(GpuRecord(agent, agent, *terms))
        gpus += own
        times = sorted(rng.sample(range(START - 400_000, END + 100_000), 40))
        faulty_at = rng.choice(times)
        counter = 2**40
        for step, at in enumerate(times):
            found = [
                Sample(gpu.gpu_id, at, busy, busy // 3, counter + step * 2**33 + busy, 0)
                for gpu in own
                for busy in [rng.randrange(10_001)]
            ]
            if fault == "huge":
                found = [it._replace(energy_mj=step * 2**58) for it in found]
            elif at == faulty_at and fault == "gap":
                found.pop(rng.randrange(len(found)))
            elif at == faulty_at:
                change = {
                    "again": {"billable_bps": 0},
                    "late": {"at_ms": at + 1},
                    "xid": {"xid": 79},
                    "reset": {"energy_mj": counter + step * 2**33 - 3 * 2**32},
                }.get(fault, {})
                if fault == "again":
                    batches.append(signed_batch(found, agent, len(batches) + 1))
                found[-1] = found[-1]._replace(**change)
            batches.append(signed_batch(found, agent, len(batches) + 1))
    if rng.random() < 0.5:
        rng.shuffle(batches)
    return GpuSet(1, gpus), batches


@pytest.mark.property
@pytest.mark.parametrize("draw_cluster", [irregular, nearly_regular])
@searched(60)
@given(st.integers(0, 2**32), st.sampled_from([1, 3]))
def test_close_shard__any_samples__equals_the_plain_definitions(draw_cluster, seed, version):
    rng = random.Random(seed)
    rules = RULES[version]
    gpus, batches = draw_cluster(rng)
    admitted = {gpu.gpu_id for gpu in gpus if rng.random() < 0.9}

    # Store the batches in three random parts: two blocks and a packed rest.
    cuts = sorted(rng.randrange(len(batches)) for _ in range(2))
    blocks = [
        BatchColumns.from_packed(packed(*part)).to_block()
        for part in (batches[: cuts[0]], batches[cuts[0] : cuts[1]])
    ]
    stored = StoredBatches(blocks, packed(*batches[cuts[1] :]))
    roster = Roster.of(gpus)
    closed = {
        shard: close_shard(
            roster.shard(shard),
            stored,
            EPOCH,
            rules.draining_xids,
            selection=None,
            admitted=admitted,
        )
        for shard in roster.shards
    }

    # Totals, roots and each GPU's availability equal those computed sample by sample.
    samples = [s for batch in batches for s in batch.batch.samples if s.gpu in admitted]
    canonical = canonical_samples(samples, START, END)
    assert total(sums for shard in closed.values() for sums in shard.periods) == measure(
        gpus, canonical, START, END, rules.measure_gpu
    )
    roots = {number: shard.root for number, shard in closed.items() if shard.root != ZERO_DIGEST}
    counted = counted_samples(roster, samples, START, END)
    assert roots == shard_roots(roster, counted)
    assert [ms for shard in closed.values() for ms in array("I", shard.available_ms)] == [
        rules.measure_gpu(gpu, [s for s in counted if s.gpu == gpu.gpu_id], START, END).available_ms
        for gpu in roster
    ]

    # Every 40th sample is proven against the cluster's root.
    trees = node_trees(roster, counted)
    for sample in counted[::40]:
        agent = roster.find(sample.gpu).agent
        proof = trees[agent].proof(sample, split_roots(closed[agent[0]].node_roots), roots.values())
        assert verify_proof(cluster_root(roots.values()), sample_leaf(sample), proof)


def test_close_shard__two_samples_of_one_gpu_and_time__only_the_smaller_leaf_counts():
    other = gpu_sampled_each_minute("GPU-2", AGENTS[0])
    winner, loser = sorted(
        (idle_sample(GPU.gpu_id, START, energy_mj=mj) for mj in (1, 2)), key=sample_leaf
    )
    beside = idle_sample(other.gpu_id, START, energy_mj=5)
    stored = StoredBatches(
        packed=packed(signed_batch([loser, beside]), signed_batch([winner], sequence=2))
    )
    roster = Roster.of([GPU, other])
    closed = close_shard(roster, stored, EPOCH, XIDS)
    assert closed.root == signed_batch([winner, beside]).batch.samples_root
    (tree,) = node_trees(
        roster, counted_samples(roster, [loser, beside, winner], START, END)
    ).values()
    with pytest.raises(NotFound):
        tree.proof(loser, [tree.root], [tree.root])


def test_close_shard__batch_has_a_stranger_instead_of_a_gpu__that_gpu_is_down():
    records = (gpu_sampled_each_minute(f"GPU-{n}", AGENTS[0]) for n in range(3))
    present, absent, stranger = sorted(records, key=lambda gpu: gpu.gpu_id)
    batch = signed_batch([idle_sample(gpu.gpu_id, START) for gpu in (present, stranger)])
    stored = StoredBatches(packed=packed(batch))
    closed = close_shard(Roster.of([present, absent]), stored, EPOCH, XIDS)
    assert list(array("I", closed.available_ms)) == [60_000, 0]


def test_close_shard__selection__listed_and_early_batches_only():
    """Each batch has a minute in another of the hour's twelve periods. `late` is left out, because
    it is neither listed nor received before the cutoff."""
    early, listed, late = (
        signed_batch([idle_sample(GPU.gpu_id, START + minute * 60_000)], sequence=minute)
        for minute in (1, 6, 11)
    )
    cutoff_ms = 7
    stored = StoredBatches(packed=packed(early) + packed(listed, late, received_at_ms=cutoff_ms))
    selection = Selection(listed.batch.samples_root, received_before_ms=cutoff_ms)
    closed = close_shard(Roster.of([GPU]), stored, EPOCH, XIDS, selection)
    assert [sums.available_ms for sums in closed.periods] == [60_000] * 2 + [0] * 10

    only_the_used_batches = Selection(closed.batch_roots)
    assert close_shard(Roster.of([GPU]), stored, EPOCH, XIDS, only_the_used_batches) == closed


def test_close_shard__stored_blocks__only_those_used_in_full_are_named_by_id():
    """Block 0 also has a batch from before the hour, so only block 1 is used in full."""
    before, first, second = (
        signed_batch([idle_sample(GPU.gpu_id, START + minute * 60_000)]) for minute in (-6, 1, 2)
    )
    blocks = [
        BatchColumns.from_packed(content).to_block()._replace(id=number, signatures=b"")
        for number, content in enumerate([packed(before, first), packed(second)])
    ]
    closed = close_shard(Roster.of([GPU]), StoredBatches(blocks), EPOCH, XIDS)
    assert closed.batch_roots == first.batch.samples_root
    assert closed.block_ids == [1]


def test_to_block__any_batches__are_read_back_whole():
    _, batches = irregular(random.Random(1))
    # Add two edge cases: GPU ids that differ only in the last byte, and an empty batch.
    alike = [idle_sample(bytes(31) + bytes([last]), START) for last in (0, 1)]
    batches += [signed_batch(alike), signed_batch([])]
    block = BatchColumns.from_packed(packed(*batches, received_at_ms=5)).to_block()
    found = list(unpack_batches(BatchColumns.from_block(block).to_packed()))
    assert sorted(stored.signed.to_json() for stored in found) == sorted(
        b.to_json() for b in batches
    )
    assert {stored.received_at_ms for stored in found} == {5}


def test_former_shards__gpu_moves_to_another_agent__names_the_shard_of_its_earlier_samples():
    """The GPU moves from an agent of shard 0 to one of shard 9."""
    moved = gpu_sampled_each_minute(GPU.uuid, AGENTS[2])
    assert Roster.of([moved]).former_shards(Roster.of([GPU])) == {9: [0]}


def test_gpu_ids__one_gpu__is_listed_only_for_its_own_agent():
    moved = gpu_sampled_each_minute(GPU.uuid, AGENTS[2])
    assert Roster.of([moved]).gpu_ids(address_bytes(AGENTS[2])) == [GPU.gpu_id]
    assert Roster.of([moved]).gpu_ids(address_bytes(AGENTS[0])) == []


def test_parse_shard_roots__first_and_last_shard__are_sorted_and_no_other_is_accepted():
    root = "0x" + "ab" * 32

    assert list(parse_shard_roots({"255": root, "0": root})) == [0, 255]
    with pytest.raises(OutOfRange):
        parse_shard_roots({"256": root})
