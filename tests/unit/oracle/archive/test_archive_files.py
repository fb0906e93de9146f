"""Archives and their Parquet files."""

from contextlib import suppress

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from rackstream.domain.errors import ArchiveDamaged, ArchiveUnavailable, ConfigurationError
from rackstream.domain.telemetry.packed_batches import pack_batch
from rackstream.domain.telemetry.shard_jobs import batches_in, to_blocks
from rackstream.domain.telemetry.shards import Selection, StoredBatches
from rackstream.oracle.archive import parquet
from rackstream.oracle.archive.files import Folder, open_archive
from rackstream.oracle.archive.s3 import Bucket
from tests.support.measuring.shards import AGENTS, reading

FILE_NAME = "samples/7.parquet"
BATCHES = [reading(0), reading(1, energy_mj=2**64 - 1, xid=65_535), reading(2, AGENTS[1])]
PACKED_BATCHES = [pack_batch(signed, 5) for signed in BATCHES]
THREE_STORED_BATCHES = StoredBatches(
    to_blocks([PACKED_BATCHES[0] + PACKED_BATCHES[1]]), PACKED_BATCHES[2]
)
SECOND_IS_USED = Selection(BATCHES[1].batch.samples_root)


def test_write_shard__blocks_and_rows__every_batch_is_read_back(tmp_path):
    archive = Folder(tmp_path)

    written = parquet.write_shard(archive, FILE_NAME, THREE_STORED_BATCHES, SECOND_IS_USED)

    block = parquet.read_block(archive, FILE_NAME, written.checksum)
    assert [found.signed for found in batches_in(StoredBatches([block]))] == BATCHES
    assert parquet.used_batches(FILE_NAME, archive.read(FILE_NAME)) == PACKED_BATCHES[1]
    row = pq.read_table(tmp_path / FILE_NAME).to_pylist()[1]
    assert row["is_used"] is True
    assert row["signature"] == BATCHES[1].signature
    assert row["samples"] == [sample._asdict() for sample in BATCHES[1].batch.samples]


def test_write_shard__store_keeps_an_older_file__is_refused(tmp_path, monkeypatch):
    archive = Folder(tmp_path)
    parquet.write_shard(archive, FILE_NAME, StoredBatches((), PACKED_BATCHES[0]), SECOND_IS_USED)
    write = Folder.write
    monkeypatch.setattr(
        Folder, "write", lambda self, name, content: name == FILE_NAME or write(self, name, content)
    )
    with pytest.raises(ArchiveDamaged, match="samples read back differ"):
        parquet.write_shard(archive, FILE_NAME, THREE_STORED_BATCHES, SECOND_IS_USED)


def test_write_shard__restored_database_has_fewer_batches__leaves_the_file_as_it_is(tmp_path):
    """A newer backup has the file's checksum, so not a byte may change."""
    archive = Folder(tmp_path)
    first = parquet.write_shard(archive, FILE_NAME, THREE_STORED_BATCHES, SECOND_IS_USED)
    restored = StoredBatches((), PACKED_BATCHES[0])

    assert parquet.write_shard(archive, FILE_NAME, restored, Selection(b"")) == first
    assert not (tmp_path / "replaced").exists()


def test_write_shard__file_and_database_each_lack_a_batch__keeps_all_and_the_marks(tmp_path):
    archive = Folder(tmp_path)
    archived = StoredBatches((), PACKED_BATCHES[0] + PACKED_BATCHES[1])
    parquet.write_shard(archive, FILE_NAME, archived, SECOND_IS_USED)
    restored = StoredBatches((), PACKED_BATCHES[0] + PACKED_BATCHES[2])

    written = parquet.write_shard(archive, FILE_NAME, restored, Selection(b""))

    block = parquet.read_block(archive, FILE_NAME, written.checksum)
    assert [found.signed for found in batches_in(StoredBatches([block]))] == BATCHES
    assert written.sample_count == sum(len(signed.batch.samples) for signed in BATCHES)
    assert parquet.used_batches(FILE_NAME, archive.read(FILE_NAME)) == PACKED_BATCHES[1]


def test_write_shard__damaged_file__keeps_a_copy_of_it(tmp_path):
    archive = Folder(tmp_path)
    archive.write(FILE_NAME, b"half a file")

    parquet.write_shard(archive, FILE_NAME, THREE_STORED_BATCHES, SECOND_IS_USED)

    (copy,) = tmp_path.glob(f"replaced/*/{FILE_NAME}")
    assert copy.read_bytes() == b"half a file"
    assert parquet.used_batches(FILE_NAME, archive.read(FILE_NAME)) == PACKED_BATCHES[1]


def test_used_batches__any_byte_changed__raises_no_other_error_than_damaged(tmp_path):
    """An undetected change leaves the used batch intact, or marks it as unused."""
    archive = Folder(tmp_path)
    parquet.write_shard(archive, FILE_NAME, THREE_STORED_BATCHES, SECOND_IS_USED)
    content = archive.read(FILE_NAME)
    for offset in range(0, len(content), 7):
        with suppress(ArchiveDamaged):
            changed = content[:offset] + bytes([content[offset] ^ 0x14]) + content[offset + 1 :]
            assert parquet.used_batches(FILE_NAME, changed) in (PACKED_BATCHES[1], b"")


def test_used_batches__other_files__are_damaged(tmp_path):
    pq.write_table(pa.table({"agent": [1]}), tmp_path / "other")
    for content in (b"", b"<html>Log in</html>", (tmp_path / "other").read_bytes()):
        with pytest.raises(ArchiveDamaged, match=FILE_NAME):
            parquet.used_batches(FILE_NAME, content)


def test_folder__not_mounted__is_unavailable_and_not_created(tmp_path):
    archive = open_archive(str(tmp_path / "disk"))
    with pytest.raises(ArchiveUnavailable, match="does not exist"):
        archive.write(FILE_NAME, b"1")
    assert not list(tmp_path.iterdir())


def test_open_archive__url__has_its_parts_and_shows_no_key():
    archive = open_archive("s3://b/p/?endpoint=http://127.0.0.1:9&region=auto", ("id", "secret"))
    assert archive == Bucket("b/p", "http://127.0.0.1:9", "auto", ("id", "secret"))
    assert "secret" not in repr(archive)


@pytest.mark.parametrize(
    "url", ["gs://b", "s3://", "s3://id:secret@b", "s3://b?endpoint=host", "s3://b?key=secret"]
)
def test_open_archive__invalid_url__is_refused_without_repeating_it(url):
    with pytest.raises(ConfigurationError, match="s3://") as refusal:
        open_archive(url)
    assert "secret" not in str(refusal.value)
