"""Finds a table's running balance, which shows independently what each row added."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.own.income.statements.entries import Entry

_MIN_ROWS: Final = 3
"""A column of any name is a balance if it moves by the amounts of this many rows."""


@dataclass(frozen=True)
class Balance:
    """A column with a running balance.

    Attributes:
        changes: The balance's change at each row that has a balance before it.
        explained: The changes that equal their row's amount, up or down.
    """

    name: str
    changes: Mapping[int, int]
    explained: Mapping[int, int]

    @property
    def is_running(self) -> bool:
        return 2 * len(self.explained) > len(self.changes)


def find_balance(
    found: Sequence[Entry],
    amounts: Mapping[int, int],
    numbers: Mapping[str, Mapping[int, int]],
    named: str | None,
) -> Balance | None:
    """Find the balance among the columns `numbers`: the one `named` so, or one that behaves so.
    The rows may be listed oldest or newest first."""
    signed = {entry.row: entry.sign * amounts.get(entry.row, 0) for entry in found}

    def fit(balance: Balance) -> tuple[int, int]:
        same_way = sum(change == signed[row] for row, change in balance.explained.items())
        return len(balance.explained), same_way

    readings = (
        _read(name, sorted(values.items(), reverse=is_newest_first), amounts)
        for name, values in numbers.items()
        # Only zeros: these are the open amounts of paid invoices.
        if any(values.values())
        for is_newest_first in (False, True)
    )
    plausible = (
        balance
        for balance in readings
        if balance.name == named or (balance.is_running and len(balance.explained) >= _MIN_ROWS)
    )
    return max(plausible, key=fit, default=None)


def _read(name: str, values: Sequence[tuple[int, int]], amounts: Mapping[int, int]) -> Balance:
    changes = {}
    before = None
    for row, value in values:
        if before is not None or value == amounts.get(row):
            changes[row] = value - (before or 0)
        before = value
    explained = {row: usd6 for row, usd6 in changes.items() if 0 < abs(usd6) == amounts.get(row)}
    return Balance(name, changes, explained)
