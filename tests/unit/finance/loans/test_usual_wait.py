"""How long after its last surplus a cluster's loans may be behind without a warning."""

from datetime import date, timedelta
from itertools import pairwise

import pytest

from rackstream.finance.loans.usual_wait import usual_wait_seconds

DAY = 86_400

RHYTHMS = {
    "daily": (range(1, 90), 1.2),
    "daily, after one stop": ([*range(1, 20), *range(50, 60)], 1.2),
    "daily, after a slow start": (range(30, 40), 1.2),
    "daily, after two stops long ago": ([1, 20, *range(40, 120)], 1.2),
    "weekly": (range(7, 50, 7), 11),
    "a first monthly invoice": ([30], 36),
    "a first invoice for ten days": ([10], 36),
    "two customers' first invoices": ([30, 33], 36),
    "three days, which can be three customers": ([1, 2, 3], 36),
    "daily, for a week": (range(1, 8), 1.2),
    "ten invoices within an hour": ([10 + number / 256 for number in range(10)], 36),
    "monthly": ([30, 61, 89, 120], 37.2),
    "a first quarterly invoice": ([90], 40),
    "quarterly": ([90, 180, 270], 4),
}
"""The days of the surpluses since going live, and the usual wait in days."""


@pytest.mark.parametrize(("days", "wait_days"), RHYTHMS.values(), ids=RHYTHMS)
def test_usual_wait__of_a_rhythm__is_its_repeated_gap_plus_a_margin(days, wait_days):
    surpluses = [day * DAY for day in reversed(days)]

    assert usual_wait_seconds(surpluses, live_at=0) == round(wait_days * DAY)


@pytest.mark.parametrize(
    "paydays", [[1], [1, 4], [1, 2, 3], [1, 4, 9], [1, 10, 20], [1, 2, 5, 7, 10, 15]], ids=str
)
def test_usual_wait__monthly_invoices_after_any_go_live__covers_each_wait(paydays):
    days = [date(2027, 1, 1) + timedelta(days=number) for number in range(365 + 150)]
    for first in range(365):
        paid = [n * DAY for n in range(first + 1, first + 150) if days[n].day in paydays]

        for count, (last, following) in enumerate(pairwise(paid), start=1):
            usual = usual_wait_seconds(paid[:count][::-1], live_at=first * DAY)
            assert following - last < usual, f"live on {days[first]}, invoice {count}"
