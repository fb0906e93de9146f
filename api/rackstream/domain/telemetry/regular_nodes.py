"""Speeds up an epoch's computation by treating all GPUs of a regular node as one GPU.

A node is the set of GPUs that one agent samples. Nearly all nodes are *regular*, which means:

- its GPUs have the same sampling interval and time in service, and are all admitted or all not;
- each batch has one sample of every GPU, all with the same time, and no two batches share a time;
- no sample has an XID error, and no energy counter decreases.

The GPUs of such a node cover the same time, so their values can be summed before the metrics are
computed. The roster is the table of all GPUs. A node is identified by the row of its first GPU.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from rackstream.domain.telemetry.blocks import BatchColumns, Columns, items_at, rows_of, rows_where
from rackstream.domain.types import MAX_BATCH_SAMPLES

# The sum of a batch's counters must fit 64 bits.
_MAX_ENERGY_MJ: Final = 2**63 // MAX_BATCH_SAMPLES

_Flags = NDArray[np.bool_]
_Positions = NDArray[np.intp]


class Merged(NamedTuple):
    """The samples after merging. Each batch of a regular node has become one sample with the sums
    of the batch. That sample is attributed to the node's first GPU.

    Attributes:
        samples: Each GPU's samples are in batch order. `gpu` is a row of the roster, `at` the time
            since the window's start, and `batch` an index among the batches of all parts.
        counts: The number of samples in each batch after merging, including any that were dropped.
        stand_ins: For each GPU, the row of the GPU that now holds its samples.
    """

    samples: Columns
    counts: NDArray[Any]
    stand_ins: _Positions


def merge_regular(
    table: NDArray[Any],
    is_admitted: _Flags,
    parts: Sequence[BatchColumns],
    is_chosen: _Flags,
    window_ms: range,
) -> Merged:
    """Merge each regular node's simultaneous samples into one, so that there is less to compute.

    Drops samples that are outside the window, in a batch not chosen, or of a GPU not in `table`.
    """
    rows = np.arange(len(table))
    changes: _Flags = table["agent"][1:] != table["agent"][:-1]
    is_first = np.append(True, changes)[: len(table)]
    node_of: NDArray[np.intp] = np.maximum.accumulate(np.where(is_first, rows, 0))
    found = list(_Part.all_of(parts, table["id"], np.bincount(node_of, minlength=len(table))))
    counts = np.concatenate([part.batches["count"] for part in parts])
    readings = _joined([part.readings() for part in found])
    is_other = np.ones(len(counts), bool)
    is_other[readings["batch"]] = False

    def kept(samples: Columns) -> Columns:
        at_ms = np.minimum(samples.pop("at_ms"), np.uint64(window_ms.stop)).astype(np.int64)
        is_inside = (at_ms >= window_ms.start) & (at_ms < window_ms.stop)
        samples["at"] = (at_ms - window_ms.start).astype(np.int32)
        is_kept = is_inside & (samples["gpu"] >= 0) & is_chosen.take(samples["batch"])
        return rows_where(samples, is_kept)

    def samples_of(is_wanted: _Flags) -> Columns:
        wanted = [part for part in found if is_wanted[part.batches].any()] or found[:1]
        return kept(_joined([part.unmerged(is_wanted[part.batches]) for part in wanted]))

    readings = kept(readings)
    readings = rows_of(readings, _by_gpu_and_time(readings))
    others = samples_of(is_other)

    is_regular = np.ones(len(table), bool)
    for terms in (table["from"], table["until"], table["interval"], is_admitted):
        differs: _Flags = terms != terms.take(node_of)
        is_regular[node_of[differs]] = False
    is_regular[node_of[others["gpu"]]] = False
    is_regular[_out_of_step(found, counts, readings)] = False
    is_regular = is_regular[node_of]

    readings = rows_where(readings, is_regular.take(readings["gpu"]))
    is_merged = np.zeros(len(counts), bool)
    is_merged[readings["batch"]] = True
    if not np.array_equal(~is_merged, is_other):
        others = samples_of(~is_merged)
    return Merged(
        _joined([readings, others]),
        np.where(is_merged, 1, counts),
        np.where(is_regular, node_of, rows),
    )


class _Part(NamedTuple):
    """A group of batches. `batches` is the group's slice of the list of all batches.

    Attributes:
        rows: Each GPU's row in the roster; -1 if the roster does not list the GPU.
        whole: For each node's first GPU, the node's GPU count, provided that the group lists the
            node's other GPUs directly after it. All other entries are 0.
    """

    columns: BatchColumns
    batches: slice
    rows: NDArray[np.int32]
    whole: _Positions

    @classmethod
    def all_of(
        cls, parts: Sequence[BatchColumns], ids: NDArray[np.void], sizes: _Positions
    ) -> Iterator[_Part]:
        """Build the parts. `sizes` has each node's GPU count in the row of the node's first GPU,
        and 0 in all other rows."""
        # A block usually has the GPUs of the roster, or else those of the block before.
        known = ids.tobytes()
        rows = np.arange(len(ids), dtype=np.int32)
        whole = sizes
        start = 0
        row_of: dict[bytes, int] = {}
        for part in parts:
            if (listed := part.gpu_ids.tobytes()) != known:
                known = listed
                row_of = row_of or {gpu_id: row for row, gpu_id in enumerate(ids.tolist())}
                rows = np.array([row_of.get(it, -1) for it in part.gpu_ids.tolist()], np.int32)
                whole = _whole_node_sizes(rows, sizes)
            yield cls(part, slice(start, start + len(part)), rows, whole)
            start += len(part)

    def readings(self) -> Columns:
        """Sum each batch that covers a whole node at one time into a single sample."""
        runs = self.columns.runs
        values = self.columns.values
        run_counts = self.columns.run_counts
        gpus = runs["gpu"].astype(np.intp)
        ends = np.cumsum(runs["length"], dtype=np.intp)
        is_whole = (runs["length"] == self.whole.take(gpus)) & (runs["xid"] == 0)
        large = np.flatnonzero(values["energy_mj"] > np.uint64(_MAX_ENERGY_MJ))
        is_whole[np.searchsorted(ends, large, "right")] = False

        batch = np.flatnonzero(run_counts == 1)
        run = np.cumsum(run_counts, dtype=np.intp).take(batch) - 1
        is_reading = is_whole.take(run)
        batch = batch[is_reading]
        run = run[is_reading]
        return {
            "gpu": self.rows.take(gpus.take(run)),
            "at_ms": runs["at_ms"].take(run),
            "xid": np.zeros(len(run), np.uint16),
            "batch": batch + self.batches.start,
            "busy_bps": _sums(values["busy_bps"], ends).take(run).view(np.int64),
            "billable_bps": _sums(values["billable_bps"], ends).take(run).view(np.int64),
            "energy_mj": _sums(values["energy_mj"], ends).take(run),
        }

    def unmerged(self, is_wanted: _Flags) -> Columns:
        """Return the individual samples of the wanted batches."""
        samples = self.columns.samples_of(is_wanted)
        wanted = np.flatnonzero(is_wanted)
        batch = np.repeat(wanted + self.batches.start, self.columns.batches["count"].take(wanted))
        return samples | {"gpu": self.rows.take(samples["gpu"]), "batch": batch}


def _sums(values: NDArray[Any], ends: _Positions) -> NDArray[np.uint64]:
    """Sum consecutive slices of `values`, modulo 2⁶⁴. `ends` has each slice's exclusive end."""
    sums: NDArray[np.uint64] = np.cumsum(values, dtype=np.uint64).take(ends - 1)
    sums[1:] -= sums[:-1].copy()
    return sums


