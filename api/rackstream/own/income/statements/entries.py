"""Classifies the rows of a table as income, refunds or other entries.

In a known export format, the format defines each row's kind. In any other table, a row counts
unless its kind or status says otherwise, and `reconciliation.py` then asks about every other value.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cache, partial
from typing import Final, NamedTuple

from rackstream.base.tables.header import bad_cell, require_decoded, shown
from rackstream.base.tables.numbers import plain_text
from rackstream.base.tables.rows import ExcludedRow, Rows, is_total
from rackstream.domain.errors import TableRefused
from rackstream.own.income.statements.choices import Choices, Condition, passes
from rackstream.own.income.statements.currencies import DOLLAR, other_currency, require_dollars
from rackstream.own.income.statements.formats import (
    ANY_TABLE,
    CHANGES,
    DEBIT,
    NOT_ARRIVED,
    REQUIRED,
    UNPAID,
    Format,
    Kind,
    words,
)

_NEGATIVE: Final = re.compile(r"[-−(] ?([\d.].*?)\)?|([\d.,]+)-")
_TOTAL: Final = re.compile(r"((sub|grand) ?)?totals?( .*)?|(summe|gesamt)( .*)?")
_BALANCE: Final = re.compile(r"(opening|closing|beginning|ending) balance|balance \w+ forward")
_SEPARATOR: Final = re.compile(r"[,;|\t](?! )")
"""Matches a separator of cells, as in "a;b". In a sentence, a space would follow it."""

_DATE_OR_AMOUNT: Final = re.compile(r"\W*\d+[-/.,]\d")
"""Matches the start of "2027-01-31 Rent" or "$4.20"."""

_REFERENCE: Final = re.compile(r"\S*\d\S*")
"""Matches one word with a digit, such as "INV-7"."""

_NO_INCOME: Final = re.compile(rf"\b({UNPAID}|{DEBIT}|scheduled|upcoming)s?\b")
"""Matches a heading such as "pending transactions" or "withdrawals"."""

_REFUND_TEXT: Final = re.compile(
    r"refund|ckzahl|erstattung|charge ?back|disput|reversal|\breturn(ed)?\b|write off"
    "|credit (note|memo)|(service|sla) credit"
)

_CURRENCY_CODE: Final = re.compile("[A-Z]{3}|[a-z]{3}")

_WORD_CHARS: Final = 60
"""Cells with more characters than this are treated as free text."""

_KEPT_CHARS: Final = 200
_RECONCILED: Final = ("kind", "direction", "debit", "balance")
"""These columns are read, but what they say about paid rows is shown as for unread ones."""


class Basis(Enum):
    """The part of a row that shows it to be no income."""

    CELL = auto()
    STATUS = auto()
    SIGN = auto()
    OTHER = auto()


class Reason(NamedTuple):
    """Why a row is not income. `text` is for people, and `cell` is the row's deciding cell."""

    basis: Basis = Basis.OTHER
    text: str = ""
    cell: str = ""


@dataclass
class Entry:
    """A classified row of a statement. Amounts in `cells` have no sign or currency symbol.

    Attributes:
        total_label: A cell that looks like the label of a total.
        unread: The start of each cell in the columns that give no amount or date, by heading.
        conditions: The conditions whose value the row has.
        is_filtered: Whether one of the user's options leaves the row out.
        labels: The cells that lack a value which `--where` or `only=` asks for.
        kind_if_kept: The row's kind without those filters. None unless only they leave it out.
        is_unexplained_debit: Whether money goes out under a kind that says nothing about why.
    """

    row: int
    cells: dict[str, str]
    kind: Kind
    reason: Reason
    is_negative: bool
    is_dollars: bool
    total_label: str | None
    unread: dict[str, str]
    conditions: list[Condition] = field(default_factory=list)
    is_filtered: bool = False
    labels: tuple[str, ...] = ()
    kind_if_kept: Kind | None = None
    is_unexplained_debit: bool = False

    @property
    def sign(self) -> int:
        return -1 if self.is_negative or self.kind is Kind.OUTGOING else 1

    @property
    def reads_like_refund(self) -> bool:
        return any(_REFUND_TEXT.search(words(text)) for text in self.unread.values())


