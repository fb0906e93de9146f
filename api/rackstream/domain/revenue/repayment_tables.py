"""Builds repayment tables for loans: annuity, equal principal, or bullet.

A table has one entry for each period of 30 days: the most principal that may still be owed at the
period's end, in basis points of the amount lent. The last entry is 0.
"""

from collections.abc import Callable, Mapping
from fractions import Fraction
from itertools import pairwise
from typing import Final

from rackstream.domain.revenue.debt_service import PERIOD_SECONDS
from rackstream.domain.types import BPS, YEAR_SECONDS


def level_payments(rate_bps: int, periods: int) -> tuple[int, ...]:
    """Build the table of an annuity: principal plus interest is the same in every period."""
    growth = 1 + Fraction(rate_bps * PERIOD_SECONDS, BPS * YEAR_SECONDS)
    if growth == 1:
        return equal_parts(rate_bps, periods)
    whole = growth**periods
    left = (Fraction(whole - growth**n, whole - 1) for n in range(1, periods + 1))
    return tuple(round(BPS * part) for part in left)


def equal_parts(_rate_bps: int, periods: int) -> tuple[int, ...]:
    """Build a table that repays equal principal each period, plus interest on the balance."""
    return tuple(BPS * (periods - n) // periods for n in range(1, periods + 1))


def at_the_end(_rate_bps: int, periods: int) -> tuple[int, ...]:
    """Build the table of a bullet loan, which repays all of its principal in the last period."""
    return (BPS,) * (periods - 1) + (0,)


def max_payment_bps(rate_bps: int, table: tuple[int, ...]) -> int:
    """Return the largest payment of any period, including interest, in basis points of the loan.
    Interest is rounded down, as in the Facility contract."""
    return max(
        before - after + before * rate_bps * PERIOD_SECONDS // (BPS * YEAR_SECONDS)
        for before, after in pairwise((BPS, *table))
    )


REPAYMENTS: Final[Mapping[str, Callable[[int, int], tuple[int, ...]]]] = {
    "level": level_payments,
    "equal": equal_parts,
    "end": at_the_end,
}
"""The function that builds each kind of repayment table, keyed by the name that users type."""
