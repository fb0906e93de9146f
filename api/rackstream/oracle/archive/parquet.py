"""Stores one hour of a shard as a Parquet file. Each row is a batch with a list of its samples.

A file has all batches that the reporter held for the hour and the 300 s before it. The column
`is_used` marks the batches that went into the report. docs/reporter.md lists the columns.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from hashlib import sha256
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from numpy.typing import NDArray

from rackstream.domain.errors import ArchiveDamaged
from rackstream.domain.telemetry.blocks import BatchColumns
from rackstream.domain.telemetry.shard_close import columns_of, selector
from rackstream.domain.telemetry.shards import Block, Selection, StoredBatches
from rackstream.oracle.archive.files import Archive, put

# The names and their order are those of `BatchColumns`.
_BATCH: Final = {
    "cluster_id": pa.uint32(),
    "agent": pa.binary(20),
    "sequence": pa.uint64(),
    "through_ms": pa.uint64(),
    "received_at_ms": pa.uint64(),
    "energy_source": pa.uint8(),
    "samples_root": pa.binary(32),
    "signature": pa.binary(65),
}
_IDENTITY: Final = ("agent", "sequence", "samples_root")
_SAMPLE: Final = {
    "gpu": pa.binary(32),
    "at_ms": pa.uint64(),
    "busy_bps": pa.uint16(),
    "billable_bps": pa.uint16(),
    "energy_mj": pa.uint64(),
    "xid": pa.uint16(),
}
_SAMPLE_FIELDS: Final = [pa.field(name, kind, nullable=False) for name, kind in _SAMPLE.items()]
_SAMPLES: Final = pa.list_(pa.field("element", pa.struct(_SAMPLE_FIELDS), nullable=False))
_SCHEMA: Final = pa.schema(
    pa.field(name, kind, nullable=False)
    for name, kind in (_BATCH | {"is_used": pa.bool_(), "samples": _SAMPLES}).items()
)


class WrittenShard(NamedTuple):
    """A file's SHA-256, and its number of samples."""

    checksum: bytes
    sample_count: int


def write_shard(
    archive: Archive, name: str, stored: StoredBatches, used: Selection
) -> WrittenShard:
    """Add a shard's batches to its file, and verify them by reading the file back.

    After a restore of the database, the file can have batches that `stored` lacks. They stay in it,
    and so do its marks if `used` is empty. Raises ArchiveUnavailable, or ArchiveDamaged.
    """
    parts = columns_of(stored)
    # A damaged file cannot be completed, but `put` keeps a copy of it.
    with suppress(ArchiveDamaged):
        if earlier := archive.read(name):
            archived, was_used = _decoded(name, earlier)
            added = [_without(part, archived) for part in parts]
            if not used.roots:
                roots = archived.batches["samples_root"].compress(was_used)
                used = Selection(roots.tobytes())
            has_same_marks = selector(used)(archived.batches).tolist() == was_used
            if has_same_marks and not any(map(len, added)):
                # A backup may have this file's checksum.
                return _described(earlier, archived)
            parts = [archived, *added]
    put(archive, name, _encoded(parts, used))
    content = archive.read(name) or b""
    found, _ = _decoded(name, content)
    if found.to_packed() != b"".join(part.to_packed() for part in parts):
        raise ArchiveDamaged(name, "the samples read back differ from those that were written")
    return _described(content, found)


def _described(content: bytes, columns: BatchColumns) -> WrittenShard:
    return WrittenShard(sha256(content).digest(), int(columns.batches["count"].sum()))


def _without(part: BatchColumns, others: BatchColumns) -> BatchColumns:
    known = set(_identities(others))
    is_new = (identity not in known for identity in _identities(part))
    return BatchColumns.from_packed(part.to_packed(is_new))


def _identities(part: BatchColumns) -> Iterator[tuple[object, ...]]:
    return zip(*(part.batches[name].tolist() for name in _IDENTITY), strict=True)


