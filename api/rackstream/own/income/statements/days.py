"""Matches a day's rows that have no reference with the payments for that day.

Such a row is known by its amount, so it looks new when it grows. For each day:

1. A row is paid if a payment and its top-ups add up to the row's amount.
2. The payments that are left have vanished from the file. If each remaining row fits into one of
   them, the file may be older than the one that was paid.
3. Otherwise a vanished payment belongs to the next larger row, which has grown.
4. All other rows are new.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from operator import attrgetter
from typing import Final

from rackstream.domain.revenue.outside_income import line_id
from rackstream.own.income.statements.lines import Line, Paid, stand_in

_MAX_GAPS: Final = 4
"""A day's equal rows are numbered. A number has no payment if the user has left its row out."""

_amount: Final = attrgetter("usd6")


@dataclass
class DayMatch:
    """The result of `match_days`.

    Attributes:
        ids: The `line_id` under which a line was paid, or must be paid.
        grown: The lines that have probably grown, each with its payment.
        vanished: By day, the smallest payment without a reference that no line accounts for.
    """

    ids: dict[Line, bytes] = field(default_factory=dict)
    grown: dict[Line, Paid] = field(default_factory=dict)
    vanished: dict[int, Paid] = field(default_factory=dict)


def match_days(
    lines: Sequence[Line],
    payments: Mapping[bytes, Paid],
    *,
    explained: Collection[bytes],
    skipped: Collection[tuple[int, int]],
    new: Collection[str],
) -> DayMatch:
    """Match lines with payments.

    For example, $10, $20, $30 and $40 were paid for a day. The file now has rows of $10, $20, $30
    and $45, and the user's filter leaves out the third:

    - $10 has the id of its line, which settles both.
    - $20 is `explained`: the caller has matched it with a row under another reference.
    - $30 is `skipped`: its day and amount are those of a row that is left out.
    - $40 remains, so it has grown to $45. If `new` names that row, it is paid in full instead.
    """
    settled = set(explained)
    open_lines: defaultdict[int, list[Line]] = defaultdict(list)
    for line in lines:
        own = payments.get(line.id)
        if own and not _may_be_for_another_row(own, line):
            settled.add(line.id)
        else:
            open_lines[line.days[-1]].append(line)
    open_payments: defaultdict[int, dict[bytes, Paid]] = defaultdict(dict)
    for key, paid in payments.items():
        if paid.days and key not in settled and (paid.days[-1], paid.usd6) not in skipped:
            open_payments[paid.days[-1]][key] = paid
    result = DayMatch()
    used_ids = {*payments, *(line.id for line in lines)}
    for day, own_lines in open_lines.items():
        unnamed = [line for line in own_lines if not line.has_reference]
        _Day(day, unnamed, open_payments[day], result).match(payments, used_ids, new)
    return result


def _may_be_for_another_row(paid: Paid, line: Line) -> bool:
    """Whether the payment with a line's id may belong to another row. A row of $40 that was topped
    up to $45 keeps the id for $40. A later row of $40 has that id too, but is unpaid."""
    was_topped_up = bool(paid.days and paid.top_ups_usd6)
    return not line.has_reference and was_topped_up and paid.usd6 != line.usd6


class _Day:
    """The lines and payments of one day that are not matched yet."""

    def __init__(
        self, day: int, lines: Sequence[Line], payments: dict[bytes, Paid], result: DayMatch
    ) -> None:
        self._day = day
        self._lines = sorted(lines, key=_amount)
        self._payments = payments
        self._result = result

    def match(
        self, paid_ids: Collection[bytes], used_ids: set[bytes], new: Collection[str]
    ) -> None:
        unnamed = self._unnamed_payments(paid_ids)
        # A stand-in has the amount before fees, and the chain does not. So if the file deducts
        # any, every payment may be one without a reference.
        if not any(line.deducted_usd6 for line in self._lines):
            self._payments = {key: p for key, p in self._payments.items() if key in unnamed}
        has_top_ups = any(paid.top_ups_usd6 for paid in self._payments.values())
        self._match_equal(unnamed, new)
        rest = [line for line in self._unmatched() if line.reference not in new]
        if not self._could_be_older(rest):
            self._match_grown(rest)
        elif has_top_ups:
            for line, key in zip(reversed(rest), self._largest_first(), strict=False):
                self._assign(line, key)
        for line in self._unmatched():
            if line.id in self._payments and line.reference not in new:
                self._assign(line, line.id)
            elif line.id in paid_ids:
                ids = self._stand_ins(line.usd6 + line.deducted_usd6)
                unused = next(key for key in ids if key not in used_ids)
                used_ids.add(unused)
                self._result.ids[line] = unused
        if self._payments:
            self._result.vanished[self._day] = min(self._payments.values(), key=_amount)

    def _stand_ins(self, usd6: int) -> Iterator[bytes]:
        return (line_id(stand_in(self._day, usd6, number)) for number in count(1))

    def _unnamed_payments(self, paid_ids: Collection[bytes]) -> set[bytes]:
        """Find the payments whose hash is that of a stand-in."""
        if not self._payments:
            return set()
        amounts = {paid.first_usd6 for paid in self._payments.values()}
        amounts |= {line.usd6 + line.deducted_usd6 for line in self._lines}
        found = set()
        for usd6 in amounts:
            gaps = 0
            for key in self._stand_ins(usd6):
                if key in paid_ids:
                    found.add(key)
                elif (gaps := gaps + 1) > _MAX_GAPS:
                    break
        return found

    def _match_equal(self, unnamed: Collection[bytes], new: Collection[str]) -> None:
        plain: defaultdict[int, list[bytes]] = defaultdict(list)
        topped_up: defaultdict[int, list[bytes]] = defaultdict(list)
        for key, paid in self._payments.items():
            if paid.top_ups_usd6:
                topped_up[paid.usd6].append(key)
            elif key in unnamed:
                plain[paid.usd6].append(key)
        for line in self._lines:
            if plain[line.usd6]:
                self._assign(line, plain[line.usd6].pop())
            elif topped_up[line.usd6] and line.reference not in new:
                self._assign(line, topped_up[line.usd6].pop())

    def _could_be_older(self, lines: Sequence[Line]) -> bool:
        pairs = zip(reversed(lines), self._largest_first(), strict=False)
        fits = all(line.usd6 <= self._payments[key].usd6 for line, key in pairs)
        return fits and len(lines) <= len(self._payments)

    def _match_grown(self, lines: list[Line]) -> None:
        """The largest payments choose first, which leaves the least to pay."""
        amounts = set(map(_amount, lines))
        for key in self._largest_first():
            paid = self._payments[key]
            position = bisect_right(lines, paid.usd6, key=_amount)
            # An equal line under another reference stops the import later.
            if position < len(lines) and paid.usd6 not in amounts:
                line = lines.pop(position)
                if key != line.id:
                    self._result.grown[line] = paid
                self._assign(line, key)

    def _unmatched(self) -> list[Line]:
        return [line for line in self._lines if line not in self._result.ids]

    def _largest_first(self) -> list[bytes]:
        return sorted(self._payments, key=lambda key: -self._payments[key].usd6)

    def _assign(self, line: Line, key: bytes) -> None:
        self._result.ids[line] = key
        del self._payments[key]
