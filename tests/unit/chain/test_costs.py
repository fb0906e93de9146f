"""What transactions cost on chains that also charge for data on L1."""

from __future__ import annotations

import pytest

from rackstream.chain.client import ChainClient
from rackstream.hosting.gas import wei_per_gas
from rackstream.types import LOCAL_CHAIN_ID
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
    """The two fees total 4 × 10¹⁴ wei. They are doubled, and spread over 100,000 gas."""
    prices = []
    for added in (0, 10**14):
        async with serving(Provider(tip=10**9, l1_fee=added, operator_fee=3 * added)) as urls:
            client = ChainClient(*urls, chain_id=LOCAL_CHAIN_ID)
            prices.append(await wei_per_gas(client))
            await client.close()
    assert (prices[1] - prices[0]) * 100_000 == 2 * 4 * 10**14
