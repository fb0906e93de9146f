"""Which hours are archived and deleted, and what readers find afterwards."""

import shutil
from types import SimpleNamespace

import pytest

from rackstream.base.store.agreements import AgreementStore
from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.base.store.posted_reports import CountedEpoch
from rackstream.base.store.samples.batches import BatchStore
from rackstream.base.store.samples.closed_shards import ClosedShardStore
from rackstream.base.store.samples.commits import CommitStore, key_of
from rackstream.base.store.samples.history import HistoryStore
from rackstream.domain.errors import ArchiveDamaged, ArchiveUnavailable, NotFound, Unavailable
from rackstream.domain.telemetry import shard_jobs
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.packed_batches import PackedBatch
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import schedule_of
from rackstream.domain.telemetry.shard_close import close_shard
from rackstream.domain.telemetry.shard_jobs import batches_in
from rackstream.domain.telemetry.shards import split_roots
from rackstream.oracle.archive.files import Folder, shard_name
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.queries.archivist import Archivist
from rackstream.oracle.server.samples.archived_batches import ArchivedBatches
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.shard_closer import ShardCloser
from rackstream.oracle.server.samples.workers import Workers
from tests.support.clock import ManualClock
from tests.support.measuring.shards import CLUSTER, DOMAIN, EPOCH, GPUS, SHARDS, START_MS, reading

HOUR_MS = 3_600_000
SHARD = SHARDS[0]
ALL_MINUTES = [-2, 0, 30, 58, 60, 90, 118, 150]
"""Of the stored readings. The rules have shards since minute 0."""
UNARCHIVED_MINUTES = [-2, 118, 150]
"""The readings that stay in the database once the first two hours are archived."""


class Reporter:
    """A reporter's parts with a real database. It also acts as the chain and its indexes."""

    def __init__(self, database, folder):
        self.database, self.folder = database, folder
        self.snapshot = SimpleNamespace(cluster_count=1, block=SimpleNamespace(number=1))
        self.disputed, self.leases = set(), []
        self.clock = ManualClock(START_MS + 4 * HOUR_MS)
        self.history = HistoryStore(database, START_MS)
        self.batches = ArchivedBatches(
            database, self.history, Folder(folder), on_failure=lambda: None
        )
        self.manifests = Manifests(self, GpuSetStore(database), self.clock)
        self.closed = ClosedShardStore(database)
        self.closer = ShardCloser(
            manifests=self.manifests,
            batches=self.batches,
            store=self.closed,
            schedule=schedule_of({3: EPOCH}, {}),
            workers=Workers(),
            admissions=None,
        )

    async def run_archivist(self, *, has_archive=True, retention_days=None):
        await Archivist(
            archive=Folder(self.folder) if has_archive else None,
            retention_days=retention_days,
            watch=self,
            clock=self.clock,
            history=self.history,
            batches=self.batches,
            closer=self.closer,
            closed_shards=self.closed,
            manifests=self.manifests,
            reports=self,
            agreements=AgreementStore(self.database),
            queries=self,
            leases=self,
            workers=Workers(),
            metrics=Metrics(),
        ).run_once()

    async def add_reading(self, minute):
        signed = reading(minute)
        async with CommitStore(self.database).commit() as commit:
            await commit.lock([], create=[key_of(signed.batch)])
            commit.add(PackedBatch.of(signed.batch.digest(DOMAIN), signed), 7)

    async def read_minutes(self, store, first=-5, until=180):
        """Of the readings that a store returns for these minutes."""
        window = START_MS + first * 60_000, START_MS + until * 60_000
        found = (await store.read_shards(CLUSTER, [SHARD], *window))[SHARD]
        minutes = {it.signed.batch.sequence - 10 for it in batches_in(found)}
        return sorted(minute for minute in minutes if first <= minute < until)

    async def minutes_in_database(self):
        return await self.read_minutes(BatchStore(self.database))

    def current(self):
        return self.snapshot

    async def cluster(self, _):
        return SimpleNamespace(first_epoch=1)

    async def spec(self, *_):
        return SimpleNamespace(gpu_set_root=GPUS.root)

    async def counted(self, cluster_id, epoch):
        return CountedEpoch(cluster_id, epoch, bytes(32), 0, epoch not in self.disputed)

    async def part_of(self, _):
        return None

    async def book(self, _):
        return SimpleNamespace(unsettled=lambda: self.leases)


@pytest.fixture
async def reporter(database, tmp_path):
    async def to_blocks(packed):
        return shard_jobs.to_blocks(packed)

    await GpuSetStore(database).add(CLUSTER, GPUS.root, GpuTable.of(GPUS), 0)
    reporter = Reporter(database, tmp_path)
    for minute in ALL_MINUTES:
        await reporter.add_reading(minute)
    for minute in (30, 55):
        await reporter.batches.fold(
            CLUSTER, [SHARD], START_MS + minute * 60_000, START_MS, to_blocks
        )
    return reporter


async def test_run_once__final_hours__leave_the_database_and_are_still_read(reporter):
    await reporter.run_archivist()
    assert await reporter.minutes_in_database() == UNARCHIVED_MINUTES
    for first, until in ((-5, 180), (-5, 60), (55, 60), (55, 120), (80, 100)):
        expected = [minute for minute in ALL_MINUTES if first <= minute < until]
        assert await reporter.read_minutes(reporter.batches, first, until) == expected


