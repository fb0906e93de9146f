"""Finds a table's header row, and the character that separates its cells."""

import csv
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.files.config import UNDECODED
from rackstream.base.tables.columns import Column, HeaderCells, Place
from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused

HEADER_ROWS: Final = 50
"""The number of rows at the top of a file that are searched for the header."""

SEPARATORS: Final = (",", ";", "\t", "|")

SAVE_AS_UTF8: Final = 'save the file as "CSV UTF-8" or as .xlsx'

_SHOWN_CHARS: Final = 60
_SHOWN_NAMES: Final = 8
_DATA: Final = re.compile(r"\W{0,3}\d")
"""Matches a data cell. Times, numbers and addresses begin with a digit; column names rarely do."""


@dataclass(frozen=True, slots=True)
class Header:
    """A table's header row, and the positions of the requested columns in it.

    Attributes:
        separator: The character between cells.
        row: The header's row, from 1.
        last_row: The last row before the data: the header row, or a row of units below it.
        names: All cells of the header.
        places: The candidate positions of each wanted column. A usable column has exactly one.
        titles: The texts above the header.
    """

    separator: str
    row: int
    last_row: int
    names: tuple[str, ...]
    places: dict[Column, tuple[Place, ...]]
    titles: tuple[str, ...] = ()

    @classmethod
    def find(cls, lines: Sequence[str], columns: Sequence[Column]) -> Header:
        """Return the best header in a table's first lines, even if required columns are missing."""
        required = [column for column in columns if column.is_required]
        if all(column.position for column in required):
            return cls._above_data(lines, columns, required)
        headers = (
            cls.of(names, columns, separator, row)
            for separator in SEPARATORS
            for row, names in _rows(lines, separator)
        )
        best = max(headers, key=cls._score, default=cls.of((), columns))
        above = (cells for row, cells in _rows(lines, best.separator) if row < best.row)
        best = replace(best, titles=tuple(" ".join(cells).strip() for cells in above))
        below = ((row, cells) for row, cells in _rows(lines, best.separator) if row > best.row)
        return best._with_units(*next(below, (0, []))) if best.is_complete else best

    @classmethod
    def of(
        cls, names: Sequence[str], columns: Sequence[Column], separator: str = ",", row: int = 1
    ) -> Header:
        cells = HeaderCells(names)
        places = {column: cells.find(column) for column in columns}
        return cls(separator, row, row, tuple(names), places)

    @property
    def required(self) -> list[Place]:
        """The positions of the required columns, omitting any that are missing or ambiguous."""
        return [
            places[0]
            for column, places in self.places.items()
            if column.is_required and len(places) == 1
        ]

    @property
    def is_complete(self) -> bool:
        indexes = {place.index for place in self.required}
        return len(indexes) == sum(column.is_required for column in self.places)

    def require_complete(self, layout: Layout) -> None:
        """Raise TableRefused if a required column is missing or occurs twice."""
        if not self.names:
            raise TableRefused("the file is empty", row=1)
        units = (place.unit for places in self.places.values() for place in places)
        for text in (*self.names, *units):
            require_decoded(text, self.row)
        for column, places in self.places.items():
            if len(places) != 1 and (column.is_required or column.given is not None):
                raise self._refusal(column, layout)
        if not self.is_complete:
            raise TableRefused(
                "one column would be read as two different fields: say which column is which in"
                f" {layout.option}. The header is {self._shown}",
                row=self.row,
            )

    @property
    def _shown(self) -> str:
        return shown(self.separator.join(self.names), 3 * _SHOWN_CHARS)

    def _refusal(self, column: Column, layout: Layout) -> TableRefused:
        name = column.given or column.key
        places = self.places[column]
        missing_key = None
        if places:
            listed = ", ".join(shown(place.name) for place in places[:_SHOWN_NAMES])
            settings = (f"{column.key}=NAME", f"{column.key}=#{places[0].index + 1}")
            rule = (
                f"column {name} occurs {len(places)} times ({listed}): {layout.remedy(*settings)}"
            )
        elif column.given is not None:
            rule = f"column {shown(name)} is missing; the header is {self._shown}"
        elif not self.required and any(map(_DATA.match, self.names)):
            keys = ",".join(f"{other.key}=#N" for other in self.places if other.is_required)
            rule = (
                f"the file has no header, it begins with {self._shown}: {layout.remedy(keys)},"
                " where N counts the columns from 1"
            )
        else:
            missing_key = column.key
            remedy = layout.remedy(f"{column.key}=NAME")
            rule = f"column {name} is missing; the header is {self._shown}: {remedy}"
        return TableRefused(rule, row=self.row, value=len(places), limit=1, missing_key=missing_key)

    def _score(self) -> tuple[bool, int, int, int]:
        """Rank this candidate header. Those with all required columns win, especially if they use
        the most common column names. The others rank by how many wanted columns they have."""
        found = {places[0].index for places in self.places.values() if places}
        ranks = sum(place.rank for place in self.required)
        if self.is_complete:
            return True, -ranks, len(found), 0
        return False, len(found), len(self.names) > 1, -self.row

    @classmethod
    def _above_data(
        cls, lines: Sequence[str], columns: Sequence[Column], required: Sequence[Column]
    ) -> Header:
        """Find the header when columns are given by number: it is the row above the first data."""
        # Try commas last, because they also occur within numbers.
        for separator in reversed(SEPARATORS):
            above: list[str] = []
            for row, cells in _rows(lines, separator):
                if len(cells) < max(2, *(column.position for column in required)):
                    continue
                if any(_DATA.match(cells[column.position - 1]) for column in required):
                    names = [*above, *(f"#{index + 1}" for index in range(len(above), len(cells)))]
                    header = cls.of(names, columns, separator, max(row - 1, 1))
                    return replace(header, last_row=row - 1)
                above = cells
        _, first = next(_rows(lines, SEPARATORS[0]), (1, []))
        return cls.of(first, columns)

    def _with_units(self, row: int, below: Sequence[str]) -> Header:
        """Take the columns' units from the row below the header. That row is not used if it has a
        digit in a required column."""
        if len(below) <= max(place.index for place in self.required):
            return self
        cells = "".join(below[place.index].strip(" ()[]") for place in self.required)
        is_plain = {cell.strip(" ()[]") for cell in below} <= {"", "%", "-"}
        if not (cells or is_plain) or any(map(str.isdigit, cells)):
            return self
        places = {
            column: tuple(place.with_unit_from(below) for place in places)
            for column, places in self.places.items()
        }
        return replace(self, last_row=row, places=places)


