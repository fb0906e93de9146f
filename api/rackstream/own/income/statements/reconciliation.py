"""Compares a table's income with everything else that the table says, as a bookkeeper would.

If the file contradicts the sum, the import stops, and names the option that settles the matter. A
mere doubt needs `--expect`. Balances, totals, groups and transfers are found by arithmetic, so
they need no known words. A fact that raises no doubt is only a note.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Final

from rackstream.base.tables.harmless import Content, content_of, is_figure, spoken
from rackstream.base.tables.header import shown
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.questions import TableUnclear
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.unread import UnreadColumns
from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import CENT, abridged, counted, price, signed_price
from rackstream.own.income.statements.balance import Balance
from rackstream.own.income.statements.choices import Choices, Condition
from rackstream.own.income.statements.currencies import DOLLAR, require_dollar_cells
from rackstream.own.income.statements.entries import Entry
from rackstream.own.income.statements.formats import (
    APPROVALS,
    CHANGES,
    DEBIT,
    UNPAID,
    WON,
    Format,
    Kind,
    words,
)
from rackstream.own.income.statements.lines import Summary

MAX_GROUPS: Final = 8

_DATE: Final = re.compile(r"(\d{1,4}[-/.]\d\d?[-/.]\d{1,4}|\d\d?:\d\d).*|\d{10}|")
_DECIMALS: Final = re.compile(r"\d[.,]\d")
_NO_MONEY: Final = re.compile(r"\b(id|number|no|num|qty|quantity|zip|code|year|month|last4)$")
_MEASURE: Final = re.compile(
    r"\b(count|units?|hours?|hrs|h|minutes|seconds|ms|days|duration|tokens?|requests?|gpus?|kwh"
    r"|[gt]b|rate|(unit|line) ?(price|amount)|percent|pct|uptime|utili[sz]ation)"
    r"( (in|out|used|usd))?$|\bper\b"
)
"""Matches the headings of counts, rates and invoice items, whose sum says nothing about income."""

_PERIOD: Final = re.compile(r"\b(period|start|begin|end|until|through|\w+ (from|to))\b")
"""Matches the heading of dates that may say which days a row pays for."""

_MONEY: Final = re.compile(r"amount|total|gross|brutto|net|cost|spend|discount|usd")
_ACCOUNT: Final = (
    "(sav|svgs?|savings?|chk|chkg|checking|chequing|money market|mma|brokerage|sweep|tagesgeld"
    r"|sparkonto)(?! (bank|(and )?loan))(x*\d+)?"
)
_TRANSFER: Final = "(transfer|xfer|trf|tfr|trnsfr|transf)"
_OWN_MONEY: Final = re.compile(
    rf"\b((from|frm|fr) (\w+ ){{0,3}}{_ACCOUNT}"
    r"|(from|frm|fr) (\w+ ){0,2}(acct|account|a c|ending in|x+\d+|pot|vault)"
    rf"|{_TRANSFER} (from|frm|fr) (my|your|our|own|personal|owner|share|dda|cd|reserve|\d{{4,}})"
    rf"|(internal|account|own|online|online banking|internet|mobile|book) {_TRANSFER}"
    r"|between (\w+ ){0,3}accounts|own account|overdraft (protection|transfer)"
    r"|(owner|member|shareholder|director)( ?s)? (deposit|contribution|loan|investment)"
    r"|capital (contribution|injection)|tax refund|cash ?back|loan (proceeds|disbursement|advance)"
    r"|interest (payment|paid|earned|credit)|interest$|umbuchung|(konto)?bertrag|privateinlage)\b"
)
"""Matches banks' usual words for incoming money that no customer has paid."""

_OWN_ACCOUNT: Final = re.compile(rf"(?<!to )\b{_ACCOUNT}\b")
"""In a column that says who has paid, such a word is enough."""

