"""Stores many sample batches column by column, and compresses the columns into a *block*.

A block is self-contained and lossless. It has four separate parts, so that closing an epoch needs
to read less than half of the block:

- `gpu_ids`: the GPUs' ids, concatenated. A sample refers to its GPU by an index into this list.
- `roots`: the column `samples_root`.
- `samples`: a Zstandard frame with the columns of `_MEASURED`, each batch's number of runs, and the
  columns of `_RUN` and `_VALUES`.
- `signatures`: a Zstandard frame with the columns of `_SIGNED`.

A *run* is a series of samples in one batch that have the same time and XID (GPU error code), and
whose GPUs are consecutive in `gpu_ids`. Most batches are one run. Splitting a run is allowed.

Energy counters are stored as all lower 32 bits, then all upper 32 bits, which compress well.
"""

from collections.abc import Callable, Iterable
from compression import zstd
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from rackstream.domain.telemetry.packed_batches import batch_starts
from rackstream.domain.telemetry.shards import Block

# These columns match `HEADER` and `SAMPLE` in `packed_batches`.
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
_RUN: Final = {"length": "<u4", "gpu": "<u4", "at_ms": "<u8", "xid": "<u2"}
_VALUES: Final = {name: kind for name, kind in _SAMPLE.items() if name not in _RUN}
_ZSTD_OPTIONS: Final[dict[int, int]] = {
    zstd.CompressionParameter.compression_level: 1,
    zstd.CompressionParameter.checksum_flag: True,
}

_MEASURED: Final = ("count", "received_at_ms")
_SIGNED: Final = ("cluster_id", "agent", "sequence", "through_ms", "energy_source", "signature")
_PACKED_HEADER: Final = np.dtype(list(_HEADER.items()))
PACKED_SAMPLE: Final = np.dtype(list((_SAMPLE | {"gpu": "V32"}).items()))

Columns = dict[str, NDArray[Any]]


