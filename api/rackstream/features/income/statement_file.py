"""Reads a statement of income from outside: a table, or Vast.ai's earnings.

Only dates, amounts and references are taken. Names and addresses in the file are never read.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from itertools import islice
from pathlib import Path
from typing import Any, Final

from rackstream.domain.revenue.outside_income import MAX_DAY
from rackstream.errors import TableRefused
from rackstream.formatting import CENT, UNIT, price
from rackstream.tables.columns import Column
from rackstream.tables.files import table_lines
from rackstream.tables.header import bad_cell, shown
from rackstream.tables.layout import NO_LAYOUT, Layout
from rackstream.tables.numbers import is_placeholder, is_rounded, parse_amounts, plain_text
from rackstream.tables.rows import Rows, is_total
from rackstream.tables.times import parse_days

MAX_ROWS: Final = 20_000

_COLUMNS: Final = (
    Column("date", ("date", "invoice date", "paid at", "created date", "created", "day", "datum")),
    Column(
        "amount",
        ("net", "amount", "amount usd", "amount paid", "total", "usd", "betrag"),
        shows_currency=True,
    ),
    Column(
        "reference",
        ("reference", "ref", "invoice", "invoice number", "invoice no", "invoice id", "id",
         "transaction id", "balance transaction id", "number", "referenz"),
    ),
    Column("from", ("period start", "from", "start", "start date"), is_required=False),
    Column("until", ("period end", "until", "to", "end", "end date"), is_required=False),
    Column("currency", ("currency", "currency code", "währung"), is_required=False),
    Column("status", ("status",), is_required=False),
    Column("refunded", ("amount refunded", "refunded"), is_required=False),
)  # fmt: skip
_PAID: Final = ("paid", "succeeded", "completed", "complete", "settled", "available", "received")
_DOLLAR: Final = re.compile(r"US ?\$|USDC?|\$", re.IGNORECASE)
_OTHER_CURRENCY: Final = re.compile(
    r"[€£¥₹₩₽₿\udc80\udca3]|\b(?:A|AU|C|CA|HK|MX|NZ|R|S)\$|(?<![a-z])(?:EUR|EUROS?|GBP|CHF|JPY|CNY"
    r"|CAD|AUD|NZD|SGD|HKD|INR|KRW|SEK|NOK|DKK|PLN|CZK|BRL|MXN|BTC|ETH)(?![a-z])",
    re.IGNORECASE,
)
_NEGATIVE: Final = re.compile(r"[-−(] ?[\d.].*|[\d.,]+-")
_VAST_PARTS: Final = ("gpu_earn", "sto_earn", "bwu_earn", "bwd_earn")
_VAST_COMMAND: Final = "`vastai show earnings --raw --machine_id ID --start_date … --end_date …`"
_EPOCH: Final = date(1970, 1, 1)


@dataclass(frozen=True)
class Line:
    """An amount that was earned in `days`, which count from 1970.

    Attributes:
        parts: References of lines that it includes, and whose payments count for it.
        whole: The reference of a line that includes it.
    """

    reference: str
    days: range
    usd6: int
    parts: tuple[str, ...] = ()
    whole: str | None = None


def describe_days(days: range) -> str:
    first, last = (_EPOCH + timedelta(days=day) for day in (days[0], days[-1]))
    return str(first) if first == last else f"{first} to {last}"


def read_statement(
    path: Path,
    today: int,
    layout: Layout = NO_LAYOUT,
    machines: Collection[int] = (),
    days: int = 1,
) -> tuple[list[Line], list[str]]:
    """The lines that have an amount, and notes on what was left out. Raises InvalidInput.

    Args:
        machines: The cluster's machines at Vast.ai.
        days: The period of a row that states none. It ends with the row's date.
    """
    text = list(islice(table_lines(path, _COLUMNS, layout), MAX_ROWS + 1))
    if len(text) > MAX_ROWS:
        raise TableRefused(f"more than {MAX_ROWS:,} rows: split the file", limit=MAX_ROWS)
    if re.search(r'"(?:per_day|per_machine|address1)"\s*:', "".join(text)):
        # Vast.ai can still revise yesterday.
        found = _vast_lines("".join(text), set(machines))
        lines = [line for line in found if line.days.stop < today]
        young = len(found) - len(lines)
        notes = [f"Lines of today or yesterday, which can still change: {young}."] if young else []
    elif machines:
        raise TableRefused("--machine is for Vast.ai's earnings: use --layout only=COLUMN=VALUE")
    else:
        lines, notes = _table_lines(Rows(text, _COLUMNS, layout), days)
    return [line for line in lines if line.usd6], notes


def _table_lines(rows: Rows, default_days: int) -> tuple[list[Line], list[str]]:
    name = rows.place("amount").name
    _require_dollars(" ".join([rows.place("amount").label, *rows.titles]), "the heading", None)
    cells, notes = _income_rows(rows)

    def column(key: str) -> list[tuple[int, str]]:
        return [(row, found[key]) for row, found in cells.items() if found[key]]

    def amounts(key: str) -> dict[int, int]:
        parsed = parse_amounts(column(key), key, rows.separator, rows.layout)
        return dict(zip((row for row, _ in column(key)), parsed, strict=True))

    # Any of the dates can show the order of day and month.
    dated = [cell for key in ("date", "from", "until") for cell in column(key)]
    day_of = {
        cell: (day - _EPOCH).days
        for cell, day in zip(dated, parse_days(dated, rows.separator, rows.layout), strict=True)
    }
    usd6, refunded, lines = amounts("amount"), amounts("refunded"), dict[str, Line]()
    for row, found in cells.items():
        last = day_of[row, found["until"] or found["date"]]
        first = day_of[row, found["from"]] if found["from"] else last - default_days + 1
        if not 0 <= first <= last < MAX_DAY:
            raise TableRefused("the period ends before it starts, or after 2148", row=row)
        reference = _reference(found["reference"], row)
        line = Line(reference, range(first, last + 1), max(usd6[row] - refunded.get(row, 0), 0))
        if lines.get(reference, line) != line:
            raise bad_cell("reference", reference, row, "has another amount or date further up")
        rows.left_out["Rows that repeat an earlier one"] += reference in lines
        lines[reference] = line
    return list(lines.values()), [f"Amounts are from column {shown(name)}.", *notes, *rows.notes()]


def _income_rows(rows: Rows) -> tuple[dict[int, dict[str, str]], list[str]]:
    """The cells of each row that is income in dollars, and a note for each refund."""
    kept, notes = {}, []
    for row, values in rows:
        found = {c.key: plain_text(text) for c, text in zip(_COLUMNS, values, strict=True)}
        missing = [key for key in ("date", "amount", "reference") if not found[key]]
        if (
            is_total(found["date"])
            or is_total(found["reference"])
            or (missing and rows.is_summary())
        ):
            rows.left_out["Totals and remarks"] += 1
            continue
        if found["status"] and found["status"].casefold() not in _PAID:
            rows.left_out[f"Rows with the status {shown(found['status'])}"] += 1
            continue
        if missing:
            raise TableRefused(f"the row has no {missing[0]}", row=row)
        if _DOLLAR.sub("", found["currency"]):
            raise bad_cell("currency", found["currency"], row, "is not US dollars", "USD")
        _require_dollars(found["amount"], "the amount", row)
        found |= {key: _DOLLAR.sub("", found[key]).strip() for key in ("amount", "refunded")}
        if _NEGATIVE.fullmatch(found["amount"]):
            notes.append(f"Row {row} is negative and left out: a cluster pays nothing back.")
        else:
            kept[row] = found
    return kept, notes


def _require_dollars(text: str, place: str, row: int | None) -> None:
    if found := _OTHER_CURRENCY.search(text):
        raise TableRefused(
            f"{place} names the currency {found[0]!r}: a cluster takes only US dollars",
            row=row,
            limit="USD",
        )


def _reference(text: str, row: int) -> str:
    """One spelling for a reference, whatever a spreadsheet has done to it."""
    if is_rounded(text) or is_placeholder(text) or not text.isprintable():
        rule = "is rounded, missing or unreadable: save the column as text, in UTF-8"
        raise bad_cell("reference", text, row, rule)
    text = re.sub(r"""^'|^="(.*)"$""", r"\1", text)
    number = re.fullmatch(r"0*(\d+)(?:[.,]0+)?", text)
    return number[1] if number else text


