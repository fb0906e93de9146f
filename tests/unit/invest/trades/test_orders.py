"""Orders over the best offers, and prices that a small offer cannot move."""

import asyncio
from unittest.mock import patch

import pytest
from ape import chain

from rackstream.chain.plan import OutOfDate
from rackstream.domain.errors import ChainError
from rackstream.invest.notices.accrued import AccruedReader
from rackstream.invest.trades.messages import TradeRefused
from rackstream.invest.trades.plans.planner import TradePlanner
from rackstream.own.clusters.gpu_models import usual_rent_usd6
from tests.support.cli.terminal import Terminal
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.marketplace import FUNDS, PRICE
from tests.support.features.share_loans import pass_days, stream_income
from tests.support.website.pages import visiting


@pytest.fixture
def terminal(marketplace):
    return Terminal(marketplace.folder)


def _ask_and_bid(terminal):
    found = terminal.json("cluster view 1")
    return [found[name] and int(found[name]) for name in ("askUsd6", "bidUsd6")]


def test_buy__dollars_over_two_offers__takes_the_cheapest_first_and_once(marketplace, terminal):
    """$3,640 buy 100 shares at $30, and 20 at $32."""
    marketplace.post(marketplace.other_holder, price_usd6=32 * USD)
    marketplace.post(marketplace.holder, shares=100 * SHARE, price_usd6=30 * USD)

    bought = terminal.json("trade buy 1 --dollars 3640", marketplace.newcomer)

    assert bought["units"] == str(120 * SHARE)
    assert bought["amountUsd6"] == str(3_640 * USD)
    assert marketplace.stablecoin.balanceOf(marketplace.newcomer) == FUNDS - 3_640 * USD
    again = terminal.refused("trade buy 1 --dollars 3640", marketplace.newcomer)
    assert "already bought 120 shares of this cluster for $3,640.00" in again


def test_buy__more_than_the_fair_offers__stops_before_a_far_one(marketplace, terminal):
    """Only the 100 shares at $30 are bought. The offer at $90 is too far above."""
    marketplace.post(marketplace.holder, shares=100 * SHARE, price_usd6=30 * USD)
    marketplace.post(marketplace.other_holder, price_usd6=90 * USD)

    bought = terminal.run("trade buy 1 --shares 300", marketplace.newcomer)

    assert "Warning: This leaves 200 shares of your order" in bought.stderr
    assert marketplace.stablecoin.balanceOf(marketplace.newcomer) == FUNDS - 3_000 * USD


def test_buy__the_next_offer_cannot_be_taken__gives_that_reason(marketplace, terminal):
    """The second offer is near the market, but takes no trade of under 300 shares."""
    marketplace.post(marketplace.holder, shares=100 * SHARE, price_usd6=30 * USD)
    terms = {"shares": 300 * SHARE, "min_shares": 300 * SHARE, "price_usd6": 31 * USD}
    marketplace.post(marketplace.other_holder, **terms)

    bought = terminal.run("trade buy 1 --shares 300", marketplace.newcomer)

    assert "200 shares of your order unfilled. The next offer cannot be taken." in bought.stderr


def test_sell__more_than_the_fair_bids__stops_before_a_far_one(marketplace, terminal):
    """Only the 100 shares at $29 are sold. The bid of $1 is too far below."""
    marketplace.post(marketplace.newcomer, is_sale=False, shares=100 * SHARE, price_usd6=29 * USD)
    marketplace.post(marketplace.other_holder, is_sale=False, price_usd6=USD)

    sold = terminal.run("trade sell 1 --shares 300", marketplace.holder)

    assert "Warning: This leaves 200 shares of your order" in sold.stderr
    assert marketplace.stablecoin.balanceOf(marketplace.holder) == 2_900 * USD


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
def test_order__cannot_be_filled__is_refused(marketplace, terminal, line, words):
    marketplace.post(marketplace.holder)

    assert words in terminal.refused(f"trade {line}", marketplace.newcomer)


def test_sell__without_bids__suggests_a_price(marketplace, terminal):
    refusal = terminal.refused("trade sell 1 --shares 100", marketplace.holder)

    assert "No offer to buy fits this order now. To post your own offer, give a price" in refusal


