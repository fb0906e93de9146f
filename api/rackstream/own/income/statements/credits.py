"""Turns the rows that change earlier income into lines of their own."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import replace

from rackstream.own.income.statements.lines import Certainty, Line, dated, stand_in
from rackstream.own.income.statements.periods import Dates
from rackstream.own.income.statements.refunds import Refund
from rackstream.own.income.statements.row_texts import description_of, payer_in, spelled


def credit_lines(refunds: Iterable[Refund], dates: Mapping[int, Dates]) -> list[Line]:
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
