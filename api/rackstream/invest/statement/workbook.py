"""Writes a statement as an Excel workbook: the summary, and a sheet for each table.

Dates and amounts are typed cells, which every spreadsheet shows in its own locale. Untrusted text
stays text, even if it begins like a formula. Functions import openpyxl, because other formats do
not need it.
"""

import re
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from decimal import Decimal
from functools import cache
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Final, Literal

from rackstream.invest.statement.income_statement import IncomeStatement
from rackstream.invest.statement.summary import Figure, Section, Summary, summary_of
from rackstream.invest.statement.tables import OPTIONAL, Row, tables_of

if TYPE_CHECKING:
    from openpyxl.cell import Cell
    from openpyxl.styles import Alignment
    from openpyxl.worksheet.worksheet import Worksheet

_TYPEFACE: Final = "Calibri"
_LABEL_WIDTH: Final = 50
_FIGURE_WIDTH: Final = 17
_MIN_COLUMNS: Final = 4
_LINE_POINTS: Final = 15

_TITLES: Final = {
    "currency": "Currency",
    "amount": "Amount",
    "rate_day": "Rate of",
    "day": "Day",
    "paid_at": "Paid at",
    "traded_at": "Traded at",
    "shares": "Shares",
    "cluster": "Cluster",
    "share": "Share",
    "source": "Source",
    "kind": "Kind",
    "usd": "US dollars",
    "units": "Units of $0.000001",
    "paid_to": "Paid to",
    "transaction": "Transaction",
    "moved_at": "Moved at",
    "counterparty": "From or to",
    "month": "Month",
    "opening_shares": "Opening shares",
    "traded_shares": "Bought less sold",
    "transferred_shares": "Net transfers",
    "closing_shares": "Closing shares",
    "opening_unclaimed_usd": "Opening unclaimed, $",
    "earned_usd": "Income earned, $",
    "income_paid_usd": "Income paid, $",
    "other_paid_usd": "Other payouts, $",
    "closing_unclaimed_usd": "Closing unclaimed, $",
}
_WIDTHS: Final = {
    "amount": 24,
    "paid_at": 20,
    "traded_at": 20,
    "shares": 20,
    "kind": 17,
    "paid_to": 52,
    "counterparty": 52,
    "moved_at": 20,
    "transaction": 76,
    "units": 20,
    "usd": 24,
}

# XML 1.0 cannot represent these characters.
_NOT_IN_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def write_workbook(statement: IncomeStatement, file: Path | IO[bytes]) -> None:
    from openpyxl import Workbook
    from openpyxl.worksheet.properties import PageSetupProperties

    workbook = Workbook()
    first = workbook.active
    assert first is not None
    first.title = "Summary"
    _fill_summary(first, summary_of(statement))
    tables = tables_of(statement)
    # The summary has these figures.
    del tables["clusters"]
    for title, (columns, rows) in tables.items():
        if rows or title not in OPTIONAL:
            _fill_table(workbook.create_sheet(title.capitalize()), columns, rows)
    for sheet in workbook.worksheets:
        sheet.sheet_properties.pageSetUpPr = PageSetupProperties(fitToPage=True)
        sheet.page_setup.fitToHeight = 0
    workbook.save(file)


def _fill_summary(sheet: Worksheet, summary: Summary) -> None:
    from openpyxl.styles import Font
    from openpyxl.utils import get_column_letter

    columns = max([_MIN_COLUMNS, *(1 + len(section.heads) for section in summary.sections)])
    sheet.sheet_view.showGridLines = False
    sheet.column_dimensions["A"].width = _LABEL_WIDTH
    for number in range(2, columns + 1):
        sheet.column_dimensions[get_column_letter(number)].width = _FIGURE_WIDTH
    _put(sheet, 1, 1, summary.title).font = Font(_TYPEFACE, size=15, bold=True)
    line = 2
    for label, text in summary.facts:
        _put(sheet, line, 1, label)
        _put(sheet, line, 2, text)
        line += 1
    for section in summary.sections:
        line = _put_section(sheet, line + 1, section)
        if section.note:
            _put_note(sheet, line, section.note, columns)
            line += 1