def test_post__crosses_the_market__names_the_better_price(marketplace, terminal):
    marketplace.post(marketplace.holder, price_usd6=30_400_000)

    crossing = terminal.run("trade buy 1 --shares 100 --price 31 --dry-run", marketplace.newcomer)
    waiting = terminal.run("trade buy 1 --shares 100 --price 30 --dry-run", marketplace.newcomer)

    assert "Warning: You can buy now for $30.40 per share" in crossing.stderr
    assert "buy now" not in waiting.stderr


def test_order__a_cheaper_offer_appears_after_the_review__makes_the_reviewed_trades(marketplace):
    """$3,350 buy 100 shares at $30.40, and 10 at $31."""
    marketplace.post(marketplace.holder, shares=100 * SHARE)
    marketplace.post(marketplace.other_holder, price_usd6=31 * USD)

    async def order():
        query = {"clusters": 1, "side": "buy", "unit": "shares", "amount": "$3,350"}
        async with visiting(marketplace.record.deployment) as site:
            total = await site.get(f"/portfolio/{marketplace.newcomer}/quote", params=query)
            while True:
                step = (
                    await site.get(f"/portfolio/{marketplace.newcomer}/order", params=query)
                ).json()
                marketplace.newcomer.transfer(step["to"], 0, data=step["data"])
                if not step["hasMore"]:
                    return total.json()["text"]
                query |= step["fields"]
                marketplace.post(marketplace.other_holder, price_usd6=USD, salt=chain.blocks.height)

    assert "get 110 shares for $3,350.00" in asyncio.run(order())
    assert marketplace.share.balanceOf(marketplace.newcomer) == 110 * SHARE


@pytest.mark.parametrize(
    "fields",
    [
        {"side": "sell", "amount": "5,000"},
        {"side": "sell", "amount": "5,000", "price": "31"},
        {"side": "buy", "amount": "300"},
    ],
    ids=["sale of more than is held", "offer of more than is held", "above the holding limit"],
)
def test_quote__review_would_refuse__is_the_same_refusal(marketplace, fields):
    """The holder has 1,000 shares, and may hold 1,200."""
    holder = marketplace.holder
    marketplace.scenario.give_usd(holder, 10_000 * USD)
    marketplace.post(marketplace.newcomer, is_sale=False, shares=1_200 * SHARE, price_usd6=29 * USD)
    marketplace.post(marketplace.other_holder)

    async def ask(route):
        query = {"clusters": 1, "unit": "shares", **fields}
        async with visiting(marketplace.record.deployment) as site:
            return await site.get(f"/portfolio/{holder}/{route}", params=query)

    quote = asyncio.run(ask("quote"))

    assert quote.status_code == 409
    assert quote.json()["detail"] == asyncio.run(ask("order")).json()["detail"]


def _plan_reviewed_trades(marketplace, taker, units_by_offer):
    async def plan(platform):
        planner = TradePlanner(platform)
        units = {bytes.fromhex(offer_id): units for offer_id, units in units_by_offer.items()}
        return await planner.steps(taker.address, await planner.still_open(units))

    return marketplace.record.read(plan)


def test_still_open__trades_that_no_review_can_have_shown__are_refused(marketplace):
    """Each offer is for 400 shares."""
    ask, _ = marketplace.post(marketplace.holder)
    bid, _ = marketplace.post(marketplace.newcomer, is_sale=False)
    taker = marketplace.other_holder

    assert _plan_reviewed_trades(marketplace, taker, {ask: 400 * SHARE})
    for trades in ({ask: 400 * SHARE + 1}, {ask: 0}, {"ab" * 32: 1}, {ask: SHARE, bid: SHARE}):
        with pytest.raises(TradeRefused, match="out of date"):
            _plan_reviewed_trades(marketplace, taker, trades)


def test_steps__sale_of_more_than_the_seller_has__is_refused(marketplace):
    """`other_holder` has 900 shares."""
    bid, _ = marketplace.post(marketplace.newcomer, is_sale=False, shares=1_000 * SHARE)

    assert _plan_reviewed_trades(marketplace, marketplace.other_holder, {bid: 900 * SHARE})
    with pytest.raises(TradeRefused, match="you can sell only 900"):
        _plan_reviewed_trades(marketplace, marketplace.other_holder, {bid: 900 * SHARE + 1})


