"""Turns the rows that change earlier income into lines: credits, and rows that are now unpaid."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from rackstream.base.tables.rows import Rows
from rackstream.domain.errors import InvalidInput
from rackstream.own.income.statements.entries import Basis, Entry
from rackstream.own.income.statements.lines import Certainty, Line, Summary, dated, stand_in
from rackstream.own.income.statements.periods import Dates, read_dates
from rackstream.own.income.statements.refunds import Refund
from rackstream.own.income.statements.row_texts import description_of, payer_in, spelled


@dataclass(frozen=True)
class LaterChanges:
    """Adds the lines that matter only if the ledger knows them to `summary.other_rows`."""

    found: Sequence[Entry]
    rows: Rows
    default_days: int
    summary: Summary

    def credits(self, refunds: Sequence[Refund]) -> list[Line]:
        """Return the likely credits and reversals. Raises InvalidInput."""
        likely = [each.entry for each in refunds if each.certainty is not Certainty.UNLIKELY]
        dates = self._readable_dates([each.entry for each in refunds])
        dates |= read_dates(likely, self.found, self.rows, self.default_days)
        credits = []
        for line in _credit_lines(refunds, dates):
            if line.certainty is Certainty.UNLIKELY:
                self.summary.other_rows.append(line)
            else:
                credits.append(line)
        for entry, usd6, _, _ in refunds:
            # A reversal has been counted as left out, unless `only=` hid it.
            moved = min(max(usd6, 0), self.summary.left_out[entry.reason.text])
            self.summary.left_out[entry.reason.text] -= moved
            self.summary.total_usd6 += max(usd6, 0) - moved
        return credits

    def note_unpaid(
        self, lines: Sequence[Line], read_refunded: Callable[[Sequence[Entry]], Mapping[int, int]]
    ) -> None:
        """Note the rows whose status says that they earn nothing. They may have been paid once."""
        earning = {line.reference for line in lines}
        unpaid = {
            spelled(entry.cells["reference"]): entry
            for entry in self.found
            if entry.reason.basis is Basis.STATUS and entry.sign > 0 and not entry.is_filtered
        }
        dates = self._readable_dates(list(unpaid.values()))
        refunded = read_refunded(list(unpaid.values()))
        for reference, entry in unpaid.items():
            if reference and reference not in earning and entry.row in dates:
                day, days = dates[entry.row]
                line = Line(reference, days, 0, date=day, refunded_usd6=refunded.get(entry.row, 0))
                self.summary.other_rows.append(line)

    def _readable_dates(self, wanted: Sequence[Entry]) -> dict[int, Dates]:
        """Rows that probably do not count cannot stop an import."""
        with_dates = [entry for entry in wanted if re.search(r"\d", entry.cells["date"])]
        with suppress(InvalidInput):
            return read_dates(with_dates, self.found, self.rows, self.default_days)
        return {}


def _credit_lines(refunds: Iterable[Refund], dates: Mapping[int, Dates]) -> list[Line]:
    """A credit often has its invoice's reference, so its own name adds a word and its day. That
    name identifies booked credits, and must never change."""
    lines: dict[str, Line] = {}
    unnamed = Counter[tuple[int, int]]()
    for entry, usd6, origins, certainty in refunds:
        if entry.row not in dates:
            continue
        day, days = dates[entry.row]
        reference = spelled(entry.cells["reference"])
        unnamed[day, usd6] += not reference
        name = dated(reference, day) if reference else stand_in(day, abs(usd6), unnamed[day, usd6])
        line = Line(
            f"{'credit' if usd6 < 0 else 'reversal'} {name}",
            days,
            usd6,
            date=day,
            has_reference=bool(reference),
            description=description_of(entry),
            payer=payer_in(entry),
            origins=origins,
            certainty=certainty,
        )
        earlier = lines.setdefault(line.reference, line)
        if earlier.certainty is Certainty.UNLIKELY:
            lines[line.reference] = line
        elif earlier is not line and certainty is not Certainty.UNLIKELY:
            both = certainty if certainty is earlier.certainty else Certainty.UNCLEAR
            lines[line.reference] = replace(earlier, usd6=earlier.usd6 + usd6, certainty=both)
    return list(lines.values())
