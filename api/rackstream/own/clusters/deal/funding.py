"""Works out how shares and loans pay for a cluster's hardware.

Loans pay for as much as their terms allow, and shares for the rest. Every outlook of a planned
cluster, every warning about missing money, and the deals on a local chain use this one rule.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Final, NamedTuple

from rackstream.chain.views import ClusterSpec
from rackstream.domain.formatting import UNIT, counted, dollars, limit_dollars
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS, DebtService
from rackstream.domain.revenue.financing_limits import MAX_LTV_BPS
from rackstream.domain.revenue.outlook.assumptions import Debt
from rackstream.domain.revenue.repayment_tables import REPAYMENTS
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS
from rackstream.kit.units import PERCENT
from rackstream.own.clusters.deal.unusual_terms import CostCaps
from rackstream.own.clusters.offering_terms import LoanLimits, SaleSize
from rackstream.own.clusters.terms import SHORTEST_TERM

LENDING_RULE: Final = f"the contracts lend at most {MAX_LTV_BPS // 100} % of the GPUs’ book value"

_NEGLIGIBLE_BPS: Final = 10
"""A share price in whole cents can leave this part of the hardware's price unpaid."""

_ROUNDING_BPS: Final = 100
"""Rounding up to a whole share may replace this part of the hardware's price in loans."""


def lendable_part(life_seconds: int, test_epochs: int) -> Fraction:
    """Return the part of the hardware's price that the contracts lend. The hardware depreciates
    during its acceptance test, which counts as at least a day, and a day's dispute window."""
    age_seconds = max(test_epochs * EPOCH_SECONDS, DAY_SECONDS) + DAY_SECONDS
    return Fraction(MAX_LTV_BPS, BPS) * Fraction(max(life_seconds - age_seconds, 0), life_seconds)