async def test_run_once__shard_closed_from_blocks__names_the_same_batches_afterwards(reporter):
    """The fixture has folded some of the first hour's readings into two blocks."""
    window = START_MS - 300_000, START_MS + HOUR_MS
    stored = (await reporter.batches.read_shards(CLUSTER, [SHARD], *window, signed=False))[SHARD]
    closed = close_shard(Roster.of(GPUS), stored, EPOCH, ())
    assert len(closed.block_ids) == 2
    await reporter.closed.add(CLUSTER, EPOCH, {SHARD: closed})
    # This reading arrives after the close, so it must never be listed.
    await reporter.add_reading(minute=31)

    async def listed_batch_roots():
        roots = await reporter.closed.part("batch_roots", CLUSTER, EPOCH, SHARD, closed.root)
        return sorted(split_roots(roots))

    first_hours_roots = sorted(
        reading(minute).batch.samples_root for minute in ALL_MINUTES if minute < 60
    )
    assert await listed_batch_roots() == first_hours_roots
    await reporter.run_archivist()
    assert await reporter.minutes_in_database() == UNARCHIVED_MINUTES
    assert await listed_batch_roots() == first_hours_roots


async def test_run_once__during_a_close__the_shard_is_stored_only_from_the_archive(reporter):
    async def close():
        window = START_MS - 300_000, START_MS + HOUR_MS
        stored = (await reporter.batches.read_shards(CLUSTER, [SHARD], *window))[SHARD]
        return {SHARD: close_shard(Roster.of(GPUS), stored, EPOCH, ())}

    overtaken = await close()
    await reporter.run_archivist()
    with pytest.raises(Unavailable, match="removed from the database"):
        await reporter.closed.add(CLUSTER, EPOCH, overtaken)
    await reporter.closed.add(CLUSTER, EPOCH, await close())
    roots = await reporter.closed.part("batch_roots", CLUSTER, EPOCH, SHARD, overtaken[SHARD].root)
    assert len(set(split_roots(roots))) == sum(minute < 60 for minute in ALL_MINUTES)


async def test_run_once__disputed_hour__it_and_later_ones_stay(reporter):
    """The second hour is disputed, so only the readings of minutes 0 and 30 are archived."""
    reporter.disputed = {EPOCH + 1}
    reporter.clock.advance_ms(30 * 24 * HOUR_MS)
    await reporter.run_archivist(retention_days=14)
    assert await reporter.minutes_in_database() == sorted(set(ALL_MINUTES) - {0, 30})


async def test_run_once__archive_is_away__drops_nothing_and_continues_later(reporter):
    shutil.rmtree(reporter.folder)
    await reporter.run_archivist()
    assert await reporter.minutes_in_database() == ALL_MINUTES
    reporter.folder.mkdir()
    await reporter.run_archivist()
    assert await reporter.minutes_in_database() == UNARCHIVED_MINUTES


async def test_run_once__batch_arrives_after_the_shard_was_read__is_not_lost(reporter):
    read_shard = reporter.closer.stored

    async def read_and_then_receive_a_batch(*place):
        found = await read_shard(*place)
        reporter.closer.stored = read_shard  # Only once.
        await reporter.add_reading(minute=31)
        return found

    reporter.closer.stored = read_and_then_receive_a_batch
    await reporter.run_archivist()
    assert await reporter.minutes_in_database() == sorted([*ALL_MINUTES, 31])
    await reporter.run_archivist()
    assert await reporter.minutes_in_database() == UNARCHIVED_MINUTES
    assert await reporter.read_minutes(reporter.batches) == sorted([*ALL_MINUTES, 31])


async def test_of_shards__archived_but_no_archive_set__names_the_setting(reporter):
    await reporter.run_archivist()
    with pytest.raises(ArchiveUnavailable, match="RACKSTREAM_ORACLE_ARCHIVE"):
        await reporter.read_minutes(
            ArchivedBatches(
                reporter.database, reporter.history, archive=None, on_failure=lambda: None
            )
        )


async def test_of_shards__second_hours_file_moved_over_the_first__both_are_damaged(reporter):
    await reporter.run_archivist()
    first, second = (reporter.folder / shard_name(CLUSTER, EPOCH + n, SHARD) for n in (0, 1))
    second.replace(first)
    with pytest.raises(ArchiveDamaged, match="SHA-256"):
        await reporter.read_minutes(reporter.batches, first=-5, until=60)
    with pytest.raises(ArchiveDamaged, match="missing"):
        await reporter.read_minutes(reporter.batches, first=55, until=120)


@pytest.mark.parametrize("has_archive", [False, True])
async def test_run_once__retention__deletes_only_old_hours_without_unsettled_leases(
    reporter, has_archive
):
    """An unsettled lease needs the second hour, so only minutes 0 and 30 are deleted."""
    await reporter.run_archivist(has_archive=has_archive, retention_days=14)
    assert await reporter.read_minutes(reporter.batches) == ALL_MINUTES

    reporter.clock.advance_ms(14 * 24 * HOUR_MS)
    reporter.leases = [SimpleNamespace(cluster_id=CLUSTER, settled_until_epoch=EPOCH + 1)]
    await reporter.run_archivist(has_archive=has_archive, retention_days=14)
    assert await reporter.read_minutes(reporter.batches, first=55) == [58, 60, 90, 118, 150]
    assert await reporter.read_minutes(reporter.batches, first=-65, until=0) == [-2]
    assert not {0, 30} & {*await reporter.minutes_in_database()}
    assert not (reporter.folder / shard_name(CLUSTER, EPOCH, SHARD)).parent.exists()
    with pytest.raises(NotFound, match=f"before epoch {EPOCH + 1}"):
        await reporter.read_minutes(reporter.batches, first=-5, until=60)
