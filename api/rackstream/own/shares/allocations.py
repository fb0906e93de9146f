"""Reads a spreadsheet that lists how many shares to issue to each wallet."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from rackstream.base.tables.columns import Column
from rackstream.base.tables.files import table_lines
from rackstream.base.tables.harmless import spoken
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.base.tables.numbers import decimal_mark, parse_amounts
from rackstream.base.tables.rows import Rows
from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.formatting import shares
from rackstream.domain.types import Address
from rackstream.kit.cli.accounts import find_signer
from rackstream.own.shares.wallet_lists import WALLET, BadRows, FindSigner, wallet_rows

COLUMNS = (
    WALLET,
    Column("shares", ("shares", "number of shares", "share count"), prefers_visible=True),
)

_MONEY = re.compile(r"\b(price|amount|invest(ed|ment)|commitment|total|cost|usd)\b(?! date)|\$")
_PRICE_OR_PERCENT = re.compile(r"\$ ?([\d.,]+)|([\d.,]+) ?%")


class Allocations(dict[Address, int]):
    """Each wallet's shares in millionths. `rows` has the number of each wallet's row.
    `notes` say which rows were left out. `terms` describe the other columns.
    `money` has each row's prices and sums, by their headings."""

    def __init__(self) -> None:
        super().__init__()
        self.rows: dict[Address, int] = {}
        self.money: dict[int, dict[str, str]] = {}
        self.notes: list[str] = []
        self.terms: list[str] = []


def read_allocations(
    path: Path, layout: Layout = NO_LAYOUT, find: FindSigner = find_signer
) -> Allocations:
    """Read a table with the columns `wallet` and `shares`.

    Raises InvalidInput with all bad cells and repeated wallets, or Incoherent if a "Total" row does
    not match the rows above.
    """
    rows = Rows(table_lines(path, COLUMNS, layout), COLUMNS, layout, is_guarded=True)
    rows.unit_of("shares", {"": None, "shares": None})
    allocations = Allocations()
    bad = BadRows()
    wallets: list[Address | None] = []
    cells: list[tuple[int, str]] = []
    marks: set[str] = set()
    priced = {index: name for index, name in rows.headings().items() if _is_money(name)}
    priced.pop(rows.place("shares").index, None)
    for row, holder, (amount,) in wallet_rows(rows, find, bad, allocations.terms):
        marks.update(_decimal_marks(rows.fields))
        money = {name: rows.fields[index].strip() for index, name in priced.items()}
        allocations.money[row] = {name: text for name, text in money.items() if _is_amount(text)}
        if holder is not None or amount.strip():
            wallets.append(holder)
            cells.append((row, amount))
    if marks == {"."} and rows.separator == ",":
        layout = replace(layout, decimal_mark=layout.decimal_mark or ".")
    amounts = parse_amounts(cells, "shares", rows.separator, layout, on_error=bad.add)
    bad.require_none()
    allocations.notes = rows.notes()
    listed = 0
    at_totals = {0}
    for (row, _), holder, units in zip(cells, wallets, amounts, strict=True):
        if holder is None:
            if listed - units not in at_totals:
                raise Incoherent(
                    f"the total in row {row} is {shares(units)}, but the rows above add up to"
                    f" {shares(listed)}",
                    value=units,
                    limit=listed,
                )
            at_totals.add(listed)
        else:
            allocations[holder] = units
            allocations.rows[holder] = row
            listed += units
    if not allocations:
        raise Malformed("list", str(path), "at least one allocation")
    return allocations


def _is_money(heading: str) -> bool:
    return _MONEY.search(spoken(heading)) is not None and "%" not in heading


def _is_amount(text: str) -> bool:
    return re.fullmatch(r"(?i)(usd|\$)? ?\d[\d.,' ]*(usd|\$)?", text) is not None


def _decimal_marks(fields: Sequence[str]) -> Iterator[str]:
    """Yield the decimal marks of a row's prices and percentages. Other figures may be dates."""
    for found in filter(None, map(_PRICE_OR_PERCENT.fullmatch, fields)):
        if mark := decimal_mark(found[1] or found[2]):
            yield mark
