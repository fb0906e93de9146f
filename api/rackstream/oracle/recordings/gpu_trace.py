"""Converts a recorded trace of GPU utilisation to telemetry. `gpu_rows.py` parses the file.

Rows may be in any order. Each container in the trace counts as one GPU. The steps are:

1. Validate the rows. Rows without a value and duplicate rows are skipped and counted. The trace is
   rejected if a field is invalid or out of range, or if two rows of the same container and time
   differ. The error names the row and the rule.
2. Determine the service window: a container is in service from its first to its last sample.
   Containers with a single sample are excluded and listed.
3. Determine each container's sampling interval (`intervals.py`). A registered interval must be 1 to
   300 s. Where samples were logged less often than that interval, each is repeated to fill its gap.
"""

from array import array
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import pairwise
from math import ceil

from rackstream.base.tables.header import shown
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.domain.errors import TableRefused
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.types import BPS, MAX_SAMPLE_INTERVAL_MS, GpuId
from rackstream.oracle.recordings.gpu_cells import FAILED, NO_POWER
from rackstream.oracle.recordings.gpu_log import JOINED_HOSTS, GpuLog, undo_clock_changes
from rackstream.oracle.recordings.gpu_rows import GpuRows
from rackstream.oracle.recordings.intervals import MAX_INTERVAL_MS, Cadence, Intervals, cover_ms

MAX_SAMPLES = 50_000_000
"""The maximum number of samples in a trace, including those that upsampling adds."""

MAX_GPUS = 1_000_000

MAX_IDENTITY_CHARS = 256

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
        power_mw: The power in milliwatts, or NO_POWER. Empty if the trace has none.
    """

    identity: str
    at_ms: array[int]
    busy_bps: array[int]
    interval_ms: int
    power_mw: array[int] = field(default_factory=lambda: array("i"))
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
            return cover_ms(self.at_ms[index + 1] - self.at_ms[index], self.interval_ms)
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
        models: The GPU models that the file names.
    """

    name: str
    series: tuple[TraceSeries, ...]
    rows: int
    repeated_rows: int
    rows_without_value: int
    left_out: tuple[str, ...]
    interval_ms: int
    doubts: tuple[str, ...] = ()
    models: tuple[str, ...] = ()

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


def read_trace(lines: Iterable[str], name: str, layout: Layout = NO_LAYOUT) -> Trace:
    """Parse and validate a GPU utilisation trace from the lines of a CSV file.

    Raises:
        TableRefused: With the row (lines count from 1, including the header) and the violated rule.
    """
    table = GpuRows(lines, layout)
    logs, rows = _read_logs(table)
    without_value = rows - sum(len(log.at_ms) for log in logs.values())
    clock_notes = undo_clock_changes(logs.values()) if table.timed.has_local_times else []
    repeated = sum(log.put_in_order(identity) for identity, log in logs.items())
    left_out = tuple(sorted(name for name, log in logs.items() if len(log.at_ms) == 1))
    for identity in left_out:
        del logs[identity]
    if not logs:
        raise TableRefused(
            f"no GPU has more than one sample (GPUs found: {len(left_out)}), so uptime cannot be"
            " measured. If the GPU names were read from the wrong column,"
            f" {layout.remedy('gpu=NAME')}",
            value=len(left_out),
            limit=2,
        )
    intervals = Intervals(logs)
    cadences = intervals.cadences()
    samples = sum(_sample_count(logs[name], cadence) for name, cadence in cadences.items())
    _check_length(intervals.file_ms, samples, _if_milliseconds(table))
    doubts = _doubts(table, logs, intervals.file_ms, layout)
    return Trace(
        name=name,
        series=tuple(_series(gpu, logs[gpu], cadence) for gpu, cadence in cadences.items()),
        rows=rows,
        repeated_rows=repeated,
        rows_without_value=without_value,
        left_out=left_out,
        interval_ms=intervals.file_ms,
        doubts=(*table.notes(), *clock_notes, *doubts, *intervals.notes.values()),
        models=tuple(sorted(table.models)),
    )


def _read_logs(table: GpuRows) -> tuple[dict[str, GpuLog], int]:
    """Return each GPU's samples, and the number of rows."""
    logs: dict[str, GpuLog] = {}
    rows = 0
    for row, at_ms, busy_bps, power_mw, identity in table:
        rows += 1
        if rows > MAX_SAMPLES:
            raise TableRefused(
                f"more than {MAX_SAMPLES:,} samples: split the file", row=row, limit=MAX_SAMPLES
            )
        log = logs.get(identity)
        if busy_bps < 0:
            if log is not None and busy_bps == FAILED:
                log.failed_ms.append(at_ms)
            continue
        if log is None:
            _check_identity(identity, row)
            if len(logs) == MAX_GPUS:
                raise TableRefused(
                    f"more than {MAX_GPUS:,} GPUs: split the file", row=row, limit=MAX_GPUS
                )
            log = logs[identity] = GpuLog()
        elif at_ms <= log.at_ms[-1]:
            log.steps_back.append(len(log.at_ms))
        log.at_ms.append(at_ms)
        log.busy_bps.append(busy_bps)
        log.power_mw.append(power_mw)
        log.rows.append(row)
    if not logs:
        raise TableRefused(
            "there is no row of data" if not rows else "no row has a value for GPU utilisation",
            row=2,
        )
    return logs, rows


