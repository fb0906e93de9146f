"""Sorts a cluster's income by origin, and finds the part that a new holder can expect again.

Anybody can make a one-off payment, or pay as a related party, to dress a cluster up. Such money is
shown apart, and is deducted from the holders' part of the distributions that passed it on.
"""

from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from fractions import Fraction
from typing import Final

from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.invest.history.books import Books
from rackstream.own.income.sources import Lifetime

_PARTS: Final = ("operatorUsd6", "tranchesUsd6", "reserveUsd6", "holdersUsd6")


class Origin(StrEnum):
    """How income reached the cluster. The value is its label."""

    REQUESTS = "Requests"
    LEASES = "Rent"
    PREPAID = "Prepaid rent"
    INVOICES = "Invoices"
    EXCLUDED = "One-off or related"

    @property
    def is_self_reported(self) -> bool:
        """Whether nothing on chain shows that a customer paid it."""
        return self in (Origin.INVOICES, Origin.EXCLUDED)


def income_by_origin(lifetime: Lifetime, ledger: Ledger) -> dict[Origin, Counter[int]]:
    """Sum the payments after fees, by origin and by the epoch of their arrival."""
    one_offs = set(ledger.one_offs)
    # The ledger has a prepayment whole, and the lifetime has its releases.
    prepaid = {(paid.payer, paid.prepaid_in) for paid in one_offs if paid.prepaid_in is not None}
    sums = {origin: Counter[int]() for origin in Origin}
    for paid in lifetime.payments:
        sums[Origin.EXCLUDED][paid.epoch] += paid.net_usd6
    for paid in lifetime.unrelated:
        if paid not in one_offs and (paid.payer, paid.prepaid_in) not in prepaid:
            sums[Origin.EXCLUDED][paid.epoch] -= paid.net_usd6
            sums[_origin_of(paid)][paid.epoch] += paid.net_usd6
    return {origin: +by_epoch for origin, by_epoch in sums.items()}


def _origin_of(payment: Payment) -> Origin:
    if payment.prepaid_in is not None:
        return Origin.PREPAID
    if payment.source is Source.OUTSIDE:
        return Origin.INVOICES
    return Origin.REQUESTS if payment.source is Source.INFERENCE else Origin.LEASES


@dataclass(frozen=True)
class Payouts:
    """Running totals after each distribution: the holders' part, and what it gave one share without
    the excluded money. A single distribution can give a share less than 10⁻⁶ dollars."""

    holders_usd6: Sequence[int] = (0,)
    per_share_usd12: Sequence[int] = (0,)

    @classmethod
    def of(cls, books: Books, excluded: Mapping[int, int]) -> Payouts:
        """`excluded` has the excluded money by the epoch of its arrival."""
        arrivals = deque(sorted(excluded))
        waiting_usd6 = 0
        holders_usd6 = [0]
        per_share_usd12 = [0]
        for time, event in books.distributions:
            while arrivals and arrivals[0] <= epoch_at(time):
                waiting_usd6 += excluded[arrivals.popleft()]
            passed_usd6 = min(waiting_usd6, sum(event.fields[part] for part in _PARTS))
            waiting_usd6 -= passed_usd6
            lasting_usd6 = max(event.fields["holdersUsd6"] - passed_usd6, 0)
            supply = books.supply_at(time)
            usd12 = lasting_usd6 * UNIT * UNIT // supply if supply else 0
            holders_usd6.append(holders_usd6[-1] + event.fields["holdersUsd6"])
            per_share_usd12.append(per_share_usd12[-1] + usd12)
        return cls(holders_usd6, per_share_usd12)

    def per_share_down_usd12(self, paid_usd6: int) -> int:
        """Return what a share has earned once the holders were paid this much. The oldest
        distribution counts as paid first."""
        count = bisect_right(self.holders_usd6, paid_usd6)
        if count == len(self.holders_usd6):
            return self.per_share_usd12[-1]
        before_usd6, after_usd6 = self.holders_usd6[count - 1 : count + 1]
        before_usd12, after_usd12 = self.per_share_usd12[count - 1 : count + 1]
        streamed = Fraction(paid_usd6 - before_usd6, after_usd6 - before_usd6)
        return before_usd12 + int(streamed * (after_usd12 - before_usd12))
