"""Converts a recorded trace of GPU utilisation to telemetry. `gpu_rows.py` parses the file.

Rows may be in any order. Each container in the trace counts as one GPU. The steps are:

1. Validate the rows. Rows without a value and duplicate rows are skipped and counted. The trace is
   rejected if a field is invalid or out of range, or if two rows of the same container and time
   differ. The error names the row and the rule.
2. Determine the service window: a container is in service from its first to its last sample.
   Containers with a single sample are excluded and listed.
3. Determine the sampling interval: the most common gap between samples. A container gets its own
   interval if it has at least MIN_OWN_GAPS gaps and more than half of them agree. Otherwise it gets
   the whole file's interval. A registered interval must be 1 to 300 s. A shorter interval is raised
   to 1 s. If the interval is longer, each sample is repeated to fill the gap.
4. Estimate the energy, which traces lack. Power rises linearly with use, from idle to peak. A
   counter sums it over the time that each sample covers (`rackstream.domain.telemetry.figures`).
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import pairwise
from operator import sub

from rackstream.domain.signing.codec import gpu_id_of
from rackstream.errors import TableRefused
from rackstream.recordings.gpu_rows import GpuRows
from rackstream.tables.header import shown
from rackstream.tables.layout import NO_LAYOUT, Layout
from rackstream.types import BPS, MAX_SAMPLE_INTERVAL_MS, MIN_SAMPLE_INTERVAL_MS, GpuId

MAX_SAMPLES = 50_000_000
"""The maximum number of samples in a trace, including those that upsampling adds."""

MAX_GPUS = 1_000_000

MAX_IDENTITY_CHARS = 256

MIN_OWN_GAPS = 10

MAX_INTERVAL_MS = 86_400_000
"""The longest accepted sampling interval, one day. Rarer samples say nothing about single hours."""

SHORT_INTERVAL_MS = 100
"""A sampling interval below this suggests that several GPUs share one name in the trace."""

LONG_INTERVAL_MS = 900_000
"""The sampling interval from which a trace probably uses the wrong unit of time."""


@dataclass(frozen=True, slots=True)
class TraceSeries:
    """The recorded samples of one GPU, in order of time.

    Attributes:
        at_ms: The times in the trace, in milliseconds.
        busy_bps: The utilisation in basis points, rounded to the nearest.
        interval_ms: The sampling interval, 1,000 to 300,000.
    """

    identity: str
    at_ms: array[int]
    busy_bps: array[int]
    interval_ms: int
    gpu_id: GpuId = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "gpu_id", gpu_id_of(self.identity))

    @property
    def from_ms(self) -> int:
        return self.at_ms[0]

    @property
    def until_ms(self) -> int:
        """The time of the last sample, at which the GPU leaves service."""
        return self.at_ms[-1]

    def cover_ms(self, index: int) -> int:
        """The time that sample `index` covers: until the next sample if that follows within 1.5
        intervals, otherwise one interval.
        """
        if index + 1 < len(self.at_ms):
            gap = self.at_ms[index + 1] - self.at_ms[index]
            if 2 * gap <= 3 * self.interval_ms:
                return gap
        return self.interval_ms


@dataclass(frozen=True, slots=True)
class Trace:
    """A GPU trace.

    Attributes:
        name: The file's name, or `self-made`.
        series: One series for each GPU, sorted by identity. Never empty.
        rows: The number of data rows.
        repeated_rows: The number of identical rows that were dropped.
        rows_without_value: The number of rows skipped for a missing value.
        left_out: Containers that were excluded because they have a single sample.
        interval_ms: The most common time between two samples of a GPU, over the whole file.
        doubts: Warnings about other skipped rows, and about units that may have been misread.
    """

    name: str
    series: tuple[TraceSeries, ...]
    rows: int
    repeated_rows: int
    rows_without_value: int
    left_out: tuple[str, ...]
    interval_ms: int
    doubts: tuple[str, ...] = ()

    @property
    def start_ms(self) -> int:
        return min(series.from_ms for series in self.series)

    @property
    def end_ms(self) -> int:
        return max(series.until_ms for series in self.series)

    @property
    def samples(self) -> int:
        return sum(len(series.at_ms) for series in self.series)

    @property
    def notes(self) -> Iterator[str]:
        """Notes for the user on what was skipped or assumed when the file was read."""
        if self.rows_without_value:
            yield f"Rows of the trace without a value: {self.rows_without_value:,}."
        if self.repeated_rows:
            yield f"Rows of the trace that repeat another: {self.repeated_rows:,}."
        if self.left_out:
            yield f"Containers left out for having a single sample: {len(self.left_out)}."
        yield from self.doubts

    def part(self, number: int, parts: int) -> tuple[TraceSeries, ...]:
        """Divide the GPUs round-robin among `parts` agents, and return those of agent `number`."""
        return self.series[number::parts]


class _Rows:
    """The samples of one GPU, in the file's order."""

    __slots__ = ("at_ms", "busy_bps", "is_ordered", "rows")

    def __init__(self) -> None:
        self.at_ms = array("q")
        self.busy_bps = array("H")
        self.rows = array("q")
        self.is_ordered = True


