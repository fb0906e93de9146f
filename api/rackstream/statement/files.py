"""Writes an income statement: a workbook for people, CSV and JSON for programs.

Each table gets its own CSV file, because summing across tables would count money twice. In the
workbook, dates and amounts are typed cells, which every spreadsheet shows in its own locale.
Untrusted text stays text, even if it begins like a formula.
"""

from __future__ import annotations

import csv
import io
import json
import re
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Final

from rackstream.atomic_files import write_export
from rackstream.errors import Malformed
from rackstream.features.portfolios.rates import MISSING
from rackstream.formatting import csv_text
from rackstream.statement.income_statement import IncomeStatement, PaymentKind
from rackstream.statement.tables import CONVERTED, Row, decimal, tables_of

if TYPE_CHECKING:
    from openpyxl.worksheet.worksheet import Worksheet

KINDS: Final = ("xlsx", "csv", "json")

_RECONCILING: Final = ("transfers", "balances", "months")
_OPTIONAL: Final = ("interest paid", "trades", "losses", *_RECONCILING)
"""The tables that get a file or a sheet only if they have rows."""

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


def to_json(statement: IncomeStatement) -> dict[str, Any]:
    """Encode the statement as JSON. Amounts are strings, as they can exceed JavaScript's
    integers."""
    tables = tables_of(statement)
    rates = statement.rates

    def objects(title: str) -> list[dict[str, object]]:
        columns, rows = tables[title]
        return [_object(columns, row) for row in rows]

    def table(title: str) -> dict[str, object]:
        amounts = statement.amounts[title]
        found: dict[str, object] = {"usd6": str(sum(usd6 for _, usd6 in amounts))}
        if rates:
            total = rates.total_down(amounts)
            found["amount"] = None if total is None else _text(total)
        return found | {"rows": objects(title)}

    missing = [day.isoformat() for day in statement.days_without_rate]
    conversion = rates and {
        "currency": rates.currency,
        "rateSource": rates.source,
        "daysWithoutRate": missing,
    }
    return {
        "holder": statement.holder,
        "wallets": list(statement.wallets),
        "year": statement.year,
        "zone": statement.zone,
        "chainId": statement.chain_id,
        "block": statement.block,
        "firstDay": statement.period.first.isoformat(),
        "lastDay": statement.period.last.isoformat(),
        "until": statement.block_at.isoformat(),
        **(conversion or {}),
        "earned": table("earned"),
        "paid": table("paid out"),
        "loanWallets": list(statement.loan_wallets),
        "interestPaid": table("interest paid"),
        "trades": table("trades"),
        "losses": table("losses"),
        **{title: objects(title) for title in _RECONCILING},
    }


def _object(columns: Sequence[str], row: Row) -> dict[str, object]:
    cells = dict(zip(columns, row, strict=True))
    missing = {name: None for name in CONVERTED if cells.get(name) == MISSING}
    texts = {name: value if name == "cluster" else _text(value) for name, value in cells.items()}
    return texts | missing


def _text(value: object) -> str:
    if isinstance(value, datetime | date):
        return value.isoformat()
    return f"{value:f}" if isinstance(value, Decimal) else str(value)


def kind_of(path: Path) -> str:
    """Return the output format that a file's extension implies. Raises Malformed."""
    kind = path.suffix.lower().removeprefix(".")
    if kind not in KINDS:
        raise Malformed("file", path.name, "a name that ends in .xlsx, .csv or .json")
    return kind


def write(statement: IncomeStatement, kind: str, path: Path) -> list[Path]:
    """Write the statement as xlsx, csv or json. Returns the written files; CSV has several."""
    if kind == "csv":
        return write_csv(statement, path)
    if kind == "json":
        text = io.StringIO()
        write_json(statement, text)
        write_export(path, text.getvalue().encode())
    else:
        content = io.BytesIO()
        write_workbook(statement, content)
        write_export(path, content.getvalue())
    return [path]


def write_json(statement: IncomeStatement, file: IO[str]) -> None:
    json.dump(to_json(statement), file, indent=2, ensure_ascii=False)
    file.write("\n")


def write_csv(statement: IncomeStatement, path: Path) -> list[Path]:
    """Write the tables beside `path`: NAME-earned.csv, NAME-paid.csv and, if they have rows,
    the others, such as NAME-trades.csv. Returns the files.
    """
    written = []
    for title, (columns, rows) in tables_of(statement, names_rate_source=True).items():
        kind = title.removesuffix(" out").replace(" ", "-")
        target = path.with_name(f"{path.stem}-{kind}.csv")
        # Do not leave the rows of an earlier statement in this file.
        if title in _OPTIONAL and not rows and not target.exists():
            continue
        with io.StringIO() as file:
            writer = csv.writer(file, lineterminator="\n")
            writer.writerow(columns)
            writer.writerows([_csv_cell(value) for value in row] for row in rows)
            write_export(target, file.getvalue().encode())
        written.append(target)
    return written


def _csv_cell(value: object) -> str:
    return csv_text(value) if isinstance(value, str) else _text(value)


