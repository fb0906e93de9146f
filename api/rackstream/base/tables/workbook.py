"""Reads the sheets of an Excel workbook (.xlsx) as lines of CSV, and writes a plain one."""

import csv
import re
import warnings
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import date, datetime, timedelta
from decimal import Decimal
from io import BytesIO
from itertools import islice
from math import isfinite, ulp
from typing import IO, TYPE_CHECKING, Any, Final, NamedTuple
from xml.etree.ElementTree import ParseError
from xml.parsers import expat
from zipfile import BadZipFile, ZipFile

from rackstream.base.tables.columns import Column
from rackstream.base.tables.header import HEADER_ROWS, Header
from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused

if TYPE_CHECKING:
    from openpyxl.workbook import Workbook

MAX_BYTES: Final = 1_000_000_000
"""The maximum size of an unpacked workbook. A full sheet of ten columns has about 500 MB."""

_OTHER_FORMATS: Final = {
    "xl/workbook.bin": "a binary Excel workbook (.xlsb)",
    "content.xml": "an OpenDocument file (.ods)",
    "Index/Document.iwa": "an Apple Numbers document",
}

_LITERAL: Final = re.compile(r'"[^"]*"|\\.')
"""Matches the literal parts of an Excel number format."""

_CURRENCY: Final = re.compile(r"[€£¥₹₩₽]|\b[A-Z]{3}\b|\b[A-Z]{1,2}\$")

_NO_UNIT: Final = re.compile(r'\[(?!\$)[^]]*]|-\w+]|\[\$|[_*].|General|E[+-]|[]\d\s#?.,%()+@/"\\-]')
"""Matches all parts of an Excel number format except the currency or unit that it shows."""

_SPREADSHEET_DIGITS: Final = 15


class HiddenParts(NamedTuple):
    """Says which columns of a sheet are hidden, and whether the whole sheet is.

    Attributes:
        columns: Ranges of column indexes, from 0.
        sheet: The sheet's title, if it is hidden and the layout does not name it.
        rival: The title of a visible sheet that has some of the required columns.
    """

    columns: Sequence[range] = ()
    sheet: str | None = None
    rival: str | None = None

    def has_column(self, index: int) -> bool:
        return any(index in indexes for indexes in self.columns)


class MarkedLine(str):
    """A line of a sheet that has hidden parts."""

    parts: HiddenParts
    is_hidden: bool


@contextmanager
def workbook_sheets(
    file: IO[bytes], columns: Sequence[Column], layout: Layout, *, prefers_visible: bool
) -> Iterator[dict[str, Iterator[str]]]:
    """Open a workbook, and yield a dict from sheet title to the sheet's CSV lines.

    The dict has the sheets that contain all `columns`, or else the sheets that come closest. Raises
    TableRefused if the file is not an .xlsx workbook, is too large, or is damaged.
    """
    # Imported here because most tables are CSV.
    from openpyxl import load_workbook

    with _refusing_damage(), warnings.catch_warnings():
        _check(file)
        # openpyxl warns of styles and extensions that it does not read.
        warnings.simplefilter("ignore")
        workbook = load_workbook(file, read_only=True, data_only=True)
    with closing(workbook):
        mark = layout.decimal_mark or "."
        shows_currency = any(column.shows_currency for column in columns)
        headers = _headers(workbook, columns, layout)
        sheets = _best_sheets(headers)
        visible = [sheet for sheet in headers if layout.sheet or sheet.sheet_state == "visible"]
        if prefers_visible:
            sheets = [sheet for sheet in sheets if sheet in visible] or sheets
        rival = next((sheet.title for sheet in visible if headers[sheet].required), None)
        tables = {}
        for sheet in sheets:
            parts = (
                HiddenParts() if sheet in visible else HiddenParts(sheet=sheet.title, rival=rival)
            )
            tables[sheet.title] = _marked(sheet, _lines(sheet, mark, shows_currency), parts)
        yield tables


@contextmanager
def _refusing_damage() -> Iterator[None]:
    from openpyxl.utils.exceptions import InvalidFileException

    try:
        yield
    except (
        InvalidFileException,
        BadZipFile,
        ParseError,
        expat.ExpatError,
        EOFError,
        ArithmeticError,
        AttributeError,
        LookupError,
        NotImplementedError,
        StopIteration,
        TypeError,
        ValueError,
    ) as error:
        raise TableRefused(
            f"the workbook is damaged ({error}): open it and save it as .xlsx again"
        ) from error


def _check(file: IO[bytes]) -> None:
    with ZipFile(file) as archive:
        names = set(archive.namelist())
        size = sum(member.file_size for member in archive.infolist())
    for name, what in _OTHER_FORMATS.items():
        if name in names:
            raise TableRefused(f"the file is {what}: save it as .xlsx or CSV")
    if "xl/workbook.xml" not in names:
        raise TableRefused("the file is an archive: unpack it first")
    if size > MAX_BYTES:
        raise TableRefused(
            f"the workbook has {size:,} bytes unpacked, but the limit is {MAX_BYTES:,}: save it as"
            " CSV",
            value=size,
            limit=MAX_BYTES,
        )


