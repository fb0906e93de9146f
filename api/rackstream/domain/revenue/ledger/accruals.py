"""Says how far direct payments lag behind the hours that earned them, or run ahead of them.

Gateways, leases and prepayments are left out, because contracts hold their money hour by hour.
"""

from dataclasses import dataclass, replace
from fractions import Fraction
from functools import cached_property
from typing import Final, NamedTuple

from rackstream.domain.revenue.ledger.entries import Entry
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import WINDOW_HOURS
from rackstream.domain.types import DAY_HOURS

WRITE_DOWN_HOURS: Final = 30 * DAY_HOURS
"""An overdue invoice loses its value evenly over this time."""


class Uninvoiced(NamedTuple):
    """An estimate of what one customer owes for these epochs."""

    hours: range
    usd6: int


@dataclass(frozen=True)
class Accruals:
    ledger: Ledger

    @cached_property
    def uninvoiced(self) -> list[Uninvoiced]:
        """Each customer owes its latest hourly rate for the time since its last invoice. Once the
        payment is overdue, the debt stops growing, and is written down."""
        ledger = self.ledger
        now = ledger.life.stop
        unpaid = [
            due for due in ledger.unpaid if due.hours.stop < now < due.deadline + WRITE_DOWN_HOURS
        ]
        # An overdue payment would lower today's estimate at once.
        until = min((due.deadline for due in unpaid), default=now)
        on_time = replace(ledger, life=range(ledger.life.start, until)) if until < now else ledger
        rate = on_time.estimate.rate if on_time.estimate else Fraction(0)
        debts = []
        for due in unpaid:
            hours = range(due.hours.stop, min(now, due.deadline))
            change = min(ledger.work.change(on_time.basis, hours), Fraction(1))
            kept = 1 - Fraction(now - hours.stop, WRITE_DOWN_HOURS)
            if usd6 := int(min(due.rate * change, due.part * rate) * len(hours) * kept):
                debts.append(Uninvoiced(hours, usd6))
        return debts

    @property
    def written_down_usd6(self) -> int:
        """What overdue customers owe at their latest rate, beyond the estimate `uninvoiced`."""
        ledger = self.ledger
        now = ledger.life.stop
        if not ledger.overdue:
            return 0
        owed = sum(due.rate * max(now - due.hours.stop, 0) for due in ledger.unpaid)
        return max(int(owed) - sum(debt.usd6 for debt in self.uninvoiced), 0)

    @property
    def invoiced_until(self) -> int | None:
        """The epoch up to which the customer with the largest debt has paid."""
        largest = max(self.uninvoiced, key=lambda debt: debt.usd6, default=None)
        return largest.hours.start if largest else None

    def owed_usd6(self, epoch: int) -> int:
        """Add up the rent that customers owed after an epoch's payments. For a past epoch, the
        invoices that were paid later take the place of the estimate."""
        paid_later = (entry for entry in self._direct if entry.paid_in > epoch)
        debts: list[Entry | Uninvoiced] = [*paid_later, *self.uninvoiced]
        return sum(_before_down(debt, epoch) for debt in debts)

    def paid_usd6(self, epoch: int) -> int:
        return sum(entry.usd6 for entry in self._direct if entry.paid_in == epoch)

    def unearned_usd6(self, epoch: int) -> int:
        """Add up the rent that had been paid by an epoch, for stated days that came later."""
        paid = (entry for entry in self._direct if entry.paid_in <= epoch and self._has_days(entry))
        return sum(entry.usd6 - _before_down(entry, epoch) for entry in paid)

    @cached_property
    def _direct(self) -> list[Entry]:
        return [paid for paid in self.ledger.entries if not (paid.is_automatic or paid.is_prepaid)]

    def _has_days(self, entry: Entry) -> bool:
        """Whether a payment states several days. One without days that comes before any hour has
        ended gets the first month from the ledger, as a guess."""
        first = self.ledger.life.start
        is_guess = entry.paid_in <= first and entry.hours == range(first, first + WINDOW_HOURS)
        return len(entry.hours) > DAY_HOURS and not (entry.is_undated or is_guess)


def _before_down(rent: Entry | Uninvoiced, epoch: int) -> int:
    earned = range(rent.hours.start, min(rent.hours.stop, epoch))
    return rent.usd6 * len(earned) // len(rent.hours)