def write_workbook(statement: IncomeStatement, file: Path | IO[bytes]) -> None:
    """Write the statement as an Excel workbook: a summary sheet, and a sheet for each table."""
    # Imported here because other formats do not need it.
    from openpyxl import Workbook

    workbook = Workbook()
    summary = workbook.active
    assert summary is not None
    summary.title = "Summary"
    _fill(summary, (), _summary(statement))
    summary.column_dimensions["A"].width = 34
    summary.column_dimensions["B"].width = 52
    for title, (columns, rows) in tables_of(statement).items():
        if title in _OPTIONAL and not rows:
            continue
        sheet = workbook.create_sheet(title.capitalize())
        _fill(sheet, columns, rows)
        sheet.freeze_panes = "A2"
        sheet.print_title_rows = "1:1"
    for sheet in workbook.worksheets:
        _lay_out(sheet)
    workbook.save(file)


def _lay_out(sheet: Worksheet) -> None:
    """Align the cells, and set the sheet to print in landscape, one page wide."""
    from openpyxl.styles import Alignment
    from openpyxl.worksheet.properties import PageSetupProperties

    left = Alignment(horizontal="left")
    right = Alignment(horizontal="right")
    for row in sheet.iter_rows():
        for cell in row:
            cell.alignment = left if cell.column == 1 else right
    sheet.sheet_properties.pageSetUpPr = PageSetupProperties(fitToPage=True)
    sheet.page_setup.fitToHeight = 0
    sheet.page_setup.orientation = "landscape"


def _summary(statement: IncomeStatement) -> Iterable[Row]:
    period = statement.period
    span = "year" if period.is_year else "period"
    yield "Income statement", statement.year if period.is_year else period.name
    yield "Holder", statement.holder
    for wallet in statement.wallets[1:]:
        yield "With the lost wallet", wallet
    for wallet in statement.loan_wallets:
        yield "With the loan wallet", wallet
    yield "Time zone", statement.zone
    yield "Until", statement.until
    yield "Blockchain", f"chain {statement.chain_id}, block {statement.block}"
    yield ()
    yield f"Earned in the {span} (US dollars)", decimal(statement.earned_usd6)
    yield f"Paid out in the {span} (US dollars)", decimal(statement.paid_usd6)
    yield ("Do not add the two: what was earned is paid out when it is claimed.",)
    yield ()
    for kind in PaymentKind:
        if paid := sum(row.amount_usd6 for row in statement.paid if row.kind is kind):
            yield f"Paid out as {kind}", decimal(paid)
    if statement.interest_paid:
        yield ()
        yield f"Interest paid in the {span} (US dollars)", decimal(statement.interest_paid_usd6)
    if statement.losses:
        yield ()
        yield "Capital lost (US dollars)", decimal(statement.lost_usd6)
    if statement.trades:
        yield ()
        yield ("Trades has purchases, sales and refunds, for gains. Its sales are also paid out.",)
    if rates := statement.rates:
        yield ()
        for title, amounts in statement.amounts.items():
            if amounts:
                total = rates.total_down(amounts)
                label = f"{title.capitalize()} in the {span} ({rates.currency})"
                yield label, MISSING if total is None else total
        yield (statement.rate_note,)
    yield from _unclaimed_rows(statement)
    yield ()
    yield "Made on", statement.block_at


def _unclaimed_rows(statement: IncomeStatement) -> Iterable[Row]:
    if balances := statement.balances:
        yield ()
        yield "Unclaimed income at the start", decimal(sum(row.opening_usd6 for row in balances))
        yield "plus income earned", decimal(sum(row.earned_usd6 for row in balances))
        yield "less income paid out", decimal(sum(row.claimed_usd6 for row in balances))
        yield "Unclaimed income at the end", decimal(sum(row.closing_usd6 for row in balances))


def _fill(sheet: Worksheet, columns: Sequence[str], rows: Iterable[Row]) -> None:
    from openpyxl.styles import Font
    from openpyxl.utils import get_column_letter

    if columns:
        sheet.append([_TITLES[name] for name in columns])
        for cell in sheet[1]:
            cell.font = Font(bold=True)
        for number, name in enumerate(columns, 1):
            width = _WIDTHS.get(name, max(len(_TITLES[name]) + 4, 12))
            sheet.column_dimensions[get_column_letter(number)].width = width
    # Count the rows here: `sheet.max_row` looks at every cell.
    for line, row in enumerate(rows, 2 if columns else 1):
        for column, value in enumerate(row, 1):
            cell = sheet.cell(line, column, _cell(value))
            if isinstance(cell.value, str):
                # Otherwise a text that begins with = would be a formula.
                cell.data_type = "s"
            elif isinstance(cell.value, datetime):
                cell.number_format = "yyyy-mm-dd hh:mm:ss"
            elif isinstance(cell.value, date):
                cell.number_format = "yyyy-mm-dd"
            elif isinstance(cell.value, Decimal):
                cell.number_format = "#,##0." + "0" * -int(cell.value.as_tuple().exponent)


def _cell(value: object) -> Any:
    if isinstance(value, datetime):
        # Spreadsheets have no time zones; the summary names the statement's.
        return value.replace(tzinfo=None)
    return _NOT_IN_XML.sub("\ufffd", value) if isinstance(value, str) else value
