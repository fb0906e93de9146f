"""Finds a trace's sampling intervals, which decide whether a gap between samples is downtime."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise
from operator import sub
from statistics import median_low
from typing import Final, NamedTuple

from rackstream.domain.types import DAY_MS, MIN_SAMPLE_INTERVAL_MS
from rackstream.oracle.recordings.gpu_log import GpuLog

MIN_OWN_GAPS: Final = 10

MAX_INTERVAL_MS: Final = DAY_MS
"""The longest accepted sampling interval, one day. Rarer samples say nothing about single hours."""

_COMPARED_NEIGHBOURS: Final = 8
_MAX_SHARED_PERIOD_MS: Final = 61_000


class SlowRun(NamedTuple):
    """Consecutive samples, by index, that were logged at a longer interval than the others."""

    samples: range
    interval_ms: int


@dataclass(frozen=True)
class Cadence:
    """One GPU's usual sampling interval, and the exceptions."""

    interval_ms: int
    slow_runs: Sequence[SlowRun] = ()


class Intervals:
    """The intervals of a file's GPUs. `logs` are in order, and have two samples or more.

    Attributes:
        file_ms: The most common time between two samples of a GPU, over the whole file.
        notes: One sentence for each kind of assumption that `cadences` has made.
    """

    def __init__(self, logs: Mapping[str, GpuLog]) -> None:
        self._logs = logs
        self._gaps = {name: _gaps(log.at_ms) for name, log in logs.items()}
        all_gaps: Counter[int] = Counter()
        for gaps in self._gaps.values():
            all_gaps.update(gaps)
        self.file_ms = _common_gap(all_gaps)[0]
        self.notes: dict[str, str] = {}

    def cadences(self) -> dict[str, Cadence]:
        names = sorted(self._logs)
        cadences = {}
        for number, name in enumerate(names):
            interval_ms = self._interval(name)
            nearby = names[max(number - _COMPARED_NEIGHBOURS, 0) : number + _COMPARED_NEIGHBOURS]
            cadences[name] = Cadence(interval_ms, list(self._slow_runs(name, interval_ms, nearby)))
        return cadences

    def _interval(self, name: str) -> int:
        log = self._logs[name]
        # A row with an error shows that the logger ran.
        times = sorted({*log.at_ms, *log.failed_ms}) if log.failed_ms else log.at_ms
        gaps = _gaps(times) if log.failed_ms else self._gaps[name]
        if gaps.total() < MIN_OWN_GAPS:
            return max(self.file_ms, MIN_SAMPLE_INTERVAL_MS)
        gap, alike = _common_gap(gaps)
        if 3 * alike < 2 * gaps.total() and (longer := _longer_of_two_loggers(times, gap)):
            self.notes.setdefault(
                "two loggers",
                f"GPU {name!r} has short and long gaps by turns, as from two loggers. Gaps of"
                f" {_seconds(longer)} count as uptime.",
            )
            return longer
        is_own = 2 * alike > gaps.total() and gap <= MAX_INTERVAL_MS
        interval = max(gap if is_own else self.file_ms, MIN_SAMPLE_INTERVAL_MS)
        if _is_long(interval, max(self.file_ms, MIN_SAMPLE_INTERVAL_MS)):
            self.notes.setdefault(
                "own",
                f"GPU {name!r} has a sample every {_seconds(interval)}, and most GPUs every"
                f" {_seconds(self.file_ms)}. It counts as up in between.",
            )
        # A loop of 1.3 s that logs whole seconds has gaps of 1 s and 2 s.
        rounded = [gap for gap in gaps if _is_long(gap, interval) and gap <= interval + 1_000]
        if 200 * sum(gaps[gap] for gap in rounded) > gaps.total():
            return -(-2 * max(rounded) // 3)
        return interval

    def _slow_runs(self, name: str, interval_ms: int, nearby: Sequence[str]) -> Iterator[SlowRun]:
        """Yield the runs in which the logger was slower. If it logged errors, or other GPUs more
        often, then this GPU was down in between."""
        log = self._logs[name]
        long_gaps = (count for gap, count in self._gaps[name].items() if _is_long(gap, interval_ms))
        if sum(long_gaps) < MIN_OWN_GAPS:
            return
        rows = [sorted([*log.at_ms, *log.failed_ms]), *(self._logs[gpu].at_ms for gpu in nearby)]
        for run in _regular_long_gaps(log.at_ms, interval_ms):
            start_ms = log.at_ms[run.samples.start]
            end_ms = log.at_ms[run.samples.stop]
            most = max(bisect_left(times, end_ms) - bisect_left(times, start_ms) for times in rows)
            change = f"from {_seconds(interval_ms)} to {_seconds(run.interval_ms)}"
            if 2 * most * run.interval_ms <= 3 * (end_ms - start_ms):
                note = f"The logging interval changes {change}. Both count as uptime."
                self.notes.setdefault("slower", note)
                yield run
            elif not log.failed_ms:
                note = f"The interval of GPU {name!r} changes {change}, unlike that of others."
                self.notes.setdefault("alone", f"{note} It counts as down in between.")


def cover_ms(gap_ms: int, interval_ms: int) -> int:
    """The part of a gap that the sample before it covers, by the reporters' rule."""
    return interval_ms if _is_long(gap_ms, interval_ms) else gap_ms


def _is_long(gap_ms: int, interval_ms: int) -> bool:
    return 2 * gap_ms > 3 * interval_ms


def _seconds(ms: int) -> str:
    return f"{round(ms / 1_000, 1):g} s"


def _gaps(at_ms: Sequence[int], distance: int = 1) -> Counter[int]:
    return Counter(map(sub, at_ms[distance:], at_ms, strict=False))


def _common_gap(gaps: Counter[int]) -> tuple[int, int]:
    """Return the most common gap, and how often it occurs.

    To tolerate jitter, gaps are grouped by the nearest second. The result is the median of the
    largest group. In a tie, the group with the shorter gaps wins.
    """
    by_second: dict[int, list[int]] = {}
    for gap in gaps:
        by_second.setdefault((gap + 500) // 1_000, []).append(gap)
    sizes = {second: sum(gaps[gap] for gap in alike) for second, alike in by_second.items()}
    second = min(sizes, key=lambda second: (-sizes[second], second))
    passed = 0
    for gap in sorted(by_second[second]):
        passed += gaps[gap]
        if 2 * passed >= sizes[second]:
            return gap, sizes[second]
    raise AssertionError(
        "cannot compute the logging interval: no group of gaps contains the median gap"
    )


def _longer_of_two_loggers(at_ms: Sequence[int], gap_ms: int) -> int | None:
    """If short and long gaps alternate, return the long one. `gap_ms` is either of them."""
    period_ms, alike = _common_gap(_gaps(at_ms, distance=2))
    shorter, longer = sorted((gap_ms, period_ms - gap_ms))
    is_alternating = 4 * alike > 3 * len(at_ms) and _is_long(longer, shorter)
    # A longer period is more likely a GPU that misses every third sample.
    is_scrape_interval = 4 * MIN_SAMPLE_INTERVAL_MS < period_ms <= _MAX_SHARED_PERIOD_MS
    return longer if is_alternating and is_scrape_interval else None


def _regular_long_gaps(at_ms: Sequence[int], interval_ms: int) -> Iterator[SlowRun]:
    """Find the runs of long gaps that have an interval of their own, or several in turn."""
    start = 0
    all_gaps = (later - earlier for earlier, later in pairwise(at_ms))
    for is_long, group in groupby(all_gaps, lambda gap: _is_long(gap, interval_ms)):
        gaps = list(group)
        if is_long:
            for (first, usual), (end, _) in pairwise([*_changes(gaps), (len(gaps), 0)]):
                yield SlowRun(range(start + first, start + end), usual)
        start += len(gaps)


def _changes(gaps: Sequence[int]) -> Iterator[tuple[int, int]]:
    """Yield each index from which `MIN_OWN_GAPS` gaps agree on a new interval, with it."""
    usual = 0
    for index in range(len(gaps) - MIN_OWN_GAPS + 1):
        if _is_long(gaps[index], usual) or _is_long(usual, gaps[index]):
            following = gaps[index : index + MIN_OWN_GAPS]
            if not _is_long(max(following), min(following)) and gaps[index] <= MAX_INTERVAL_MS:
                usual = median_low(following)
                yield index, usual
