"""The equity and debt that buy a cluster's hardware on a local chain."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

from rackstream.errors import Incoherent
from rackstream.features.clusters.offering_terms import LoanLimits
from rackstream.formatting import UNIT, counted, percent, price
from rackstream.types import BPS, DAY_SECONDS, Address

MAX_LTV_BPS: Final = 6_500
"""Mirrors `Collateral.MAX_LTV_BPS`."""

GRACE_DAYS: Final = 60

_MAX_YEARS: Final = 10
"""A term of up to this many months may have been meant in years."""


@dataclass(frozen=True, kw_only=True)
class DealLoan:
    """A loan from one lender, repaid in level payments over `periods` of 30 days."""

    lender: Address
    principal_usd6: int
    rate_bps: int
    periods: int

    @property
    def limits(self) -> LoanLimits:
        return LoanLimits.over(self.principal_usd6, self.rate_bps, self.periods)


@dataclass(frozen=True, kw_only=True)
class DealTerms:
    """`subscriptions` are in whole shares. `loans` begin with the most senior."""

    share_price_usd6: int
    subscriptions: Mapping[Address, int]
    loans: Sequence[DealLoan]

    @property
    def shares(self) -> int:
        return sum(self.subscriptions.values())

    @property
    def equity_usd6(self) -> int:
        return self.shares * self.share_price_usd6

    @property
    def debt_usd6(self) -> int:
        return sum(loan.principal_usd6 for loan in self.loans)

    @property
    def raised_usd6(self) -> int:
        return self.equity_usd6 + self.debt_usd6

    def require_lendable(self, life_seconds: int) -> None:
        """Raise Incoherent if the contracts would refuse this much debt."""
        # The hardware depreciates during its acceptance test, and a dispute window of up to a day.
        left_seconds = life_seconds - 2 * DAY_SECONDS
        ratio = Fraction(MAX_LTV_BPS, BPS) * Fraction(left_seconds, life_seconds)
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
        for rank, loan in enumerate(self.loans, start=1):
            yield (
                f"Loan {rank}: {loan.lender} lends {price(loan.principal_usd6)} at"
                f" {percent(loan.rate_bps, BPS)} a year. It is repaid in level payments over"
                f" {counted(loan.periods, 'month')} of 30 days, before the holders earn."
            )
            if loan.periods <= _MAX_YEARS:
                yield (
                    f"Warning: loan {rank} must be repaid within {counted(loan.periods, 'month')}."
                    f" For {counted(loan.periods, 'year')}, set months to {12 * loan.periods}."
                )
        if self.loans:
            yield f"A loan that is {GRACE_DAYS} days late defaults. Its lender can force a sale."