def read_trace(lines: Iterable[str], name: str, layout: Layout = NO_LAYOUT) -> Trace:
    """Parse and validate a GPU utilisation trace from the lines of a CSV file.

    Raises:
        TableRefused: With the row (lines count from 1, including the header) and the violated rule.
    """
    by_identity: dict[str, _Rows] = {}
    rows = without_value = 0
    table = GpuRows(lines, layout)
    for row, at_ms, busy_bps, identity in table:
        rows += 1
        if rows > MAX_SAMPLES:
            raise TableRefused(
                f"more than {MAX_SAMPLES:,} samples: split the file", row=row, limit=MAX_SAMPLES
            )
        if busy_bps is None:
            without_value += 1
            continue
        known = by_identity.get(identity)
        if known is None:
            _check_identity(identity, row)
            if len(by_identity) == MAX_GPUS:
                raise TableRefused(
                    f"more than {MAX_GPUS:,} GPUs: split the file", row=row, limit=MAX_GPUS
                )
            known = by_identity[identity] = _Rows()
        elif at_ms <= known.at_ms[-1]:
            known.is_ordered = False
        known.at_ms.append(at_ms)
        known.busy_bps.append(busy_bps)
        known.rows.append(row)
    if not by_identity:
        raise TableRefused("there is no row of data" if not rows else "no row has a value", row=2)
    repeated = sum(
        _put_in_order(identity, rows)
        for identity, rows in by_identity.items()
        if not rows.is_ordered
    )
    left_out = tuple(sorted(name for name, rows in by_identity.items() if len(rows.at_ms) == 1))
    for identity in left_out:
        del by_identity[identity]
    if not by_identity:
        raise TableRefused(
            f"none of {len(left_out)} containers has two samples, so none has a service window."
            f" If another column names the GPUs, {layout.remedy('gpu=NAME')}",
            value=len(left_out),
            limit=2,
        )
    interval = _common_gap(rows.at_ms for rows in by_identity.values())[0]
    remedy = table.timed.milliseconds_remedy
    if_milliseconds = f" If its times are milliseconds, {remedy}." if remedy else ""
    if interval > MAX_INTERVAL_MS:
        raise TableRefused(
            f"the most common gap is {interval} ms, at most {MAX_INTERVAL_MS} is allowed."
            f"{if_milliseconds}",
            value=interval,
            limit=MAX_INTERVAL_MS,
        )
    intervals = {identity: _interval(gpu, interval) for identity, gpu in by_identity.items()}
    samples = sum(
        (len(gpu.at_ms) - 1) * _pieces(intervals[identity]) + 1
        for identity, gpu in by_identity.items()
    )
    if samples > MAX_SAMPLES:
        raise TableRefused(
            f"the trace is {samples:,} samples long when each is repeated every"
            f" {MAX_SAMPLE_INTERVAL_MS // 60_000} minutes, at most {MAX_SAMPLES:,} are allowed: use"
            f" fewer GPUs or a shorter time.{if_milliseconds}",
            value=samples,
            limit=MAX_SAMPLES,
        )
    doubts = table.notes()
    if 0 < max(max(gpu.busy_bps) for gpu in by_identity.values()) <= BPS // 100:
        doubts.append(
            "No GPU was more than 1 % busy. If 1 means fully busy in the trace,"
            f" {table.ratio_remedy}."
        )
    if interval < SHORT_INTERVAL_MS:
        remedy = layout.remedy("gpu=NAME,host=NAME")
        doubts.append(f"A GPU has samples {interval} ms apart. If GPUs share a name, {remedy}.")
    if interval >= LONG_INTERVAL_MS:
        doubts.append(
            f"The trace has a sample every {interval // 60_000:,} minutes.{if_milliseconds}"
        )
    return Trace(
        name=name,
        series=tuple(
            _series(identity, gpu, intervals[identity])
            for identity, gpu in sorted(by_identity.items())
        ),
        rows=rows,
        repeated_rows=repeated,
        rows_without_value=without_value,
        left_out=left_out,
        interval_ms=interval,
        doubts=tuple(doubts),
    )