def read_block(archive: Archive, name: str, checksum: bytes) -> Block:
    """Read an archived shard into a block, and verify its SHA-256. Raises ArchiveUnavailable."""
    content = archive.read(name)
    if content is None:
        raise ArchiveDamaged(name, "it is missing")
    if sha256(content).digest() != checksum:
        raise ArchiveDamaged(name, f"its SHA-256 is not {checksum.hex()}")
    return _decoded(name, content)[0].to_block()


def used_batches(name: str, content: bytes) -> bytes:
    """Extract from a Parquet file the packed batches that went into the report. Their signatures
    are not verified. Raises ArchiveDamaged."""
    columns, is_used = _decoded(name, content)
    return columns.to_packed(is_used)


def _encoded(parts: Sequence[BatchColumns], used: Selection) -> bytes:
    is_used = selector(used)
    table = pa.concat_tables(_table(part, is_used(part.batches)) for part in parts if len(part))
    sink = pa.BufferOutputStream()
    pq.write_table(
        table,
        sink,
        compression="zstd",
        use_dictionary=["cluster_id", "agent", "samples.list.element.gpu"],
        write_page_checksum=True,
    )
    return bytes(sink.getvalue())


def _table(part: BatchColumns, is_used: NDArray[np.bool_]) -> pa.Table:
    """Build a table with one row per batch: its fields, whether it was used, and its samples."""
    values = part.samples_of()
    values["gpu"] = part.gpu_ids[values["gpu"]]
    samples = pa.StructArray.from_arrays(
        [_array(values[name], kind) for name, kind in _SAMPLE.items()], fields=_SAMPLE_FIELDS
    )
    offsets = np.append(0, np.cumsum(part.batches["count"], dtype=np.int64)).astype(np.int32)
    samples_by_batch = pa.ListArray.from_arrays(_array(offsets, pa.int32()), samples, _SAMPLES)
    columns = [_array(part.batches[name], kind) for name, kind in _BATCH.items()]
    # Arrow stores a boolean as one bit.
    used = _array(np.packbits(is_used, bitorder="little"), pa.bool_(), len(part))
    return pa.Table.from_arrays([*columns, used, samples_by_batch], schema=_SCHEMA)


def _array(column: NDArray[Any], kind: pa.DataType, length: int | None = None) -> pa.Array:
    buffers = [None, pa.py_buffer(column.tobytes())]
    return pa.Array.from_buffers(kind, len(column) if length is None else length, buffers)


def _decoded(name: str, content: bytes) -> tuple[BatchColumns, list[bool]]:
    try:
        file = pq.ParquetFile(pa.BufferReader(content), page_checksum_verification=True)
        if not file.schema_arrow.equals(_SCHEMA) or not file.metadata.num_rows:
            raise ArchiveDamaged(name, "it is empty, or does not have the expected columns")
        table = file.read(use_threads=False)
    except (pa.ArrowException, OSError, ValueError) as error:
        raise ArchiveDamaged(name, str(error).strip()) from error
    lists = table["samples"].combine_chunks()
    samples = dict(zip(_SAMPLE, lists.flatten().flatten(), strict=True))
    gpus = samples["gpu"].dictionary_encode()
    samples["gpu"] = gpus.indices
    batches = {"count": lists.value_lengths()} | {n: table[n].combine_chunks() for n in _BATCH}
    columns = BatchColumns.of(
        {name: _column(array) for name, array in batches.items()},
        {name: _column(array) for name, array in samples.items()},
        _column(gpus.dictionary),
    )
    return columns, table["is_used"].to_pylist()


def _column(array: pa.Array) -> NDArray[Any]:
    """Convert an Arrow array to a NumPy array of bytes or unsigned integers, without copying."""
    width = array.type.byte_width
    kind = f"V{width}" if pa.types.is_fixed_size_binary(array.type) else f"<u{width}"
    return np.frombuffer(array.buffers()[1] or b"", kind, len(array), array.offset * width)
