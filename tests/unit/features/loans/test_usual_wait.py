"""How long after its last surplus a cluster's loans may be behind without a warning."""

import pytest

from rackstream.features.loans.usual_wait import usual_wait_seconds

DAY = 86_400

RHYTHMS = {
    "daily": (range(1, 90), 1.2),
    "daily, after one stop": ([*range(1, 20), *range(50, 60)], 1.2),
    "daily, after a slow start": (range(30, 40), 1.2),
    "daily, after two stops long ago": ([1, 20, *range(40, 120)], 1.2),
    "weekly": (range(7, 50, 7), 8.4),
    "a first monthly invoice": ([30], 36),
    "two customers' first invoices": ([30, 33], 36),
    "monthly": ([30, 61, 89, 120], 37.2),
    "a first quarterly invoice": ([90], 40),
    "quarterly": ([90, 180, 270], 0),
}
"""The days of the surpluses since going live, and the usual wait in days."""


@pytest.mark.parametrize(("days", "wait_days"), RHYTHMS.values(), ids=RHYTHMS)
def test_usual_wait__of_a_rhythm__is_its_repeated_gap_plus_a_fifth(days, wait_days):
    surpluses = [day * DAY for day in reversed(days)]

    assert usual_wait_seconds(surpluses, live_at=0) == round(wait_days * DAY)
