"""Merges the GPUs of regular nodes, so that a close computes each of them like a single GPU.

A node is *regular* if its GPUs have the same interval, time in service and admission, each of its
batches is one reading of all of them at a time of its own, no sample has an XID, and no counter
decreases. Its GPUs then cover the same time, and sums of their values give the sums of their
figures. A node is named by the row of its first GPU in the roster.

Nearly all samples are of regular nodes. They are examined block by block, while they are in the
CPU's cache, and never joined.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from rackstream.domain.telemetry.blocks import BatchColumns, Columns, items_at, rows_of
from rackstream.types import MAX_BATCH_SAMPLES

# The sum of a batch's counters must fit 64 bits.
_MAX_ENERGY_MJ: Final = 2**63 // MAX_BATCH_SAMPLES

_SUMMED: Final = {"busy_bps": np.int64, "billable_bps": np.int64, "energy_mj": np.uint64}

_Flags = NDArray[np.bool_]
_Positions = NDArray[np.intp]


class Merged(NamedTuple):
    """The kept samples. A batch of a regular node has only one: the sums, as of its first GPU.

    Attributes:
        samples: In the order of each GPU's batches. `gpu` is a row of the roster, `at` the time
            since the window's start, and `batch` a position among the batches of all parts.
        counts: The number of samples of each batch, kept or not, after merging.
        stand_ins: For each GPU, the one that has its samples.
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
    """Keep the chosen batches' samples that are in the window and of GPUs in `table`, a roster."""
    rows = np.arange(len(table))
    is_first = np.append(True, table["agent"][1:] != table["agent"][:-1])[: len(table)]
    node_of = np.maximum.accumulate(np.where(is_first, rows, 0))
    # The last size is that of an unknown GPU's node.
    sizes = np.bincount(node_of, minlength=len(table) + 1)
    found = list(_Part.all_of(parts, table["id"]))
    batches = _joined([part.summed(sizes) for part in found])
    is_reading, counts = batches.pop("is_reading"), batches.pop("count")

    def kept(samples: Columns) -> Columns:
        at_ms = np.minimum(samples.pop("at_ms"), np.uint64(window_ms.stop)).astype(np.int64)
        is_inside = (at_ms >= window_ms.start) & (at_ms < window_ms.stop)
        samples["at"] = (at_ms - window_ms.start).astype(np.int32)
        is_kept = is_inside & (samples["gpu"] >= 0) & is_chosen.take(samples["batch"])
        return rows_of(samples, np.flatnonzero(is_kept))

    def samples_of(is_wanted: _Flags) -> Columns:
        wanted = [part for part in found if is_wanted[part.batches].any()] or found[:1]
        return kept(_joined([part.unmerged(is_wanted[part.batches]) for part in wanted]))

    readings = kept(rows_of(batches, np.flatnonzero(is_reading)))
    readings = rows_of(readings, _by_gpu_and_time(readings))
    others = samples_of(~is_reading)

    is_regular = np.ones(len(table), bool)
    for terms in (table["from"], table["until"], table["interval"], is_admitted):
        is_regular[node_of[terms != terms[node_of]]] = False
    is_regular[node_of[others["gpu"]]] = False
    is_regular[_out_of_step(found, counts, readings)] = False
    is_regular = is_regular[node_of]

    readings = rows_of(readings, np.flatnonzero(is_regular.take(readings["gpu"])))
    is_merged = np.zeros(len(counts), bool)
    is_merged[readings["batch"]] = True
    return Merged(
        _joined([readings, samples_of(~is_merged)]),
        np.where(is_merged, 1, counts),
        np.where(is_regular, node_of, rows),
    )


