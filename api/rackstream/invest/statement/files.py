"""Writes an income statement: a workbook for people, CSV and JSON for programs.

Each table gets its own CSV file, because summing across tables would count money twice.
Untrusted text stays text, even if it begins like a formula.
"""

import csv
import io
import json
from collections.abc import Sequence
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import IO, Any, Final

from rackstream.base.files.atomic import write_export
from rackstream.base.files.presence import exists
from rackstream.domain.errors import Malformed
from rackstream.domain.formatting import csv_text
from rackstream.invest.portfolios.rates import MISSING
from rackstream.invest.statement.income_statement import IncomeStatement
from rackstream.invest.statement.tables import CONVERTED, OPTIONAL, RECONCILING, Row, tables_of
from rackstream.invest.statement.workbook import write_workbook

KINDS: Final = ("xlsx", "csv", "json")

_PLAIN_COLUMNS: Final = ("cluster", "final_hours", "uptime_bps", "utilisation_bps")
"""The columns that are numbers in JSON."""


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
        **({"name": statement.name} if statement.name else {}),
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
        "claimedUsd6": str(statement.claimed_usd6),
        "toStreamUsd6": str(statement.to_stream_usd6),
        "paid": table("paid out"),
        "loanWallets": list(statement.loan_wallets),
        "interestPaid": table("interest paid"),
        "trades": table("trades"),
        "losses": table("losses"),
        **{title: objects(title) for title in RECONCILING},
    }


def _object(columns: Sequence[str], row: Row) -> dict[str, object]:
    cells = dict(zip(columns, row, strict=True))
    missing = {name: None for name in CONVERTED if cells.get(name) == MISSING}
    texts = {
        name: value if value is None or name in _PLAIN_COLUMNS else _text(value)
        for name, value in cells.items()
    }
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
        if title in OPTIONAL and not rows and not exists(target):
            continue
        with io.StringIO() as file:
            writer = csv.writer(file, lineterminator="\n")
            writer.writerow(columns)
            writer.writerows([_csv_cell(value) for value in row] for row in rows)
            write_export(target, file.getvalue().encode())
        written.append(target)
    return written


def _csv_cell(value: object) -> str:
    if value is None:
        return ""
    return csv_text(value) if isinstance(value, str) else _text(value)
