"""Which clusters a 402 response offers, if x402's minimum is $0.005."""

from types import SimpleNamespace

import pytest

from rackstream.domain.payments.vouchers import payments_domain
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.minimum_amounts import MinimumAmounts
from rackstream.sell.gateway.payment_methods import PaymentMethods, PaymentNeeded, Terms
from rackstream.sell.gateway.refused_payers import RefusedPayers

ADDRESS = "0x" + "11" * 20


@pytest.mark.parametrize(
    ("prices_usd6", "offered"),
    [
        ({1: 2_500, 2: 12_000}, [(1, 5_000), (2, 12_000)]),
        ({1: 6_000, 2: 12_000}, [(1, 6_000), (2, 12_000)]),
        ({1: 2_500, 2: 4_999}, []),
    ],
)
async def test_accept__unpaid_request__offers_all_clusters_or_none(prices_usd6, offered):
    methods = PaymentMethods(
        terms=Terms(1, ADDRESS, ADDRESS, ADDRESS, payments_domain(1, ADDRESS)),
        accounts=None,
        receipt_writer=None,
        locks=None,
        queues=None,
        minimum_amounts=MinimumAmounts(None, None, x402_least_usd6=5_000),
        refused_payers=RefusedPayers(),
    )
    methods.exact = SimpleNamespace(offer=lambda cluster_id, usd6: (cluster_id, usd6))
    costs = {cluster_id: Cost(usd6, usd6, usd6, usd6) for cluster_id, usd6 in prices_usd6.items()}

    with pytest.raises(PaymentNeeded) as needed:
        await methods.accept({}, costs, lambda: "http://gateway")

    _voucher, *by_x402 = needed.value.required.accepts
    assert by_x402 == offered