def _put_section(sheet: Worksheet, line: int, section: Section) -> int:
    """Write a table from `line` on. Returns the next free line."""
    from openpyxl.styles import Border, Font, PatternFill, Side

    bold = Font(_TYPEFACE, size=11, bold=True)
    shade = PatternFill("solid", fgColor="DFE6E8")
    rule = Border(top=Side("thin"))
    for cell in _put_row(sheet, line, [section.title, *section.heads]):
        cell.font = bold
        cell.fill = shade
    for row in section.lines:
        line += 1
        for cell in _put_row(sheet, line, [row.label, *row.cells]):
            if row.is_result:
                cell.font = bold
                cell.border = rule
    return line + 1


def _put_note(sheet: Worksheet, line: int, note: str, columns: int) -> None:
    from openpyxl.styles import Alignment, Font

    cell = _put(sheet, line, 1, note)
    cell.font = Font(_TYPEFACE, size=10, italic=True)
    cell.alignment = Alignment(wrap_text=True, vertical="top")
    sheet.merge_cells(start_row=line, end_row=line, start_column=1, end_column=columns)
    # Spreadsheets do not fit a row's height to a merged cell.
    width = _LABEL_WIDTH + (columns - 1) * _FIGURE_WIDTH
    sheet.row_dimensions[line].height = _LINE_POINTS * (len(note) // width + 1)


def _fill_table(sheet: Worksheet, columns: Sequence[str], rows: Iterable[Row]) -> None:
    from openpyxl.styles import Font
    from openpyxl.utils import get_column_letter

    for cell in _put_row(sheet, 1, [_TITLES[name] for name in columns]):
        cell.font = Font(_TYPEFACE, size=11, bold=True)
    for number, name in enumerate(columns, 1):
        width = _WIDTHS.get(name, max(len(_TITLES[name]) + 4, 12))
        sheet.column_dimensions[get_column_letter(number)].width = width
    # Count the rows here: `sheet.max_row` looks at every cell.
    for line, row in enumerate(rows, 2):
        _put_row(sheet, line, row)
    sheet.freeze_panes = "A2"
    sheet.print_title_rows = "1:1"
    sheet.page_setup.orientation = "landscape"


def _put_row(sheet: Worksheet, line: int, values: Row) -> list[Cell]:
    cells = [_put(sheet, line, column, value) for column, value in enumerate(values, 1)]
    for cell in cells:
        cell.alignment = _alignment("left" if cell.column == 1 else "right")
    return cells


@cache
def _alignment(side: Literal["left", "right"]) -> Alignment:
    from openpyxl.styles import Alignment

    return Alignment(horizontal=side)


def _put(sheet: Worksheet, line: int, column: int, value: object) -> Cell:
    cell: Cell = sheet.cell(line, column, _plain(value))
    if isinstance(value, str):
        # Otherwise a text that begins with = would be a formula.
        cell.data_type = "s"
    elif isinstance(value, Figure):
        cell.number_format = value.number_format
    elif isinstance(value, datetime):
        cell.number_format = "yyyy-mm-dd hh:mm:ss"
    elif isinstance(value, date):
        cell.number_format = "yyyy-mm-dd"
    elif isinstance(value, Decimal):
        cell.number_format = "#,##0." + "0" * -int(value.as_tuple().exponent)
    return cell


def _plain(value: object) -> Any:
    if isinstance(value, Figure):
        return value.value
    if isinstance(value, datetime):
        # Spreadsheets have no time zones; the summary names the statement's.
        return value.replace(tzinfo=None)
    return _NOT_IN_XML.sub("\ufffd", value) if isinstance(value, str) else value
