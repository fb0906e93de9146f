"""Ingest: group commits, repeats, limits, and what the close makes of the stored batches."""

import asyncio
from types import SimpleNamespace
from typing import Any, cast

import pytest
from sqlalchemy import text

from rackstream.base.store.database import Database
from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.closed_shards import ClosedShardStore
from rackstream.base.store.samples.commits import CommitStore
from rackstream.domain.errors import Overloaded
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.telemetry import shard_jobs
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.roster import SHARDS
from rackstream.domain.telemetry.rules import schedule_of
from rackstream.domain.telemetry.samples import Sample, SampleBatch, sign_batch
from rackstream.domain.types import (
    LOCAL_CHAIN_ID,
    STILL_IN_SERVICE_MS,
    ClusterId,
    EnergySource,
    Epoch,
)
from rackstream.oracle.server.proofs.admissions import Admissions
from rackstream.oracle.server.samples import ingest as limits
from rackstream.oracle.server.samples.ingest import Accepted, Ingest
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.shard_closer import ShardCloser
from rackstream.oracle.server.samples.workers import Workers
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.clock import ManualClock

CLUSTER = ClusterId(1)
DOMAIN = agent_domain(LOCAL_CHAIN_ID, dev_accounts.REPORTERS[0].address)
REMOVED_AGENT, ADDED_AGENT, STRANGER, OTHER_AGENT = dev_accounts.agents(4)
CHANGE_EPOCH, CURRENT_EPOCH = Epoch(30), Epoch(31)


def gpu(uuid: str, agent: Account) -> GpuRecord:
    return GpuRecord(uuid, agent.address, 0, STILL_IN_SERVICE_MS, 60_000)


MOVED, OTHER_GPU = gpu("GPU-1", ADDED_AGENT), gpu("GPU-2", OTHER_AGENT)
BEFORE = GpuSet(CLUSTER, [gpu("GPU-1", REMOVED_AGENT), OTHER_GPU])
SINCE = GpuSet(CLUSTER, [MOVED, OTHER_GPU])
START_MS = epoch_start(CHANGE_EPOCH) * 1_000


class Chain:
    """A chain with one cluster, of which one GPU got another agent in the epoch CHANGE_EPOCH."""

    snapshot = SimpleNamespace(cluster_count=1, next_epochs={})

    def current(self) -> Any:
        return self.snapshot

    async def refresh(self) -> None:
        """There is no newer block."""

    async def cluster(self, cluster_id: ClusterId) -> Any:
        return SimpleNamespace(first_epoch=1)

    async def spec(self, cluster_id: ClusterId, epoch: int) -> Any:
        return SimpleNamespace(gpu_set_root=(BEFORE if epoch < CHANGE_EPOCH else SINCE).root)


@pytest.fixture
async def ingest(database: Database) -> Ingest:
    return await new_worker(database)


async def new_worker(database: Database) -> Ingest:
    clock = ManualClock(epoch_start(CURRENT_EPOCH) * 1_000)
    watch = cast(Any, Chain())
    gpu_sets = GpuSetStore(database)
    for gpus in (BEFORE, SINCE):
        await gpu_sets.add(CLUSTER, gpus.root, GpuTable.of(gpus), 0)
    return Ingest(
        watch=watch,
        clock=clock,
        manifests=Manifests(watch, gpu_sets, clock),
        store=CommitStore(database),
        domain=DOMAIN,
        workers=Workers(),
    )


async def submit(ingest: Ingest, *bodies: bytes) -> list[str]:
    return [
        ("new" if it.is_new else "repeated") if isinstance(it, Accepted) else it.code
        for it in await ingest.submit(bodies)
    ]


def signed_batch(sequence, agent=ADDED_AGENT, record=MOVED, at_ms=None, energy_mj=0) -> bytes:
    """A batch with one sample, by default `sequence` seconds into the epoch CHANGE_EPOCH."""
    at_ms = START_MS + sequence * 1_000 if at_ms is None else at_ms
    samples = [Sample(record.gpu_id, at_ms, 0, 0, energy_mj, 0)]
    batch = SampleBatch.of(CLUSTER, agent.address, sequence, at_ms, EnergySource.METERED, samples)
    return sign_batch(batch, agent.signer, DOMAIN).to_json()


async def fold_into_blocks(database: Database, period_ms: int) -> None:
    async def to_blocks(packed):
        return shard_jobs.to_blocks(packed)

    await BatchStore(database).fold(CLUSTER, range(SHARDS), period_ms, 0, to_blocks)


