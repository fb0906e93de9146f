"""The audit of an hour by shards, from an archive in a folder."""

import io
import pickle
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from rackstream.domain.errors import ArchiveUnavailable, Malformed, NotFound
from rackstream.domain.telemetry.figures import epoch_figures
from rackstream.domain.telemetry.packed_batches import pack_batch
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.sample_tree import cluster_root, shard_roots
from rackstream.domain.telemetry.shards import Selection, StoredBatches
from rackstream.oracle.archive.files import Folder, gpus_name, shard_name
from rackstream.oracle.archive.parquet import write_shard
from rackstream.oracle.audit.checks import sample_source
from rackstream.oracle.audit.checks.figure_lines import lines_of_sample
from rackstream.oracle.audit.checks.recomputation import ClusterHour
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.checks.shards import ShardCheck, ShardOptions
from rackstream.oracle.audit.progress import Progress
from tests.support.clock import ManualClock
from tests.support.measuring.shards import AGENTS, CLUSTER, DOMAIN, EPOCH, GPUS, SHARDS, reading

HOUR = ClusterHour(CLUSTER, EPOCH, 3, GPUS.root, 700, DOMAIN)
# The third agent is silent, and the second for half of the hour.
BATCHES = {
    SHARDS[0]: [reading(minute) for minute in range(-2, 60)],
    SHARDS[1]: [reading(minute, AGENTS[1]) for minute in range(30)],
}
SAMPLES = sorted(s for own in BATCHES.values() for signed in own for s in signed.batch.samples)
SHARD_ROOTS = shard_roots(Roster.of(GPUS), SAMPLES)
CLUSTER_FIGURES = epoch_figures(GPUS, EPOCH, SAMPLES, 700)


class NotAttested:
    async def is_needed(self, *_):
        return False


def write_batches(archive, shard, used, unused=()):
    stored = StoredBatches((), b"".join(pack_batch(signed, 1) for signed in (*used, *unused)))
    selection = Selection(b"".join(signed.batch.samples_root for signed in used))
    write_shard(archive, shard_name(CLUSTER, EPOCH, shard), stored, selection)


@pytest.fixture
def archive(tmp_path):
    archive = Folder(tmp_path)
    archive.write(gpus_name(GPUS.root), GPUS.to_manifest().encode())
    write_batches(archive, SHARDS[0], BATCHES[SHARDS[0]])
    write_batches(archive, SHARDS[1], BATCHES[SHARDS[1]], unused=[reading(40, AGENTS[1])])
    return archive


async def recomputed(archive, **options):
    source = SampleSource(archive=archive)
    try:
        check = ShardCheck(source, NotAttested(), None, ShardOptions(**options))
        return await check.recompute(HOUR, SHARD_ROOTS)
    finally:
        await source.close()


async def test_recompute__all_shards__equals_the_whole_clusters_result(archive):
    """The three shards have 124, 60 and no samples."""
    sample_counts = []
    hour = await recomputed(archive, on_checked=lambda _, samples: sample_counts.append(samples))

    assert hour.figures == CLUSTER_FIGURES
    assert hour.sample_root == cluster_root(SHARD_ROOTS.values())
    assert hour.faults == []
    assert hour.sampled is None
    assert sorted(sample_counts) == [0, 60, 124]


async def test_recompute__sample_of_shards__bounds_the_figures(archive):
    hour = await recomputed(archive, sample=2)

    assert len(hour.sampled.shards) == 2
    assert hour.sampled.total == 3
    assert hour.sample_root == cluster_root(SHARD_ROOTS.values())
    assert all(line.agrees for line in lines_of_sample(hour.figures, CLUSTER_FIGURES))
    # Any two shards have downtime and energy.
    for wrong in (
        replace(CLUSTER_FIGURES, available_gpu_seconds=CLUSTER_FIGURES.contracted_gpu_seconds),
        replace(CLUSTER_FIGURES, energy_wh=0),
    ):
        assert not all(line.agrees for line in lines_of_sample(hour.figures, wrong))


@pytest.mark.parametrize(
    ("signed", "fault"),
    [
        (replace(reading(45, AGENTS[1]), signature=reading(45).signature), "signed by"),
        (reading(45, AGENTS[0], of=AGENTS[1]), AGENTS[1].address),
    ],
    ids=["forged", "of another agent"],
)
async def test_recompute__invalid_batch_in_a_file__is_named_and_left_out(archive, signed, fault):
    write_batches(archive, SHARDS[1], [*BATCHES[SHARDS[1]], signed])
    hour = await recomputed(archive)
    ((batch_id, reason),) = hour.faults

    assert batch_id == signed.batch.digest(DOMAIN)
    assert hour.figures == CLUSTER_FIGURES
    assert fault in reason


async def test_recompute__file_lacks_a_batch__has_another_root(archive):
    write_batches(archive, SHARDS[1], BATCHES[SHARDS[1]][1:])
    assert (await recomputed(archive)).sample_root != cluster_root(SHARD_ROOTS.values())


async def test_from_archive__store_fails_twice__is_retried_and_stays_in_use(archive, monkeypatch):
    monkeypatch.setattr(sample_source, "_ARCHIVE_PAUSES", (0, 0))
    source = SampleSource(archive=archive)
    away = ArchiveUnavailable("away")
    read = AsyncMock(side_effect=[away, away, "first", "second"])

    assert await source.from_archive(read) == "first"
    assert await source.from_archive(read) == "second"
    assert read.await_count == 4
    await source.close()


async def test_from_archive__store_fails_three_times__is_not_asked_again(archive, monkeypatch):
    monkeypatch.setattr(sample_source, "_ARCHIVE_PAUSES", (0, 0))
    source = SampleSource(archive=archive)
    read = AsyncMock(side_effect=ArchiveUnavailable("away"))

    for _ in range(2):
        with pytest.raises(NotFound, match="away"):
            await source.from_archive(read)

    assert read.await_count == 3
    await source.close()


def test_error__sent_by_a_worker__arrives_whole():
    error = Malformed("gpus", 7, "a list")
    arrived = pickle.loads(pickle.dumps(error))
    assert type(arrived) is Malformed
    assert str(arrived) == str(error)
    assert vars(arrived) == vars(error)


def test_progress__shards__a_line_every_ten_seconds():
    clock = ManualClock(0)
    stream = io.StringIO()
    progress = Progress(clock, stream)
    for _ in range(5):
        clock.advance_ms(4_000)
        progress.add_shard(EPOCH, samples=4_000)
    (line,) = stream.getvalue().splitlines()

    assert line.endswith("3 shards and 12,000 samples checked, 1,000 samples a second")