def shown(text: str, length: int = _SHOWN_CHARS) -> str:
    """Quote a text for an error message, and shorten it to `length` characters."""
    short = text if len(text) <= length else f"{text[: length - 3]}..."
    return repr(UNDECODED.sub("\N{REPLACEMENT CHARACTER}", short))


def require_decoded(text: str, row: int | None) -> None:
    """Refuse a heading or a cell that has bytes of a code page."""
    if not text.isascii() and UNDECODED.search(text):
        raise TableRefused(f"{shown(text)} is not UTF-8: {SAVE_AS_UTF8}", row=row)


def bad_cell(column: str, text: str, row: int, rule: str, limit: object = None) -> TableRefused:
    return TableRefused(f"{column} {shown(text)} {rule}", row=row, value=text, limit=limit)


def _rows(lines: Sequence[str], separator: str) -> Iterator[tuple[int, list[str]]]:
    """Yield each non-empty row with its number, skipping lines that are not valid CSV."""
    reader = csv.reader(lines, delimiter=separator, strict=True, skipinitialspace=True)
    while True:
        try:
            fields = next(reader)
        except StopIteration:
            return
        except csv.Error:
            continue
        if any(map(str.strip, fields)) and not fields[0].lstrip("\ufeff").startswith("sep="):
            yield reader.line_num, fields
