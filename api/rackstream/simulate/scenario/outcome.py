"""Defines the results of a scenario, month by month. Amounts are in 10⁻⁶ dollars."""

from dataclasses import dataclass

from rackstream.domain.types import BPS
from rackstream.simulate.scenario.plan import LifeEnding, LifePlan


@dataclass(frozen=True)
class MonthResult:
    """A month, as it stood after its payday.

    Attributes:
        income: Paid by customers on the payday.
        operator, reserve, holders: Their amounts on the payday. Reports can release money that was
            held in escrow for the operator. That money is subtracted from `operator`.
        lenders: The amount that each loan got on the payday.
        debts: What each loan is owed.
        coverage_bps: (rent earned − operating cost) ÷ (interest + scheduled principal), in
            1/10,000; None if no payment is due.
        operator_short, lenders_short: The amounts due but unpaid. The early repayments of a
            cash sweep do not count as due.
        is_swept: Whether a loan got money while its cash sweep was on.
        is_default: Whether a loan was in default, on the payday or the day before.
    """

    number: int
    income: int
    operator: int
    lenders: tuple[int, ...]
    reserve: int
    holders: int
    debts: tuple[int, ...]
    coverage_bps: int | None
    operator_short: int
    lenders_short: int
    is_swept: bool
    is_default: bool


@dataclass(frozen=True)
class InvestorResult:
    """An investor's payments, and its income, sale proceeds and refunds."""

    name: str
    shares: int
    paid: int
    income: int = 0
    proceeds: int = 0
    refunded: int = 0

    @property
    def received(self) -> int:
        return self.income + self.proceeds + self.refunded


@dataclass(frozen=True)
class LenderResult:
    lent: int
    received: int
    still_owed: int


@dataclass(frozen=True)
class VoteResult:
    """The result of a holders' vote. Votes are counted in whole shares."""

    month: int
    subject: str
    shares_for: int
    shares_against: int


@dataclass(frozen=True)
class Sale:
    """The price of the used GPUs, and its recipients.

    Attributes:
        prepaid_rent: Rent that customers paid for months after the sale. It is owed back to them.
    """

    month: int
    price: int
    lenders: int
    operator: int
    holders: int
    prepaid_rent: int


@dataclass(frozen=True)
class LifeOutcome:
    """A finished scenario.

    Attributes:
        months: The result of each month. In month 0 the GPUs are accepted.
        compared: The number of on-chain figures that were checked against the exact Python model.
        reports: Hours that the oracle counted.
        supplier: The money that the hardware supplier received and kept.
        dismissed_operator: The part of `operator` that went to a dismissed operator, if any.
        refinanced: The part of the senior loan that a new loan repaid.
    """

    plan: LifePlan
    ending: LifeEnding
    months: tuple[MonthResult, ...]
    investors: tuple[InvestorResult, ...]
    lenders: tuple[LenderResult, ...]
    operator: int
    reserve: int
    supplier: int
    sale: Sale | None
    compared: int
    reports: int
    seconds: float
    votes: tuple[VoteResult, ...] = ()
    dismissed_operator: int | None = None
    refinanced: int = 0
    floors: tuple[int, ...] = ()

    @property
    def income(self) -> int:
        return sum(month.income for month in self.months)

    @property
    def lowest_coverage_bps(self) -> int | None:
        return min(
            (month.coverage_bps for month in self.months if month.coverage_bps is not None),
            default=None,
        )

    def per_share(self, amount: int) -> int:
        """Divide an amount for all holders by the number of shares."""
        return amount // self.plan.shares

    @property
    def paid_back_bps(self) -> int:
        """The total that investors received, in basis points of the total that they paid."""
        paid = sum(investor.paid for investor in self.investors)
        return sum(investor.received for investor in self.investors) * BPS // paid