async def stored_count(database: Database) -> int:
    return sum((await BatchStore(database).counts(CLUSTER, 0, START_MS * 2)).values())


def empty_batch(agent: Account, epoch: Epoch) -> bytes:
    through_ms = epoch_start(epoch) * 1_000
    batch = SampleBatch.of(CLUSTER, agent.address, 1, through_ms, EnergySource.METERED, [])
    return sign_batch(batch, agent.signer, DOMAIN).to_json()


@pytest.mark.parametrize(
    ("agent", "epoch"),
    [
        (REMOVED_AGENT, Epoch(CHANGE_EPOCH - 1)),
        (ADDED_AGENT, CHANGE_EPOCH),
        (ADDED_AGENT, Epoch(CHANGE_EPOCH - 1)),
    ],
    ids=["registered then", "registered then and now", "registered since"],
)
async def test_submit__no_samples__accepted_from_agents_registered_then_or_now(
    ingest, agent, epoch
):
    assert await submit(ingest, empty_batch(agent, epoch)) == ["new"]


@pytest.mark.parametrize(
    ("agent", "epoch"),
    [(REMOVED_AGENT, CHANGE_EPOCH), (STRANGER, Epoch(CHANGE_EPOCH - 1)), (STRANGER, CURRENT_EPOCH)],
    ids=["removed before", "never registered, then", "never registered, now"],
)
async def test_submit__no_samples_from_an_unregistered_agent__rejected(ingest, agent, epoch):
    assert await submit(ingest, empty_batch(agent, epoch)) == ["wrong-agent"]


async def test_submit__bad_batches_among_good_ones__each_is_named_and_the_rest_kept(
    ingest, database
):
    cases = [
        (signed_batch(sequence=1), "new"),
        (b"{", "malformed"),
        (signed_batch(sequence=3).replace(b'"xid":0', b'"xid":1'), "bad-signature"),
        (signed_batch(sequence=4, at_ms=2**64 - 1), "in-the-future"),
        (signed_batch(sequence=1), "repeated"),
        (signed_batch(sequence=1, energy_mj=1), "sequence-reused"),
        (signed_batch(sequence=2), "new"),
    ]

    outcomes = await submit(ingest, *(body for body, _ in cases))

    assert outcomes == [expected for _, expected in cases]
    assert await stored_count(database) == 2


@pytest.mark.parametrize("large_gpus", [1, 1_000], ids=["in a process", "in a thread"])
async def test_submit__large_request__same_outcomes_outside_the_event_loop(
    ingest, database, monkeypatch, large_gpus
):
    monkeypatch.setattr("rackstream.oracle.server.samples.workers.LARGE_GPUS", large_gpus)
    assert await submit(ingest, signed_batch(sequence=1)) == ["new"]
    forged = signed_batch(sequence=2).replace(b'"xid":0', b'"xid":1')
    # The cluster id is a deeply nested list instead of a number.
    nested = b'{"clusterId":%b}' % (b"[" * 195 + b"]" * 195)
    # Of the batches 1 to 200, the first is already stored.
    sent = [forged, nested, *map(signed_batch, range(1, 201))]
    try:
        outcomes = await submit(ingest, *sent)
        assert (ingest.workers._pool is not None) == (large_gpus == 1)
    finally:
        ingest.workers.close()
    assert outcomes == ["bad-signature", "malformed", "repeated"] + ["new"] * 199
    assert await stored_count(database) == 200


async def test_submit__two_workers_get_the_same_batches__each_is_stored_once(ingest, database):
    sent = [signed_batch(number) for number in range(1, 30)]
    both = await asyncio.gather(submit(ingest, *sent), submit(await new_worker(database), *sent))
    assert {tuple(sorted(pair)) for pair in zip(*both, strict=True)} == {("new", "repeated")}
    assert await stored_count(database) == len(sent)


async def test_submit__answer_lost_and_batch_folded__another_worker_gives_the_same_receipt(
    ingest, database
):
    (first,) = await ingest.submit([signed_batch(sequence=1)])
    await fold_into_blocks(database, START_MS)
    assert await BatchStore(database).missing([first.id]) == [first.id]
    other = await new_worker(database)
    other.clock.advance_ms(5)
    (again,) = await other.submit([signed_batch(sequence=1)])
    assert again.id == first.id
    assert again.received_at_ms == first.received_at_ms
    assert again.is_new is False

    # Other content under the same sequence number is still recognised.
    reused = (
        signed_batch(sequence=1, energy_mj=1),
        signed_batch(sequence=1, at_ms=START_MS + 900_000),
    )
    assert await submit(other, *reused) == ["sequence-reused"] * 2
    assert await stored_count(database) == 1


