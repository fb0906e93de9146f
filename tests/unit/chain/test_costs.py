"""What transactions cost on chains that also charge for data on L1."""

import pytest

from rackstream.chain.client import ChainClient
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.host.machine.gas import wei_per_gas
from tests.support.chain.provider import Provider, serving

GAS_COST = 100_000 * 1_000_000


@pytest.mark.parametrize(("l1_fee", "cost"), [(None, GAS_COST), (3 * GAS_COST, 4 * GAS_COST)])
async def test_receipt__fee_for_data_on_l1__included_in_the_cost(l1_fee, cost):
    async with serving(Provider(l1_fee=l1_fee)) as urls:
        client = ChainClient(*urls, chain_id=LOCAL_CHAIN_ID)
        receipt = await client.receipt(bytes(32))
        assert receipt is not None
        assert receipt.cost == cost
        await client.close()


async def test_wei_per_gas__fees_of_the_op_stack__are_planned_for():
    """The fees are doubled for safety, and spread over 100,000 gas."""

    async def price_with(**fees):
        async with serving(Provider(tip=10**9, **fees)) as urls:
            client = ChainClient(*urls, chain_id=LOCAL_CHAIN_ID)
            price = await wei_per_gas(client)
            await client.close()
        return price

    without_fees = await price_with(l1_fee=0, operator_fee=0)
    with_fees = await price_with(l1_fee=10**14, operator_fee=3 * 10**14)

    assert (with_fees - without_fees) * 100_000 == 2 * (10**14 + 3 * 10**14)