def without_sign(amount: str) -> tuple[str, bool]:
    """Remove an amount's sign and dollar symbol. Also return whether it was negative."""
    text = DOLLAR.sub("", amount).strip()
    found = _NEGATIVE.fullmatch(text)
    return (found[1] or found[2], True) if found else (text.removeprefix("+"), False)


def undecided(column: str, text: str, row: int, doubt: str) -> TableRefused:
    remedy = (
        f"add --income {shown(text)} to import such rows, or --not-income {shown(text)} to skip"
        " them"
    )
    return bad_cell(column, text, row, f"{doubt}: {remedy}")


def is_note(cell: str) -> bool:
    """Whether a row's only cell is a harmless heading or note. It is not if it may be a damaged
    row, or if it says that the rows below are no income."""
    text = cell.strip()
    has_cells = len(_SEPARATOR.findall(text)) > 1
    is_data = _DATE_OR_AMOUNT.match(text) or _REFERENCE.fullmatch(text)
    is_denial = _NO_INCOME.search(words(text))
    return not (has_cells or is_data or is_denial)


class Entries:
    """Classifies a table's rows. `keys` name each row's cells, of which those in `used` affect the
    result. Raises TableRefused."""

    def __init__(
        self, rows: Rows, keys: list[str], *, used: Collection[str], form: Format, choices: Choices
    ) -> None:
        self._rows = rows
        self._keys = keys
        self._has_debits = "debit" in used
        self._form = form
        self._choices = choices
        self._headings = rows.headings()
        self._read = {rows.place(key).index for key in used if key not in _RECONCILED}
        self._conditions = _by_column(choices.conditions, self._headings)
        self._names_change = cache(partial(_names_change, form))
        self.excluded: list[ExcludedRow] = []
        """The rows that `only=` has left out so far."""
        rows.excluded = self.excluded

    def __iter__(self) -> Iterator[Entry]:
        """Yield all rows, except remarks and those that `only=` leaves out."""
        rows = self._rows
        for row, values in rows:
            short = _short_cells(rows.fields)
            self._require_decoded(row, short)
            entry = self._entry(row, values, rows.fields, short)
            if _is_remark(entry, rows):
                rows.left_out["Totals and remarks"] += 1
                if not (entry.total_label or any(map(is_total, short))):
                    continue
            else:
                _classify(entry, short, self._form, self._choices.verdicts)
                if self._is_debit(values) and entry.reason.basis is Basis.SIGN:
                    entry.reason = Reason(text="debits")
                self._filter(entry, rows.fields)
            _require_understood(entry, self._form, rows)
            yield _without_signs(entry)

    def classified(self, excluded: ExcludedRow) -> Entry:
        """Classify a row that `only=` has left out. It is never refused."""
        row, values, fields, labels = excluded
        short = _short_cells(fields)
        entry = self._entry(row, values, fields, short)
        _classify(entry, short, self._form, self._choices.verdicts)
        entry.labels = labels
        self._filter(entry, fields)
        return _without_signs(entry)

    def may_be_change(self, excluded: ExcludedRow) -> bool:
        """Whether `classified` can find one of the CHANGES. This is far quicker than asking it."""
        cells = excluded.cells
        keys = self._keys
        return (
            self._is_debit(cells)
            or self._is_negative(self.cell_of(excluded, "amount"))
            or self._names_change(cells[keys.index("kind")], cells[keys.index("direction")])
        )

    def cell_of(self, excluded: ExcludedRow, key: str) -> str:
        return plain_text(excluded.cells[self._keys.index(key)])

    def _entry(
        self, row: int, values: Sequence[str], fields: Sequence[str], short: Sequence[str]
    ) -> Entry:
        cells = dict(zip(self._keys, map(plain_text, values), strict=True))
        if self._is_debit(values):
            cells["amount"] = f"-{without_sign(cells['debit'])[0]}"
        return Entry(
            row=row,
            cells=cells,
            kind=Kind.TOTAL,
            reason=Reason(),
            is_negative=self._is_negative(cells["amount"]),
            is_dollars=not (DOLLAR.sub("", cells["currency"]) or other_currency(values[1])),
            total_label=next((text for text in short if _TOTAL.fullmatch(words(text))), None),
            unread={
                name: plain_text(fields[index])[:_KEPT_CHARS]
                for index, name in self._headings.items()
                if index not in self._read
            },
        )

    def _require_decoded(self, row: int, short: Sequence[str]) -> None:
        """Check the cells that the user's options are compared with."""
        cells = [self._rows.fields[index] for index in self._conditions]
        if not all(map(str.isascii, self._choices.verdicts)):
            cells += short
        for cell in cells:
            require_decoded(cell, row)

    def _is_negative(self, amount: str) -> bool:
        return without_sign(amount)[1] != self._form.is_reversed

    def _is_debit(self, values: Sequence[str]) -> bool:
        if not self._has_debits:
            return False
        debit, amount = (plain_text(values[self._keys.index(key)]) for key in ("debit", "amount"))
        return bool(debit) and not re.search("[1-9]", amount)

    def _filter(self, entry: Entry, fields: Sequence[str]) -> None:
        """Apply the conditions of --where to a row. It has `labels` already if it fails `only=`."""
        is_dropped_by_name = False
        for index, own in self._conditions.items():
            cell = plain_text(fields[index])
            named = [condition for condition in own if condition.names(cell)]
            entry.conditions += named
            if not passes(cell, own):
                is_dropped_by_name |= bool(named)
                entry.labels += (cell,)
                entry.reason = Reason(text=f"--where on {shown(self._headings[index])}")
        if entry.labels:
            entry.kind_if_kept = None if is_dropped_by_name else entry.kind
            entry.kind = Kind.OTHER
            entry.is_filtered = True


