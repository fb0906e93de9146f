"""The amounts against which a payment is checked."""

from types import SimpleNamespace

import pytest

from rackstream.gateway.billing.cost import Cost
from rackstream.gateway.billing.minimum_amounts import MinimumAmounts


def test_or_higher__either_cluster_is_dearer__covers_it():
    cheap = Cost(least_usd6=1, most_usd6=40, offer_usd6=20, accepted_usd6=10)
    dear = Cost(least_usd6=2, most_usd6=80, offer_usd6=30, accepted_usd6=15)

    assert cheap.or_higher(dear) == dear.or_higher(cheap) == dear


@pytest.mark.parametrize(
    ("gas_usd6", "configured_usd6", "expected_usd6"),
    [(900, None, 900), (0, None, 1), (900, 500, 500), (900, 5_000, 900)],
)
def test_voucher_minimum__any_gas_price__covers_its_gas_unless_less_is_configured(
    gas_usd6, configured_usd6, expected_usd6
):
    gas_cost = SimpleNamespace(usd6=lambda *_: gas_usd6)

    assert MinimumAmounts(gas_cost, configured_usd6, None).voucher_usd6 == expected_usd6
