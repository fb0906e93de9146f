"""Tells a cluster's usual wait for income from a late loan.

Debt falls due by the second, so a loan is behind between any two invoices. A *surplus* is a
distribution that reaches the reserve or the holders. It has cleared all arrears, so neither a small
payment nor a payment's label can imitate one.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from rackstream.domain.types import DAY_SECONDS

MAX_WAIT_SECONDS: Final = 40 * DAY_SECONDS
"""The longest wait for income that is no warning. A default takes at least 60 days."""

RHYTHM_SECONDS: Final = 70 * DAY_SECONDS
"""How far back waits are compared. This includes three monthly invoices."""

_MONTH_SECONDS: Final = 30 * DAY_SECONDS
_SHORT_MONTH_SECONDS: Final = 25 * DAY_SECONDS
"""The shortest time between two monthly payments: February, less a long weekend."""

_MONTHLY_MARGIN_SECONDS: Final = 4 * DAY_SECONDS
"""Months differ by up to three days, and so does the wait over a month's end."""

_MAX_MONTHLY_PAYDAYS: Final = 6
"""Income on more days than this in a month show that a cluster does not wait for invoices."""


def can_be_monthly(payments: Sequence[int]) -> bool:
    """Whether these Unix times, the newest first, can be those of monthly invoices."""
    paydays = {second // DAY_SECONDS for second in payments}
    return not payments or len(paydays) <= _months_of(payments) * _MAX_MONTHLY_PAYDAYS


def _months_of(payments: Sequence[int]) -> int:
    return 1 + (payments[0] - payments[-1]) // _SHORT_MONTH_SECONDS


def usual_wait_seconds(surpluses: Sequence[int], live_at: int) -> int:
    """Return the second longest recent wait, plus a margin. A single long one was trouble.

    `surpluses` are Unix times, the newest first. They can stop after the first one that is more
    than RHYTHM_SECONDS before the newest.
    """
    newest = surpluses[0]
    is_monthly = can_be_monthly(surpluses)
    if is_monthly:
        # A cluster goes live on any day, so its first invoice can be for any part of a month.
        live_at = min(live_at, surpluses[-1] - _MONTH_SECONDS)
    waits = [
        later - earlier
        for later, earlier in pairwise([*surpluses, live_at])
        if later >= newest - RHYTHM_SECONDS
    ]
    if is_monthly and _months_of(surpluses) == 1:
        # The first month's end has not come yet, so the first wait stands in for it.
        waits.append(waits[-1])
    usual = sorted([0, *waits])[-2]
    margin = max(usual // 5, _MONTHLY_MARGIN_SECONDS if is_monthly else 0)
    return min(usual + margin, MAX_WAIT_SECONDS)