def _short_cells(fields: Sequence[str]) -> list[str]:
    return [plain_text(text) for text in fields if len(text) <= _WORD_CHARS]


def _without_signs(entry: Entry) -> Entry:
    for key in ("amount", "paid", "open", "refunded", "disputed", "fee", "tax"):
        entry.cells[key], _ = without_sign(entry.cells[key])
    return entry


def _require_understood(entry: Entry, form: Format, rows: Rows) -> None:
    """Refuse the current row if it would be paid although its cells leave doubt."""
    cells = entry.cells
    row = entry.row
    if entry.kind is Kind.UNKNOWN and form is not ANY_TABLE:
        raise undecided(
            "kind", cells["kind"], row, f"is not a known transaction type in {form.name}"
        )
    if entry.kind in (Kind.INCOME, Kind.UNKNOWN):
        _require_income(cells, row, form, rows)


def _by_column(
    conditions: Sequence[Condition], headings: Mapping[int, str]
) -> dict[int, list[Condition]]:
    indexes = {name.casefold(): index for index, name in headings.items()}
    found: dict[int, list[Condition]] = {}
    for condition in conditions:
        if (index := indexes.get(condition.column.casefold())) is None:
            listed = shown(", ".join(headings.values()), _KEPT_CHARS)
            raise TableRefused(
                f"{condition} names no column of the file. Its columns are {listed}",
                value=condition.column,
            )
        found.setdefault(index, []).append(condition)
    return found


def _is_remark(entry: Entry, rows: Rows) -> bool:
    """Whether a row is a total, a heading or a note."""
    cells = entry.cells
    if (
        is_total(cells["reference"])
        or is_total(cells["date"])
        or entry.total_label == cells["date"]
    ):
        return True
    is_complete = all(cells[key] for key in REQUIRED if key in rows)
    return not is_complete and bool(entry.total_label or rows.is_summary() or _is_heading(cells))