@dataclass(frozen=True, slots=True)
class BatchColumns:
    """Many sample batches, stored column by column.

    A run is a series of samples with the same time and XID (GPU error code) and consecutive GPUs.
    In `runs`, the column `gpu` is the index of each run's first GPU in `gpu_ids`.
    """

    batches: Columns
    run_counts: NDArray[np.uint32]
    runs: Columns
    values: Columns
    gpu_ids: NDArray[np.void]

    @classmethod
    def of(cls, batches: Columns, samples: Columns, gpu_ids: NDArray[np.void]) -> BatchColumns:
        """Build the columns from batches and samples, in the form that `samples_of` returns."""
        gpu = samples["gpu"]
        at_ms = samples["at_ms"]
        xid = samples["xid"]
        ends = np.cumsum(batches["count"], dtype=np.intp)
        is_edge = np.ones(len(gpu) + 1, bool)
        is_edge[1:-1] = (np.diff(gpu) != 1) | (at_ms[1:] != at_ms[:-1]) | (xid[1:] != xid[:-1])
        is_edge[ends] = True
        edges = np.flatnonzero(is_edge)
        runs = rows_of({"gpu": gpu, "at_ms": at_ms, "xid": xid}, edges[:-1])
        runs["length"] = np.diff(edges)
        return cls(
            batches,
            np.diff(np.searchsorted(edges, ends), prepend=0).astype("<u4"),
            {name: runs[name].astype(kind) for name, kind in _RUN.items()},
            {name: np.ascontiguousarray(samples[name], kind) for name, kind in _VALUES.items()},
            gpu_ids,
        )

    @classmethod
    def from_packed(cls, packed: bytes) -> BatchColumns:
        """Convert concatenated packed batches to columns, sorted by agent and sequence number."""
        starts = np.array(batch_starts(packed), np.intp)
        headers = items_at(packed, starts, _PACKED_HEADER)
        order = np.lexsort((headers["sequence"], headers["agent"].view("S20")))
        starts = starts[order]
        headers = headers.take(order)
        counts = headers["count"].astype(np.intp)
        size = PACKED_SAMPLE.itemsize
        offsets = _ranges(starts + _PACKED_HEADER.itemsize, counts, size)
        rows = items_at(packed, offsets, PACKED_SAMPLE)
        gpu_ids, gpus = _numbered(np.ascontiguousarray(rows["gpu"]))
        return cls.of(
            {name: headers[name] for name in _HEADER},
            {name: rows[name] for name in _SAMPLE} | {"gpu": gpus},
            gpu_ids,
        )

    @classmethod
    def from_block(cls, block: Block) -> BatchColumns:
        """Decode a block. If the block has no `signatures` part, the result lacks the columns in
        `_SIGNED`. Raises zstd.ZstdError if the block is damaged."""
        roots = np.frombuffer(block.roots, "V32")
        read = _reader(block.samples)
        headers = {name: read(_HEADER[name], len(roots)) for name in _MEASURED}
        run_counts = read("<u4", len(roots))
        run_count = int(run_counts.sum())
        count = int(headers["count"].sum())
        runs = {name: read(kind, run_count) for name, kind in _RUN.items()}
        values = {name: read(kind, count) for name, kind in _VALUES.items()}
        halves = values["energy_mj"].view("<u4").reshape(2, count)
        values["energy_mj"] = np.stack(list(halves), axis=1).view("<u8").ravel()
        if block.signatures:
            read = _reader(block.signatures)
            headers |= {name: read(_HEADER[name], len(roots)) for name in _SIGNED}
        gpu_ids = np.frombuffer(block.gpu_ids, "V32")
        return cls(headers | {"samples_root": roots}, run_counts, runs, values, gpu_ids)

    def to_block(self) -> Block:
        measured = [
            *(self.batches[name] for name in _MEASURED),
            self.run_counts,
            *(self.runs[name] for name in _RUN),
            self.values["busy_bps"],
            self.values["billable_bps"],
            *self.values["energy_mj"].view("<u4").reshape(-1, 2).T,
        ]
        return Block(
            self.gpu_ids.tobytes(),
            self.batches["samples_root"].tobytes(),
            _frame(measured),
            _frame([self.batches[name] for name in _SIGNED]),
        )

    def samples_of(self, is_chosen: NDArray[np.bool_] | None = None) -> Columns:
        """The samples of the chosen batches (default: all), with the columns of `_SAMPLE`.

        The result may share its arrays with this object.
        """
        runs = self.runs
        values = self.values
        if is_chosen is not None and not is_chosen.all():
            runs = rows_of(runs, _members(self.run_counts, is_chosen))
            values = rows_of(values, _members(self.batches["count"], is_chosen))
        lengths = runs["length"].astype(np.intp)
        shared = {name: np.repeat(runs[name], lengths) for name in ("at_ms", "xid")}
        return {"gpu": _ranges(runs["gpu"], lengths), **shared, **values}

    def to_packed(self, chosen: Iterable[bool] | None = None) -> bytes:
        """Encode the `chosen` batches (default: all) in the packed format, concatenated."""
        counts = self.batches["count"]
        mask = np.ones(len(self), bool) if chosen is None else np.fromiter(chosen, bool, len(self))
        headers = np.empty(int(mask.sum()), _PACKED_HEADER)
        rows = np.empty(int(counts[mask].sum()), PACKED_SAMPLE)
        for name, column in self.batches.items():
            headers[name] = column[mask]
        for name, column in self.samples_of(mask).items():
            rows[name] = self.gpu_ids[column] if name == "gpu" else column
        ends = np.cumsum(counts[mask]).tolist()
        return b"".join(
            headers[at : at + 1].tobytes() + rows[start:end].tobytes()
            for at, (start, end) in enumerate(zip([0, *ends], ends, strict=False))
        )

    def __len__(self) -> int:
        return len(self.batches["count"])

    def have_gpus(self, gpu_ids: Iterable[bytes]) -> NDArray[np.bool_]:
        """Return for each batch whether it has a sample of one of these GPUs."""
        wanted = set(gpu_ids)
        is_wanted = np.array([gpu_id in wanted for gpu_id in self.gpu_ids.tolist()], bool)
        found = np.zeros(len(self), bool)
        batch_of = np.repeat(np.arange(len(self)), self.batches["count"])
        found[batch_of[is_wanted[self.samples_of()["gpu"]]]] = True
        return found


