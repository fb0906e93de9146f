"""A lease's rent counts for its own hours, whenever it is settled."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from rackstream.domain.revenue.ledger.unsettled_rent import unsettled_rent
from rackstream.domain.revenue.revenue_audit import Payment
from tests.support.features.businesses import FIRST, USD, Business, Customer, epochs, status_on

TODAY = 90
HOURLY_RENT = 8 * 2 * USD


def leased(business, lag_days):
    """All GPUs are leased at $2. One settlement has just paid for all but the last `lag_days`."""
    ledger = business.ledger(TODAY, payments=[])
    now = ledger.life.stop
    hours = epochs(range(TODAY - lag_days))
    settled = Payment(now, "lessee", len(hours) * HOURLY_RENT, lease_hours=hours)
    lease = SimpleNamespace(
        lessee="lessee",
        gpus=8,
        price_usd6_per_gpu_hour=2 * USD,
        settled_until_epoch=hours.stop,
        until_epoch=FIRST + 8_760,
    )
    return replace(ledger, payments=[settled, *unsettled_rent([lease], ledger.measured, now)])


@pytest.mark.parametrize("lag_days", [1, 7, 14])
def test_estimate__a_lease_is_settled_late__is_its_rent_without_a_warning(lag_days):
    business = Business([Customer("lease", part=1)])

    ledger = leased(business, lag_days)

    assert ledger.estimate.rate == HOURLY_RENT
    assert not status_on(business, TODAY, ledger.payments).is_warning


def test_estimate__three_unsettled_days_were_down__leaves_their_rent_out():
    business = Business([Customer("lease", part=1)], outage=range(TODAY - 5, TODAY - 2))

    assert leased(business, lag_days=7).estimate.rate == HOURLY_RENT * 27 // 30