def _classify(entry: Entry, short: list[str], form: Format, verdicts: Mapping[str, bool]) -> None:
    entry.kind, entry.reason = _kind(entry.cells, short, form, verdicts)
    entry.is_filtered = any(verdicts.get(text.casefold()) is False for text in short)
    if entry.is_negative and entry.kind is Kind.INCOME:
        entry.kind = Kind.ADJUSTMENT
        entry.reason = Reason(text="payments made")
        if form is ANY_TABLE:
            entry.reason = Reason(Basis.SIGN, "negative rows")
    # Banks call a returned payment "ACH_DEBIT" or "Withdrawal", like any expense.
    is_vague = entry.kind is Kind.UNKNOWN or words(entry.reason.cell) == "withdrawal"
    if entry.is_negative and is_vague and form is ANY_TABLE and not entry.is_filtered:
        entry.kind = Kind.OUTGOING if entry.reads_like_refund else Kind.OTHER
        entry.is_unexplained_debit = entry.kind is Kind.OTHER


def _is_heading(cells: Mapping[str, str]) -> bool:
    """Whether a row is the heading of a group of rows: it has no amount, reference or date."""
    return not (cells["amount"] or cells["reference"]) and not cells["date"][:4].isdigit()


def _kind(
    cells: Mapping[str, str], short: list[str], form: Format, verdicts: Mapping[str, bool]
) -> tuple[Kind, Reason]:
    """Classify a row. Return its kind and, if it is not income, the reason."""
    for text in short:
        if verdicts.get(text.casefold()) is False or _BALANCE.fullmatch(words(text)):
            return Kind.OTHER, Reason(Basis.CELL, f"rows with {shown(text)}", text)
    kind = Kind.INCOME
    reason = Reason()
    for key, table in (("kind", form), ("direction", ANY_TABLE)):
        if kind is Kind.INCOME and cells[key] and not verdicts.get(cells[key].casefold()):
            kind = table.kind_of(cells[key])
            reason = Reason(Basis.CELL, f"{key} {shown(cells[key])}", cells[key])
    status = cells["status"]
    is_unpaid = re.fullmatch(NOT_ARRIVED, words(status)) and not verdicts.get(status.casefold())
    # A refund is deducted even while it is pending.
    is_ordered = kind in CHANGES and words(status) == "pending"
    if is_unpaid and not (is_ordered or kind is Kind.OTHER):
        return Kind.OTHER, Reason(Basis.STATUS, f"status {shown(status)}", status)
    return kind, reason


def _names_change(form: Format, kind: str, direction: str) -> bool:
    """Whether `_kind` can read one of the CHANGES from these cells."""
    kinds = form.kind_of(plain_text(kind)), ANY_TABLE.kind_of(plain_text(direction))
    return any(found in CHANGES for found in kinds)


def _require_income(cells: Mapping[str, str], row: int, form: Format, rows: Rows) -> None:
    if missing := [key for key in ("date", "amount") if not cells[key]]:
        remedy = f"fill it in, or name another column with --layout {missing[0]}=NAME"
        status = cells["status"]
        if status and not re.fullmatch(form.paid, words(status)):
            condition = Condition(rows.place("status").name, status, keeps=False)
            remedy = f"if it does not count, add {condition}. Otherwise {remedy}"
        raise TableRefused(f"the row has no {missing[0]}: {remedy}", row=row)
    currency = cells["currency"]
    if DOLLAR.sub("", currency):
        name = rows.place("currency").name
        remedy = f"add {Condition(name, currency, keeps=False)}"
        if _CURRENCY_CODE.fullmatch(currency):
            remedy = rows.layout.remedy(f"only={name}={'usd' if currency.islower() else 'USD'}")
        rule = f"is not US dollars. To leave such rows out, {remedy}"
        raise bad_cell("currency", currency, row, rule, "USD")
    require_dollars(cells["amount"], "the amount", row)
