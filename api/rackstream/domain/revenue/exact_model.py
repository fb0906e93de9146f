"""An exact integer model of a cluster's money: the amount that each party is owed at any second.

The model is written from the contracts' documentation, not from their code. Outlooks use it to
forecast payouts. `rackstream scenario` compares it with the contracts after each simulated month.
Unlike the contracts, it can keep a reserve for operating cost and debt service (`cushion_usd6`).
"""

from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from rackstream.domain.revenue.debt_service import (
    INTEREST_SCALE,
    DebtService,
    coverage_down,
    interest_up,
)
from rackstream.domain.revenue.waterfall_replay import CostTerms
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS

COST_SCALE: Final = EPOCH_SECONDS * 1_000 * BPS
"""Costs in 10⁻⁶ dollars are multiplied by this, so that every formula gives an integer."""

INDEX_BITS: Final = 72
RATE_BITS: Final = 52
STREAM_GRID: Final = 4 * EPOCH_SECONDS
GRACE_SECONDS: Final = 60 * DAY_SECONDS


def _up(amount: int, divisor: int) -> int:
    return -(-amount // divisor)


@dataclass
class DividedMoney:
    """Divides money evenly among units, such as shares. `index` is the total paid per unit, in 10⁻⁶
    dollars scaled by 2⁷². A rounding remainder is added to the next amount."""

    units: int
    index: int = 0
    remainder: int = 0

    def add(self, scaled: int) -> None:
        """Divide an amount, in 2⁻⁷² × 10⁻⁶ dollars, among the units."""
        more, self.remainder = divmod(scaled + self.remainder, self.units)
        self.index += more

    def of(self, units: int) -> int:
        """The income of a holder of `units`, in whole 10⁻⁶ dollars."""
        return units * self.index >> INDEX_BITS


@dataclass
class LoanModel:
    """Models one loan's interest and repayments. Interest is accrued up to the Unix second `until`.

    Attributes:
        prepaid: The amount repaid outside the waterfall. If the loan is already running when the
            simulation starts, set this to the amount lent minus the debt at that time.
    """

    service: DebtService
    until: int
    grace_seconds: int = GRACE_SECONDS
    principal: int = field(init=False)
    interest: int = 0
    """All interest up to `until`, paid or not, in 10⁻⁶ dollars multiplied by INTEREST_SCALE."""
    assigned: int = 0
    booked: int = 0
    prepaid: int = 0
    is_swept: bool = False
    is_called: bool = False
    """Whether the cluster has retired, which makes the whole loan due."""
    lender: DividedMoney = field(init=False)

    def __post_init__(self) -> None:
        self.principal = self.service.lent_usd6 - max(self.prepaid, 0)
        self.lender = DividedMoney(self.service.lent_usd6)

    def interest_at(self, now: int) -> int:
        """Return all interest accrued up to `now`, rounded up."""
        scaled = self.interest + self.principal * self.service.rate_bps * (now - self.until)
        return _up(scaled, INTEREST_SCALE)

    def due(self, now: int) -> int:
        """Return the total that the waterfall should have paid to this loan by `now`."""
        principal_due = self.service.lent_usd6
        if not self.is_swept and not self.is_called:
            principal_due -= self.service.scheduled_down(now)
        return max(0, self.interest_at(now) + principal_due - self.prepaid)

    def owed(self, now: int) -> int:
        """Return the principal and interest still owed. A payment from the waterfall is subtracted
        only after `book` has been called."""
        return self.interest_at(now) + self.service.lent_usd6 - self.booked - self.prepaid

    def is_in_default(self, now: int) -> bool:
        allowed = self.service.scheduled_down(now - self.grace_seconds)
        interest = interest_up(allowed, self.service.rate_bps, self.grace_seconds)
        return self.owed(now) - (self.assigned - self.booked) > allowed + interest

    def book(self, now: int) -> None:
        """Divide the waterfall's payments to this loan among its lenders."""
        amount = self.assigned - self.booked
        self.booked = self.assigned
        self._pay(amount, now)

    def repay(self, limit: int, now: int) -> int:
        """Repay up to `limit` of the debt, bypassing the waterfall. Returns the amount repaid."""
        self.book(now)
        taken = min(limit, self.owed(now))
        self.prepaid += taken
        self._pay(taken, now)
        return taken

    def _pay(self, amount: int, now: int) -> None:
        if amount:
            self.interest += self.principal * self.service.rate_bps * (now - self.until)
            self.until = now
            self.principal = min(self.principal, self.owed(now))
            self.lender.add(amount << INDEX_BITS)


@dataclass
class LifeModel:
    """Models how a live cluster's income is divided. Call `report` for the hours that have ended
    before calling `distribute`."""

    terms: CostTerms
    starts_at: int
    """The Unix time at which the cluster's measurement starts."""
    holdings: Sequence[int]
    """The number of shares that each holder owns, in millionths of a share."""
    loans: list[LoanModel] = field(default_factory=list)
    cushion_usd6: int = 0
    """The target size of a reserve for operating cost and debt service. This reserve exists only in
    the model, not in the contracts."""
    hours: int = 0
    energy_wh: int = 0
    available_gpu_seconds: int = 0
    received: int = 0
    operator: int = 0
    former_cost: int = 0
    """The cost of a replaced operator's hours."""
    former_operator: int = 0
    """The part of `operator` that is set aside for that cost."""
    lenders: int = 0
    reserve: int = 0
    reserve_carry: int = 0
    holders: int = 0
    cushion: int = 0
    cushion_returned: int = 0
    last_hour: int | None = None
    stream: DividedMoney = field(init=False)
    stream_carry: int = 0
    proceeds: DividedMoney = field(init=False)

    def __post_init__(self) -> None:
        self.stream = DividedMoney(sum(self.holdings))
        self.proceeds = DividedMoney(sum(self.holdings))

    # -------------------------------------------------------------- operating cost

    def report(self, hours: int, energy_wh: int, down_gpus: int = 0) -> None:
        """Report the next `hours` hours, each of which uses `energy_wh`. The operator is not paid
        for the time of the `down_gpus` GPUs that are down. Their energy still counts."""
        gpu_seconds = (self.terms.gpu_count - down_gpus) * hours * EPOCH_SECONDS
        self.report_totals(hours, hours * energy_wh, gpu_seconds)

    def report_totals(self, hours: int, energy_wh: int, paid_gpu_seconds: int) -> None:
        """Report the next `hours` hours by their sums."""
        self.available_gpu_seconds += paid_gpu_seconds
        self.hours += hours
        self.energy_wh += energy_wh

    def _cost(self, gpu_seconds: int, watt_seconds: int) -> int:
        terms = self.terms
        energy = watt_seconds * terms.pue_bps * terms.tariff_usd6_per_kwh
        return energy + gpu_seconds * terms.contracted_rate_usd6_per_gpu_hour * (
            COST_SCALE // EPOCH_SECONDS
        )

    def _reported_cost(self) -> int:
        max_wh = self.terms.gpu_count * self.terms.gpu_max_power_watts * self.hours
        return self._cost(self.available_gpu_seconds, min(self.energy_wh, max_wh) * EPOCH_SECONDS)

    @property
    def operator_earned(self) -> int:
        """The total that all operators can withdraw for reported hours, rounded down."""
        return min(self.operator, self._reported_cost() // COST_SCALE)

    def replace_operator(self, energy_wh: int, down_gpus: int) -> None:
        """End the operator's term with the next hour, whose report will have these figures. That
        report must come before the next distribution."""
        ended = copy(self)
        ended.report(1, energy_wh, down_gpus)
        self.former_cost = ended._reported_cost() // COST_SCALE
        self.former_operator = ended.operator_earned

    @property
    def sitting_operator_earned(self) -> int:
        """The total that the operator in office can withdraw for its own reported hours."""
        cost = self._reported_cost() // COST_SCALE - self.former_cost
        return min(self.operator - self.former_operator, cost)

    def operator_due(self, now: int) -> int:
        """Return the operator's cost up to `now`, rounded up. For the time that has no report yet,
        assume the highest possible cost."""
        reported_cost = self._reported_cost()
        if self.last_hour is not None and self.hours >= self.last_hour:
            return reported_cost // COST_SCALE
        live_seconds = now - self.starts_at
        if self.last_hour is not None:
            live_seconds = min(live_seconds, self.last_hour * EPOCH_SECONDS)
        unreported_seconds = live_seconds - self.hours * EPOCH_SECONDS
        gpu_seconds = self.terms.gpu_count * unreported_seconds
        unreported_cost = self._cost(gpu_seconds, gpu_seconds * self.terms.gpu_max_power_watts)
        return _up(reported_cost + unreported_cost, COST_SCALE)

    def short_usd6(self, now: int) -> tuple[int, int]:
        """The unpaid amounts that are due to the operator and to the lenders."""
        lenders = sum(max(0, loan.due(now) - loan.assigned) for loan in self.loans)
        return max(0, self.operator_due(now) - self.operator), lenders

    # -------------------------------------------------------------- income

    @property
    def undistributed(self) -> int:
        spent = self.operator + self.lenders + self.reserve + self.holders
        return self.received - spent - (self.cushion - self.cushion_returned)

    def receive(self, amount: int) -> None:
        self.received += amount

    def distribute(self, now: int) -> None:
        """Distribute the income: operator first, then lenders, reserve and holders."""
        has_ended = self.last_hour is not None and self.hours >= self.last_hour
        if has_ended:
            self.reserve = 0
        self.operator = min(self.operator_due(now), self.operator + self.undistributed)
        # The hours of the operator in office are covered first.
        unpaid = self.operator_due(now) - self.operator
        self.former_operator = max(self.former_operator, self.former_cost - unpaid)
        for loan in self.loans:
            taken = min(self.undistributed, max(0, loan.due(now) - loan.assigned))
            loan.assigned += taken
            self.lenders += taken
        held = self.cushion - self.cushion_returned
        self.cushion += min(self.undistributed, max(0, self.cushion_usd6 - held))
        if not has_ended:
            scaled = self.undistributed * self.terms.reserve_share_bps + self.reserve_carry
            kept, self.reserve_carry = divmod(scaled, BPS)
            self.reserve += min(kept, max(0, self.terms.reserve_target_usd6 - self.reserve))
        passed = self.undistributed
        self.holders += passed
        if passed:
            self._stream(passed, now)

    def _stream(self, amount: int, now: int) -> None:
        """Credit the holders with the whole amount at once. The contract instead pays it out second
        by second. Both give the same totals after the payout ends, and callers read them only
        then."""
        end = _up(now + DAY_SECONDS, STREAM_GRID) * STREAM_GRID
        rate, self.stream_carry = divmod((amount << RATE_BITS) + self.stream_carry, end - now)
        self.stream.add((rate * (end - now)) << (INDEX_BITS - RATE_BITS))

    def sweep(self, is_on: bool, now: int) -> None:
        """Start or stop the cash sweep: spare income repays the most junior unpaid loan early."""
        last = next((loan for loan in reversed(self.loans) if loan.owed(now)), None)
        for loan in self.loans:
            loan.is_swept = is_on and loan is last

    def refinance(self, now: int) -> int:
        """Repay the first loan with money from the second. Returns the amount."""
        old, spare = self.loans[:2]
        amount = old.repay(old.owed(now), now)
        lent = replace(spare.service, lent_usd6=amount, starts_at=now)
        self.loans[1] = LoanModel(lent, now, is_swept=spare.is_swept)
        return amount

    def give_back(self, now: int) -> None:
        """Draw on the reserve `cushion` to cover the unpaid claims of the operator and lenders."""
        self.cushion_returned += min(
            self.cushion - self.cushion_returned, sum(self.short_usd6(now))
        )

    def holder_usd6(self, number: int) -> int:
        """Return a holder's total income, once all distributed income has been paid out."""
        return self.stream.of(self.holdings[number])

    def proceeds_usd6(self, number: int) -> int:
        """Return a holder's part of the proceeds from selling the GPUs."""
        return self.proceeds.of(self.holdings[number])

    # -------------------------------------------------------------- the end

    def wind_up(self, price: int, now: int) -> tuple[int, int, int]:
        """Sell the GPUs, and return the parts of the price for lenders, operator and holders."""
        self.distribute(now)
        left = price
        for loan in self.loans:
            left -= loan.repay(left, now)
        lenders = price - left
        operator_shortfall, _ = self.short_usd6(now)
        operator = min(left, operator_shortfall)
        if operator:
            self.receive(operator)
            self.distribute(now)
            left -= operator
        self.last_hour = (now - self.starts_at) // EPOCH_SECONDS + 1
        for loan in self.loans:
            loan.is_called = True
        self.proceeds.add(left << INDEX_BITS)
        return lenders, operator, left


class Month(NamedTuple):
    """One month's operation of a cluster. `energy_wh` is per hour. `earned_usd6` is the month's
    revenue, and `paid_usd6` the cash received. They differ if customers pay rent in advance."""

    hours: int
    energy_wh: int
    earned_usd6: int
    paid_usd6: int


class Payday(NamedTuple):
    """How one month's income was divided among operator, lenders, reserve and holders.

    Attributes:
        coverage_bps: The month's debt service coverage ratio; None if no payment was due.
        is_default: Whether a loan was in default on the payday or on the day before.
    """

    income_usd6: int
    operator_usd6: int
    lenders_usd6: int
    reserve_usd6: int
    holders_usd6: int
    coverage_bps: int | None
    is_default: bool


def paydays(
    model: LifeModel, months: Iterable[Month], sweep_below_bps: int = 0
) -> Iterator[Payday]:
    """Run the model month by month, and yield each month's distribution.

    After a month whose debt coverage is below `sweep_below_bps`, spare income repays debt early.
    """
    for month in months:
        since = model.starts_at + model.hours * EPOCH_SECONDS
        now = since + month.hours * EPOCH_SECONDS
        cost_before = model.operator_due(since)
        operator_before = model.operator
        lenders_before = model.lenders
        reserve_before = model.reserve
        holders_before = model.holders
        owing = [loan for loan in model.loans if loan.owed(since)]
        due = sum(_debt_service_usd6(loan, since, now) for loan in owing)
        was_default = any(loan.is_in_default(max(now - DAY_SECONDS, since)) for loan in owing)
        model.report(month.hours, month.energy_wh)
        model.receive(month.paid_usd6)
        if model.cushion:
            model.give_back(now)
        model.distribute(now)
        cost = model.operator_due(now) - cost_before
        coverage = coverage_down(month.earned_usd6 - cost, due)
        for loan in model.loans:
            loan.book(now)
        if sweep_below_bps and coverage is not None:
            model.sweep(coverage < sweep_below_bps, now)
        yield Payday(
            income_usd6=month.paid_usd6,
            operator_usd6=model.operator - operator_before,
            lenders_usd6=model.lenders - lenders_before,
            reserve_usd6=model.reserve - reserve_before,
            holders_usd6=model.holders - holders_before,
            coverage_bps=coverage,
            is_default=was_default or any(loan.is_in_default(now) for loan in owing),
        )


def _debt_service_usd6(loan: LoanModel, start: int, end: int) -> int:
    """Return the interest and the scheduled principal that fall due between two Unix times."""
    interest = loan.interest_at(end) - loan.interest_at(start)
    principal = loan.service.scheduled_down(start) - loan.service.scheduled_down(end)
    return interest + principal
