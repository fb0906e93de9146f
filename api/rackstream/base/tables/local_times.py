"""Converts local times to Unix times, including the hours that clock changes skip or repeat."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from itertools import pairwise

from rackstream.base.tables.header import bad_cell
from rackstream.domain.types import DAY_SECONDS


@dataclass(frozen=True, slots=True)
class ClockTime:
    """A wall-clock time from a table's row, before a time zone is applied.

    Attributes:
        seconds: The wall-clock time, in seconds since 1970 on that clock.
        is_absolute: Whether `seconds` is already in UTC, so that the table's zone does not apply.
        is_repeat: Whether the row marks its time as the second occurrence of a repeated hour.
    """

    row: int
    text: str
    seconds: int
    is_absolute: bool = False
    is_repeat: bool | None = None


def on_clock(seconds: int, zone: tzinfo, *, is_repeat: bool = False) -> datetime:
    """Return the datetime in `zone` for a wall-clock time, given as seconds since 1970."""
    return datetime.fromtimestamp(seconds, UTC).replace(tzinfo=zone, fold=is_repeat)


def occurs_twice(seconds: int, zone: tzinfo) -> bool:
    first = on_clock(seconds, zone)
    second = on_clock(seconds, zone, is_repeat=True)
    return first.timestamp() < second.timestamp()


def unix_seconds(times: Sequence[ClockTime], name: str, zone: tzinfo | None) -> list[int]:
    """Convert the wall-clock times of the column `name` to Unix seconds.

    When clocks go back, one hour occurs twice. Unless a row says which of the two it means, this is
    inferred from the order of the rows.

    Raises:
        TableRefused: A time has no zone, was skipped by the clocks, or occurs twice in rows that
            are not in order.
    """
    seconds = [time.seconds for time in times]
    is_newest_first = bool(seconds) and seconds[0] > seconds[-1]
    seen: set[int] = set()
    repeats: dict[int, ClockTime] = {}
    for index in sorted(range(len(times)), reverse=is_newest_first):
        time = times[index]
        if time.is_absolute:
            continue
        if zone is None:
            rule = "has no clear time zone: name it, as in --zone Europe/Berlin or --zone UTC"
            raise bad_cell(name, time.text, time.row, rule)
        is_repeat = time.is_repeat
        if is_repeat is None:
            is_repeat = time.seconds in seen
            seen.add(time.seconds)
            if is_repeat and occurs_twice(time.seconds, zone):
                repeats[time.seconds // DAY_SECONDS] = time
        local = on_clock(time.seconds, zone, is_repeat=is_repeat)
        seconds[index] = int(local.timestamp())
        if datetime.fromtimestamp(seconds[index], zone).utcoffset() != local.utcoffset():
            rule = f"does not exist in {zone}, where the clocks skip it: is the zone right?"
            raise bad_cell(name, time.text, time.row, rule)
    for day, time in repeats.items():
        indexes = [i for i, other in enumerate(times) if other.seconds // DAY_SECONDS == day]
        # Concatenated files can contain a day twice.
        by_moment = {seconds[i]: times[i].seconds for i in indexes}
        orders = (list(by_moment), list(by_moment.values()))
        if not any(_is_sorted(order, is_newest_first) for order in orders):
            rule = (
                f"occurs twice in {zone}, where the clocks go back, and the rows are not in order"
                f" of time"
            )
            raise bad_cell(name, time.text, time.row, f"{rule}: sort them, or use a column in UTC")
    return seconds


def _is_sorted(seconds: Sequence[int], is_descending: bool) -> bool:
    return all(a >= b if is_descending else a <= b for a, b in pairwise(seconds))
