"""Orders over the best offers, and prices that a small offer cannot move."""

import asyncio

import pytest
from ape import chain

from tests.support.commands import Terminal
from tests.support.marketplace import FUNDS, PRICE, open_marketplace
from tests.support.pages import visiting
from tests.support.scenario import SHARE, USD
from tests.support.share_loans import pass_days, stream_income


@pytest.fixture(scope="module")
def place(request, scenario):
    return open_marketplace(request, scenario)


@pytest.fixture
def terminal(place):
    return Terminal(place.folder)


def _prices(terminal):
    found = terminal.json("cluster view 1")
    return [found[name] and int(found[name]) for name in ("askUsd6", "bidUsd6")]


def test_buy__dollars_over_two_offers__takes_the_cheapest_first_and_once(place, terminal):
    place.post(place.cy, price_usd6=32 * USD)
    place.post(place.ada, shares=100 * SHARE, price_usd6=30 * USD)

    bought = terminal.json("trade buy 1 --dollars 3640", place.ben)

    assert (bought["units"], bought["amountUsd6"]) == (str(120 * SHARE), str(3_640 * USD))
    assert place.coin.balanceOf(place.ben) == FUNDS - 3_640 * USD
    again = terminal.refused("trade buy 1 --dollars 3640", place.ben)
    assert "already bought 120 shares of this cluster for $3,640.00" in again


def test_sell__more_than_the_fair_bids__stops_before_a_far_one(place, terminal):
    place.post(place.ben, is_sale=False, shares=100 * SHARE, price_usd6=29 * USD)
    place.post(place.cy, is_sale=False, price_usd6=USD)

    sold = terminal.run("trade sell 1 --shares 300", place.ada)

    assert "Warning: This leaves 200 shares of your order" in sold.stderr
    assert place.coin.balanceOf(place.ada) == 2_900 * USD


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("buy 1 --shares 80", "least holding of 100. 100 shares would be accepted"),
        ("buy 1 --shares 0", "The amount is 0 shares"),
        ("buy 1 --shares 100 --dollars 5", "either --shares or --dollars"),
        ("buy 1 --shares 100 --hours 5", "add --price"),
        ("sell 1 --shares 100", "has no shares of cluster 1"),
    ],
)
def test_order__cannot_be_filled__is_refused(place, terminal, line, words):
    place.post(place.ada)

    assert words in terminal.refused(f"trade {line}", place.ben)


def test_sell__without_bids__suggests_a_price(place, terminal):
    refusal = terminal.refused("trade sell 1 --shares 100", place.ada)

    assert "No offer to buy fits this order now. To post your own offer, give a price" in refusal


def test_post__crosses_the_market__names_the_better_price(place, terminal):
    place.post(place.ada)

    crossing = terminal.run("trade buy 1 --shares 100 --price 31 --dry-run", place.ben)
    waiting = terminal.run("trade buy 1 --shares 100 --price 30 --dry-run", place.ben)

    assert "Warning: You can buy now for $30.40 per share" in crossing.stderr
    assert "buy now" not in waiting.stderr


def test_order__a_cheaper_offer_appears_after_the_review__makes_the_reviewed_trades(place):
    place.post(place.ada, shares=100 * SHARE)
    place.post(place.cy, price_usd6=31 * USD)

    async def order():
        query = {"clusters": 1, "side": "buy", "unit": "shares", "amount": "$3,350"}
        async with visiting(place.record.deployment) as site:
            total = await site.get(f"/portfolio/{place.ben}/quote", params=query)
            while True:
                step = (await site.get(f"/portfolio/{place.ben}/order", params=query)).json()
                place.ben.transfer(step["to"], 0, data=step["data"])
                if not step["hasMore"]:
                    return total.json()["text"]
                query |= step["fields"]
                place.post(place.cy, price_usd6=USD, salt=chain.blocks.height)

    assert "get 110 shares for $3,350.00" in asyncio.run(order())
    assert place.share.balanceOf(place.ben) == 110 * SHARE


def test_prices__offers_that_nobody_can_trade_much_of__stay(place, terminal):
    place.post(place.ada)
    place.post(place.ben, is_sale=False, price_usd6=29 * USD)
    assert _prices(terminal) == [PRICE, 29 * USD]

    place.post(place.cy, shares=SHARE, price_usd6=USD // 10)
    place.post(place.cy, is_sale=False, shares=1, price_usd6=10_000 * USD)
    # Its shares back only one of these offers.
    for salt in range(3):
        place.post(place.cy, shares=900 * SHARE, price_usd6=USD, salt=salt)
    place.post(place.cy, is_sale=False, min_shares=400 * SHARE, price_usd6=99 * USD)

    assert _prices(terminal) == [PRICE, 29 * USD]


def test_prices__only_a_past_trade__are_not_shown(place, terminal):
    _, offer = place.post(place.ada)
    place.approve_all(place.ben)
    place.market.take(offer, 400 * SHARE, sender=place.ben)

    assert _prices(terminal) == [None, None]


def test_view__income_ended_40_days_ago__only_the_lifetime_yield_counts_it(place, terminal):
    stream_income(place, 40_000 * USD)
    pass_days(38)
    place.post(place.ada)

    view = terminal.json("cluster view 1")

    assigned = place.scenario.system.waterfall.state(1).holdersAssigned
    first = place.scenario.system.registry.epochRange(1).firstEpoch
    years = (view["block"]["time"] - first * 3_600) / (365 * 86_400)
    bps = assigned / years / (1_900 * int(view["askUsd6"])) * 10_000
    assert int(view["yieldBps"]) == int(bps) > 0
    assert int(view["recentYieldBps"]) == 0
