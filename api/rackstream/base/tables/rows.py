"""Iterates over a table's data rows, and picks out the cells of the requested columns."""

import csv
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice, zip_longest
from operator import itemgetter
from typing import Final, NamedTuple

from rackstream.base.tables.columns import Column, HeaderCells, Place, name_and_unit, with_layout
from rackstream.base.tables.header import HEADER_ROWS, Header, require_decoded, shown
from rackstream.base.tables.json_lines import is_json, json_names, json_rows
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.base.tables.long_lines import MAX_LINE_CHARS, MAX_READ_CHARS, whole_lines
from rackstream.base.tables.numbers import plain_text
from rackstream.base.tables.workbook import HiddenParts, MarkedLine
from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import counted

MAX_EMPTY_ROWS: Final = 1_100_000
"""The most empty rows allowed. This exceeds a full sheet, as spreadsheets may save unused rows."""

_TOTALS: Final = frozenset(
    {
        "total",
        "totals",
        "grand total",
        "subtotal",
        "sum",
        "summe",
        "gesamt",
        "gesamtsumme",
        "somme",
        "totale",
        "suma",
        "totaal",
    }
)
_SUMMARIES: Final = _TOTALS | {"average", "avg", "mean", "min", "max", "minimum", "maximum"}

MESSAGES: Final = "Lines with a message instead of values"
_SENTENCE: Final = re.compile(r"\s*[A-Za-z][\w:-]*(?: [A-Za-z:]+){2}")

_SHOWN_VALUES: Final = 5
_ABSENT: Final = -1
"""The index used for an absent column. It points to an empty cell appended to each row."""


def is_total(cell: str) -> bool:
    """Whether a cell is the label of a row of totals."""
    return cell.strip(" :").casefold() in _TOTALS


def is_message(text: str) -> bool:
    """Whether a text begins as a sentence does, such as "No devices were found"."""
    return _SENTENCE.match(text) is not None


def header_of(start: Sequence[str], columns: Sequence[Column], *, is_deep: bool = False) -> Header:
    """Find the header in the first lines of a CSV or JSON Lines file. Columns may be missing."""
    if is_json(start):
        return Header.of(json_names(start, is_deep=is_deep), columns)
    return Header.find(start, columns)


class ExcludedRow(NamedTuple):
    """A row that `only=` leaves out. `cells` are those of the requested columns, `fields` are all,
    and `labels` are those that fail the filter."""

    row: int
    cells: Sequence[str]
    fields: Sequence[str]
    labels: tuple[str, ...]


