"""Classifies the rows of a table as income, refunds or other entries.

In a known export format, the format defines each row's kind. In any other table, the columns that
are not imported are checked too. The import stops if a cell in such a column suggests that its row
is not paid income.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from rackstream.errors import TableRefused
from rackstream.features.income.statements.formats import (
    ANY_TABLE,
    DEBIT,
    UNPAID,
    Format,
    Kind,
    words,
)
from rackstream.tables.header import bad_cell, shown
from rackstream.tables.numbers import plain_text
from rackstream.tables.rows import Rows, is_total

DOLLAR: Final = re.compile(r"US ?\$|USDC?|\$", re.IGNORECASE)
_OTHER_CURRENCY: Final = re.compile(
    r"[€£¥₹₩₽₿\udc80\udca3]|\b(?:A|AU|C|CA|HK|MX|NZ|R|S)\$|(?<![a-z])(?:EUR|EUROS?|GBP|CHF|JPY|CNY"
    r"|CAD|AUD|NZD|SGD|HKD|INR|KRW|SEK|NOK|DKK|PLN|CZK|BRL|MXN|AED|ZAR|THB|TWD|ILS|BTC|ETH)"
    r"(?![a-z])",
    re.IGNORECASE,
)
_NEGATIVE: Final = re.compile(r"[-−(] ?([\d.].*?)\)?|([\d.,]+)-")
_TOTAL: Final = re.compile(r"((sub|grand) ?)?totals?( .*)?|(summe|gesamt)( .*)?")
_BALANCE: Final = re.compile(r"(opening|closing|beginning|ending) balance|balance \w+ forward")
_WORD_CHARS: Final = 60
"""Cells with more characters than this are treated as free text."""


@dataclass
class Entry:
    """A classified row of a statement. Amounts in `cells` have no sign or currency symbol.

    Attributes:
        reason: Why the row is not income.
        total_label: A cell that looks like the label of a total.
    """

    row: int
    cells: dict[str, str]
    kind: Kind
    reason: str
    is_negative: bool
    is_dollars: bool
    total_label: str | None


def require_dollars(text: str, place: str, row: int | None) -> None:
    if found := _OTHER_CURRENCY.search(text):
        raise TableRefused(
            f"{place} names the currency {found[0]!r}: a cluster takes only US dollars",
            row=row,
            limit="USD",
        )


def undecided(column: str, text: str, row: int, doubt: str) -> TableRefused:
    remedy = f"add --income {shown(text)} or --not-income {shown(text)}"
    return bad_cell(column, text, row, f"{doubt}: {remedy}")


def entries(
    rows: Rows, keys: list[str], form: Format, verdicts: Mapping[str, bool]
) -> Iterator[Entry]:
    """Classify all rows except totals and remarks. Raises TableRefused. `verdicts` has the user's
    choices: it maps a lower-case cell text to whether rows with that text are income."""
    unread = rows.other_columns()
    for row, values in rows:
        cells = dict(zip(keys, map(plain_text, values), strict=True))
        short = [plain_text(text) for text in rows.fields if len(text) <= _WORD_CHARS]
        label = next((text for text in short if _TOTAL.fullmatch(words(text))), None)
        missing = [key for key in ("date", "amount", "reference") if not cells[key]]
        if (
            is_total(cells["reference"])
            or is_total(cells["date"])
            or label == cells["date"]
            or (missing and (label or rows.is_summary() or _is_heading(cells)))
        ):
            rows.left_out["Totals and remarks"] += 1
            continue
        is_dollars = not (DOLLAR.sub("", cells["currency"]) or _OTHER_CURRENCY.search(values[1]))
        is_negative = bool(_NEGATIVE.fullmatch(DOLLAR.sub("", cells["amount"]).strip()))
        kind, reason = _kind(cells, short, form, verdicts)
        if kind is Kind.INCOME and is_negative:
            kind, reason = (
                Kind.ADJUSTMENT,
                "negative rows" if form is ANY_TABLE else "payments made",
            )
        if kind is Kind.UNKNOWN and form is not ANY_TABLE:
            raise undecided("kind", cells["kind"], row, f"is unknown in {form.name}")
        if kind is Kind.UNKNOWN and is_negative:
            kind = Kind.OTHER
        if kind in (Kind.INCOME, Kind.UNKNOWN):
            _require_income(cells, missing, row)
            others = {name: plain_text(rows.fields[index]) for index, name in unread.items()}
            _check_unread(others, form is ANY_TABLE, "currency" in rows, verdicts, row)
        for key in ("amount", "paid", "open", "refunded", "disputed", "fee", "tax"):
            text = DOLLAR.sub("", cells[key]).strip()
            cells[key] = (found[1] or found[2]) if (found := _NEGATIVE.fullmatch(text)) else text
        yield Entry(row, cells, kind, reason, is_negative, is_dollars, label)


def _is_heading(cells: Mapping[str, str]) -> bool:
    """Whether a row is the heading of a group of rows: it has no amount, reference or date."""
    return not (cells["amount"] or cells["reference"]) and not cells["date"][:4].isdigit()


def _kind(
    cells: Mapping[str, str], short: list[str], form: Format, verdicts: Mapping[str, bool]
) -> tuple[Kind, str]:
    """Classify a row. Return its kind and, if it is not income, the reason."""
    for text in short:
        if verdicts.get(text.casefold()) is False or _BALANCE.fullmatch(words(text)):
            return Kind.OTHER, f"rows with {shown(text)}"
    kind, reason = Kind.INCOME, ""
    for key, table in (("kind", form), ("direction", ANY_TABLE)):
        if kind is Kind.INCOME and cells[key] and not verdicts.get(cells[key].casefold()):
            kind, reason = table.kind_of(cells[key]), f"{key} {shown(cells[key])}"
    status = cells["status"]
    is_paid = (
        not status or verdicts.get(status.casefold()) or re.fullmatch(form.paid, words(status))
    )
    # A refund is deducted even while it is pending.
    is_ordered = kind in (Kind.ADJUSTMENT, Kind.OUTGOING) and words(status) == "pending"
    if not (is_paid or is_ordered or kind is Kind.OTHER):
        return Kind.OTHER, f"status {shown(status)}"
    return kind, reason


def _require_income(cells: Mapping[str, str], missing: list[str], row: int) -> None:
    if missing:
        remedy = f"fill it in, or name another column with --layout {missing[0]}=NAME"
        raise TableRefused(f"the row has no {missing[0]}: {remedy}", row=row)
    if DOLLAR.sub("", cells["currency"]):
        rule = "is not US dollars: --layout only=COLUMN=USD leaves other currencies out"
        raise bad_cell("currency", cells["currency"], row, rule, "USD")
    require_dollars(cells["amount"], "the amount", row)


def _check_unread(
    cells: Mapping[str, str],
    is_unknown_format: bool,
    has_currency: bool,
    verdicts: Mapping[str, bool],
    row: int,
) -> None:
    """Check an income row's cells in the columns that are not imported. Refuse the row if such a
    cell suggests that the amount is unpaid or in another currency."""
    for name, text in cells.items():
        if not text or len(text) > _WORD_CHARS or verdicts.get(text.casefold()):
            continue
        column, said = words(name), words(text)
        is_foreign = not has_currency and _OTHER_CURRENCY.fullmatch(text)
        if is_foreign and not re.search("original|presentment|customer|local|name", column):
            raise undecided(f"column {shown(name)}:", text, row, "may be the amount’s currency")
        is_unpaid = re.fullmatch(f"{UNPAID}|{DEBIT}", said) and not re.search(
            "card|method|funding|delivery|fulfil|shipping|email", column
        )
        is_denied = column in ("paid", "captured", "livemode") and said in ("false", "no", "n")
        if is_unknown_format and (is_unpaid or is_denied):
            raise undecided(f"column {shown(name)}:", text, row, "may mean that this is no income")
