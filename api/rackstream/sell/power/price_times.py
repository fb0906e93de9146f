"""Parses the times in a price file: timestamps, ranges, or a date with a numbered hour."""

import re
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import tzinfo
from itertools import pairwise
from typing import Final

from rackstream.base.tables.header import bad_cell, shown
from rackstream.base.tables.local_times import ClockTime, occurs_twice, on_clock, unix_seconds
from rackstream.base.tables.numbers import plain_number
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.times import (
    HAS_OFFSET,
    SECOND_US,
    TIME_IN_DATE,
    TIME_OF_DAY,
    TimeColumn,
)
from rackstream.domain.errors import TableRefused
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS
from rackstream.sell.power.price_columns import PERIODS, stated_stamps
from rackstream.sell.power.price_zones import zone_in

_HOUR: Final = EPOCH_SECONDS
_LAST_HOUR: Final = 24
_FIRST_UNIX_TIME: Final = 10**9
_INTERVALS_AN_HOUR: Final = (4, 12)
_PERIODS_A_DAY: Final = (24, 48, 96, 288)

_RANGE: Final = re.compile(r" [-–] |–| to | bis ")
_HOUR_RANGE: Final = re.compile(r"(\d\d?) ?[-–] ?\d\d?")
_TIGHT_RANGE: Final = re.compile(r"(?:^| )(\d\d?):(\d\d)-(\d\d?):(\d\d)$")
_ZONE_NAME: Final = re.compile(r" \(([A-Z/]+)\)$| ([A-Z]{1,3}[DSEP]T)$")
_ABOUT_TIMES: Final = re.compile(r"(?!.*(?<![+\d-])\d\d?:\d\d).*(?:times|hours|time ?zone)", re.I)
"""Matches a title about the table's times or time zone, unless the title contains a time of day."""
_MIDNIGHT: Final = re.compile(r"(?<![^ T])(?:0?0:00(?::00)?(?![:\d])|12:00(?::00)? ?AM)", re.I)
_LATE: Final = re.compile(r"(?<![^ T])(?:2[34]:\d\d|11:\d\d(?::\d\d)? ?PM)", re.IGNORECASE)
_NOT_MIDNIGHT: Final = re.compile(r"[ T](?!0?0:00|12:00(?::00)? ?AM)\d\d?:\d\d")
_END_OF_DAY: Final = re.compile(r"(?<=[ T])24(?=:00)")
_NUMBERED_HOUR: Final = re.compile(r"(?:HE ?)?(\d{1,3})(?::00|[.,]0){0,2} ?([Xx*]|DST)?")
_NO_TIME: Final = "is a number: format the column as a date, and save it again"
_YES: Final = frozenset({"y", "yes", "true", "1"})


@dataclass(frozen=True, slots=True)
class TimeCells:
    """The raw cells that together give a row's time. A missing column gives an empty string."""

    row: int
    time: str
    date: str
    interval: str
    repeated: str
    zone: str