def _check_identity(identity: str, row: int) -> None:
    if not 0 < len(identity) <= MAX_IDENTITY_CHARS:
        raise TableRefused(
            f"the GPU's name has {len(identity)} characters, allowed are 1 to {MAX_IDENTITY_CHARS}",
            row=row,
            value=shown(identity),
            limit=MAX_IDENTITY_CHARS,
        )
    if not identity.isprintable():
        rule = "contains unprintable characters: remove them"
        if any("\udc80" <= character <= "\udcff" for character in identity):
            rule = "is not UTF-8: save the file as UTF-8"
        name = shown(identity)
        raise TableRefused(f"the GPU's name {name} {rule}", row=row, value=name)


def _put_in_order(identity: str, rows: _Rows) -> int:
    """Sort a GPU's rows by time, drop duplicates, and return how many were dropped."""
    order = sorted(range(len(rows.at_ms)), key=rows.at_ms.__getitem__)
    kept: list[int] = []
    for index in order:
        if kept and rows.at_ms[kept[-1]] == rows.at_ms[index]:
            first = kept[-1]
            if rows.busy_bps[first] != rows.busy_bps[index]:
                raise TableRefused(
                    f"contradicts row {rows.rows[first]}: container {identity} at"
                    f" {rows.at_ms[index]} ms is {rows.busy_bps[first]} and {rows.busy_bps[index]}"
                    " basis points busy; delete one of them, or save times with their seconds",
                    row=rows.rows[index],
                    value=rows.busy_bps[index],
                    limit=rows.busy_bps[first],
                )
        else:
            kept.append(index)
    repeated = len(order) - len(kept)
    rows.at_ms = array("q", map(rows.at_ms.__getitem__, kept))
    rows.busy_bps = array("H", map(rows.busy_bps.__getitem__, kept))
    return repeated


def _common_gap(times: Iterable[array[int]]) -> tuple[int, int, int]:
    """Find the most common time between two samples. Return it in ms, how often it occurs, and the
    total number of gaps.

    To tolerate jitter, gaps are grouped by the nearest second. The result is the median of the
    largest group. In a tie, the group with the shorter gaps wins.
    """
    gaps: Counter[int] = Counter()
    for at_ms in times:
        gaps.update(map(sub, at_ms[1:], at_ms[:-1]))
    by_second: dict[int, list[int]] = {}
    for gap in gaps:
        by_second.setdefault((gap + 500) // 1_000, []).append(gap)
    sizes = {second: sum(gaps[gap] for gap in alike) for second, alike in by_second.items()}
    second = min(sizes, key=lambda second: (-sizes[second], second))
    passed = 0
    for gap in sorted(by_second[second]):
        passed += gaps[gap]
        if 2 * passed >= sizes[second]:
            return gap, sizes[second], gaps.total()
    raise AssertionError("the median lies within its group")


def _interval(rows: _Rows, file_interval: int) -> int:
    gap, alike, gaps = _common_gap([rows.at_ms])
    is_own = gaps >= MIN_OWN_GAPS and 2 * alike > gaps and gap <= MAX_INTERVAL_MS
    return max(gap if is_own else file_interval, MIN_SAMPLE_INTERVAL_MS)


def _pieces(interval: int) -> int:
    """Return how often to repeat each sample so that no gap exceeds the maximum interval."""
    return -(-interval // MAX_SAMPLE_INTERVAL_MS)


def _series(identity: str, rows: _Rows, interval: int) -> TraceSeries:
    series = TraceSeries(identity, rows.at_ms, rows.busy_bps, min(interval, MAX_SAMPLE_INTERVAL_MS))
    return series if interval <= MAX_SAMPLE_INTERVAL_MS else _held(series, interval)


def _held(series: TraceSeries, interval: int) -> TraceSeries:
    """Upsample a series by repeating each sample in equal steps of at most the maximum interval."""
    pieces = _pieces(interval)
    at_ms = array("q")
    busy_bps = array("H")
    for (at, following), busy in zip(pairwise(series.at_ms), series.busy_bps, strict=False):
        gap = following - at
        covered = gap if 2 * gap <= 3 * interval else interval
        at_ms.extend(at + covered * piece // pieces for piece in range(pieces))
        busy_bps.extend([busy] * pieces)
    at_ms.append(series.at_ms[-1])
    busy_bps.append(series.busy_bps[-1])
    return TraceSeries(series.identity, at_ms, busy_bps, -(-interval // pieces))
