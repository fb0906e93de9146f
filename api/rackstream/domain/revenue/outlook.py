"""A cluster's payouts to holders until the end of its hardware's life, under stated assumptions.

1. Each month of 730 hours earns rent × utilisation × GPU-hours. The rent changes after each month.
2. `exact_model.py` divides this income among operator, lenders, reserve and holders.
3. After the last month the GPUs are sold, and the reserve is released. This money repays open
   debts before it goes to the holders.

A loan in default keeps taking all income: the model never lets the lenders auction the GPUs.
Amounts are in 10⁻⁶ dollars. Rounding never favours the holders.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from itertools import accumulate
from typing import Final, NamedTuple

from rackstream.domain.revenue.debt_service import DebtService
from rackstream.domain.revenue.exact_model import (
    GRACE_SECONDS,
    LifeModel,
    LoanModel,
    Month,
    Payday,
    paydays,
)
from rackstream.domain.revenue.waterfall_replay import CostTerms
from rackstream.types import BPS, EPOCH_SECONDS

MONTH_HOURS: Final = 730
MAX_RENT_USD6: Final = 1_000 * 10**6

_SHARE: Final = 10**6
_CENT: Final = 10**4
_ONE: Final = 10**9
"""The fixed-point value that represents 1 in a monthly factor."""


class Debt(NamedTuple):
    """A loan, and its outstanding debt when the outlook starts."""

    service: DebtService
    owed_usd6: int
    grace_seconds: int = GRACE_SECONDS
    is_swept: bool = False


@dataclass(frozen=True)
class Deal:
    """The state of a cluster from which an outlook starts: costs, shares, debts and reserve.

    `hours` is the hardware's remaining life at the Unix time `now`. `shares` counts 10⁻⁶ shares.

    Attributes:
        idle_wh, busy_wh: The energy of all GPUs in an hour at 0 % and at 100 % utilisation.
        debts: The loans, the most senior first.
        shortfall_usd6: Running cost that is still owed to the operator.
    """

    terms: CostTerms
    idle_wh: int
    busy_wh: int
    shares: int
    hours: int
    now: int = 0
    debts: tuple[Debt, ...] = ()
    reserve_usd6: int = 0
    shortfall_usd6: int = 0


@dataclass(frozen=True)
class Assumptions:
    """An outlook's inputs. `price_usd6` is per share. `rent_usd6` is today's rent per busy
    GPU-hour, and changes by `rent_change_bps` a year. Each GPU finally sells for `resale_usd6`."""

    price_usd6: int
    rent_usd6: int
    utilisation_bps: int
    rent_change_bps: int = 0
    resale_usd6: int = 0


@dataclass(frozen=True)
class Case:
    """Projects a cluster's payouts under one set of assumptions. Months count from 1."""

    deal: Deal
    assumed: Assumptions

    @cached_property
    def months(self) -> list[Payday]:
        """The monthly payouts. The last one includes the hardware's resale and the reserve."""
        model = self._opening_model()
        *months, last = paydays(model, self._operation())
        return [*months, self._with_wind_up(last, model)]

    def _opening_model(self) -> LifeModel:
        """Build the model with the deal's reserve, unpaid running cost and debts."""
        deal = self.deal
        model = LifeModel(deal.terms, deal.now, (deal.shares,), reserve=deal.reserve_usd6)
        model.operator = -deal.shortfall_usd6
        model.receive(deal.reserve_usd6 - deal.shortfall_usd6)
        for service, owed, grace, is_swept in deal.debts:
            prepaid = service.lent_usd6 - owed
            loan = LoanModel(service, deal.now, grace, prepaid=prepaid, is_swept=is_swept)
            model.loans.append(loan)
        return model

    def _with_wind_up(self, last: Payday, model: LifeModel) -> Payday:
        """Sell the GPUs, release the reserve, and add both to the last month's payouts."""
        deal = self.deal
        end = deal.now + deal.hours * EPOCH_SECONDS
        resale = self.assumed.resale_usd6 * deal.terms.gpu_count
        operator_before = model.operator
        lenders_before = model.lenders
        reserve_before = model.reserve
        holders_before = model.holders
        repaid, _, proceeds = model.wind_up(resale, end)
        # The reserve is released once the hour of the retirement is reported.
        model.report(hours=1, energy_wh=0, down_gpus=deal.terms.gpu_count)
        model.distribute(end + EPOCH_SECONDS)
        return last._replace(
            income_usd6=last.income_usd6 + resale,
            operator_usd6=last.operator_usd6 + model.operator - operator_before,
            lenders_usd6=last.lenders_usd6 + model.lenders - lenders_before + repaid,
            reserve_usd6=last.reserve_usd6 - reserve_before,
            holders_usd6=last.holders_usd6 + model.holders - holders_before + proceeds,
        )

    def _operation(self) -> list[Month]:
        deal = self.deal
        busy_bps = self.assumed.utilisation_bps
        energy_wh = max(deal.idle_wh + (deal.busy_wh - deal.idle_wh) * busy_bps // BPS, 0)
        rent = self.assumed.rent_usd6 * _ONE
        factor = _monthly(self.assumed.rent_change_bps)
        months = []
        for start in range(0, deal.hours, MONTH_HOURS):
            hours = min(MONTH_HOURS, deal.hours - start)
            earned = deal.terms.gpu_count * hours * busy_bps * rent // (BPS * _ONE)
            months.append(
                Month(hours=hours, energy_wh=energy_wh, earned_usd6=earned, paid_usd6=earned)
            )
            rent = rent * factor // _ONE
        return months

    @property
    def stake_usd6(self) -> int:
        """The price of all shares."""
        return -(-self.deal.shares * self.assumed.price_usd6 // _SHARE)

    def back_by_month(self, invested_usd6: int) -> list[int]:
        """Return the cumulative payout on an investment after each month."""
        totals = accumulate(month.holders_usd6 for month in self.months)
        return [total * invested_usd6 // self.stake_usd6 for total in totals]

    def back_usd6(self, invested_usd6: int) -> int:
        """Return the total payout on an investment over the hardware's life."""
        return sum(month.holders_usd6 for month in self.months) * invested_usd6 // self.stake_usd6

    @cached_property
    def return_bps(self) -> int:
        """The annual internal rate of return, compounded from a monthly rate of at most 100 %."""

        def is_too_high(factor: int) -> bool:
            """Whether the payouts fail to repay a stake that grows by `factor` each month."""
            balance = self.stake_usd6 * _ONE
            for month in self.months:
                balance = balance * factor // _ONE - month.holders_usd6 * _ONE
            return balance > 0

        factor = bisect_left(range(1, 2 * _ONE), True, key=is_too_high)
        return factor**12 * BPS // _ONE**12 - BPS

    @cached_property
    def payback_month(self) -> int | None:
        totals = enumerate(self.back_by_month(self.stake_usd6), 1)
        return next((month for month, total in totals if total >= self.stake_usd6), None)

    @cached_property
    def lowest_dscr_bps(self) -> int | None:
        ratios = (month.coverage_bps for month in self.months)
        return min((ratio for ratio in ratios if ratio is not None), default=None)

    @cached_property
    def default_month(self) -> int | None:
        return next((n for n, month in enumerate(self.months, 1) if month.is_default), None)

    @cached_property
    def break_even_rent_usd6(self) -> int | None:
        """The lowest starting rent, in whole cents, at which holders recover the shares' price;
        None if no rent is enough."""

        def gain(cents: int) -> int:
            case = Case(self.deal, replace(self.assumed, rent_usd6=cents * _CENT))
            return sum(month.holders_usd6 for month in case.months) - self.stake_usd6

        cents = _lowest_root(gain, first=256, limit=MAX_RENT_USD6 // _CENT)
        return None if cents is None else cents * _CENT


def _lowest_root(rising: Callable[[int], int], first: int, limit: int) -> int | None:
    """Find the lowest x in [0, `limit`] with `rising(x)` ≥ 0; None if there is none.

    Uses the secant method from `first`, which converges fast on nearly linear functions. Falls back
    to bisection where the function is flat or the secant leaves the interval.
    """
    low = -1
    high = limit + 1
    guess = first
    previous_x = first
    previous_y: int | None = None
    while high - low > 1:
        x = guess
        y = rising(guess)
        if y < 0:
            low = x
        else:
            high = x
        # The root is usually far below `limit`, so a guess grows at most fourfold.
        guess = min((low + high) // 2, 4 * max(low, first))
        if previous_y is not None and y != previous_y:
            secant_root = x - y * (x - previous_x) // (y - previous_y)
            if low <= secant_root <= high:
                guess = min(max(secant_root, low + 1), high - 1)
        previous_x = x
        previous_y = y
    return high if high <= limit else None


def rent_after_down(rent_usd6: int, change_bps: int, months: int) -> int:
    """Compute the rent after `months` months, if it changes by `change_bps` a year."""
    return int(rent_usd6 * _monthly(change_bps) ** months // _ONE**months)


@lru_cache(maxsize=64)
def _monthly(change_bps: int) -> int:
    """Convert an annual change to a monthly compounding factor, scaled by `_ONE`."""
    year = (BPS + change_bps) * _ONE**12
    return bisect_left(range(2 * _ONE), True, key=lambda factor: factor**12 * BPS >= year)