def _if_milliseconds(table: GpuRows) -> str:
    remedy = table.timed.milliseconds_remedy
    return f" If its times are milliseconds, {remedy}." if remedy else ""


def _check_length(interval_ms: int, samples: int, advice: str) -> None:
    if interval_ms > MAX_INTERVAL_MS:
        raise TableRefused(
            f"the most common gap between samples is {interval_ms} ms, but the limit is"
            f" {MAX_INTERVAL_MS} ms.{advice}",
            value=interval_ms,
            limit=MAX_INTERVAL_MS,
        )
    if samples > MAX_SAMPLES:
        raise TableRefused(
            f"replaying the trace would take {samples:,} samples, but the limit is {MAX_SAMPLES:,}:"
            f" use fewer GPUs or a shorter time.{advice}",
            value=samples,
            limit=MAX_SAMPLES,
        )


def _doubts(
    table: GpuRows, logs: dict[str, GpuLog], interval_ms: int, layout: Layout
) -> Iterator[str]:
    if 0 < max(max(log.busy_bps) for log in logs.values()) <= BPS // 100:
        yield (
            "No GPU was more than 1 % busy. If 1 means fully busy in the trace,"
            f" {table.ratio_remedy}."
        )
    overlap_rows = [log.overlap_row for log in logs.values() if log.overlap_row]
    if overlap_rows and not table.has_unique_names:
        yield (
            f"The time starts again in row {min(overlap_rows):,}, and GPUs of the same name count"
            f" as one. {JOINED_HOSTS}."
        )
    if interval_ms < SHORT_INTERVAL_MS:
        remedy = layout.remedy("gpu=NAME,host=NAME")
        yield f"A GPU has samples {interval_ms} ms apart. If GPUs share a name, {remedy}."
    if interval_ms >= LONG_INTERVAL_MS:
        minutes = interval_ms // 60_000
        yield f"The trace has a sample every {minutes:,} minutes.{_if_milliseconds(table)}"


def _check_identity(identity: str, row: int) -> None:
    if not 0 < len(identity) <= MAX_IDENTITY_CHARS:
        raise TableRefused(
            f"the GPU's name has {len(identity)} characters, but must have 1 to"
            f" {MAX_IDENTITY_CHARS}",
            row=row,
            value=shown(identity),
            limit=MAX_IDENTITY_CHARS,
        )
    if not identity.isprintable():
        rule = "contains unprintable characters: remove them"
        name = shown(identity)
        raise TableRefused(f"the GPU's name {name} {rule}", row=row, value=name)


def _registered_ms(interval_ms: int) -> int:
    """Divide an interval into the fewest equal parts that can be registered, and return one."""
    return ceil(interval_ms / ceil(interval_ms / MAX_SAMPLE_INTERVAL_MS))


def _sample_count(log: GpuLog, cadence: Cadence) -> int:
    """The length of the series that `_series` would build."""
    registered_ms = _registered_ms(cadence.interval_ms)
    pieces = ceil(cadence.interval_ms / registered_ms)
    added = sum(
        len(run.samples) * (ceil(run.interval_ms / registered_ms) - pieces)
        for run in cadence.slow_runs
    )
    return (len(log.at_ms) - 1) * pieces + added + 1


def _series(identity: str, log: GpuLog, cadence: Cadence) -> TraceSeries:
    registered_ms = _registered_ms(cadence.interval_ms)
    if registered_ms < cadence.interval_ms or cadence.slow_runs:
        log = _upsampled(log, cadence, registered_ms)
    has_power = log.power_mw.count(NO_POWER) < len(log.power_mw)
    return TraceSeries(
        identity=identity,
        at_ms=log.at_ms,
        busy_bps=log.busy_bps,
        interval_ms=registered_ms,
        power_mw=log.power_mw if has_power else array("i"),
    )


def _upsampled(log: GpuLog, cadence: Cadence, registered_ms: int) -> GpuLog:
    """Repeat each sample in equal steps over the time that it covers."""
    slower = {index: run.interval_ms for run in cadence.slow_runs for index in run.samples}
    held = GpuLog()
    for index, (at, following) in enumerate(pairwise(log.at_ms)):
        interval_ms = slower.get(index, cadence.interval_ms)
        pieces = ceil(interval_ms / registered_ms)
        covered = cover_ms(following - at, interval_ms)
        held.at_ms.extend(at + covered * piece // pieces for piece in range(pieces))
        held.busy_bps.extend([log.busy_bps[index]] * pieces)
        held.power_mw.extend([log.power_mw[index]] * pieces)
    held.at_ms.append(log.at_ms[-1])
    held.busy_bps.append(log.busy_bps[-1])
    held.power_mw.append(log.power_mw[-1])
    return held