class Rows:
    """Reads a table once, and yields each row's number and its cells for two or more `columns`.

    Row numbers count the file's lines from 1. The reader skips titles above the header, a row of
    units, repeated headers, empty rows, and rows that the layout filters out. Columns may be in any
    order, and the file may have others. The cells of an absent optional column are empty.
    A row of a single cell is skipped if `is_note` accepts its text.
    A `RowGuard` needs `is_guarded`. With `is_deep`, a third level of JSON gives columns too.

    Raises:
        TableRefused: A column is missing or occurs twice, a row has too many or too few cells, a
            heading or a requested cell is not UTF-8, or the file is not CSV.
    """

    def __init__(
        self,
        lines: Iterable[str],
        columns: Sequence[Column],
        layout: Layout = NO_LAYOUT,
        *,
        is_note: Callable[[str], bool] | None = None,
        is_guarded: bool = False,
        is_deep: bool = False,
    ) -> None:
        self._is_note = is_note
        self.layout = layout
        # The csv module has one limit for the whole process, so never lower it.
        csv.field_size_limit(max(csv.field_size_limit(), MAX_LINE_CHARS))
        self.hidden: set[int] = set()
        """The rows read so far that a workbook hides."""
        self.hidden_parts = HiddenParts()
        self.left_out: Counter[str] = Counter()
        """The number of skipped rows and columns, by kind. Callers add what they skip."""
        rest = whole_lines(lines)
        if is_guarded:
            rest = self._noting_hidden(rest)
        start = list(islice(rest, HEADER_ROWS))
        wanted = with_layout(columns, layout)
        self._header = header_of(start, wanted, is_deep=is_deep)
        if is_json(start):
            mark = layout.decimal_mark or "."
            self._records = json_rows(chain(start, rest), self._header.names, mark, is_deep=is_deep)
        else:
            self._records = self._csv_rows(chain(start[self._header.last_row :], rest))
        self._prefer_visible()
        self._header.require_complete(layout)
        found = [self._header.places[column] for column in wanted]
        self._places = {
            column.key: places[0]
            for column, places in zip(columns, found, strict=False)
            if len(places) == 1
        }
        self._indexes = [places[0].index if len(places) == 1 else _ABSENT for places in found]
        filtered = self._indexes[len(columns) :]
        self._indexes = self._indexes[: len(columns)]
        self.columns = wanted[: len(columns)]
        self._only: dict[int, list[str]] = {}
        for index, (_, value) in zip(filtered, layout.only, strict=True):
            self._only.setdefault(index, []).append(value)
        cells = HeaderCells(self._header.names)
        disabled = (cells.find(c) for c in columns if layout.columns.get(c.key) == "-")
        self.declared = {*self._only, *(place.index for places in disabled for place in places)}
        """The columns that the layout filters on, or disables."""
        self.fields: Sequence[str] = ()
        """All cells of the current row."""
        self.separator = self._header.separator
        self.names = self._header.names
        self.skips_messages = False
        """Whether to skip sentences between the rows, as a logger writes them when it fails."""
        self.excluded: list[ExcludedRow] | None = None
        """If it is set to a list, the rows that `only=` leaves out are added to it."""

    def _noting_hidden(self, lines: Iterator[str]) -> Iterator[str]:
        for row, line in enumerate(lines, 1):
            if isinstance(line, MarkedLine):
                self.hidden_parts = line.parts
                if line.is_hidden:
                    self.hidden.add(row)
            yield line

    def _prefer_visible(self) -> None:
        is_hidden = self.hidden_parts.has_column
        for column, places in self._header.places.items():
            hidden = [place for place in places if is_hidden(place.index)]
            if hidden and column.prefers_visible and column.given is None:
                names = ["" if is_hidden(i) else name for i, name in enumerate(self._header.names)]
                if visible := HeaderCells(names).find(column):
                    self._header.places[column] = visible
                    kind = f"Hidden columns left out in favour of {shown(visible[0].name)}"
                    self.left_out[kind] += len(hidden)

    @property
    def titles(self) -> Sequence[str]:
        """The texts above the header. Raises TableRefused if one cannot be decoded."""
        for title in self._header.titles:
            require_decoded(title, None)
        return self._header.titles

    @property
    def cells(self) -> list[str]:
        """The current row's cells in the requested columns."""
        return [self.fields[index] for index in self._indexes]

    def notes(self) -> list[str]:
        """Return notes for the user on overridden units and on skipped rows and columns."""
        return [
            f"Column {shown(place.name)} was read as {shown(place.unit)}, as the layout says."
            for place in self._places.values()
            if place.is_unit_given and name_and_unit(place.name)[1] not in ("", place.unit)
        ] + [f"{kind}: {count:,}." for kind, count in self.left_out.items() if count]

    def __contains__(self, key: str) -> bool:
        return key in self._places

    def place(self, key: str) -> Place:
        return self._places[key]

    def other_columns(self) -> dict[int, str]:
        """Map index to name for the columns that are neither requested nor used in a filter."""
        taken = {*self._indexes, *self._only}
        names = enumerate(map(str.strip, self._header.names))
        return {index: name for index, name in names if name and index not in taken}

    def headings(self) -> dict[int, str]:
        """Name each column uniquely: by its position, if its heading is empty or repeated."""
        headings: dict[str, int] = {}
        for index, name in enumerate(map(plain_text, self.names)):
            headings[name if name and name not in headings else f"#{index + 1}"] = index
        return {index: name for name, index in headings.items()}

    def undeclared(self) -> dict[int, str]:
        """The headings of the columns that are neither requested nor `declared`."""
        taken = {*self._indexes, *self.declared}
        return {index: name for index, name in self.headings().items() if index not in taken}

    def select(self, indexes: Iterable[int]) -> None:
        """Append the cells of these columns to each row."""
        self._indexes.extend(indexes)

    def unit_of[Meaning](self, key: str, known: Mapping[str, Meaning]) -> Meaning:
        """Look up the column's unit in `known`. Keys are lower-case units; "" means no unit.

        Raises TableRefused if the unit is not in `known`.
        """
        place = self._places[key]
        if place.unit.casefold() not in known:
            units = list(filter(None, known))
            raise TableRefused(
                f"column {shown(place.name)} is in {shown(place.unit)}, expected"
                f" {' or '.join(units)}. If the values are in the expected unit,"
                f" {self.layout.remedy(place.setting(key, units[0]))}",
                row=self._header.last_row,
                value=place.unit,
                limit=list(known),
            )
        return known[place.unit.casefold()]

    def is_summary(self) -> bool:
        """Whether the current row is a summary, such as "Total" or "Average", or a remark.

        Data rows can contain these words too, so call this only for a row that fails to parse.
        """
        is_remark = not any(self.fields[place.index] for place in self._header.required)
        return is_remark or any(cell.strip(" :").casefold() in _SUMMARIES for cell in self.fields)

    def __iter__(self) -> Iterator[tuple[int, Sequence[str]]]:
        names = [*self._header.names, ""]
        chosen = itemgetter(*self._indexes)
        header = chosen(names)
        width = len(self._header.names)
        only = self._only.items()
        empty = 0
        others: dict[str, None] = {}
        for row, fields in self._records:
            cells: Sequence[str] = ()
            # Padding a million empty lines to the width of a sheet would take minutes.
            if fields:
                if len(fields) != width:
                    fields = self._fitted(fields, row)
                fields.append("")
                cells = chosen(fields)
            text = "".join(cells)
            size = len(text)
            if size > MAX_READ_CHARS:
                rule = f"the cells to read have {size:,} characters, more than {MAX_READ_CHARS:,}"
                raise TableRefused(rule, row=row, value=size, limit=MAX_READ_CHARS)
            if size and not ("".join(fields) if only else text).isascii():
                self._require_decoded(fields, row)
            if not size or cells == header:
                empty += 1
                if empty > MAX_EMPTY_ROWS:
                    raise TableRefused(
                        f"more than {MAX_EMPTY_ROWS:,} empty rows: delete them",
                        row=row,
                        limit=MAX_EMPTY_ROWS,
                    )
            elif not only or not (labels := self._failed_labels(fields)):
                self.fields = fields
                yield row, cells
            else:
                self.left_out["Rows that only= leaves out"] += 1
                if self.excluded is not None:
                    self.excluded.append(ExcludedRow(row, cells, fields, tuple(labels)))
                if len(others) < _SHOWN_VALUES:
                    others[" and ".join(shown(fields[i].strip()) for i in self._only)] = None
        if others and not self.fields:
            wanted = " and ".join(
                f"{names[i].strip()} {' or '.join(map(shown, values))}" for i, values in only
            )
            raise TableRefused(f"no row has {wanted}; the first rows have {', '.join(others)}")

    def _failed_labels(self, fields: Sequence[str]) -> list[str]:
        """List a row's cells that the filter does not keep."""
        labels = []
        for index, values in self._only.items():
            if (label := fields[index].strip()) not in values:
                labels.append(label)
        return labels

    def _require_decoded(self, fields: Sequence[str], row: int) -> None:
        """Check the cells that a filter reads, and the requested ones if it keeps the row."""
        for index in self._only:
            require_decoded(fields[index], row)
        if not self._failed_labels(fields):
            for column, index in zip_longest(self.columns, self._indexes):
                if not (column and column.may_hold_names):
                    require_decoded(fields[index], row)

    def _csv_rows(self, lines: Iterable[str]) -> Iterator[tuple[int, list[str]]]:
        skipped = self._header.last_row
        reader = csv.reader(lines, delimiter=self.separator, strict=True, skipinitialspace=True)
        try:
            for fields in reader:
                yield skipped + reader.line_num, fields
        except csv.Error as error:
            raise TableRefused(
                f"the file is not valid CSV: {error}; check the quotation marks in this row and"
                " above it",
                row=skipped + reader.line_num,
            ) from None

    def _fitted(self, fields: list[str], row: int) -> list[str]:
        """Pad or trim a row to the header's length. Raises TableRefused."""
        width = len(self._header.names)
        if not any(map(str.strip, fields)) or (len(fields) == 1 and fields[0].startswith("```")):
            return [""] * width
        if len(fields) == 1 and self._is_note and self._is_note(fields[0]):
            self.left_out["Totals and remarks"] += 1
            return [""] * width
        is_long = any(map(str.strip, fields[width:]))
        needed = [place.index for place in self._header.required] + list(self._only)
        is_short = len(fields) <= max(needed)
        if self.skips_messages and (is_short or len(fields) == 1) and is_message(fields[0]):
            self.left_out[MESSAGES] += 1
            return [""] * width
        if is_long or is_short:
            if not is_long:
                remedy = "complete the row, or delete it if it is a note"
            elif self.separator == ",":
                remedy = (
                    "put quotes around any cell that contains a comma, including a decimal comma"
                )
            else:
                remedy = f"put a cell that contains {self.separator!r} in quotes"
            raise TableRefused(
                f"the row has {counted(len(fields), 'cell')}, but the header has {width}: {remedy}",
                row=row,
                value=len(fields),
                limit=width,
            )
        return [*fields, *[""] * width][:width]