def _headers(workbook: Workbook, columns: Sequence[Column], layout: Layout) -> dict[Any, Header]:
    sheets: list[Any] = [
        sheet for sheet in workbook.worksheets if layout.sheet in (None, sheet.title.strip())
    ]
    if not sheets:
        titles = ", ".join(map(repr, workbook.sheetnames))
        raise TableRefused(f"there is no sheet {layout.sheet!r}, only {titles}", value=layout.sheet)
    return {
        sheet: Header.find(list(islice(_lines(sheet, "."), HEADER_ROWS)), columns)
        for sheet in sheets
    }


def _best_sheets(headers: dict[Any, Header]) -> list[Any]:
    """Return the sheets that have all columns, or else those with the most similar header."""
    sheets = list(headers)
    if complete := [sheet for sheet in sheets if headers[sheet].is_complete]:
        return complete
    best = max(sheets, key=lambda sheet: (len(headers[sheet].required), bool(headers[sheet].names)))
    if not headers[best].required:
        return [best]
    return [sheet for sheet in sheets if headers[sheet].required == headers[best].required]


def _lines(sheet: Any, decimal_mark: str, shows_currency: bool = False) -> Iterator[str]:
    writer = csv.writer(_Echo())
    width = 0
    with _refusing_damage():
        # Some programs store a wrong size.
        sheet.reset_dimensions()
        for cells in sheet.iter_rows():
            # Empty cells at the end of a row are not stored.
            width = max(width, len(cells))
            if not cells:
                yield "\r\n"
            elif len(cells) == width == 1 and isinstance(cells[0].value, str):
                # The sheet is a CSV file that a spreadsheet opened as a single column.
                yield f"{cells[0].value}\n"
            else:
                texts = [_text(cell, decimal_mark, shows_currency) for cell in cells]
                yield writer.writerow(texts + [""] * (width - len(cells)))


def _marked(sheet: Any, lines: Iterator[str], parts: HiddenParts) -> Iterator[str]:
    rows, columns = _hidden_cells(sheet)
    parts = parts._replace(columns=columns)
    if not (rows or any(parts)):
        yield from lines
        return
    for row, line in enumerate(map(MarkedLine, lines), 1):
        line.parts = parts
        line.is_hidden = row in rows
        yield line


def _hidden_cells(sheet: Any) -> tuple[set[int], list[range]]:
    """Read the sheet's XML, because openpyxl does not stream the attributes of rows and columns."""
    rows = set()
    columns = []
    row = 0

    def is_hidden(attributes: dict[str, str], size: str) -> bool:
        return attributes.get("hidden") in ("1", "true") or not float(attributes.get(size, 1))

    def start(tag: str, attributes: dict[str, str]) -> None:
        nonlocal row
        if tag.endswith("/main row"):
            row = int(float(attributes.get("r", row + 1)))
            if is_hidden(attributes, "ht"):
                rows.add(row)
        elif tag.endswith("/main col") and is_hidden(attributes, "width"):
            first = int(attributes.get("min", 0))
            columns.append(range(first - 1, int(attributes.get("max", first))))

    parser = expat.ParserCreate(namespace_separator=" ")
    parser.StartElementHandler = start
    with _refusing_damage(), sheet._get_source() as source:
        parser.ParseFile(source)
    return rows, columns


def workbook_of(rows: Iterable[Sequence[object]]) -> bytes:
    """Write rows to a workbook with one sheet. No text may begin with "=", as a formula does."""
    from openpyxl import Workbook

    workbook = Workbook(write_only=True)
    sheet = workbook.create_sheet()
    for cells in rows:
        sheet.append(list(cells))
    file = BytesIO()
    workbook.save(file)
    return file.getvalue()


class _Echo:
    """A fake file that makes `csv.writer.writerow` return the formatted line."""

    def write(self, line: str) -> str:
        return line


def _text(cell: Any, decimal_mark: str, shows_currency: bool) -> str:
    """Format a cell as a spreadsheet would save it to CSV, but with ISO dates."""
    value = cell.value
    if value is None:
        return ""
    if isinstance(value, bool):
        return str(value).upper()
    if isinstance(value, datetime):
        return value.isoformat(" ")
    if isinstance(value, date):
        return f"{value} 00:00:00"
    if isinstance(value, timedelta):
        # The time of day 24:00.
        minutes, seconds = divmod(round(value.total_seconds()), 60)
        return f"{minutes // 60:02}:{minutes % 60:02}:{seconds:02}"
    if isinstance(value, int | float):
        if not isfinite(value):
            return str(value)
        text = _shown(value)
        if "%" in cell.number_format and "%" in _LITERAL.sub("", cell.number_format):
            text = f"{Decimal(text) * 100:f}%"
        elif "e" in text:
            text = f"{Decimal(text):f}"
        unit = _unit_in(cell.number_format) if shows_currency else ""
        return text.replace(".", decimal_mark) + (f" {unit}" if unit else "")
    return str(value)


def _unit_in(number_format: str) -> str:
    """Return the currency that a format shows, unless it is "$". The cell may be a reference, whose
    text must never change, so only formats for money are searched for unknown units."""
    if known := _CURRENCY.search(number_format):
        return known[0]
    is_money = "#,##0" in number_format or "0.00" in number_format
    return _NO_UNIT.sub("", number_format.split(";")[0]).strip("$") if is_money else ""


def _shown(value: float) -> str:
    """Round to the 15 digits that spreadsheets show, if that removes only floating-point error."""
    if isinstance(value, int):
        return str(value)
    rounded = f"{value:.{_SPREADSHEET_DIGITS}g}"
    return rounded if abs(float(rounded) - value) <= 4 * ulp(value) else repr(value)
