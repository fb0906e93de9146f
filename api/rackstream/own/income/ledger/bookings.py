"""What an import books, and the cash that each booking moves."""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import CENT, price
from rackstream.domain.revenue.outside_income import MAX_CREDIT_USD6, Booking, pack_booking
from rackstream.own.income.ledger.answers import Question
from rackstream.own.income.statements.lines import Line


class Change(NamedTuple):
    """Changes the row with the id `row` by `usd6`, so that it agrees with `line`."""

    line: Line
    row: bytes
    usd6: int


class Transfer(NamedTuple):
    """The payment of `cash_usd6` that books a change. `reference` is that on chain."""

    change: Change
    cash_usd6: int
    reference: bytes


@dataclass
class Due:
    """The result of comparing a statement with the ledger.

    Attributes:
        paid: The number of lines that agree with the ledger.
        paid_usd6: The part of the file's income that was paid before.
        changed: A sentence for each paid line that the file now states differently.
        left_out: The income that is not booked, by reason.
        questions: While there are any, `changes` is incomplete.
    """

    changes: list[Change] = field(default_factory=list)
    paid: int = 0
    paid_usd6: int = 0
    changed: list[str] = field(default_factory=list)
    left_out: Counter[str] = field(default_factory=Counter)
    warnings: list[str] = field(default_factory=list)
    questions: list[Question] = field(default_factory=list)


def transfers(changes: Iterable[Change], source: bytes, credit_usd6: int) -> Iterator[Transfer]:
    """Deduct the open credit from the changes. Credits go first, so an interruption never overpays.

    The waterfall refuses a payment of zero. So each change moves a cent at least, and the next
    payment is that much smaller.
    """
    for change in sorted(changes, key=lambda change: change.usd6 > 0):
        min_usd6 = min(CENT, change.usd6) if change.usd6 > 0 else CENT
        cash_usd6 = max(change.usd6 - credit_usd6, min_usd6)
        added_usd6 = cash_usd6 - change.usd6
        if abs(added_usd6) > MAX_CREDIT_USD6:
            raise InvalidInput(
                f"{change.line.label} changes the credit by more than {price(MAX_CREDIT_USD6)}",
                value=abs(added_usd6),
                limit=MAX_CREDIT_USD6,
            )
        credit_usd6 += added_usd6
        booking = Booking(source, change.row, change.line.has_reference, added_usd6)
        yield Transfer(change, cash_usd6, pack_booking(booking, change.line.days))