class PlannedLoan(NamedTuple):
    """A loan that is not drawn yet. `repayment` is a key of REPAYMENTS."""

    principal_usd6: int
    rate_bps: int
    periods: int
    repayment: str

    @classmethod
    def within(cls, limits: LoanLimits, principal_usd6: int, life_seconds: int) -> PlannedLoan:
        """Plan a loan at its highest rate and shortest term. If the limits allow repayment in one
        sum, it is due at the end of the hardware's life."""
        periods = limits.shortest_term
        if periods > 1:
            return cls(principal_usd6, limits.rate_bps, periods, limits.repayment)
        periods = max(min(SHORTEST_TERM.limits[1], life_seconds // PERIOD_SECONDS), 1)
        return cls(principal_usd6, limits.rate_bps, periods, "end")

    def debt(self, now: int = 0) -> Debt:
        table = REPAYMENTS[self.repayment](self.rate_bps, self.periods)
        return Debt(
            DebtService(self.principal_usd6, self.rate_bps, now, table), self.principal_usd6
        )

    @property
    def schedule(self) -> str:
        """Say how the loan is repaid, as in "in 36 equal payments"."""
        if self.repayment == "end":
            return f"in one sum, after {counted(self.periods, 'month')} of interest"
        if self.repayment == "equal":
            return f"in {counted(self.periods, 'equal part')} of the principal, plus interest"
        return f"in {counted(self.periods, 'equal payment')}"

    def __str__(self) -> str:
        return f"{limit_dollars(self.principal_usd6)} at {PERCENT.show(self.rate_bps)}"


@dataclass(frozen=True, kw_only=True)
class Funding:
    """The whole shares and the loans that buy the hardware. `missing_usd6` is the part of its price
    that they leave unpaid. `loans` has one entry for each loan that the terms allow, by rank."""

    price_usd6: int
    shares: int
    loans: Sequence[PlannedLoan]
    missing_usd6: int

    @property
    def drawn(self) -> list[PlannedLoan]:
        return [loan for loan in self.loans if loan.principal_usd6]

    @property
    def debt_usd6(self) -> int:
        return sum(loan.principal_usd6 for loan in self.loans)


@dataclass(frozen=True, kw_only=True)
class FundingTerms:
    """The terms of an offering that decide what a share earns. `loans` are ordered by rank. In a
    token issue, the GPUs' owner has paid for the hardware, and a share counts at its book value."""

    spec: ClusterSpec
    size: SaleSize
    loans: Sequence[LoanLimits]
    test_epochs: int
    caps: CostCaps
    is_token_issue: bool = False

    @property
    def lendable_usd6(self) -> int:
        """The most that the contracts lend, in whole dollars."""
        part = lendable_part(self.spec.depreciation_life_seconds, self.test_epochs)
        return self.spec.price_paid_usd6 * part // UNIT * UNIT

    def as_written(self) -> Funding:
        """Borrow all that the terms allow, even more than the contracts lend. If that leaves
        hardware unpaid, sell more shares than the hard cap, or holders would get it for free."""
        price_usd6 = self.spec.price_paid_usd6
        funding = self._funding(price_usd6)
        if not funding.missing_usd6:
            return funding
        shares = funding.shares - (-funding.missing_usd6 // funding.price_usd6)
        return self.selling(shares, shares)._funding(price_usd6)

    def on_chain(self) -> Funding:
        return self._funding(self.lendable_usd6)

    def selling(self, min_shares: int, max_shares: int) -> FundingTerms:
        return replace(self, size=self.size._replace(soft_cap=min_shares, hard_cap=max_shares))

    def _funding(self, max_debt_usd6: int) -> Funding:
        price_usd6, soft_cap, hard_cap = self.size
        allowed = [0 if loan.is_spare else loan.principal_usd6 for loan in self.loans]
        room_usd6 = min(sum(allowed), max_debt_usd6)
        equity_usd6 = self.spec.price_paid_usd6 - room_usd6
        if self.is_token_issue:
            loans = self._loans(allowed, room_usd6)
            book_usd6 = equity_usd6 // hard_cap
            return Funding(price_usd6=book_usd6, shares=hard_cap, loans=loans, missing_usd6=0)
        shares = min(max(-(-equity_usd6 // price_usd6), soft_cap), hard_cap)
        gap_usd6 = max(self.spec.price_paid_usd6 - shares * price_usd6, 0)
        loans = self._loans(allowed, min(gap_usd6, room_usd6))
        gap_usd6 -= min(gap_usd6, room_usd6)
        if gap_usd6 * BPS < self.spec.price_paid_usd6 * _NEGLIGIBLE_BPS:
            gap_usd6 = 0
        return Funding(price_usd6=price_usd6, shares=shares, loans=loans, missing_usd6=gap_usd6)

    def _loans(self, allowed: Sequence[int], debt_usd6: int) -> list[PlannedLoan]:
        """Borrow `debt_usd6`, from the most senior loan first."""
        loans = []
        for limits, allowed_usd6 in zip(self.loans, allowed, strict=True):
            lent_usd6 = min(allowed_usd6, debt_usd6)
            debt_usd6 -= lent_usd6
            loans.append(PlannedLoan.within(limits, lent_usd6, self.spec.depreciation_life_seconds))
        return loans

    def shortfall(self) -> str | None:
        """Say how much of the hardware's price no offering of these terms can raise, if any."""
        funding = self.on_chain()
        if not funding.missing_usd6:
            return None
        text = (
            f"{dollars(funding.missing_usd6)} of the hardware’s price is missing after the sale of"
            f" {counted(funding.shares, 'share')}"
        )
        if funding.debt_usd6 < self._funding(self.spec.price_paid_usd6).debt_usd6:
            lendable = limit_dollars(self.lendable_usd6)
            return f"{text}: {LENDING_RULE}, which is {lendable} after their test"
        return f"{text} and all loans" if self.loans else text

    def unused_credit(self, funding: Funding) -> str | None:
        """Say if shares pay for hardware that the loans could pay for, and how to change that."""
        allowed_usd6 = sum(loan.principal_usd6 for loan in self.loans if not loan.is_spare)
        unused_usd6 = allowed_usd6 - funding.debt_usd6
        unused_bps = unused_usd6 * BPS // max(self.spec.price_paid_usd6, 1)
        is_rounding = unused_usd6 < funding.price_usd6 and unused_bps < _ROUNDING_BPS
        if funding.missing_usd6 or unused_bps < _NEGLIGIBLE_BPS or is_rounding:
            return None
        text = (
            f"{limit_dollars(unused_usd6)} of the loans is not borrowed, because"
            f" {limit_dollars(funding.shares * funding.price_usd6)} comes from shares"
        )
        most = self.selling(1, self.size.hard_cap).on_chain()
        if most.debt_usd6 <= funding.debt_usd6:
            return f"{text}, and {LENDING_RULE}" if allowed_usd6 > self.lendable_usd6 else text
        remedy = "lower softCap to" if self.size.soft_cap > most.shares else "sell only"
        return (
            f"{text}. To borrow {limit_dollars(most.debt_usd6)} in all, {remedy}"
            f" {counted(most.shares, 'share')}"
        )

    def warnings(self) -> list[str]:
        """Tell the issuer if the hardware cannot be paid for, or only if enough shares are sold."""
        if shortfall := self.shortfall():
            return [f"{shortfall}. Raise hardCap, or the supplier cannot be paid in full"]
        soft_cap = self.size.soft_cap
        missing_usd6 = self.selling(soft_cap, soft_cap).on_chain().missing_usd6
        if not missing_usd6:
            return []
        price_usd6 = self.spec.price_paid_usd6
        return [
            f"softCap and all loans bring {dollars(price_usd6 - missing_usd6)}, but the hardware"
            f" costs {dollars(price_usd6)}"
        ]
