"""Statements of holders who have traded shares."""

from dataclasses import replace

from rackstream.chain.deployments import ContractRecord
from rackstream.invest.statement.income_statement import PaymentKind
from tests.support.contracts.market_contracts import ANYONE, CASH, ShareTerms, open_markets
from tests.support.website.server import deployment_of
from tests.unit.invest.statement.test_loans import paid_to


async def test_read__shares_sold_as_maker_and_as_taker__is_what_the_seller_received(
    scenario, oracle_admin, holder, other_holder
):
    """`holder` starts with CASH and sells in both trades. `other_holder` only buys."""
    markets = open_markets(scenario, oracle_admin, [holder, other_holder])
    for maker, taker in ((holder, other_holder), (other_holder, holder)):
        offer = tuple(ShareTerms(maker.address, ANYONE, markets.cluster_id, maker is holder))
        markets.market.post(offer, sender=maker)
        markets.market.take(offer, 1_234_567, sender=taker)
    record = ContractRecord(markets.market.address, 0, "", {}, "", "")
    deployment = replace(deployment_of(scenario.system), previews={"ShareMarket": record})

    received = scenario.system.stablecoin.balanceOf(holder) - CASH
    assert await paid_to(deployment, holder) == {PaymentKind.SALE: received}
    assert not await paid_to(deployment, other_holder)