def test_take__own_offer_posted_after_the_review__is_out_of_date(marketplace):
    """The planned approval would replace the one that the new bid needs."""
    ask, _ = marketplace.post(marketplace.holder)

    async def take_and_bid(platform):
        plan = await TradePlanner(platform).take(marketplace.newcomer.address, ask, None)
        await plan.recheck()
        await asyncio.to_thread(marketplace.post, marketplace.newcomer, is_sale=False)
        with pytest.raises(OutOfDate, match="too little token allowance"):
            await plan.recheck()

    marketplace.record.read(take_and_bid)


def test_sell__accrued_income_cannot_be_read__says_that_the_buyer_gets_it(marketplace, terminal):
    with patch.object(AccruedReader, "read", side_effect=ChainError("the node is busy")):
        sale = terminal.run("trade sell 1 --shares 100 --price 30 --dry-run", marketplace.holder)

    assert "Income that has not reached the holders goes to the buyer" in sale.stderr


def test_buy__cluster_without_shares__is_refused(marketplace, terminal):
    line = f"trade buy {marketplace.scenario.register_cluster()} --shares 100 --price 30"

    assert "has no shares yet" in terminal.refused(line, marketplace.newcomer)


def test_prices__tiny_unfunded_or_all_or_nothing_offers__do_not_move_ask_or_bid(
    marketplace, terminal
):
    marketplace.post(marketplace.holder, price_usd6=PRICE)
    marketplace.post(marketplace.newcomer, is_sale=False, price_usd6=29 * USD)
    assert _ask_and_bid(terminal) == [PRICE, 29 * USD]

    tiny_ask = {"shares": SHARE, "price_usd6": USD // 10}
    tiny_bid = {"is_sale": False, "shares": 1, "price_usd6": 10_000 * USD}
    # The maker's 900 shares back only one of these three.
    unfunded_asks = [{"shares": 900 * SHARE, "price_usd6": USD, "salt": salt} for salt in range(3)]
    all_or_nothing_bid = {"is_sale": False, "min_shares": 400 * SHARE, "price_usd6": 99 * USD}
    for terms in (tiny_ask, tiny_bid, *unfunded_asks, all_or_nothing_bid):
        marketplace.post(marketplace.other_holder, **terms)

    assert _ask_and_bid(terminal) == [PRICE, 29 * USD]


def test_prices__only_a_past_trade__are_not_shown(marketplace, terminal):
    """The only offer is taken in full, so there is neither an ask nor a bid."""
    _, offer = marketplace.post(marketplace.holder, shares=400 * SHARE)
    marketplace.approve_all(marketplace.newcomer)
    marketplace.market.take(offer, 400 * SHARE, sender=marketplace.newcomer)

    assert _ask_and_bid(terminal) == [None, None]


def test_view__income_ended_90_days_ago__only_the_lifetime_yield_counts_it(marketplace, terminal):
    """A payment without a period is awaited for 50 days, and the estimate fades in 30 more."""
    stream_income(marketplace, 40_000 * USD)  # This takes two days.
    pass_days(90 - 2)
    marketplace.post(marketplace.holder)

    view = terminal.json("cluster view 1")

    assert int(view["recentYieldBps"]) == 0


def test_view__a_years_rent_in_the_first_month__does_not_inflate_yield_or_daily_income(
    marketplace, terminal
):
    """The payment states no period, so the estimate is capped at 125 % of the usual rent. The
    cluster has eight H100s and 1,900 shares."""
    usual_day_usd6 = 8 * 24 * usual_rent_usd6("H100")
    pass_days(5)
    stream_income(marketplace, 365 * usual_day_usd6)
    marketplace.post(marketplace.holder)

    view = terminal.json("cluster view 1")

    per_day_usd6 = int(view["incomePerDayUsd6"])
    assert usual_day_usd6 / 2 < per_day_usd6 < 1.25 * usual_day_usd6
    annual_yield = 365 * per_day_usd6 / (1_900 * PRICE)
    assert int(view["recentYieldBps"]) == pytest.approx(annual_yield * 10_000, abs=1)
