"""Parses `--layout`, which says how to read a table, as in `time=created,dates=day-first`."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from rackstream.domain.errors import TableRefused

DATE_ORDERS: Final = ("day-first", "month-first", "year-first")

_CHOICES: Final = {
    "dates": DATE_ORDERS,
    "decimal": ("point", "comma"),
    "stamps": ("start", "end"),
    "statuses": ("check", "ignore"),
}
_MARKS: Final = {"point": ".", "comma": ","}

# A column's name may contain commas.
_NEXT_SETTING: Final = re.compile(r",(?=\s*\w+\s*=)")


@dataclass(frozen=True, slots=True)
class Layout:
    """The user's instructions for reading a table (`--layout`). docs/files.md describes them.

    Attributes:
        option: The name of the option that gave the layout, for error messages.
        text: The layout as it was given.
        columns: Maps a column key, such as `time`, to the column's name in the file.
        only: Pairs of a column and a value. A row needs one of the values of each such column.
        ignored: Columns, or pairs `COLUMN=VALUE`, that are no reason to stop (`unread.py`).
        decimal_mark: "." or ",".
        checks_status: Whether a list's or a price file's unread columns are judged at all.
    """

    option: str = "--layout"
    text: str = ""
    columns: Mapping[str, str] = field(default_factory=dict)
    only: tuple[tuple[str, str], ...] = ()
    ignored: tuple[str, ...] = ()
    sheet: str | None = None
    dates: str | None = None
    decimal_mark: str | None = None
    stamps: str | None = None
    checks_status: bool = True

    @classmethod
    def parse(cls, text: str, option: str = "--layout") -> Layout:
        """Parse a layout. Raises TableRefused. Column keys are checked when the table is read."""
        settings: dict[str, str] = {}
        only = []
        ignored = []
        for setting in filter(str.strip, _NEXT_SETTING.split(text)):
            key, value = _pair(setting, option, "KEY=VALUE")
            key = key.casefold()
            if key == "only":
                only.append(_pair(value, option, "only=COLUMN=VALUE", may_be_empty=True))
            elif key == "ignore":
                ignored.append(value)
            elif key in settings:
                raise TableRefused(f"{option} has {key} twice", value=key)
            elif value not in _CHOICES.get(key, (value,)):
                raise TableRefused(
                    f"{option} has {key}={value}, expected {' or '.join(_CHOICES[key])}",
                    value=value,
                    limit=list(_CHOICES[key]),
                )
            else:
                settings[key] = value
        sheet, dates, decimal, stamps = (
            settings.pop(key, None) for key in ("sheet", "dates", "decimal", "stamps")
        )
        checks_status = settings.pop("statuses", None) != "ignore"
        mark = _MARKS[decimal] if decimal else None
        return cls(
            option=option,
            text=text,
            columns=settings,
            only=tuple(only),
            ignored=tuple(ignored),
            sheet=sheet,
            dates=dates,
            decimal_mark=mark,
            stamps=stamps,
            checks_status=checks_status,
        )

    def remedy(self, *settings: str) -> str:
        """Return advice to add one of these settings, for the end of an error message."""
        return f"add {' or '.join(map(shlex.quote, settings))} to {self.option}"


NO_LAYOUT: Final = Layout()


def label(text: str) -> str:
    """Spell a heading or a cell so that it fits into a layout."""
    return " ".join(re.sub("[=,]", " ", text).split())


def _pair(text: str, option: str, expected: str, may_be_empty: bool = False) -> tuple[str, str]:
    key, sign, value = map(str.strip, text.partition("="))
    if not key or not (sign if may_be_empty else value):
        raise TableRefused(f"{option} has {text.strip()!r}, expected {expected}", value=text)
    return key, value
