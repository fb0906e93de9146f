"""Store a block's parts in separate columns, and link closed shards to the blocks they used."""

import struct
from compression import zstd
from functools import partial
from io import BytesIO

import sqlalchemy as sa
from alembic import op

revision = "0022"
down_revision = "0021"

_PARTS = ("gpu_ids", "roots", "samples", "signatures")


def upgrade() -> None:
    for name in _PARTS:
        op.add_column("blocks", sa.Column(name, sa.LargeBinary))
        # They are compressed already, or hashes. PostgreSQL would spend time on trying.
        op.execute(f"alter table blocks alter {name} set storage external")
    connection = op.get_bind()
    read = sa.text("select data from blocks where id = :id")
    write = sa.text(
        "update blocks set gpu_ids = :gpu_ids, roots = :roots, samples = :samples,"
        " signatures = :signatures where id = :id"
    )
    for block_id in connection.scalars(sa.text("select id from blocks")).all():
        data = connection.execute(read, {"id": block_id}).scalar_one()
        connection.execute(write, {"id": block_id, **_parts(data)})
    op.drop_column("blocks", "data")
    for name in _PARTS:
        op.alter_column("blocks", name, nullable=False)
    digest = sa.Computed("sha256(gpu_ids)", persisted=True)
    op.add_column("blocks", sa.Column("gpus_digest", sa.LargeBinary, digest))
    op.add_column(
        "closed_shards",
        sa.Column("block_ids", sa.ARRAY(sa.BigInteger), nullable=False, server_default="{}"),
    )


def _parts(data: bytes) -> dict[str, bytes]:
    """Convert a block from the old format, one zstd frame, into the four new columns."""
    content = BytesIO(zstd.decompress(data))
    batches, count, gpus = struct.unpack("<III", content.read(12))
    gpu_ids = content.read(32 * gpus)
    counts, before, arrivals, sources, roots, signatures = (
        content.read(size * batches) for size in (4, 4 + 20 + 8 + 8, 8, 1, 32, 65)
    )
    numbers, times, busy, billable, energy, xids = (
        content.read(size * count) for size in (4, 8, 2, 2, 8, 2)
    )
    # Each sample becomes a run of its own.
    runs = struct.pack("<I", 1) * count + _words(numbers) + times + xids
    values = busy + billable + _words(energy[: 4 * count]) + _words(energy[4 * count :])
    parameter = zstd.CompressionParameter
    compress = partial(
        zstd.compress, options={parameter.compression_level: 1, parameter.checksum_flag: True}
    )
    return {
        "gpu_ids": gpu_ids,
        "roots": roots,
        "samples": compress(counts + arrivals + counts + runs + values),
        "signatures": compress(before + sources + signatures),
    }


def _words(planes: bytes) -> bytes:
    """Rebuild four-byte words that are stored as all first bytes, then all second bytes, etc."""
    words, count = bytearray(len(planes)), len(planes) // 4
    for at in range(4):
        words[at::4] = planes[at * count : (at + 1) * count]
    return bytes(words)
