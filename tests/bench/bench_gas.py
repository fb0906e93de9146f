"""The same work on one Anvil: ours beside those who do it, or a part of it."""

import json
from collections.abc import Iterator

import pytest
from ape.api import AccountAPI

from tests.bench.gas import trades
from tests.bench.gas.chain import Chain
from tests.bench.gas.comparison import compare
from tests.bench.gas.reasons import reason
from tests.bench.gas.report import publish
from tests.bench.gas.results import OPERATIONS, OURS, Results
from tests.bench.gas.seaport import Item, ItemKind, Seaport
from tests.bench.tables import FOLDER
from tests.support.chain.isolation import restored_chain
from tests.support.chain.node import Call, TransactionFailed, copy_of_chain
from tests.support.contracts.market_contracts import FIRST_EPOCH, MarketContracts, open_markets
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, Scenario


@pytest.fixture(scope="module")
def results(scenario: Scenario, customer: AccountAPI) -> Results:
    with restored_chain():
        results = compare(scenario, customer)
    publish(results)
    return results


def test_compare__every_system__is_in_the_ledger(results):
    gas = json.loads((FOLDER / "gas.json").read_text())
    assert {OURS, "openzeppelin", "t-rex", "sablier_flow", "superfluid", "accumulator"} <= set(
        gas["transfer"]
    )
    assert set(OPERATIONS) <= set(gas)


def test_compare__a_peer_that_is_cheaper__is_explained(results):
    unexplained = [
        f"{operation}: {peer.name}"
        for operation, peer in results.cheaper()
        if reason(operation, peer.name) is None
    ]
    assert not unexplained, "write why into tests/bench/gas/reasons.py"


@pytest.fixture
def markets(
    scenario: Scenario, oracle_admin: AccountAPI, holder: AccountAPI, other_holder: AccountAPI
) -> MarketContracts:
    return open_markets(scenario, oracle_admin, (holder, other_holder))


@pytest.fixture
def seaport(markets: MarketContracts, other_holder: AccountAPI) -> Iterator[Seaport]:
    """On a copy of the chain. The buyer has approved stablecoin to it."""
    with copy_of_chain() as node:
        seaport = Seaport(Chain(node))
        seaport.approve(other_holder.address, markets.scenario.system.stablecoin.address, 10**18)
        yield seaport


def test_seaport__the_same_trade__costs_the_taker_more_than_ours(
    markets, seaport, holder, other_holder
):
    gas = trades.compare(markets, seaport, holder, other_holder.address)
    trades.publish(gas)
    assert all(row[OURS] < row["seaport"] for name, row in gas.items() if name != "offer")


def test_seaport__two_leases_listed__one_is_resold_and_the_ended_one_is_not(
    markets, seaport, holder, other_holder
):
    chain, leases, usd = seaport.chain, markets.leases, markets.scenario.system.stablecoin
    seller, buyer, offer, first = (
        holder.address,
        other_holder.address,
        markets.capacity,
        FIRST_EPOCH + 100,
    )
    price = Item(ItemKind.ERC20, usd.address, amount=24_500 * USD)
    chain.send_call(offer.maker, Call(leases, "post", (offer,)))
    # The seller rents 16 GPUs for 720 hours twice, lists both leases, and ends the second.
    orders = []
    for lease_id in (1, 2):
        chain.send_call(seller, Call(leases, "rent", (offer, 16, first, first + 720)))
        seaport.approve(seller, leases.address, lease_id)
        orders.append(seaport.sign(holder, Item(ItemKind.ERC721, leases.address, lease_id), price))
    chain.send_call(seller, Call(leases, "end", (2,)))
    before = trades.balances(chain, usd.address, seller, buyer)

    seaport.fill(buyer, orders[0])
    with pytest.raises(TransactionFailed):
        seaport.fill(buyer, orders[1])
    chain.send_call(buyer, Call(leases, "setKey", (1, b"the buyer's key")))
    # One GPU-hour is missing in the first hour. Its price is refunded to the new owner.
    chain.wait_until((first + 1) * EPOCH_SECONDS)
    chain.send_call(seller, Call(leases, "settle", markets.signed(1, first, first + 1, 3_600)))

    after = trades.balances(chain, usd.address, seller, buyer)
    assert after == [before[0] + price.amount, before[1] - price.amount + offer.price]