_WHO_PAID: Final = re.compile(
    r"description|memo|details|narrative|payer|sender|counterparty|^(from|name|text)$"
)
_PAYER: Final = re.compile("(from|sender|payer|source)( name| address)?")
_PAYEE: Final = re.compile("(to|recipient|payee|target)( name| address)?")
_WHOLE: Final = re.compile("gross|(sub ?)?total|(orig(inal)? )?amount")
_NET: Final = re.compile(r"(amount |total )?(net(to)?|payout)( ?(amount|total|payout|betrag|usd))*")
_DEDUCTION: Final = re.compile(
    r"\b(refunds?|fees?|commission|tax|vat|gst|debit|unpaid|amount (due|remaining)|balance)\b"
)


@dataclass(kw_only=True)
class Reconciliation:
    """The figures of one table, by row. `check` adds notes and warnings to `summary`.

    Attributes:
        found: All rows, including totals.
        amounts: Each row's amount, without its sign.
        paid: What each row adds to the income, if anything.
        numbers: The unread columns that hold only numbers.
    """

    found: Sequence[Entry]
    amounts: Mapping[int, int]
    paid: Mapping[int, int]
    numbers: Mapping[str, Mapping[int, int]]
    balance: Balance | None
    rows: Rows
    form: Format
    choices: Choices
    summary: Summary

    def check(self) -> None:
        """Raise TableRefused if the file contradicts the sum, or else if it leaves a question."""
        if not self.paid:
            return
        self._require_dollars()
        if self.balance is not None:
            self._compare_balance(self.balance)
        self._compare_totals()
        self._find_transfers()
        unread = self._unread_values({name: self._judge_numbers(name) for name in self.numbers})
        if unread:
            raise unread
        self._show_groups()

    @property
    def layout(self) -> Layout:
        return self.rows.layout

    @cached_property
    def _paid_rows(self) -> list[Entry]:
        return [entry for entry in self.found if entry.row in self.paid]

    @cached_property
    def _groups(self) -> dict[str, Counter[str]]:
        """The income by value, for each unread column that holds neither dates nor money."""
        groups: dict[str, Counter[str]] = {}
        for entry in self._paid_rows:
            for name, text in entry.unread.items():
                groups.setdefault(name, Counter())[text] += self.paid[entry.row]
        for name, sums in list(groups.items()):
            is_dated = all(map(_DATE.fullmatch, sums))
            if is_dated and "" in sums and len(sums) > 1:
                # An empty "Paid on" can mean unpaid.
                groups[name] = Counter({"a date": sums.total() - sums[""], "": sums[""]})
            elif is_dated or (name in self.numbers and any(map(_DECIMALS.search, sums))):
                del groups[name]
        return groups

    @cached_property
    def _payees(self) -> set[str]:
        """Who receives the paid rows. If one of them also pays a row, that money goes out."""
        cells = (cell for entry in self._paid_rows for cell in entry.unread.items())
        return {text for name, text in cells if text and _PAYEE.fullmatch(words(name))}

    def _is_confirmed(self, name: str, text: str) -> bool:
        """Whether the user has said that rows with this cell are income."""
        return self.choices.verdicts.get(text.casefold()) or any(
            condition.keeps and condition.column.casefold() == name.casefold()
            for condition in self.choices.conditions
        )

    # -- independent sums -------------------------------------------------------------------------

    def _compare_balance(self, balance: Balance) -> None:
        column = f"the balance in column {shown(balance.name)}"
        falling = [e for e in self._paid_rows if balance.explained.get(e.row, 0) < 0]
        # In a customer's account, the balance falls with every payment.
        rising = [e for e in self._paid_rows if balance.explained.get(e.row, 0) > 0]
        if balance.is_running and falling and rising:
            raise TableRefused(
                f"{column} falls by {price(self.amounts[falling[0].row])}, so this row looks like"
                " an expense, but would be imported as income:"
                f" {self._how_to_drop(falling, rising)}. If the column is not a running balance,"
                f" {self.layout.remedy('balance=-')}",
                row=falling[0].row,
            )
        debit = self.summary.columns.get("debit")
        if balance.is_running and falling and debit and "amount" not in self.layout.columns:
            credit = self.summary.columns["amount"]
            remedy = self.layout.remedy(f"amount={debit},debit={credit}", f"amount={credit}")
            raise TableRefused(
                f"{column} falls with each credit, so credits and debits may be swapped. To say"
                f" which column is income, {remedy}"
            )
        compared = [row for row in self.paid if row in balance.changes]
        if different := [row for row in compared if balance.changes[row] != self.amounts[row]]:
            self.summary.findings.doubt(
                "balance",
                f"In {counted(len(different), 'row')}, {column} does not rise by the amount, first"
                f" in row {different[0]}. These may be no income. If the export only lacks other"
                f" rows, {self.layout.remedy(f'balance=-,ignore={balance.name}')}.",
            )
        elif compared:
            self.summary.notes.append(
                f"In {counted(len(compared), 'paid row')}, {column} rises by the amount."
            )

    def _how_to_drop(self, rows: Sequence[Entry], rising: Sequence[Entry]) -> str:
        """Suggest each condition that leaves out these rows, and none that raises the balance."""
        shared = set.intersection(*(set(entry.unread.items()) for entry in rows))
        for entry in rising:
            shared -= entry.unread.items()
        conditions = [
            str(Condition(name, text, keeps=False))
            for name, text in sorted(shared)
            if name in self._groups
        ]
        return f"add {' or '.join(conditions) or '--where COLUMN!=VALUE'}"

    def _compare_totals(self) -> None:
        """Compare each total with the rows since the last total, and with all rows above it."""
        whole: Counter[str] = Counter()
        section: Counter[str] = Counter()
        agreeing = 0
        for entry in self.found:
            usd6 = self.amounts.get(entry.row, 0)
            if entry.kind is not Kind.TOTAL:
                # A total may be net of outgoing rows, and may omit unpaid ones.
                sums = {
                    "net": entry.sign * usd6,
                    "incoming": max(entry.sign * usd6, 0),
                    "paid": usd6 if entry.row in self.paid else 0,
                }
                whole.update(sums)
                section.update(sums)
            elif entry.row in self.amounts and whole:
                if entry.sign * usd6 in (*whole.values(), *section.values()):
                    agreeing += 1
                else:
                    self._explain_total(entry, whole["net"])
                section = Counter()
        if agreeing:
            self.summary.notes.append(f"The rows agree with {counted(agreeing, 'total')}.")

    def _explain_total(self, total: Entry, rows_usd6: int) -> None:
        """Refuse the file if its last total omits or subtracts one group of paid rows."""
        stated = total.sign * self.amounts[total.row]
        amounts = map(signed_price, (stated, rows_usd6))
        fault = "the total is {}, but the rows above add up to {}".format(*amounts)
        explanations = [
            Condition(name, text, keeps=False)
            for name, sums in self._open_groups()
            for text, usd6 in sums.items()
            if rows_usd6 - stated in (usd6, 2 * usd6) and not self._is_confirmed(name, text)
        ]
        if explanations and total is self.found[-1]:
            raise TableRefused(
                f"{fault}: add {' or '.join(map(str, explanations))}, or correct the total",
                row=total.row,
            )
        self.summary.findings.doubt("total", f"In row {total.row}, {fault}.", f"row {total.row}")

    def _find_transfers(self) -> None:
        """Find money that arrives and leaves on one day, as between one's own accounts."""
        outgoing = {
            (entry.cells["date"][:10], self.amounts.get(entry.row)): entry
            for entry in self.found
            if entry.is_negative and entry.kind is Kind.ADJUSTMENT and not entry.cells["origin"]
        }
        for entry in self._paid_rows:
            other = outgoing.get((entry.cells["date"][:10], self.amounts[entry.row]))
            if other is None:
                continue
            pairs = {(text, other.unread[name]): name for name, text in entry.unread.items()}
            # Each row names the other's account.
            swapped = [
                (name, own)
                for (own, theirs), name in pairs.items()
                if own and theirs and own != theirs and (theirs, own) in pairs
            ]
            if swapped and not any(self._is_confirmed(*cell) for cell in swapped):
                reason = f"marks a transfer: row {other.row} is the other side of row {entry.row}"
                raise _contradiction(*swapped[0], reason)

    # -- unread columns ---------------------------------------------------------------------------

    def _require_dollars(self) -> None:
        unstated = [entry for entry in self._paid_rows if not entry.cells["currency"]]
        for name in unstated[0].unread if unstated else ():
            cells = {entry.row: entry.unread[name] for entry in unstated}
            has_dollars = any(DOLLAR.fullmatch(entry.unread[name]) for entry in self.found)
            require_dollar_cells(name, cells, self.rows.place("amount"), has_dollars=has_dollars)

    def _unread_values(self, numbers: Mapping[str, bool | None]) -> TableUnclear | None:
        """Ask about the values that nothing reads. `numbers` says which columns are harmless."""
        rows = self.rows
        unread = UnreadColumns(self.layout, f"{APPROVALS}|{self.form.paid}")
        declared = {name for index, name in rows.headings().items() if index in rows.declared}
        declared |= {rows.place("former").name} if "former" in rows else set()
        # `_judge_numbers` has looked at these numbers, so their heading need not be known.
        contents = {name: Content.NUMBER for name in numbers if self._is_quantity(name)}
        for entry in self._paid_rows:
            for name, text in entry.unread.items():
                if name not in declared:
                    is_harmless = self._is_harmless(entry, name, text, numbers.get(name))
                    unread.add(entry.row, name, text, is_harmless, contents.get(name))
        if "status" in rows and rows.place("status").name not in declared:
            self._judge_statuses(rows.place("status").name, unread)
        other_way = (
            "add --where COLUMN=VALUE for each value that counts, or --where 'COLUMN!=VALUE'"
        )
        if False in numbers.values():
            other_way += (
                ". To deduct a column, add fee=, tax=, refunded= or open=COLUMN to --layout"
            )
        if any(_PERIOD.search(spoken(name)) for name in self._paid_rows[0].unread):
            other_way += (
                ". If columns state the days that a row pays for, add from=COLUMN,until=COLUMN to"
                " --layout"
            )
        keep, drop = (partial(_where, keeps=keeps) for keeps in (True, False))
        return unread.refusal(other_way, keep=keep, drop=drop)

    def _judge_statuses(self, name: str, unread: UnreadColumns) -> None:
        for entry in self.found:
            text = entry.cells["status"]
            is_change = entry.kind in CHANGES and text and words(text) != "pending"
            if entry.row in self.paid or is_change:
                is_paid = re.fullmatch(self.form.paid, words(text))
                unread.add(entry.row, name, text, bool(is_paid or self._is_confirmed(name, text)))

    def _is_quantity(self, name: str) -> bool:
        is_code = content_of(name) in (Content.ID, Content.OPTIONAL_ID) or "code" in words(name)
        return not (is_code or self._is_dated(name) or content_of(name) is Content.TEXT)

    def _is_own(self, name: str) -> bool:
        """Whether the service has written this column, and not the user."""
        own = self.form.own_columns
        return bool(own and re.fullmatch(own, words(name)))

    def _is_dated(self, name: str) -> bool:
        return all(_DATE.fullmatch(entry.unread[name]) for entry in self._paid_rows)

    def _is_harmless(self, entry: Entry, name: str, text: str, by_sum: bool | None) -> bool | None:
        """Judge a cell by what only a statement knows. None leaves it to the general rule."""
        column, said = words(name), words(text)
        if self._is_confirmed(name, text):
            return True
        if column == "dispute status":
            return not text or said in WON or "disputed" in self.summary.columns
        if _OWN_MONEY.search(said) or (_WHO_PAID.search(column) and _OWN_ACCOUNT.search(said)):
            return False
        if _PAYER.fullmatch(column) and text in self._payees:
            return False
        if self._is_own(name):
            return True
        if text and _PERIOD.search(spoken(name)) and is_figure(text):
            return False
        if name in self.numbers and not self.numbers[name].get(entry.row):
            return bool(by_sum or _DEDUCTION.search(column)) or None
        # Even a description may not say just "Refund".
        return False if re.fullmatch(f"{UNPAID}|{DEBIT}", said) else by_sum

    def _judge_numbers(self, name: str) -> bool | None:
        """Say whether a column of numbers is harmless, or may be a part of the amount. None if its
        sum says nothing. Also note the sum of money."""
        values = self.numbers[name]
        is_balance = self.balance and self.balance.name == name and self.balance.is_running
        usd6 = sum(abs(values.get(row, 0)) for row in self.paid)
        if is_balance or _MEASURE.search(words(name)) or self._is_on_top(name):
            return True
        if not usd6 or self._is_dated(name) or _NO_MONEY.search(words(name)) or "%" in name:
            return None
        amount = self.summary.columns["amount"]
        is_less = usd6 + CENT * len(self.paid) < sum(self.paid.values())
        is_net = _NET.fullmatch(words(amount))
        is_chosen = is_net or "amount" in self.layout.columns
        if is_less and _NET.fullmatch(words(name)) and not is_chosen:
            raise TableRefused(
                f"column {shown(name)} adds up to only {price(usd6)}, less than column"
                f" {shown(amount)}. To say which amount you received,"
                f" {self.layout.remedy(f'amount={name}', f'amount={amount}')}"
            )
        is_settled = is_net or ("paid" in words(amount) and words(name) == "amount due")
        is_whole = _WHOLE.fullmatch(words(name)) or usd6 > sum(
            map(self.amounts.__getitem__, self.paid)
        )
        total = f"adds up to {price(usd6)} in the paid rows"
        if self._is_own(name) and _DEDUCTION.search(words(name)) and not (is_settled or is_whole):
            remedy = self.layout.remedy(*(f"{key}={name}" for key in ("fee", "tax", "refunded")))
            text = f"is not deducted, and {total}. If the amounts include it, {remedy}"
            self.summary.findings.warn("deduction", f"Column {shown(name)} {text}.", shown(name))
        elif self._is_money(name):
            self.summary.notes.append(f"Column {shown(name)} is not read, and {total}.")
        return None if is_settled or is_whole else False

    def _is_money(self, name: str) -> bool:
        if "$" in name or _MONEY.search(words(name)):
            return True
        return any(re.search(r"\$|[.,]\d\d$", entry.unread[name]) for entry in self._paid_rows)

    def _is_on_top(self, name: str) -> bool:
        """Whether another column is the amount plus this one. The amount then excludes it."""
        gross = {row: self.amounts[row] + abs(self.numbers[name].get(row, 0)) for row in self.paid}
        is_filled = gross != {row: self.amounts[row] for row in self.paid}
        return is_filled and any(gross.items() <= sums.items() for sums in self.numbers.values())

    def _open_groups(self) -> Iterator[tuple[str, Counter[str]]]:
        """Yield the columns that split the paid rows into a few groups, the fewest first."""
        for name, sums in sorted(self._groups.items(), key=lambda group: len(group[1])):
            is_settled = all(self._is_confirmed(name, text) for text in sums)
            if 1 < len(sums) <= MAX_GROUPS and not is_settled:
                yield name, sums

    def _show_groups(self) -> None:
        same = [
            f"{shown(name)} is {shown(min(sums))}"
            for name, sums in self._groups.items()
            if len(sums) == 1 and min(sums)
        ]
        if same and len(self.paid) > 1:
            self.summary.notes.append(f"In every paid row, {', '.join(abridged(same))}.")
        # Values that never repeat are descriptions. The review shows the largest lines' own.
        groups = {
            shown(name): sums
            for name, sums in self._open_groups()
            if len(sums) < len(self.paid) and not _MEASURE.search(words(name))
        }
        width = max(map(len, groups), default=0)
        table = [
            f"{name:<{width}}  "
            + ", ".join(f"{shown(text)} {price(usd6)}" for text, usd6 in sums.most_common())
            for name, sums in groups.items()
        ]
        if table:
            title = "Income by group (--where 'COLUMN!=VALUE' leaves one out):"
            self.summary.notes.append("\n  ".join([title, *abridged(table)]))


def _where(name: str, text: str, *, keeps: bool) -> str:
    return str(Condition(name, text, keeps))


def _contradiction(name: str, text: str, reason: str) -> TableRefused:
    return TableRefused(
        f"{shown(text)} in column {shown(name)} {reason}: add"
        f" {Condition(name, text, keeps=False)} to skip these rows, or --income {shown(text)} to"
        f" count them as income",
        value=text,
    )
