"""The equity and debt that buy a cluster's hardware on a local chain."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.domain.errors import Incoherent
from rackstream.domain.formatting import UNIT, counted, percent, price
from rackstream.domain.revenue.financing_limits import MAX_LTV_BPS
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import BPS, Address
from rackstream.own.clusters.deal.funding import PlannedLoan, lendable_part
from rackstream.own.clusters.offering_terms import LoanLimits, OfferingPlan

GRACE_DAYS: Final = 60
TEST_EPOCHS: Final = 1

_MAX_YEARS: Final = 10
"""A term of up to this many months may have been meant in years."""


@dataclass(frozen=True, kw_only=True)
class DealLoan:
    """A loan from one lender. `rank` counts from 1, and includes loans that are not drawn."""

    rank: int
    lender: Address
    planned: PlannedLoan


@dataclass(frozen=True, kw_only=True)
class DealTerms:
    """`subscriptions` are in whole shares. `loans` begin with the most senior. `written` is the
    offering of a cluster file. Without one, the offering allows exactly these shares and loans.
    `unused_credit` says how much of the file's loans is not borrowed."""

    share_price_usd6: int
    subscriptions: Mapping[Address, int]
    loans: Sequence[DealLoan]
    written: OfferingPlan | None = None
    unused_credit: str | None = None

    @property
    def limits(self) -> tuple[LoanLimits, ...]:
        if self.written:
            return self.written.loans
        return tuple(LoanLimits.over(*loan.planned) for loan in self.loans)

    @property
    def shares(self) -> int:
        return sum(self.subscriptions.values())

    @property
    def equity_usd6(self) -> int:
        return self.shares * self.share_price_usd6

    @property
    def debt_usd6(self) -> int:
        return sum(loan.planned.principal_usd6 for loan in self.loans)

    @property
    def raised_usd6(self) -> int:
        return self.equity_usd6 + self.debt_usd6

    def require_lendable(self, life_seconds: int) -> None:
        """Raise Incoherent if the contracts would refuse this much debt."""
        ratio = lendable_part(life_seconds, TEST_EPOCHS)
        max_usd6 = self.equity_usd6 * ratio // (1 - ratio) // UNIT * UNIT
        if self.debt_usd6 > max_usd6:
            raise Incoherent(
                f"the loans add up to {price(self.debt_usd6)}, but debt is limited to"
                f" {MAX_LTV_BPS // 100} % of the hardware's book value. With"
                f" {price(self.equity_usd6)} of equity, borrow at most {price(max_usd6)}",
                value=self.debt_usd6,
                limit=max_usd6,
            )

    def describe(self) -> Iterator[str]:
        for holder, shares in self.subscriptions.items():
            cost = price(shares * self.share_price_usd6)
            yield f"{holder} pays {cost} for {counted(shares, 'share')}."
        for loan in self.loans:
            planned = loan.planned
            yield (
                f"Loan {loan.rank}: {loan.lender} lends {price(planned.principal_usd6)} at"
                f" {percent(planned.rate_bps, BPS)} a year. It is repaid {planned.schedule}, before"
                " the holders earn. A month has 30 days."
            )
            months = planned.periods
            if months <= _MAX_YEARS and not self.written:
                yield (
                    grave_risk(
                        f"loan {loan.rank} must be repaid within {counted(months, 'month')}."
                        f" For {counted(months, 'year')}, set months to {12 * months}."
                    )
                )
        if self.unused_credit:
            yield grave_risk(f"{self.unused_credit}.")
        if self.loans:
            yield f"A loan that is {GRACE_DAYS} days late defaults. Its lender can force a sale."