def _joined(parts: Sequence[Columns]) -> Columns:
    return {name: np.concatenate([part[name] for part in parts]) for name in parts[0]}


def _by_gpu_and_time(samples: Columns) -> _Positions:
    return np.argsort(samples["gpu"].astype(np.int64) << 32 | samples["at"], kind="stable")


def _out_of_step(parts: Sequence[_Part], counts: NDArray[Any], readings: Columns) -> _Positions:
    """Find the nodes that have two readings at the same time, or a decreasing energy counter.
    `readings` must be sorted by node and time."""
    repeating = _with_repeated_time(readings)
    return np.concatenate([repeating, *_with_falling_counter(parts, counts, readings)])


def _with_repeated_time(readings: Columns) -> NDArray[Any]:
    node = readings["gpu"]
    at = readings["at"]
    is_same_node = node[1:] == node[:-1]
    is_same_time = at[1:] == at[:-1]
    repeating: NDArray[Any] = node[1:][is_same_node & is_same_time]
    return repeating


def _with_falling_counter(
    parts: Sequence[_Part], counts: NDArray[Any], readings: Columns
) -> Iterator[NDArray[Any]]:
    """Compare each reading's counters with the next one's. Nodes of one size form one matrix, with
    a row for each reading and a column for each GPU."""
    energy = np.concatenate([part.columns.values["energy_mj"] for part in parts]).view(np.uint8)
    starts = (np.cumsum(counts, dtype=np.intp) - counts).take(readings["batch"])
    node = readings["gpu"]
    sizes = counts.take(readings["batch"])
    for size in np.flatnonzero(np.bincount(sizes)).tolist():
        chosen = np.flatnonzero(sizes == size)
        counters = items_at(energy.data, 8 * starts.take(chosen), np.dtype(("<u8", (size,))))
        falling_cells = np.flatnonzero(counters[1:] < counters[:-1])
        falling_rows = falling_cells // size
        before = node.take(chosen.take(falling_rows))
        after = node.take(chosen.take(falling_rows + 1))
        yield after[after == before]


def _whole_node_sizes(rows: NDArray[np.int32], sizes: _Positions) -> _Positions:
    """For each GPU of a block, return the size of the node that begins with it. The size is 0 if no
    node begins there, or if the node's other GPUs do not follow in order.

    `rows` has each GPU's row in the roster, or -1 for an unknown GPU.
    """
    # Row -1 takes the appended 0.
    whole: _Positions = np.append(sizes, 0).take(rows)
    node_ends = np.arange(len(rows)) + np.maximum(whole, 1)
    # No run of samples passes the end of the list, so a node that is cut off there never matches.
    last_gpus = np.minimum(node_ends, len(rows)) - 1
    jumps_so_far = np.cumsum(np.diff(rows, prepend=0) != 1)
    is_interrupted = jumps_so_far.take(last_gpus) != jumps_so_far
    whole[is_interrupted] = 0
    return whole
