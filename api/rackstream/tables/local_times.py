"""Parses a column of local times, in which one hour a year is missing and another occurs twice."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from typing import Final

from rackstream.errors import TableRefused
from rackstream.tables.header import shown
from rackstream.tables.numbers import plain_number
from rackstream.tables.times import SECOND_US, TimeColumn

_HAS_OFFSET: Final = re.compile(r":\d\d(?:\.\d+)?(?:Z| UTC|[+-]\d\d(?::?\d\d)?)$")
_FIRST_UNIX_TIME: Final = 10**9


def parse_local_times(
    cells: Sequence[tuple[int, str]], name: str, zone: tzinfo | None
) -> list[int]:
    """The Unix seconds of a column's cells, which are given with their rows.

    Times without an offset are in `zone`. When clocks go back, the order of the rows decides which
    of two equal times is the earlier. Any row can show whether day or month comes first.

    Raises:
        TableRefused: A time is invalid, was skipped by the clocks, or has no zone.
    """
    column = TimeColumn(name)
    for row, text in cells:
        # This pass only shows the column its notation. The next one reports errors.
        with suppress(TableRefused):
            column.parse(text, row)
    seconds = [column.parse(text, row) // SECOND_US for row, text in cells]
    is_newest_first = bool(seconds) and seconds[0] > seconds[-1]
    seen: set[datetime] = set()
    for place in sorted(range(len(cells)), reverse=is_newest_first):
        row, text = cells[place]
        if _is_absolute(text, name, row):
            continue
        if zone is None:
            raise TableRefused(
                f"{name} {shown(text)} has no time zone: name it, as in --zone Europe/Berlin or"
                " --zone UTC",
                row=row,
                value=text,
            )
        local = datetime.fromtimestamp(seconds[place], UTC).replace(tzinfo=zone)
        seconds[place] = int(local.replace(fold=local in seen).timestamp())
        seen.add(local)
        if datetime.fromtimestamp(seconds[place], zone) != local:
            raise TableRefused(
                f"{name} {shown(text)} does not exist in {zone}, where the clocks skip it: is the"
                " zone right?",
                row=row,
                value=text,
            )
    return seconds


def _is_absolute(text: str, name: str, row: int) -> bool:
    number = plain_number(text)
    if number is not None and number < _FIRST_UNIX_TIME:
        raise TableRefused(
            f"{name} {shown(text)} is a number: format the column as date and time, and save it"
            " again",
            row=row,
            value=text,
        )
    return number is not None or _HAS_OFFSET.search(text.strip()) is not None
