"""Many batches as columns, and their compressed form: a *block*.

A block needs nothing else to be read, and loses nothing of its batches. It has four parts, so that
a close reads less than half of it:

- `gpu_ids`: concatenated. A sample names its GPU by the position of its id.
- `roots`: the column `samples_root`.
- `samples`: a Zstandard frame with the columns of `_MEASURED`, then those of `_SAMPLE`.
- `signatures`: a Zstandard frame with the columns of `_SIGNED`.

The columns in `_BY_BYTE` are stored as the first byte of all values, then the second, and so on,
which compresses better.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import zstandard
from numpy.typing import NDArray

from rackstream.domain.telemetry.packed_batches import batch_starts
from rackstream.domain.telemetry.shards import Block

# As `HEADER` and `SAMPLE` in `packed_batches`.
_HEADER: Final = {
    "count": "<u4",
    "cluster_id": "<u4",
    "agent": "V20",
    "sequence": "<u8",
    "through_ms": "<u8",
    "received_at_ms": "<u8",
    "energy_source": "u1",
    "samples_root": "V32",
    "signature": "V65",
}
_SAMPLE: Final = {
    "gpu": "<u4",
    "at_ms": "<u8",
    "busy_bps": "<u2",
    "billable_bps": "<u2",
    "energy_mj": "<u8",
    "xid": "<u2",
}
_MEASURED: Final = ("count", "received_at_ms")
_SIGNED: Final = ("cluster_id", "agent", "sequence", "through_ms", "energy_source", "signature")
_BY_BYTE: Final = ("gpu", "energy_mj")
_PACKED_HEADER: Final = np.dtype(list(_HEADER.items()))
_PACKED_SAMPLE: Final = np.dtype(list((_SAMPLE | {"gpu": "V32"}).items()))

Columns = dict[str, NDArray[Any]]


@dataclass(frozen=True, slots=True)
class BatchColumns:
    """Batches and their samples, both in the order of the batches. The column `gpu` has positions
    in `gpu_ids`."""

    batches: Columns
    samples: Columns
    gpu_ids: NDArray[np.void]

    @classmethod
    def from_packed(cls, packed: bytes) -> BatchColumns:
        """The columns of concatenated packed batches, ordered by agent and sequence number."""
        starts = np.array(batch_starts(packed), np.intp)
        headers = items_at(packed, starts, _PACKED_HEADER)
        order = np.lexsort((headers["sequence"], headers["agent"].view("S20")))
        starts, headers = starts[order], headers.take(order)
        counts, size = headers["count"].astype(np.intp), _PACKED_SAMPLE.itemsize
        offsets = starts + _PACKED_HEADER.itemsize - (np.cumsum(counts) - counts) * size
        offsets = np.repeat(offsets, counts) + np.arange(counts.sum()) * size
        rows = items_at(packed, offsets, _PACKED_SAMPLE)
        gpu_ids, gpus = _numbered(np.ascontiguousarray(rows["gpu"]))
        return cls(
            {name: headers[name] for name in _HEADER},
            {name: rows[name] for name in _SAMPLE} | {"gpu": gpus},
            gpu_ids,
        )

    @classmethod
    def from_block(cls, block: Block) -> BatchColumns:
        """A block without signatures lacks the columns of `_SIGNED`. Raises zstandard.ZstdError if
        it is damaged."""
        roots = np.frombuffer(block.roots, "V32")
        read = _reader(block.samples)
        headers = {name: read(_HEADER[name], len(roots)) for name in _MEASURED}
        count = int(headers["count"].sum())
        rows = {name: read(kind, count) for name, kind in _SAMPLE.items()}
        if block.signatures:
            read = _reader(block.signatures)
            headers |= {name: read(_HEADER[name], len(roots)) for name in _SIGNED}
        return cls(
            headers | {"samples_root": roots},
            rows | {name: _by_value(rows[name]) for name in _BY_BYTE},
            np.frombuffer(block.gpu_ids, "V32"),
        )

    def to_block(self) -> Block:
        rows = self.samples | {name: _by_byte(self.samples[name]) for name in _BY_BYTE}
        return Block(
            self.gpu_ids.tobytes(),
            self.batches["samples_root"].tobytes(),
            _frame([*(self.batches[name] for name in _MEASURED), *map(rows.__getitem__, _SAMPLE)]),
            _frame([self.batches[name] for name in _SIGNED]),
        )

    def to_packed(self, chosen: Iterable[bool] | None = None) -> bytes:
        """The batches for which `chosen` is true, packed and concatenated; default: all."""
        counts = self.batches["count"]
        mask = np.ones(len(self), bool) if chosen is None else np.fromiter(chosen, bool, len(self))
        of_samples = np.repeat(mask, counts)
        headers = np.empty(int(mask.sum()), _PACKED_HEADER)
        rows = np.empty(int(of_samples.sum()), _PACKED_SAMPLE)
        for name, column in self.batches.items():
            headers[name] = column[mask]
        for name, column in self.samples.items():
            rows[name] = self.gpu_ids[column[of_samples]] if name == "gpu" else column[of_samples]
        ends = np.cumsum(counts[mask]).tolist()
        return b"".join(
            headers[at : at + 1].tobytes() + rows[start:end].tobytes()
            for at, (start, end) in enumerate(zip([0, *ends], ends, strict=False))
        )

    def __len__(self) -> int:
        """The number of batches."""
        return len(self.batches["count"])

    def have_gpus(self, gpu_ids: Iterable[bytes]) -> NDArray[np.bool_]:
        """For each batch, whether it has a sample of one of these GPUs."""
        wanted = set(gpu_ids)
        is_wanted = np.array([gpu_id in wanted for gpu_id in self.gpu_ids.tolist()], bool)
        found = np.zeros(len(self), bool)
        batch_of = np.repeat(np.arange(len(self)), self.batches["count"])
        found[batch_of[is_wanted[self.samples["gpu"]]]] = True
        return found


def rows_of(columns: Columns, positions: NDArray[Any]) -> Columns:
    return {name: column.take(positions) for name, column in columns.items()}


def items_at(data: bytes | memoryview, offsets: NDArray[Any], kind: np.dtype[Any]) -> NDArray[Any]:
    """The items that begin at these bytes."""
    places = max(len(data) - kind.itemsize + 1, 0)
    everywhere: NDArray[np.void] = np.ndarray(places, f"V{kind.itemsize}", data, strides=1)
    return np.frombuffer(everywhere[offsets], kind)


def _frame(columns: Iterable[NDArray[Any]]) -> bytes:
    parts = [column.tobytes() for column in columns]
    compressor = zstandard.ZstdCompressor(level=1, write_checksum=True)
    frame = compressor.compressobj(sum(map(len, parts)))
    # Each column gets its own code table, and those of hashes are only copied.
    end = zstandard.COMPRESSOBJ_FLUSH_BLOCK
    return b"".join([frame.compress(part) + frame.flush(end) for part in parts]) + frame.flush()


def _reader(frame: bytes) -> Callable[[str, int], NDArray[Any]]:
    """A function that returns the frame's next column, given its type and length."""
    content, at = zstandard.decompress(frame), 0

    def read(kind: str, length: int) -> NDArray[Any]:
        nonlocal at
        column = np.frombuffer(content, kind, length, at)
        at += column.nbytes
        return column

    return read


