"""Computes the internal rate of return (IRR) of dated cash flows, as a spreadsheet's XIRR does.

A year has 365 days. The search is for the logarithm of the growth per second.
"""

from collections.abc import Callable, Iterable, Sequence
from decimal import Context, Decimal, localcontext
from functools import partial
from itertools import pairwise
from typing import Final, NamedTuple

from rackstream.domain.types import BPS, DAY_SECONDS, YEAR_SECONDS

MIN_DAYS: Final = 90
"""A shorter period is not annualised: a spread of 2 % in one week would read as −65 % a year."""

_FIRST_RATE: Final = Decimal("1e-9")
_MAX_RATE: Final = Decimal("5e-7")
"""Per second. In a year, these rates add 3 %, and multiply the money by seven million."""

_WIDENING: Final = Decimal("1.5")
_HALF: Final = Decimal("0.5")
_PRECISION: Final = Decimal("1e-17")


class CashFlow(NamedTuple):
    """An amount at a Unix time. Money that the investor pays is negative."""

    time: int
    usd6: int


def is_long_enough(flows: Iterable[CashFlow]) -> bool:
    times = [flow.time for flow in flows]
    return bool(times) and max(times) - min(times) >= MIN_DAYS * DAY_SECONDS


def irr_bps(flows: Sequence[CashFlow]) -> int | None:
    """Return the annual rate at which the flows' present value is zero, rounded to nearest.

    Flows that change sign several times can have several such rates. The search starts at zero, and
    goes up for a gain and down for a loss. They can also have none, such as after a quick sale at a
    profit and a new purchase. Money then earns the rate only while it is invested. A loss that no
    rate explains is −100 %. Returns None if nothing was paid, the flows span less than MIN_DAYS, or
    no rate explains a gain.
    """
    if not is_long_enough(flows) or all(flow.usd6 >= 0 for flow in flows):
        return None
    gain = sum(flow.usd6 for flow in flows)
    if not gain:
        return 0
    sign = 1 if gain > 0 else -1
    # A loss is a gain with the signs reversed, and with time running backwards.
    mirrored = sorted(CashFlow(sign * flow.time, sign * flow.usd6) for flow in flows if flow.usd6)

    def in_bps(rate: Decimal) -> int:
        return round((sign * rate * YEAR_SECONDS).exp() * BPS) - BPS

    with localcontext(Context(prec=34)):
        find = partial(_first_root, mirrored, in_bps)
        rate = find() or find(is_surplus_idle=True)
        if rate is None:
            return None if gain > 0 else -BPS
        return in_bps(rate)


def _first_root(
    flows: Sequence[CashFlow], in_bps: Callable[[Decimal], int], *, is_surplus_idle: bool = False
) -> Decimal | None:
    """Find a positive rate that compounds these flows from a positive sum to zero. The search ends
    once a more exact rate would give the same result of `in_bps`."""
    steps = [(later.time - flow.time, Decimal(later.usd6)) for flow, later in pairwise(flows)]
    gaps = {gap for gap, _ in steps}

    def is_too_low(rate: Decimal) -> bool:
        per_second = rate.exp()
        growth = {gap: per_second**gap for gap in gaps}
        balance = Decimal(flows[0].usd6)
        for gap, usd6 in steps:
            if balance < 0 or not is_surplus_idle:
                balance *= growth[gap]
            balance += usd6
        return balance > 0

    low = Decimal(0)
    high = _FIRST_RATE
    while is_too_low(high):
        if high > _MAX_RATE:
            return None
        low = high
        high *= _WIDENING
    while high - low > _PRECISION and in_bps(low) != in_bps(high):
        middle = (low + high) * _HALF
        if is_too_low(middle):
            low = middle
        else:
            high = middle
    return high
