"""The jobs that a reporter and its workers run on stored batches.

numpy is imported inside the functions, because importing it here would slow the start by 0.1 s.
"""

from collections.abc import Collection, Iterator, Sequence

from rackstream.domain.telemetry.packed_batches import ReceivedBatch, json_lines, unpack_batches
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.telemetry.shards import Block, ClosedShard, Selection, StoredBatches
from rackstream.domain.types import Epoch, GpuId


def close_shards(
    shards: Sequence[tuple[Roster, StoredBatches, Selection | None, Collection[GpuId] | None]],
    epoch: Epoch,
    draining_xids: Collection[int],
) -> list[ClosedShard]:
    from rackstream.domain.telemetry.shard_close import close_shard

    return [
        close_shard(gpus, stored, epoch, draining_xids, selection, admitted)
        for gpus, stored, selection, admitted in shards
    ]


def to_blocks(shards: Sequence[bytes]) -> list[Block]:
    from rackstream.domain.telemetry.blocks import BatchColumns

    return [BatchColumns.from_packed(packed).to_block() for packed in shards]


def selected_json(stored: StoredBatches, selection: Selection) -> bytes:
    """Encode the selected signed batches as JSON, one per line, without duplicates."""
    lines = json_lines(_selected(stored, selection, None))
    return b"".join(dict.fromkeys(lines.splitlines(keepends=True)))


def selected_samples(
    stored: StoredBatches, selection: Selection, gpu_ids: Collection[bytes]
) -> list[Sample]:
    """Return all samples of each selected batch that includes one of these GPUs."""
    batches = unpack_batches(_selected(stored, selection, gpu_ids))
    return [sample for found in batches for sample in found.signed.batch.samples]


def batches_in(stored: StoredBatches) -> Iterator[ReceivedBatch]:
    for block in stored.blocks:
        # Small clusters have no blocks, and so do not import numpy.
        from rackstream.domain.telemetry.blocks import BatchColumns

        yield from unpack_batches(BatchColumns.from_block(block).to_packed())
    yield from unpack_batches(stored.packed)


def _selected(
    stored: StoredBatches, selection: Selection, gpu_ids: Collection[bytes] | None
) -> bytes:
    from rackstream.domain.telemetry.shard_close import columns_of, selector

    is_selected = selector(selection)
    packed = []
    for part in columns_of(stored):
        chosen = is_selected(part.batches)
        packed.append(
            part.to_packed(chosen if gpu_ids is None else chosen & part.have_gpus(gpu_ids))
        )
    return b"".join(packed)
