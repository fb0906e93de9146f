"""Processes share a database, and one that was evicted writes nothing more."""

import asyncio
from dataclasses import replace

import pytest
from sqlalchemy import text

from rackstream.base.store.database import Database
from rackstream.base.store.errors import DatabaseBusy
from rackstream.base.store.journal import JournalStore
from rackstream.base.store.processes import LEAD, ProcessStore, partition_of
from rackstream.domain.errors import Conflict, StoreUnavailable
from rackstream.domain.payments.receipts import NOBODY
from tests.unit.base.store.test_journal import OTHER, PAYER, entry, receipt


@pytest.fixture
async def two_processes(database):
    both = [Database(database.url, is_shared=True) for _ in range(2)]
    for one in both:
        await one.lock.acquire()
        await ProcessStore(one).register("http://peer")
    yield both
    for one in both:
        await one.close()


async def test_acquire__shared_by_others__excludes_a_single_process(database, two_processes):
    with pytest.raises(DatabaseBusy):
        await database.lock.acquire()


async def test_evict__process_lost_its_connection__frees_its_partitions_and_blocks_its_writes(
    two_processes,
):
    lost, other = map(ProcessStore, two_processes)
    await lost.claim([1])
    await other.claim([1, 2])
    journal = JournalStore(two_processes[0])
    await journal.write([entry(receipt(1, charge=10), added=10)])
    assert not await other.evict(lost.own_id)
    owners = {one.id: (one.is_present, one.partitions) for one in await other.all()}
    assert owners == {lost.own_id: (True, {1}), other.own_id: (True, {2})}

    # End the session that holds the lost process's presence lock (advisory class 2).
    async with two_processes[1].reading() as connection:
        await connection.execute(
            text(
                "select pg_terminate_backend(pid) from pg_locks where classid = 2 and objid = :id"
            ),
            {"id": lost.own_id},
        )
    while not await other.evict(lost.own_id):  # noqa: ASYNC110 - the server ends the session
        await asyncio.sleep(0.01)

    # Its partition is free, and it can neither return nor write.
    await other.claim([1])
    assert [one.partitions for one in await other.all()] == [{1, 2}]
    with pytest.raises(Conflict):
        await two_processes[0].lock.acquire()
    with pytest.raises(StoreUnavailable):
        await journal.write([entry(receipt(2, charge=10), added=10)])
    with pytest.raises(StoreUnavailable):
        await lost.claim([3])
    assert await journal.receipt(receipt(2, charge=10).id) is None


@pytest.mark.parametrize("own_partition", [partition_of(PAYER), partition_of(OTHER), LEAD])
async def test_close_open__one_partition__leaves_the_others_open(database, own_partition):
    by_partition = {
        partition_of(PAYER): receipt(0, charge=5, is_open=True),
        partition_of(OTHER): replace(receipt(1, charge=5, is_open=True), payer=OTHER),
        LEAD: replace(receipt(2, charge=5, is_open=True), key=NOBODY),
    }
    store = JournalStore(database, [own_partition])
    await store.write([entry(written, added=5) for written in by_partition.values()])

    await store.close_open()

    assert len(by_partition) == 3
    for partition, written in by_partition.items():
        assert (await store.receipt(written.id)).is_open == (partition != own_partition)
