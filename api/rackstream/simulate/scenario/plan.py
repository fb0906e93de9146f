"""The assumptions of a scenario: a cluster, its shares and loans, and its rent.

Amounts are integers of 10⁻⁶ dollars, months have 30 days as in the loans' tables.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import groupby, pairwise
from typing import Final

from rackstream.domain.errors import Incoherent, InvalidInput, Malformed, Oversized
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.debt_service import DebtService
from rackstream.domain.revenue.exact_model import LoanModel
from rackstream.domain.revenue.financing_limits import (
    MAX_LOANS,
    MAX_LTV_BPS,
    next_bid_up,
)
from rackstream.domain.revenue.prepayments import MIN_USD6 as MIN_PREPAYMENT_USD6
from rackstream.domain.revenue.repayment_tables import level_payments
from rackstream.domain.revenue.waterfall_replay import CostTerms
from rackstream.domain.types import BPS, DAY_SECONDS, YEAR_SECONDS, Epoch

MONTH_SECONDS: Final = 30 * DAY_SECONDS
PERIOD_HOURS: Final = 720

MAX_NAME: Final = 80
MAX_MONTHS: Final = 120
MAX_PREPAID_MONTHS: Final = 72
MAX_RIVALS: Final = 3


MAX_USD6: Final = 10**18
"""The most income that a cluster can have over its life, and the highest price of its GPUs."""

LIFE_SECONDS: Final = 5 * YEAR_SECONDS
TEST_DAYS: Final = 7


class NumberRefused(InvalidInput):
    """A value in a scenario is implausible, or outside the range that the contracts accept."""

    def __init__(self, field: str, value: str, minimum: str, maximum: str) -> None:
        super().__init__(
            f"{field} is {value}, but must be between {minimum} and {maximum}",
            value=value,
            limit=[minimum, maximum],
        )


class LifeEnding(StrEnum):
    RUNNING = "running"
    SOLD = "sold after default"
    NOT_DELIVERED = "not delivered"


@dataclass(frozen=True)
class LoanPlan:
    """A loan that is repaid in equal monthly payments."""

    principal_usd6: int
    rate_bps: int
    payments: int

    def lent_at(self, second: int) -> LoanModel:
        table = level_payments(self.rate_bps, self.payments)
        return LoanModel(DebtService(self.principal_usd6, self.rate_bps, second, table), second)


@dataclass(frozen=True)
class RentFrom:
    """The rent per GPU-hour from `month` on, counting from 1. A rent of 0 means idle GPUs."""

    month: int
    usd6: int


@dataclass(frozen=True)
class Outage:
    """All GPUs are down from `month` on. In `vote_month` the holders replace the operator, and
    the GPUs run again from the month after."""

    month: int
    vote_month: int


@dataclass(frozen=True)
class Refinancing:
    """A new loan that repays the most senior loan at the end of `month`."""

    month: int
    rate_bps: int
    payments: int


@dataclass(frozen=True)
class LifePlan:
    """The numbers of a scenario.

    Attributes:
        months: The scenario's length, counted from the acceptance of the GPUs.
        gpu_price_usd6: The price of one GPU, including installation.
        watts, idle_watts: The power of a rented GPU, and of an idle GPU.
        other_cost_usd6: The contracted cost of a GPU-hour, excluding energy.
        reserve_bps: The reserve's part of the income, after operator and lenders are paid. The
            reserve gets no more once it reaches `reserve_target_usd6`.
        on_order_bps: The supplier's advance, as a part of the money raised from shares.
        loans: The loans, most senior first.
        utilisation_bps: The part of the GPU-hours that is rented.
        months_in_advance: The months of rent that customers prepay at once. With 0, they pay at
            the end of each month.
        prepaid_months: The months of rent that customers deposit at once in the Prepayments
            contract. Each payday then releases one month's rent.
        coverage_bps: If a month's income after costs, divided by its loan payments, is below this
            ratio, the trustee directs all spare income to the loans. 0 turns this off.
        resale_usd6: The price per GPU that a buyer bids after a default. 0 means no buyer.
        rivals_usd6: Losing bids per GPU in the auction, lowest first.
        returned_bps: The part of the advance that the supplier returns if it fails to deliver.
            None means that the GPUs are delivered.
        refused_sale_month: The month in which sponsor and trustee propose to sell the cluster for
            nothing. The holders reject the proposal.
    """

    name: str
    months: int
    gpus: int
    gpu_price_usd6: int
    watts: int
    idle_watts: int
    pue_bps: int
    tariff_usd6: int
    other_cost_usd6: int
    reserve_bps: int
    reserve_target_usd6: int
    shares: int
    share_price_usd6: int
    on_order_bps: int
    loans: tuple[LoanPlan, ...]
    rents: tuple[RentFrom, ...]
    utilisation_bps: int = BPS
    months_in_advance: int = 0
    coverage_bps: int = 0
    resale_usd6: int = 0
    returned_bps: int | None = None
    rivals_usd6: tuple[int, ...] = ()
    outage: Outage | None = None
    refinancing: Refinancing | None = None
    refused_sale_month: int | None = None
    prepaid_months: int = 0

    def __post_init__(self) -> None:
        """Reject values that the contracts would refuse later, or that would take hours to run."""
        if len(self.name) > MAX_NAME:
            raise Oversized("characters in the name", len(self.name), MAX_NAME)
        _within("months", self.months, 1, MAX_MONTHS)
        _within("gpus.count", self.gpus, 1, 1_000_000)
        _within("gpus.price", self.gpu_price_usd6, UNIT, 10_000_000 * UNIT, UNIT)
        _within("gpus.powerWatts", self.watts, 1, 4_000)
        _within("gpus.idleWatts", self.idle_watts, 0, self.watts)
        _within("gpus.pue", self.pue_bps, BPS, 3 * BPS, BPS)
        _within("gpus.energyPerKwh", self.tariff_usd6, 0, 10 * UNIT, UNIT)
        _within("gpus.otherCostPerHour", self.other_cost_usd6, 0, 100 * UNIT, UNIT)
        _within("gpus.reservePercent", self.reserve_bps, 0, BPS, 100)
        _within("gpus.reserveTarget", self.reserve_target_usd6, 0, MAX_USD6, UNIT)
        _within("gpus.resalePrice", self.resale_usd6, 0, self.gpu_price_usd6, UNIT)
        _within("the price of all GPUs", self.price_usd6, UNIT, MAX_USD6, UNIT)
        _within("shares.count", self.shares, 1, 10**12)
        _within("shares.price", self.share_price_usd6, 1, self.price_usd6, UNIT)
        _within("shares.onOrderPercent", self.on_order_bps, 0, BPS, 100)
        if self.returned_bps is not None:
            _within("shares.returnedPercent", self.returned_bps, 0, BPS, 100)
        _within("the number of loans", len(self.loans), 0, MAX_LOANS)
        for loan in self.loans:
            _within("loans.principal", loan.principal_usd6, UNIT, 10**17, UNIT)
            _within("loans.ratePercent", loan.rate_bps, 0, BPS, 100)
            _within("loans.payments", loan.payments, 1, MAX_MONTHS)
        if not self.rents:
            raise Malformed("rent.perGpuHour", [], "a price from month 1 on")
        if self.rents[0].month != 1:
            raise Malformed("the first rent.perGpuHour.fromMonth", self.rents[0].month, "1")
        for before, rent in zip((None, *self.rents), self.rents, strict=False):
            first = before.month + 1 if before else 1
            _within("rent.perGpuHour.fromMonth", rent.month, first, MAX_MONTHS)
            _within("rent.perGpuHour.price", rent.usd6, 0, 1_000 * UNIT, UNIT)
        _within("rent.utilisationPercent", self.utilisation_bps, 0, BPS, 100)
        _within("rent.monthsInAdvance", self.months_in_advance, 0, 12)
        _within("rent.leastCoverage", self.coverage_bps, 0, 10 * BPS, BPS)
        income = sum(map(self.income_usd6, range(self.months + 1)))
        _within("the rent of all months", income, 0, MAX_USD6, UNIT)
        self._check_money()
        self._check_bids()
        self._check_prepayments()
        if self.outage:
            _within("outage.fromMonth", self.outage.month, 1, MAX_MONTHS)
            _within("outage.voteMonth", self.outage.vote_month, self.outage.month, MAX_MONTHS)
        if self.refused_sale_month is not None:
            _within("refusedSale.month", self.refused_sale_month, 1, MAX_MONTHS)
        if self.refinancing:
            _within("the number of loans with a refinancing", len(self.loans), 1, MAX_LOANS - 1)
            _within("refinancing.month", self.refinancing.month, 1, MAX_MONTHS)
            _within("refinancing.ratePercent", self.refinancing.rate_bps, 0, BPS, 100)
            _within("refinancing.payments", self.refinancing.payments, 1, MAX_MONTHS)

    def _check_prepayments(self) -> None:
        _within("rent.prepaidMonths", self.prepaid_months, 0, MAX_PREPAID_MONTHS)
        if self.prepaid_months and (self.months_in_advance or self.outage or self.resale_usd6):
            raise Incoherent(
                "rent.prepaidMonths cannot be combined with rent.monthsInAdvance, an outage or"
                " gpus.resalePrice",
                value=self.prepaid_months,
                limit=0,
            )
        for payday in range(self.months):
            for _, usd6 in self.prepayments(payday):
                _within("the rent of a prepayment", usd6, MIN_PREPAYMENT_USD6, MAX_USD6, UNIT)

    def _check_bids(self) -> None:
        _within("the number of gpus.rivalBids", len(self.rivals_usd6), 0, MAX_RIVALS)
        for rival in self.rivals_usd6:
            _within("gpus.rivalBids", rival, UNIT, self.gpu_price_usd6, UNIT)
        for leading, bid in pairwise((*self.rivals_usd6, self.resale_usd6)):
            minimum = next_bid_up(leading)
            before = _typed(leading, UNIT)
            field = f"the bid after {before} (gpus.rivalBids, then gpus.resalePrice)"
            _within(field, bid, minimum, self.gpu_price_usd6, UNIT)

    def _check_money(self) -> None:
        sold = self.shares * self.share_price_usd6
        if sold + self.lent_usd6 != self.price_usd6:
            raise Incoherent(
                f"shares raise ${sold // UNIT:,} and loans ${self.lent_usd6 // UNIT:,}, but the"
                f" GPUs cost ${self.price_usd6 // UNIT:,}: shares and loans together must equal"
                " that cost",
                value=sold + self.lent_usd6,
                limit=self.price_usd6,
            )
        left = LIFE_SECONDS - TEST_DAYS * DAY_SECONDS
        limit = self.price_usd6 * left // LIFE_SECONDS * MAX_LTV_BPS // BPS
        if self.lent_usd6 > limit:
            raise Incoherent(
                f"the loans total ${self.lent_usd6 // UNIT:,}, but the limit is ${limit // UNIT:,},"
                " which is 65 % of the tested GPUs' value",
                value=self.lent_usd6,
                limit=limit,
            )

    @property
    def price_usd6(self) -> int:
        return self.gpus * self.gpu_price_usd6

    @property
    def cost_terms(self) -> CostTerms:
        costs = self.pue_bps, self.tariff_usd6, self.other_cost_usd6
        reserve = self.reserve_bps, self.reserve_target_usd6
        return CostTerms(Epoch(0), self.gpus, self.watts, *costs, *reserve)

    @property
    def bid_usd6(self) -> int:
        """The buyer's bid for all GPUs, which is at least one dollar."""
        return max(self.gpus * self.resale_usd6, UNIT)

    @property
    def rival_bids_usd6(self) -> tuple[int, ...]:
        return tuple(self.gpus * price for price in self.rivals_usd6)

    @property
    def facilities(self) -> tuple[LoanPlan, ...]:
        """All loans, most senior first. A refinancing loan comes second, with a principal of 0."""
        if self.refinancing is None:
            return self.loans
        spare = LoanPlan(0, self.refinancing.rate_bps, self.refinancing.payments)
        return (self.loans[0], spare, *self.loans[1:])

    @property
    def lent_usd6(self) -> int:
        return sum(loan.principal_usd6 for loan in self.loans)

    def is_down(self, month: int) -> bool:
        return self.outage is not None and self.outage.month <= month <= self.outage.vote_month

    def rent_usd6(self, month: int) -> int:
        if self.is_down(month):
            return 0
        return next((rent.usd6 for rent in reversed(self.rents) if rent.month <= month), 0)

    def busy_bps(self, month: int) -> int:
        """Return the GPUs' utilisation in a month. In month 0, the acceptance test, it is 100 %."""
        if month == 0:
            return BPS
        return self.utilisation_bps if self.rent_usd6(month) else 0

    def energy_wh(self, month: int) -> int:
        """Return the energy that all GPUs together use per hour during `month`."""
        if self.is_down(month):
            return 0
        working = (self.watts - self.idle_watts) * self.busy_bps(month)
        return self.gpus * (self.idle_watts * BPS + working) // BPS

    def income_usd6(self, payday: int) -> int:
        """The customers' payment on a payday. Payday n ends month n; payday 0 starts the first
        month."""
        if self.months_in_advance == 0:
            paid = range(payday, payday + 1) if payday else range(0)
        elif payday % self.months_in_advance or payday >= self.months:
            paid = range(0)
        else:
            paid = range(payday + 1, min(payday + self.months_in_advance, self.months) + 1)
        return sum(map(self.earned_usd6, paid))

    def prepayments(self, payday: int) -> list[tuple[range, int]]:
        """The months and amounts of a payday's deposits. Each price has a deposit of its own."""
        if not self.prepaid_months or payday % self.prepaid_months:
            return []
        ahead = range(payday + 1, min(payday + self.prepaid_months, self.months) + 1)
        runs = [(list(months), usd6) for usd6, months in groupby(ahead, self.earned_usd6) if usd6]
        return [(range(months[0], months[-1] + 1), usd6 * len(months)) for months, usd6 in runs]

    def prepaid_usd6(self, payday: int) -> int:
        """The rent for later months that customers have paid up to and including a payday."""
        paid = sum(map(self.income_usd6, range(payday + 1)))
        return paid - sum(map(self.earned_usd6, range(1, payday + 1)))

    def earned_usd6(self, month: int) -> int:
        """Return the rent earned in a month, regardless of when customers pay it."""
        return self.gpus * PERIOD_HOURS * self.rent_usd6(month) * self.utilisation_bps // BPS


def _within(field: str, value: int, minimum: int, maximum: int, unit: int = 1) -> None:
    """Raise NumberRefused if `value` is out of range. The message divides numbers by `unit`."""
    if not minimum <= value <= maximum:
        raise NumberRefused(field, *(_typed(amount, unit) for amount in (value, minimum, maximum)))


def _typed(value: int, unit: int) -> str:
    """Format `value / unit` as a decimal number without trailing zeros."""
    whole, part = divmod(value, unit)
    decimals = f"{part:0{len(str(unit)) - 1}d}".rstrip("0") if part else ""
    return f"{whole:,}.{decimals}" if decimals else f"{whole:,}"


def split_evenly(total: int, weights: Sequence[int]) -> list[int]:
    """Split `total` into integers in proportion to `weights`. The last part gets the remainder."""
    parts = [total * weight // sum(weights) for weight in weights]
    parts[-1] += total - sum(parts)
    return parts
