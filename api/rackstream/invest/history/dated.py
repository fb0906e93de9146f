"""Events with their Unix times, oldest first."""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple

from rackstream.chain.contracts import DecodedEvent


class Dated(NamedTuple):
    time: int
    event: DecodedEvent


def count_until(events: Sequence[Dated], time: int) -> int:
    """Count the events up to a time, including those of that second."""
    return bisect_right(events, time, key=attrgetter("time"))


def between(events: Sequence[Dated], after: int, until: int) -> Sequence[Dated]:
    return events[count_until(events, after) : count_until(events, until)]


def in_periods(events: Sequence[Dated], ends: Sequence[int]) -> Iterator[Sequence[Dated]]:
    """Yield, for each of the ascending times, the events up to it that were not yielded before."""
    start = 0
    for end in ends:
        stop = count_until(events, end)
        yield events[start:stop]
        start = stop


def sum_of(events: Sequence[Dated], field: str) -> int:
    return sum(event.fields[field] for _, event in events)