class PriceTimes:
    """Parses the times in a price table. `notes` lists where the file and the options conflict."""

    def __init__(self, rows: Rows, zone: tzinfo | None, date_order: str | None) -> None:
        """`date_order` says whether the day or the month comes first in a date. It is known from
        the layout or from an earlier sheet, or else None."""
        self._rows = rows
        self._zone = zone
        self._name = rows.place("time").name
        self._has_dates = "date" in rows and rows.place("date").index != rows.place("time").index
        self._stamps = rows.layout.stamps or stated_stamps(rows)
        self.column = TimeColumn(self._name, layout=replace(rows.layout, dates=date_order))
        self.notes: list[str] = []

    def parse(self, cells: Sequence[TimeCells]) -> tuple[list[int], list[str], bool]:
        """Parse the rows' times. Raises TableRefused, which names the row and a remedy.

        Returns the Unix times, a text for each, and whether the times mark the ends of intervals.
        """
        if stated_stamps(self._rows) not in (None, self._stamps):
            self.notes.append(f"stamps={self._stamps} replaces what the file says.")
        self._take_zone({cell.zone for cell in cells} - {""} or set(map(_zone_name, cells)))
        cells = self._without_ranges(cells)
        if self._has_dates and self._is_time_in_date(cells):
            cells = [replace(cell, time=cell.date) for cell in cells]
            self._stamps = self._rows.layout.stamps
        cells = self._with_ends_of_days(cells)
        if is_numbered := self._has_numbered_hours(cells):
            times = self._numbered(cells)
            is_end = False
        else:
            times = self._whole(cells)
            is_end = self._is_end(times)
        words = [t.text + f" in {self._zone}" * (is_numbered or not t.is_absolute) for t in times]
        return unix_seconds(self._flagged(times, cells), self._name, self._zone), words, is_end

    def _take_zone(self, names: set[str]) -> None:
        """Take the time zone from the first of these that names one: header, rows, title,
        `--zone`."""
        rows = self._rows
        given = self._zone
        place = self._rows.place("time")
        texts = [place.label]
        in_rows = "" if "" in names else ", ".join(sorted(names))
        if not place.is_unit_given:
            date_label = rows.place("date").label if self._has_dates else ""
            texts += [date_label, in_rows]
            texts += filter(_ABOUT_TIMES.match, rows.titles)
        for text in texts:
            if zone := zone_in(text, given):
                self._zone = zone
                break
        stated = place.unit if re.fullmatch("[A-Z]{1,4}T", place.unit) else in_rows
        if given and str(self._zone) != str(given):
            self.notes.append(f"The file's time zone is {self._zone}, so --zone does not apply.")
        elif stated and self._zone is given and not zone_in(stated, given):
            self.notes.append(f"The time zone {shown(stated)} is unclear, so --zone applies.")

    def _with_ends_of_days(self, cells: Sequence[TimeCells]) -> Sequence[TimeCells]:
        """Rewrite 00:00 as 24:00 if the file lists midnight as a day's last time, after 23:00."""
        votes = 0
        for cell, other in (*pairwise(cells), *pairwise(cells[::-1])):
            found = _MIDNIGHT.search(cell.time)
            is_same_date = cell.date == other.date or not self._has_dates
            if found and is_same_date and other.time.startswith(cell.time[: found.start()]):
                votes += 1 if _LATE.search(other.time) else -1
        if self._stamps == "start" or votes <= 0:
            return cells
        return [replace(cell, time=_MIDNIGHT.sub("24:00", cell.time)) for cell in cells]

    def _without_ranges(self, cells: Sequence[TimeCells]) -> Sequence[TimeCells]:
        """Replace ranges such as `00:00 - 01:00`, `00:00-01:00` and `00 - 01` by their starts."""
        is_tight = _has_tight_ranges(cells)
        starts = []
        for cell in cells:
            if found := _HOUR_RANGE.fullmatch(cell.time):
                start = f"{found[1]}:00"
            elif is_tight:
                start = cell.time.rpartition("-")[0]
            else:
                start = _RANGE.split(cell.time)[0]
            if start != cell.time:
                self._stamps = "start"
            starts.append(replace(cell, time=start or cell.time))
        return starts

    def _is_time_in_date(self, cells: Sequence[TimeCells]) -> bool:
        """Whether the date column includes the time of day, which makes the hour column
        redundant."""
        is_number = cells[0].time.isdecimal() and len(cells[0].time) <= len("24")
        return is_number and any(_NOT_MIDNIGHT.search(cell.date) for cell in cells)

    def _has_numbered_hours(self, cells: Sequence[TimeCells]) -> bool:
        if not _NUMBERED_HOUR.fullmatch(cells[0].time):
            return False
        if ":" not in cells[0].time:
            return True
        hours = (_NUMBERED_HOUR.fullmatch(cell.time) for cell in cells)
        return self._stamps == "end" and all(found and int(found[1]) for found in hours)

    def _whole(self, cells: Sequence[TimeCells]) -> list[ClockTime]:
        """Parse times that are in one cell, or split into a date and a time of day."""
        texts = []
        for cell in cells:
            text = _ZONE_NAME.sub(lambda found: " UTC" * (found[1] == "UTC"), cell.time)
            if TIME_OF_DAY.match(text):
                text = f"{self._date(cell)} {text}"
            texts.append(text)
        seconds = self._seconds(cells, [_END_OF_DAY.sub("00", text) for text in texts])
        return [
            ClockTime(
                cell.row,
                text,
                second + DAY_SECONDS * bool(_END_OF_DAY.search(text)),
                self._is_absolute(text, cell.row),
                self._is_repeat(second, _zone_name(cell)),
            )
            for cell, text, second in zip(cells, texts, seconds, strict=True)
        ]

    def _is_end(self, times: Sequence[ClockTime]) -> bool:
        if self._stamps is not None:
            return self._stamps == "end"
        first, *others = sorted({time.seconds for time in times})
        step = others[0] - first if others else 0
        period, word = (DAY_SECONDS, "day") if step == _HOUR else (_HOUR, "hour")
        if 0 < step <= _HOUR and first % period == step and others[-1] % period == 0:
            raise TableRefused(
                f"it is unclear whether the times in column {self._name} mark the start or the end"
                f" of each interval: the last one is exactly at the end of the {word}. To say"
                f" which, {self._rows.layout.remedy('stamps=end', 'stamps=start')}"
            )
        return False

    def _numbered(self, cells: Sequence[TimeCells]) -> list[ClockTime]:
        """Convert numbered hours (1 to 24, 0 to 23) or periods (such as 1 to 48) to start times."""
        hours, marks = zip(*map(self._hour, cells), strict=True)
        # A day on which the clocks change has an hour more or less.
        counts = (n for n in _PERIODS_A_DAY if abs(max(hours) - n) <= n // 24)
        are_periods = self._rows.place("time").is_named(PERIODS)
        usual_count = 48 if are_periods else _LAST_HOUR
        count = next(counts, usual_count)
        if are_periods and count == _LAST_HOUR and self._stamps is None:
            setting = "stamps=start" if 0 in hours else "stamps=end"
            remedy = self._rows.layout.remedy(setting)
            raise TableRefused(
                f"the periods in column {self._name} could be hours or half hours, because they"
                f" only go up to {max(hours)}. For half hours, export whole days. For hours,"
                f" {remedy}",
                value=max(hours),
            )
        first = self._first_hour(hours) if count == _LAST_HOUR else min(1, *hours)
        length = DAY_SECONDS // count
        midnights = self._seconds(cells, [f"{self._date(cell)} 00:00" for cell in cells])
        days: dict[int, dict[int, None]] = {}
        for midnight, hour in zip(midnights, hours, strict=True):
            days.setdefault(midnight, {})[hour - first] = None
        counted = {day: self._counted(day, list(found), length) for day, found in days.items()}
        times = []
        for cell, midnight, hour, is_marked, within in zip(
            cells, midnights, hours, marks, self._within_hours(cells), strict=True
        ):
            text = f"{self._date(cell)} {cell.time}"
            if start := counted[midnight].get(hour - first):
                times.append(ClockTime(cell.row, text, start + within, is_absolute=True))
            elif 0 <= hour - first < count or self._zone is None:
                seconds = midnight + (hour - first) * length + within
                times.append(ClockTime(cell.row, text, seconds, is_repeat=is_marked or None))
            else:
                raise TableRefused(
                    f"{self._name} is {shown(cell.time)}, expected {first} to {first + count - 1}."
                    " If the clocks went back on that day, export the whole day, and check that"
                    f" {self._zone} is the right time zone",
                    row=cell.row,
                    value=cell.time,
                )
        return times

    def _hour(self, cell: TimeCells) -> tuple[int, bool]:
        """Parse an hour's number, and whether it is marked as repeated, as in 02X."""
        found = _NUMBERED_HOUR.fullmatch(cell.time)
        if found is None:
            raise bad_cell(self._name, cell.time, cell.row, "is not the number of an hour")
        return int(found[1]), bool(found[2])

    def _first_hour(self, hours: Sequence[int]) -> int:
        """Determine whether the file numbers a day's first hour 0 or 1. Raises TableRefused."""
        if self._stamps is not None:
            return int(self._stamps == "end")
        if 0 in hours:
            return 0
        if _LAST_HOUR in hours or "interval" in self._rows:
            return 1
        raise TableRefused(
            f"column {self._name} does not show whether 1 is the hour that starts or ends at"
            f" 01:00: {self._rows.layout.remedy('stamps=start', 'stamps=end')}"
        )

    def _counted(self, midnight: int, hours: list[int], length: int) -> dict[int, int]:
        """Map the hour numbers of a day on which the clocks change to Unix times. Returns {} for
        any other day, or if an hour is missing.

        Suppliers number such a day in different ways, so the hours are simply counted in order. If
        a supplier numbers the repeated hour 25, that hour is placed by its position in the file.
        """
        if self._zone is None:
            return {}
        start, end = (
            int(on_clock(midnight + day, self._zone).timestamp()) for day in (0, DAY_SECONDS)
        )
        if end - start == DAY_SECONDS or end - start != len(hours) * length:
            return {}
        others = [hour for hour in hours if hour != _LAST_HOUR]
        if others != sorted(others):
            hours = hours[::-1] if others == sorted(others, reverse=True) else sorted(hours)
        return {hour: start + index * length for index, hour in enumerate(hours)}

    def _within_hours(self, cells: Sequence[TimeCells]) -> list[int]:
        """Convert each row's interval number to an offset in seconds from the start of its hour."""
        if "interval" not in self._rows:
            return [0] * len(cells)
        numbers = {cell.interval for cell in cells}
        for count in _INTERVALS_AN_HOUR:
            if numbers == {str(number + 1) for number in range(count)}:
                return [(int(cell.interval) - 1) * _HOUR // count for cell in cells]
        raise TableRefused(
            f"column {self._rows.place('interval').name} has {shown(', '.join(sorted(numbers)))},"
            f" expected all intervals of an hour: 1 to 4, or 1 to 12"
        )

    def _flagged(self, times: list[ClockTime], cells: Sequence[TimeCells]) -> list[ClockTime]:
        """Mark the times that the file flags as the repeated hour at the end of summer time. If any
        flagged time is not in a repeated hour, the flags mean "summer time", and all are
        ignored."""
        flags = [cell.repeated.casefold() in _YES for cell in cells]
        zone = self._zone
        flagged = [time for time, flag in zip(times, flags, strict=True) if flag]
        if zone is None or not flagged or not all(occurs_twice(t.seconds, zone) for t in flagged):
            return times
        return [replace(time, is_repeat=flag) for time, flag in zip(times, flags, strict=True)]

    def _is_repeat(self, seconds: int, zone_name: str) -> bool | None:
        """Whether a zone name such as CET marks the repeated hour after the clocks go back."""
        if not zone_name or self._zone is None:
            return None
        names = [on_clock(seconds, self._zone, is_repeat=fold).tzname() for fold in (False, True)]
        return zone_name == names[1] if names.count(zone_name) == 1 else None

    def _date(self, cell: TimeCells) -> str:
        if not self._has_dates:
            remedy = self._rows.layout.remedy("date=NAME")
            raise bad_cell(self._name, cell.time, cell.row, f"has no date: {remedy}")
        date = TIME_IN_DATE.sub("", cell.date)
        if plain_number(date) is not None:
            raise bad_cell(self._rows.place("date").name, date, cell.row, _NO_TIME)
        return date

    def _seconds(self, cells: Sequence[TimeCells], texts: Sequence[str]) -> list[int]:
        rows = dict(zip(texts[::-1], (cell.row for cell in cells[::-1]), strict=True))
        for text in dict.fromkeys(texts):
            # This pass only detects the column's notation. The next pass reports errors.
            with suppress(TableRefused):
                self.column.parse(text, rows[text])
        seconds = {text: self.column.parse(text, rows[text]) for text in dict.fromkeys(texts)}
        return [seconds[text] // SECOND_US for text in texts]

    def _is_absolute(self, text: str, row: int) -> bool:
        number = plain_number(text)
        if number is not None and number < _FIRST_UNIX_TIME:
            raise bad_cell(self._name, text, row, _NO_TIME)
        return number is not None or HAS_OFFSET.search(text) is not None


def _zone_name(cell: TimeCells) -> str:
    """Return the zone name that follows the time, or else the value in the zone column."""
    found = _ZONE_NAME.search(cell.time)
    return found[1] or found[2] if found else cell.zone


def _has_tight_ranges(cells: Sequence[TimeCells]) -> bool:
    """Whether most cells are ranges without spaces, of one length of up to an hour.

    `04:00-05:00` can also be a time with a UTC offset. Then the length varies from row to row.
    """
    lengths: Counter[int] = Counter()
    for cell in cells:
        if found := _TIGHT_RANGE.search(cell.time):
            start_minute = 60 * int(found[1]) + int(found[2])
            end_minute = 60 * int(found[3]) + int(found[4])
            lengths[end_minute - start_minute] += 1
    return any(0 < minutes <= 60 and 2 * count > len(cells) for minutes, count in lengths.items())