def rows_of(columns: Columns, positions: NDArray[Any]) -> Columns:
    return {name: column.take(positions) for name, column in columns.items()}


def rows_where(columns: Columns, is_kept: NDArray[np.bool_]) -> Columns:
    """Filter the rows. Returns `columns` itself if all are kept."""
    return columns if is_kept.all() else rows_of(columns, np.flatnonzero(is_kept))


def items_at(data: bytes | memoryview, offsets: NDArray[Any], kind: np.dtype[Any]) -> NDArray[Any]:
    """Read one item of type `kind` at each byte offset of `data`."""
    places = max(len(data) - kind.itemsize + 1, 0)
    everywhere: NDArray[np.void] = np.ndarray(places, f"V{kind.itemsize}", data, strides=1)
    return np.frombuffer(everywhere[offsets], kind)


def _frame(columns: Iterable[NDArray[Any]]) -> bytes:
    parts = [column.tobytes() for column in columns]
    frame = zstd.ZstdCompressor(options=_ZSTD_OPTIONS)
    frame.set_pledged_input_size(sum(map(len, parts)))
    # Each column gets its own compression table. Columns of hashes are only copied.
    return b"".join([frame.compress(part, frame.FLUSH_BLOCK) for part in parts]) + frame.flush()


def _reader(frame: bytes) -> Callable[[str, int], NDArray[Any]]:
    """Decompress a frame, and return a function that reads its columns one after another."""
    content = zstd.decompress(frame)
    at = 0

    def read(kind: str, length: int) -> NDArray[Any]:
        nonlocal at
        column = np.frombuffer(content, kind, length, at)
        at += column.nbytes
        return column

    return read


def _numbered(ids: NDArray[np.void]) -> tuple[NDArray[np.void], NDArray[np.uint32]]:
    """Return the unique ids in order of first appearance, and each input's index in that array."""
    words = ids.view("<u8").reshape(-1, 4)
    _, firsts, numbers = np.unique(words[:, 0], return_index=True, return_inverse=True)
    if (words.take(firsts.take(numbers), axis=0) != words).any():
        _, firsts, numbers = np.unique(ids, return_index=True, return_inverse=True)
    order = np.argsort(firsts)
    positions = np.empty(len(order), "<u4")
    positions[order] = np.arange(len(order))
    return ids.take(firsts[order]), positions.take(numbers)


def _ranges(starts: NDArray[Any], lengths: NDArray[np.intp], step: int = 1) -> NDArray[np.intp]:
    """Concatenate one range per start. Starts [10, 50] and lengths [2, 1] give [10, 11, 50]."""
    # Count through the whole result, and shift each range from its position to its start.
    positions = np.cumsum(lengths) - lengths
    shifts = starts - positions * step
    numbers: NDArray[np.intp] = np.repeat(shifts, lengths)
    numbers += np.arange(0, len(numbers) * step, step)
    return numbers


def _members(sizes: NDArray[Any], is_chosen: NDArray[np.bool_]) -> NDArray[np.intp]:
    """Return the indexes of all items in the chosen groups. The groups are consecutive, and `sizes`
    has the number of items in each."""
    chosen = np.flatnonzero(is_chosen)
    lengths = sizes.take(chosen).astype(np.intp)
    return _ranges(np.cumsum(sizes, dtype=np.intp).take(chosen) - lengths, lengths)