async def test_submit__epoch_signed_by_another_process__backdated(ingest, database):
    assert await submit(ingest, signed_batch(sequence=1)) == ["new"]
    await (await new_worker(database)).close([CLUSTER], CHANGE_EPOCH)
    assert await submit(ingest, signed_batch(sequence=1), signed_batch(sequence=2)) == [
        "repeated",
        "backdated",
    ]


@pytest.mark.parametrize(("limit", "value"), [("MAX_WAITING_OF_AGENT", 3), ("_LOAD_RESERVE", 6)])
async def test_submit__flood_from_one_agent__harms_no_other(ingest, monkeypatch, limit, value):
    """Either limit leaves room for three batches per agent."""
    monkeypatch.setattr(limits, "_LOAD_PER_GPU", 0)
    monkeypatch.setattr(limits, limit, value)
    flood = [signed_batch(number) for number in range(1, 9)]
    outcomes = await submit(
        ingest, *flood, signed_batch(sequence=1, agent=OTHER_AGENT, record=OTHER_GPU)
    )
    assert outcomes == ["new"] * 3 + ["overloaded"] * 5 + ["new"]


async def test_submit__database_slower_than_the_inflow__overloaded_and_nothing_lost(
    ingest, database, monkeypatch
):
    assert await submit(ingest, signed_batch(sequence=1)) == ["new"]
    monkeypatch.setattr(limits, "MAX_WAITING_BYTES", len(signed_batch(sequence=2)) + 10)
    async with database.writing() as blocking:
        await blocking.execute(text("lock table agents"))
        waiting = asyncio.create_task(submit(ingest, signed_batch(sequence=2)))
        await asyncio.sleep(0)
        with pytest.raises(Overloaded):
            await ingest.submit([signed_batch(sequence=3)])
    assert await waiting == await submit(ingest, signed_batch(sequence=3)) == ["new"]


async def test_submit__disk_full__unavailable_and_accepted_when_there_is_room(ingest, database):
    async with database.writing() as connection:
        await connection.execute(
            text(
                "create function no_room() returns trigger language plpgsql as"
                " $$ begin raise disk_full; end $$;"
                " create trigger no_room before insert on batches execute function no_room()"
            )
        )
    try:
        assert (
            await submit(ingest, signed_batch(sequence=1), signed_batch(sequence=2))
            == ["store-unavailable"] * 2
        )
    finally:
        async with database.writing() as connection:
            await connection.execute(text("drop function no_room cascade"))
    assert await submit(ingest, signed_batch(sequence=1), signed_batch(sequence=2)) == ["new"] * 2


@pytest.mark.parametrize("is_folded", [False, True])
async def test_own__gpu_changed_its_agent__the_former_agents_last_sample_counts(
    ingest, database, is_folded
):
    """A sample covers up to 60 s. The former agent's covers the epoch's first 40 s."""
    closer = ShardCloser(
        manifests=ingest.manifests,
        batches=BatchStore(database),
        store=ClosedShardStore(database),
        schedule=schedule_of({3: 1}, {}),
        workers=Workers(),
        admissions=Admissions(
            watch=ingest.watch, history=None, store=None, schedule=schedule_of({3: 1}, {})
        ),
    )
    shard = address_bytes(ADDED_AGENT.address)[0]
    assert shard != address_bytes(REMOVED_AGENT.address)[0]

    await ingest.submit([signed_batch(sequence=1, at_ms=START_MS + 40_000, energy_mj=70)])
    assert (await closer.own(CLUSTER, CHANGE_EPOCH))[shard].periods[0].available_ms == 60_000

    await ingest.submit(
        [signed_batch(sequence=1, agent=REMOVED_AGENT, at_ms=START_MS - 20_000, energy_mj=50)]
    )
    if is_folded:
        await fold_into_blocks(database, START_MS - 300_000)
    sums = (await closer.own(CLUSTER, CHANGE_EPOCH))[shard].periods[0]
    assert sums.available_ms == 40_000 + 60_000
    assert sums.energy_mj == 70 - 50
