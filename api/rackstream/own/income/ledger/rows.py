"""Finds the ledger's entries for each line of a statement. A line's text never identifies it."""

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from rackstream.domain.revenue.outside_income import row_id, row_ids
from rackstream.own.income.ledger.entries import CLEARING_DAYS, Entry, Ledger, share_days
from rackstream.own.income.statements.lines import Line, dated


class Row(NamedTuple):
    """A line, the id under which it is booked, and its entries. `namesake` is an entry that has
    its reference, but is for other days."""

    line: Line
    id: bytes
    past: Sequence[Entry]
    namesake: Entry | None = None

    @property
    def booked_usd6(self) -> int:
        return sum(entry.usd6 for entry in self.past)


def find_rows(lines: Sequence[Line], source: bytes, ledger: Ledger) -> list[Row]:
    last_days = {entry.days[-1] for entry in ledger.entries if entry.days}
    return [_row(line, source, ledger, last_days) for line in lines]


def _row(line: Line, source: bytes, ledger: Ledger, last_days: set[int]) -> Row:
    own_id = row_id(line.reference.casefold())
    named = ledger.of_rows(row_ids(line.reference))
    if not line.has_reference:
        return Row(line, own_id, [entry for entry in named if entry.source in (source, None)])
    past = [entry for entry in named if _is_for(entry, line)]
    if named and not any(entry.days == line.days for entry in past):
        # A text such as "Rent" gets a date from its second use on.
        for day in last_days.intersection([*line.days, line.day]):
            past += ledger.of_rows(row_ids(dated(line.reference, day)))
    if named and not past:
        return Row(line, row_id(dated(line.reference, line.days[-1]).casefold()), [], named[-1])
    own_id = past[-1].row if past else own_id
    parts = ledger.of_rows(row for part in line.parts for row in row_ids(part))
    return Row(line, own_id, past + parts)


def _is_for(entry: Entry, line: Line) -> bool:
    """Whether an entry with a line's reference is for that line, and not for an earlier month's."""
    if entry.days and (share_days(entry.days, line.days) or list(entry.days[:2]) == [line.day]):
        return True
    if entry.days and not entry.is_prepaid:
        return False
    return entry.paid_on is None or line.first_day <= entry.paid_on + CLEARING_DAYS


def net_of_credits(rows: Sequence[Row], last_old_day: int) -> set[Line]:
    """Select the lines and their credits that were paid as one net amount, by hand or by a release
    before 0.16. Such a release paid nothing for a line that was refunded in full."""
    credits = defaultdict[str, list[Line]](list)
    for line, _, past, _ in rows:
        if line.origins and not past:
            credits[line.origins[0]].append(line)
    settled: set[Line] = set()
    for row in rows:
        own = credits.get(row.line.reference, [])
        net_usd6 = max(row.line.usd6 + sum(credit.usd6 for credit in own), 0)
        is_old = not any(entry.source for entry in row.past)
        was_seen = row.past or row.line.first_day <= last_old_day
        if own and is_old and was_seen and row.booked_usd6 == net_usd6:
            settled.update([row.line, *own])
    return settled