class _Part(NamedTuple):
    """Batches with their positions among all. `rows`: in the roster, of its GPUs, or -1."""

    columns: BatchColumns
    batches: slice
    rows: NDArray[np.int32]

    @classmethod
    def all_of(cls, parts: Sequence[BatchColumns], ids: NDArray[np.void]) -> Iterator[_Part]:
        # A block usually has the GPUs of the roster, or else those of the block before.
        known, rows, start = ids.tobytes(), np.arange(len(ids), dtype=np.int32), 0
        row_of: dict[bytes, int] = {}
        for part in parts:
            if (listed := part.gpu_ids.tobytes()) != known:
                known = listed
                row_of = row_of or {gpu_id: row for row, gpu_id in enumerate(ids.tolist())}
                rows = np.array([row_of.get(it, -1) for it in part.gpu_ids.tolist()], np.int32)
            yield cls(part, slice(start, start + len(part)), rows)
            start += len(part)

    def summed(self, sizes: _Positions) -> Columns:
        """For each batch with samples its first one, with the sums of `_SUMMED`, and whether it is
        a whole node at one time and nothing unusual. `sizes`: a node's number of GPUs at its first
        one, else 0."""
        samples, counts = self.columns.samples, self.columns.batches["count"]
        filled = np.flatnonzero(counts)
        starts = (np.cumsum(counts, dtype=np.intp) - counts).take(filled)
        gpu, at_ms = self.rows.take(samples["gpu"]), samples["at_ms"]
        is_odd = np.zeros(len(gpu), bool)
        is_odd[1:] = (np.diff(gpu) != 1) | (at_ms[1:] != at_ms[:-1])
        is_odd[starts] = False
        is_odd |= (samples["xid"] != 0) | (samples["energy_mj"] > np.uint64(_MAX_ENERGY_MJ))
        is_reading = counts.take(filled) == sizes.take(gpu.take(starts))
        is_reading[np.searchsorted(starts, np.flatnonzero(is_odd), "right") - 1] = False

        firsts = rows_of({"gpu": gpu, "at_ms": at_ms, "xid": samples["xid"]}, starts)
        sums = {
            name: np.add.reduceat(samples[name], starts, dtype=_SUMMED[name]) for name in _SUMMED
        }
        found = firsts | sums | {"is_reading": is_reading}
        if len(filled) < len(counts):
            for name, column in found.items():
                found[name] = np.zeros(len(counts), column.dtype)
                found[name][filled] = column
        return found | {"count": counts, "batch": np.arange(self.batches.start, self.batches.stop)}

    def unmerged(self, is_wanted: _Flags) -> Columns:
        """The samples of these batches."""
        counts, wanted = self.columns.batches["count"], np.flatnonzero(is_wanted)
        sizes = counts.take(wanted).astype(np.intp)
        shifts = np.cumsum(counts, dtype=np.intp).take(wanted) - np.cumsum(sizes)
        samples = rows_of(self.columns.samples, np.repeat(shifts, sizes) + np.arange(sizes.sum()))
        batch = np.repeat(wanted + self.batches.start, sizes)
        return samples | {"gpu": self.rows.take(samples["gpu"]), "batch": batch}


def _joined(parts: Sequence[Columns]) -> Columns:
    return {name: np.concatenate([part[name] for part in parts]) for name in parts[0]}


def _by_gpu_and_time(samples: Columns) -> _Positions:
    return np.argsort(samples["gpu"].astype(np.int64) << 32 | samples["at"], kind="stable")


def _out_of_step(parts: Sequence[_Part], counts: NDArray[Any], readings: Columns) -> _Positions:
    """The nodes with two readings at one time, or with a counter that decreases. `readings`: by
    node and time."""
    energy = np.concatenate([part.columns.samples["energy_mj"] for part in parts]).view(np.uint8)
    starts = (np.cumsum(counts, dtype=np.intp) - counts).take(readings["batch"])
    node, at, sizes = readings["gpu"], readings["at"], counts.take(readings["batch"])
    nodes = [node[1:][(node[1:] == node[:-1]) & (at[1:] == at[:-1])]]
    for size in np.flatnonzero(np.bincount(sizes)).tolist():
        chosen = np.flatnonzero(sizes == size)
        counters = items_at(energy.data, 8 * starts.take(chosen), np.dtype(("<u8", (size,))))
        falls = np.flatnonzero(counters[1:] < counters[:-1]) // size
        before, after = node.take(chosen.take(falls)), node.take(chosen.take(falls + 1))
        nodes.append(after[after == before])
    return np.concatenate(nodes)
