"""Computes the internal rate of return (IRR) of dated cash flows, as a spreadsheet's XIRR does.

A year has 365 days. The search uses floats, because no amount of money depends on its result.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from rackstream.domain.revenue.debt_service import YEAR_SECONDS
from rackstream.types import BPS

MIN_DAYS: Final = 90
"""A shorter period is not annualised: a spread of 2 % in one week would read as −65 % a year."""

_MAX_GROWTH: Final = 16.0
"""The search's limit, as the logarithm of the annual growth factor: about nine million times."""

_FIRST_STEP: Final = 1 / 32
_PRECISION: Final = 1e-10


class CashFlow(NamedTuple):
    """An amount at a Unix time. Money that the investor pays is negative."""

    time: int
    usd6: int


def is_long_enough(flows: Iterable[CashFlow]) -> bool:
    times = [flow.time for flow in flows]
    return bool(times) and max(times) - min(times) >= MIN_DAYS * 86_400


def irr_bps(flows: Sequence[CashFlow]) -> int | None:
    """Return the annual rate at which the flows' present value is zero, rounded to nearest.

    Flows that change sign several times can have several such rates. The search starts at zero, and
    goes up for a gain and down for a loss. A loss that no rate explains is −100 %. Returns None if
    nothing was paid, the flows span less than MIN_DAYS, or no rate explains a gain.
    """
    if not is_long_enough(flows) or all(flow.usd6 >= 0 for flow in flows):
        return None
    gain = sum(flow.usd6 for flow in flows)
    if not gain:
        return 0
    sign = 1 if gain > 0 else -1
    moved = sorted(flow for flow in flows if flow.usd6)
    # Seen from this end, no discount factor exceeds 1, so none overflows.
    origin = moved[0] if gain > 0 else moved[-1]
    terms = [(abs(flow.time - origin.time) / YEAR_SECONDS, sign * flow.usd6) for flow in moved]
    growth = _first_root(terms)
    if growth is None:
        return None if gain > 0 else -BPS
    return round(math.expm1(sign * growth) * BPS)


def _first_root(terms: Sequence[tuple[float, int]]) -> float | None:
    """Find a positive rate that discounts these (years, amount) pairs from a positive sum to 0."""

    def is_too_low(rate: float) -> bool:
        return sum(usd6 * math.exp(-rate * years) for years, usd6 in terms) > 0

    low = 0.0
    high = _FIRST_STEP
    while is_too_low(high):
        if high > _MAX_GROWTH:
            return None
        low = high
        high *= 1.5
    while high - low > _PRECISION:
        middle = (low + high) / 2
        if is_too_low(middle):
            low = middle
        else:
            high = middle
    return high