def _vast_lines(text: str, own: set[int]) -> list[Line]:
    """The file has sums by day and sums by machine, but no day of one machine among several."""
    try:
        document, _ = json.JSONDecoder(parse_float=Decimal).raw_decode(text, text.index("{"))
        by_day = _earnings(document["per_day"], "day")
        by_machine = _earnings(document["per_machine"], "machine_id")
    except (ValueError, ArithmeticError, LookupError, TypeError, RecursionError):
        raise TableRefused(f"Vast.ai's earnings are damaged: save {_VAST_COMMAND} again") from None
    if not all(day < MAX_DAY for day in by_day):
        raise TableRefused("`day` is not a number of days since 1970", limit=MAX_DAY)
    totals = sum(by_day.values()), sum(by_machine.values())
    if abs(totals[0] - totals[1]) > CENT * (len(by_day) + len(by_machine)):
        raise TableRefused(
            f"the days add up to {price(totals[0])}, the machines to {price(totals[1])}: the file"
            " does not say whose income the days are"
        )
    listed = ", ".join(map(str, by_machine))
    if own and by_machine and not own & by_machine.keys():
        raise TableRefused(f"--machine names none of the file's machines: {listed}")
    if not own and len(by_machine) > 1:
        raise TableRefused(f"the file has the machines {listed}: name the cluster's with --machine")

    def line(machine: int, day: int, usd6: int) -> Line:
        return Line(f"vast.ai/{machine}/{day}", range(day, day + 1), usd6, whole=f"vast.ai/{day}")

    if len(by_machine) == 1:
        return [line(min(by_machine), day, usd6) for day, usd6 in by_day.items()]
    if len(by_day) == 1:
        return [line(m, min(by_day), usd6) for m, usd6 in by_machine.items() if m in own]
    if by_machine.keys() - own:
        raise TableRefused(
            f"the days add up the machines {listed}, and not all are the cluster's. Save one file"
            f" for each of its machines: {_VAST_COMMAND}"
        )
    return [
        Line(f"vast.ai/{day}", range(day, day + 1), usd6, tuple(f"vast.ai/{m}/{day}" for m in own))
        for day, usd6 in by_day.items()
    ]


def _earnings(entries: Sequence[Mapping[str, Any]], key: str) -> dict[int, int]:
    """The entries that earned something, in 10⁻⁶ dollars, rounded down. Raises ValueError."""
    sums = {int(e[key]): int(sum(Decimal(e[p] or 0) for p in _VAST_PARTS) * UNIT) for e in entries}
    if len(sums) < len(entries) or min([0, *sums, *sums.values()]) < 0:
        raise ValueError(f"a {key} is repeated, or a number is negative")
    return {number: usd6 for number, usd6 in sorted(sums.items()) if usd6}
