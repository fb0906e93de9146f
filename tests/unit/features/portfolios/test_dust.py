"""Negligible transfers leave a return known."""

import pytest

from rackstream.domain.revenue.rate_of_return import CashFlow
from rackstream.features.portfolios.returns.investment import Investment, InvestorRole, Ledger

USD = SHARE = 10**6


@pytest.mark.parametrize("direction", ["received_units", "sent_units"])
@pytest.mark.parametrize(
    ("shares", "units", "is_known"),
    [
        (1_000, 1, True),
        (1_000, SHARE, True),
        (1_000, SHARE + 1, False),
        (1, SHARE // 100, True),
        (1, SHARE // 100 + 1, False),
        (0, 1, False),
    ],
)
def test_irr__shares_of_100_dollars__survives_a_dollar_or_a_thousandth(
    direction, shares, units, is_known
):
    transfers = {"received_units": 0, "sent_units": 0, direction: units}
    flows = [CashFlow(0, -shares * 100 * USD)]
    investment = Investment(
        owner="holder",
        cluster_id=1,
        role=InvestorRole.HOLDER,
        ledger=Ledger(flows=flows, bought_units=shares * SHARE, is_open=True, **transfers),
        value_usd6=shares * 110 * USD,
        value_basis="open bids",
        valued_at=365 * 86_400,
    )

    assert investment.irr_bps == (pytest.approx(1_000, abs=1) if is_known else None)
    assert (investment.invested_usd6 is not None) == (is_known or direction == "sent_units")