def _numbered(ids: NDArray[np.void]) -> tuple[NDArray[np.void], NDArray[np.uint32]]:
    """The distinct ids in the order of their first appearance, and each id's position in them."""
    words = ids.view("<u8").reshape(-1, 4)
    _, firsts, numbers = np.unique(words[:, 0], return_index=True, return_inverse=True)
    if (words.take(firsts.take(numbers), axis=0) != words).any():
        _, firsts, numbers = np.unique(ids, return_index=True, return_inverse=True)
    order = np.argsort(firsts)
    positions = np.empty(len(order), "<u4")
    positions[order] = np.arange(len(order))
    return ids.take(firsts[order]), positions.take(numbers)


def _by_byte(column: NDArray[Any]) -> NDArray[np.uint8]:
    return np.ascontiguousarray(column).view(np.uint8).reshape(-1, column.itemsize).T


def _by_value(stored: NDArray[Any]) -> NDArray[Any]:
    """The inverse of `_by_byte`."""
    planes = stored.view(np.uint8).reshape(stored.itemsize, -1)
    values = np.zeros((len(stored), stored.itemsize), np.uint8)
    for position in np.flatnonzero(planes.max(axis=1, initial=0)).tolist():
        values[:, position] = planes[position]
    return values.view(stored.dtype).ravel()
