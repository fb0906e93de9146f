"""Turns the rows of a table into the lines of an income statement.

1. `entries.py` classifies each row. A total row that has a date is recognised by its amount, which
   is the sum of the rows above.
2. An income row counts as the amount that the customer has paid, less tax, fees and refunds.
3. A refund or other outgoing row is deducted only from the income line that it refers to.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final

from rackstream.domain.revenue.outside_income import MAX_DAY
from rackstream.errors import InvalidInput, Malformed, TableRefused
from rackstream.features.income.statements.entries import (
    Entry,
    entries,
    require_dollars,
    undecided,
)
from rackstream.features.income.statements.formats import (
    ANY_TABLE,
    REFERENCES_OF_0_4,
    UNPAID,
    Format,
    Kind,
    words,
)
from rackstream.features.income.statements.lines import EPOCH, Line, Summary
from rackstream.formatting import counted, price
from rackstream.tables.columns import Column
from rackstream.tables.header import bad_cell, shown
from rackstream.tables.layout import Layout
from rackstream.tables.numbers import decimal_mark, is_placeholder, is_rounded, parse_amounts
from rackstream.tables.rows import Rows
from rackstream.tables.times import parse_days

_DEDUCTIONS: Final = {"refunded": "refunds", "disputed": "disputes", "fee": "fees"}
_MONEY: Final = re.compile(r"\b(refunds?|fees?|commission|tax|vat|gst|debit|unpaid|amount due)\b")
"""Matches the headings of columns that may hold a deduction, such as a fee or tax."""

_REFUND: Final = re.compile("negative|refund|ckzahl|charge|disput|credit", re.IGNORECASE)
"""Matches outgoing rows that may be refunds. Other outgoing rows are debits or general fees."""


@dataclass(frozen=True)
class Choices:
    """The user's settings for facts that a table leaves open.

    Attributes:
        days: The number of days covered by a row that states no period. They end on the row's date.
        verdicts: Maps a cell's text, in lower case, to whether rows with that text count as income.
        adds_instalments: Whether to add up rows that have the same reference.
    """

    days: int = 1
    verdicts: Mapping[str, bool] = field(default_factory=dict)
    adds_instalments: bool = False


NO_CHOICES: Final = Choices()


class TableReader:
    """Converts one table's rows into income lines. Use it only once. Raises InvalidInput."""

    def __init__(self, text: Iterable[str], form: Format, layout: Layout, choices: Choices) -> None:
        former = Column("former", tuple(REFERENCES_OF_0_4.split("|")), is_required=False)
        columns = [*form.columns, former]
        self._rows = rows = Rows(text, columns, layout)
        self._keys = [column.key for column in columns]
        self._form, self._choices = form, choices
        self._used = [key for key in self._keys if key in rows and self._is_used(key)]
        self.summary = Summary(form.name, {key: rows.place(key).name for key in self._used})
        self.summary.warnings += [form.warning] if form.warning else []
        place = rows.place("amount")
        require_dollars(" ".join([place.label, *rows.titles]), "the heading", None)
        if re.fullmatch("[A-Z]{3}", place.unit) and place.unit not in ("USD", "NET"):
            remedy = layout.remedy(place.setting("amount", "USD"))
            raise TableRefused(f"the amounts are in {place.unit}. If they are dollars, {remedy}")
        is_in_cents = "cents" in words(place.label) or (form.is_in_cents and not place.unit)
        self._divisor = 100 if is_in_cents else 1
        self.summary.notes += ["The amounts are in cents."] if is_in_cents else []

    def _is_used(self, key: str) -> bool:
        """Whether a column affects the result. A column of unpaid balances, fees or tax is ignored
        if the amount column is already net of it."""
        rows, amount = self._rows, self._rows.place("amount")
        if key not in ("paid", "open", "fee", "tax") or key in rows.layout.columns:
            return key != "former"
        if key in ("paid", "open"):
            return not re.search("paid|received", words(amount.name))
        if "amount" in rows.layout.columns or self._form is not ANY_TABLE:
            return "amount" not in rows.layout.columns
        if key == "tax":
            return amount.is_named(["total", "amount paid"])
        return not (
            amount.is_named(["net"]) or "gross" in map(words, rows.other_columns().values())
        )

    def lines(self, today: int) -> list[Line]:
        found = self._entries()
        amounts = self._amounts("amount", found)
        found = self._without_totals(found, amounts)
        self._require_known_kinds(found)
        income = [entry for entry in found if entry.kind is Kind.INCOME]
        self._require_unit(income)
        for entry in found:
            usd6 = 0 if entry.is_negative else amounts.get(entry.row, 0)
            self.summary.total_usd6 += usd6
            if entry.kind is not Kind.INCOME:
                self.summary.left_out[entry.reason] += usd6
                self._rows.left_out[f"Rows left out ({entry.reason})"] += 1
                self.summary.withdrawn[_spelled(entry.cells["reference"])] = entry.reason
        lines = self._with_refunds(self._income(income, amounts, today), found, amounts)
        self.summary.withdrawn |= {line.reference: "refunded or unpaid" for line in lines}
        lines = [line for line in lines if line.usd6]
        for line in lines:
            del self.summary.withdrawn[line.reference]
        self.summary.notes += self._rows.notes()
        return lines

    def _entries(self) -> list[Entry]:
        """Classify the rows, and record any unused columns that may contain relevant amounts."""
        rows, found, unused = self._rows, [], dict[str, None]()
        names = rows.other_columns() if self._form is ANY_TABLE else {}
        if "amount" in rows.layout.columns or not rows.place("amount").is_named(["net"]):
            keys = (key for key in ("fee", "tax") if key in rows and key not in self._used)
            names |= {rows.place(key).index: rows.place(key).name for key in keys}
        money = {index: name for index, name in names.items() if _MONEY.search(words(name))}
        self._ids = {
            index: name
            for index, name in names.items()
            if re.search(r"\b(id|number|no|num)$", words(name))
        }
        self._other_ids: dict[int, list[str]] = {}
        for entry in entries(rows, self._keys, self._form, self._choices.verdicts):
            found.append(entry)
            self._other_ids[entry.row] = [rows.fields[index][:100] for index in self._ids]
            for index, name in money.items() if entry.kind is Kind.INCOME else ():
                if re.fullmatch(r"\W*[\d.,]*[1-9][\d.,]*\W*", rows.fields[index][:30]):
                    unused[name] = None
        for name in unused:
            remedy = rows.layout.remedy(*(f"{key}={name}" for key in ("fee", "tax", "refunded")))
            self.summary.warnings.append(
                f"Column {shown(name)} is not deducted. If the amounts include it, {remedy}."
            )
        return found

    def _amounts(self, key: str, found: Sequence[Entry]) -> dict[int, int]:
        """Parse a money column into amounts by row number. Ignored rows may have invalid cells."""

        def parsed(cells: list[tuple[int, str]]) -> dict[int, int]:
            layout, marks = self._rows.layout, {decimal_mark(text) for _, text in cells}
            # A program wrote this export, so its decimal commas are not typing errors.
            if self._form is not ANY_TABLE and marks == {","}:
                layout = replace(layout, decimal_mark=",")
            amounts = parse_amounts(cells, key, self._rows.separator, layout)
            return {row: n // self._divisor for (row, _), n in zip(cells, amounts, strict=True)}

        filled = [
            e for e in found if key in self._used and e.cells[key].strip("-–") and e.is_dollars
        ]
        try:
            amounts = parsed([(e.row, e.cells[key]) for e in filled if e.kind is not Kind.OTHER])
        except Malformed as error:
            if key == "amount":
                raise
            remedy = self._rows.layout.remedy(f"{key}=-")
            raise TableRefused(f"{error.message}. To ignore the column, {remedy}") from None
        for entry in (entry for entry in filled if entry.kind is Kind.OTHER):
            with suppress(InvalidInput):
                amounts |= parsed([(entry.row, entry.cells[key])])
        return amounts

    def _without_totals(self, found: Sequence[Entry], amounts: Mapping[int, int]) -> list[Entry]:
        """Drop the total and subtotal rows. The label "Total" is not enough, because a customer may
        have that name: the amount must also equal the sum of the rows above."""
        kept: list[Entry] = []
        signed = [0]
        start = 0
        for entry in found:
            label, usd6 = entry.total_label, amounts.get(entry.row, 0)
            if (
                label
                and entry.kind is Kind.INCOME
                and label.casefold() not in self._choices.verdicts
            ):
                is_reference = label == entry.cells["reference"]
                is_sum = usd6 in (signed[-1], signed[-1] - signed[start])
                if is_sum and (is_reference or len(kept) > 1):
                    self._rows.left_out["Totals and remarks"] += 1
                    start = len(kept)
                    continue
                if is_reference:
                    doubt = "looks like a total, but is not the sum of the rows above"
                    raise undecided("reference", label, entry.row, doubt)
            kept.append(entry)
            is_out = entry.is_negative or entry.kind is Kind.OUTGOING
            signed.append(signed[-1] + (-usd6 if is_out else usd6))
        return kept

    def _require_known_kinds(self, found: Sequence[Entry]) -> None:
        """Raise TableRefused if a row's kind is unknown. There is one exception: if all incoming
        rows have the same kind, they all count as income."""
        incoming = [entry for entry in found if entry.kind in (Kind.INCOME, Kind.UNKNOWN)]
        kinds = sorted({entry.cells["kind"] for entry in incoming} - {""})
        for entry in incoming:
            if entry.kind is Kind.UNKNOWN and len(kinds) > 1:
                raise undecided("kind", entry.cells["kind"], entry.row, "may or may not be income")
            entry.kind = Kind.INCOME
        if kinds and self._form is ANY_TABLE:
            listed = ", ".join(map(shown, kinds[:10]))
            self.summary.notes.append(f"These kinds count as income: {listed}. See --not-income.")
        for entry in () if incoming else found:
            status = entry.cells["status"]
            is_decided = status.casefold() in self._choices.verdicts
            is_unpaid = re.fullmatch(f"{UNPAID}|open|sent|awaiting .*|authorised", words(status))
            if entry.reason.startswith("status") and not (is_unpaid or is_decided):
                raise undecided("status", status, entry.row, "is unknown, and no row is paid")

    def _require_unit(self, income: Sequence[Entry]) -> None:
        """Raise TableRefused if the amounts may be cents. That is likely if every row has an
        integer amount, a Unix time and the currency "usd"."""
        place = self._rows.place("amount")
        if (
            self._divisor == 1
            and not place.unit
            and income
            and all(
                entry.cells["currency"] == "usd"
                and re.fullmatch(r"\d+ \d{10}", f"{entry.cells['amount']} {entry.cells['date']}")
                for entry in income
            )
        ):
            units = (place.setting("amount", unit) for unit in ("cents", "USD"))
            raise TableRefused(f"the amounts may be cents: {self._rows.layout.remedy(*units)}")

    def _income(
        self, income: Sequence[Entry], amounts: Mapping[int, int], today: int
    ) -> list[Line]:
        """Convert the rows that are income into income lines, one line for each reference."""
        left_out, periods = self.summary.left_out, self._periods(income, today)
        parts = {key: self._amounts(key, income) for key in ("paid", "open", "tax", *_DEDUCTIONS)}
        lines: dict[str, Line] = {}
        seen: dict[tuple[str, range, int], int] = {}
        for entry in income:
            row, reference = entry.row, _reference(entry.cells["reference"], entry.row)
            usd6 = whole = amounts.get(row, 0)
            first = seen.setdefault((reference.casefold(), periods[row], whole), row)
            if first != row:
                self._require_same(first, row, reference)
                left_out["rows that repeat an earlier one"] += whole
                continue
            unpaid = whole - parts["paid"].get(row, 0) if parts["paid"] else 0
            unpaid = min(max(unpaid, parts["open"].get(row, 0)), whole)
            deductions = {
                "not paid yet": unpaid,
                "tax": -(-parts["tax"].get(row, 0) * (whole - unpaid) // (whole or 1)),
                **{reason: parts[key].get(row, 0) for key, reason in _DEDUCTIONS.items()},
            }
            for reason, part in deductions.items():
                left_out[reason] += min(part, usd6)
                usd6 -= min(part, usd6)
            aliases = tuple(_spelled(entry.cells[key]) for key in ("former", "source"))
            line = Line(reference, periods[row], usd6, aliases=tuple(filter(None, aliases)))
            lines[reference] = (
                self._joined(lines[reference], line, row) if reference in lines else line
            )
        return list(lines.values())

    def _require_same(self, first: int, row: int, reference: str) -> None:
        ids = zip(self._ids.values(), self._other_ids[first], self._other_ids[row], strict=True)
        if name := next((name for name, before, now in ids if before != now), None):
            remedy = self._rows.layout.remedy(f"reference={name}")
            rule = f"is also in row {first}, which has another {shown(name)}: {remedy}"
            raise bad_cell("reference", reference, row, rule)

    def _joined(self, earlier: Line, line: Line, row: int) -> Line:
        if not self._choices.adds_instalments:
            rule = (
                "has another amount or date further up: add --instalments if the rows are parts of"
                f" one invoice, or else {self._rows.layout.remedy('reference=NAME')}"
            )
            raise bad_cell("reference", line.reference, row, rule)
        days = range(min(earlier.days[0], line.days[0]), max(earlier.days.stop, line.days.stop))
        return replace(earlier, days=days, usd6=earlier.usd6 + line.usd6)

    def _periods(self, income: Sequence[Entry], today: int) -> dict[int, range]:
        # Any date in the file can reveal the order of day and month.
        keys = ("date", "from", "until")
        dated = [(e.row, e.cells[key]) for key in keys for e in income if e.cells[key]]
        days = parse_days(dated, self._rows.separator, self._rows.layout)
        day_of = {cell: (day - EPOCH).days for cell, day in zip(dated, days, strict=True)}
        periods = {}
        for entry in income:
            row, cells = entry.row, entry.cells
            last = day_of[row, cells["until"] or cells["date"]]
            first = day_of[row, cells["from"]] if cells["from"] else last - self._choices.days + 1
            if not 0 <= first <= last < MAX_DAY:
                raise TableRefused("the period ends before it starts, or after 2148", row=row)
            periods[row] = range(first, last + 1)
        # East of Greenwich it may be tomorrow already.
        if future := [e for e in income if day_of[e.row, e.cells["date"]] > today + 1]:
            self.summary.warnings.append(
                f"The date of {counted(len(future), 'row')} is in the future, first in row"
                f" {future[0].row}: {shown(future[0].cells['date'])}."
            )
        return periods

    def _with_refunds(
        self, lines: Sequence[Line], found: Sequence[Entry], amounts: Mapping[int, int]
    ) -> list[Line]:
        """Deduct each refund from the line that it names. A reversed refund is added back."""
        taken = dict.fromkeys(lines, 0)
        named = {line.reference: line for line in lines}
        for entry in found:
            line = named.get(_spelled(entry.cells["reference"]))
            if line and entry.kind is Kind.INCOME and entry.cells["source"]:
                named.setdefault(entry.cells["source"], line)
        changes = [entry for entry in found if entry.kind in (Kind.ADJUSTMENT, Kind.OUTGOING)]
        seen = set()
        for entry in sorted(changes, key=lambda entry: not entry.is_negative):
            cells, usd6 = entry.cells, amounts.get(entry.row, 0)
            is_out = entry.is_negative or entry.kind is Kind.OUTGOING
            line = named.get(_spelled(cells["origin"] or cells["reference"]))
            if (key := (cells["reference"], cells["date"], cells["kind"], usd6)) in seen:
                continue
            seen.add(key)
            if line is not None:
                named.setdefault(_spelled(cells["reference"]), line)
                taken[line] += usd6 if is_out else -usd6
            elif is_out and usd6 and _REFUND.search(entry.reason):
                self.summary.warnings.append(
                    f"Row {entry.row} takes back {price(usd6)}, but names no line of this file. It"
                    " is not deducted. If it belongs to an unpaid line, leave that line out with"
                    " --not-income REFERENCE."
                )
        taken = {line: min(max(usd6, 0), line.usd6) for line, usd6 in taken.items()}
        self.summary.left_out["refunds"] += sum(taken.values())
        return [replace(line, usd6=line.usd6 - usd6) for line, usd6 in taken.items()]


def _reference(text: str, row: int) -> str:
    if is_rounded(text) or is_placeholder(text) or not text.isprintable():
        rule = "is rounded, missing or unreadable: save the column as text, in UTF-8"
        raise bad_cell("reference", text, row, rule)
    return _spelled(text)


def _spelled(text: str) -> str:
    """Normalise a reference that a spreadsheet may have reformatted.

    The result identifies lines that are already paid, so this function must never change.
    """
    text = re.sub(r"""^'|^="(.*)"$""", r"\1", text)
    number = re.fullmatch(r"0*(\d+)(?:[.,]0+)?", text)
    return number[1] if number else text
