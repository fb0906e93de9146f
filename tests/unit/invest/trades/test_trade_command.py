"""Shares change hands by the command that people run."""

import io
import re

import click
import pytest
from ape import chain

import rackstream
from rackstream.domain.errors import ContractReverted, TransactionRefused
from rackstream.domain.terms import risks_in
from rackstream.invest.trades import commands
from rackstream.invest.trades.contract import ShareOffer
from rackstream.invest.trades.messages import TradeRefused
from rackstream.invest.trades.plans.planner import TradePlanner
from tests.support.chain.ape_chain import simulate
from tests.support.cli.terminal import Terminal
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.marketplace import FUNDS

SELL_400_AT_30_40 = "trade sell 1 --shares 400 --price 30.40"


def _plan_take(marketplace, account, offer, units=None):
    return marketplace.record.read(
        lambda platform: TradePlanner(platform).take(account.address, offer, units)
    )


def _posted_offer_id(output: str) -> str:
    return re.findall(r"Offer (\w+) is posted", output)[0]


def test_trade__post_take_cancel__moves_shares_and_dollars_once(marketplace):
    seller = marketplace.holder
    buyer = marketplace.newcomer
    offer = _posted_offer_id(marketplace.run(SELL_400_AT_30_40, seller))
    with pytest.raises(click.ClickException, match=f"already posted this as offer {offer}"):
        marketplace.run(SELL_400_AT_30_40, seller)

    # The buyer takes 125 shares, and 125 more only with `--again`.
    take = f"trade take {offer} --shares 125"
    marketplace.run(take, buyer)
    with pytest.raises(click.ClickException, match="already traded 125 shares"):
        marketplace.run(take, buyer)
    marketplace.run(f"{take} --again", buyer)

    assert marketplace.share.balanceOf(buyer) == 250 * SHARE
    assert marketplace.stablecoin.balanceOf(seller) == 7_600 * USD
    assert marketplace.stablecoin.allowance(buyer, marketplace.market) == 0
    listed = marketplace.run("trade list 1")
    assert f"{offer} {seller.address} sells 150 $30.40" in listed
    assert listed.count("125 $30.40 $3,800.00") == 2

    # The seller cancels the remaining 150.
    with pytest.raises(click.ClickException, match="Only its maker"):
        marketplace.run(f"trade cancel {offer}", buyer)
    marketplace.run(f"trade cancel {offer}", seller)
    assert "no open offers" in marketplace.run("trade list 1")
    with pytest.raises(
        click.ClickException, match=r"or cancelled\. You have already traded 250 shares"
    ):
        marketplace.run(take, buyer)


def test_take__with_an_own_offer_open__leaves_its_allowance(marketplace):
    """The holder offers 400 shares, and then sells 100.000001 others at $29.50."""
    marketplace.run(SELL_400_AT_30_40, marketplace.holder)
    bid = _posted_offer_id(
        marketplace.run("trade buy 1 --shares 100.000001 --price 29.5", marketplace.newcomer)
    )

    marketplace.run(f"trade take {bid}", marketplace.holder)

    assert marketplace.stablecoin.balanceOf(marketplace.holder) == int(100_000_001 * 29.5)
    assert marketplace.share.allowance(marketplace.holder, marketplace.market) == 400 * SHARE


def test_take__not_confirmed__sends_nothing(marketplace, monkeypatch):
    offer, _ = marketplace.post(marketplace.holder)
    before = chain.blocks.height
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
    with pytest.raises(click.Abort):
        marketplace.run(f"trade take {offer} --account TEST::19")

    assert chain.blocks.height == before


@pytest.mark.parametrize(
    ("maker", "terms", "taker", "asked", "words", "suggested"),
    [
        ("holder", {}, "newcomer", 80, "buyer would hold 80 shares, less than", [100 * SHARE]),
        ("holder", {}, "newcomer", 500, "has 400 shares left", [400 * SHARE]),
        ("holder", {}, "other_holder", 350, "greatest holding of 1,200", [300 * SHARE]),
        ("holder", {"min_shares": 200 * SHARE}, "newcomer", 80, "smallest trade", [200 * SHARE]),
        (
            "holder",
            {"shares": 1_000 * SHARE},
            "newcomer",
            950,
            "seller would keep 50",
            [900 * SHARE, 1_000 * SHARE],
        ),
        (
            "holder",
            {"price_usd6": 300 * USD},
            "newcomer",
            400,
            "the buyer has",
            [FUNDS * SHARE // (300 * USD)],
        ),
        (
            "newcomer",
            {"is_sale": False, "shares": 1_000 * SHARE},
            "other_holder",
            950,
            "seller has",
            [900 * SHARE],
        ),
        ("holder", {"min_shares": 350 * SHARE}, "other_holder", 350, r"holding of 1,200\.$", []),
        ("holder", {}, "customer", 100, "buyer is not admitted", []),
    ],
)
def test_plan_take__refused__names_the_nearest_quantities_that_the_contract_accepts(
    marketplace, maker, terms, taker, asked, words, suggested
):
    """By default the offer sells 400 shares. An investor must hold 100 to 1,200; `holder` has 1,000
    and `other_holder` 900. The contract accepts each suggested quantity, and refuses one unit
    nearer to the request."""
    offer_id, offer = marketplace.post(getattr(marketplace, maker), **terms)
    account = getattr(marketplace, taker)
    with pytest.raises(TradeRefused, match=words) as refusal:
        _plan_take(marketplace, account, offer_id, asked * SHARE)

    assert refusal.value.limit == suggested
    marketplace.approve_all(account)
    for units in suggested:
        paid = simulate(marketplace.market, "take", (offer, units), account.address)
        assert int.from_bytes(paid) == ShareOffer(*offer).quote_usd6(units)
    nearer = [units + (1 if units < asked * SHARE else -1) for units in suggested]
    for units in (asked * SHARE, *nearer):
        with pytest.raises(ContractReverted):
            simulate(marketplace.market, "take", (offer, units), account.address)


def test_plan_take__empty_wallet__lacks_dollars(marketplace):
    offer, _ = marketplace.post(marketplace.holder)
    marketplace.stablecoin.transfer(marketplace.customer, FUNDS, sender=marketplace.newcomer)

    with pytest.raises(TradeRefused) as refusal:
        _plan_take(marketplace, marketplace.newcomer, offer)

    assert refusal.value.lacks_dollars


def test_plan_take__as_circumstances_change__names_each_obstacle(marketplace):
    """Each new obstacle takes precedence over the last. None stops the maker from cancelling."""
    offer, terms = marketplace.post(marketplace.holder, taker=marketplace.newcomer.address)
    scenario = marketplace.scenario

    def reason(account: str = "newcomer") -> str:
        with pytest.raises(TradeRefused) as refusal:
            _plan_take(marketplace, getattr(marketplace, account), offer)
        return refusal.value.message

    assert "yourself" in reason("holder")
    assert "reserved for" in reason("other_holder")
    marketplace.share.approve(marketplace.market, 150 * SHARE, sender=marketplace.holder)
    assert "allowance for only 150 shares. 150 shares would be accepted." in reason()
    assert "150 can be taken now" in marketplace.run("trade list 1")
    marketplace.stablecoin.blacklist(marketplace.holder, sender=scenario.deployer)
    assert "blocked" in reason()
    marketplace.stablecoin.pause(sender=scenario.deployer)
    assert "paused" in reason()

    # The offer expires, although no block is mined.
    chain.pending_timestamp = ShareOffer(*terms).expires_at
    assert "expired" in reason()
    scenario.system.registry.retire(1, sender=scenario.issuer)
    assert "retired" in reason()
    assert "is cancelled" in marketplace.run(f"trade cancel {offer}", marketplace.holder)


@pytest.mark.parametrize(
    ("account", "options", "words"),
    [
        ("holder", "sell 1 --shares 1001 --price 1", "seller has 1,000 shares"),
        ("holder", "sell 1 --shares 50 --price 1 --taker TEST::19", "least holding of 100"),
        ("newcomer", f"buy 1 --shares 1 --price {FUNDS // USD + 1}", "the buyer has"),
        (
            "customer",
            "buy 1 --shares 100 --price 1",
            "is not admitted. Apply on the platform’s page",
        ),
        ("holder", "sell 1 --shares 0 --price 1", "number of shares is 0"),
        ("holder", "sell 1 --shares 1 --price 1e30", "The price is"),
        ("holder", "take 0x12345678", "20 to 64 hex digits"),
        ("holder", f"take {'1' * 20}", "No offers have"),
    ],
)
def test_trade__bad_request__is_refused_before_anything_is_sent(
    marketplace, account, options, words
):
    before = chain.blocks.height
    with pytest.raises(click.ClickException, match=words):
        marketplace.run(f"trade {options}", getattr(marketplace, account))
    assert chain.blocks.height == before


def test_trade__new_spelling__sells_buys_lists_and_cancels(marketplace):
    terminal = Terminal(marketplace.folder)
    offer = terminal.json("trade sell 1 --shares 400 --price 30.40", marketplace.holder)["offerId"]
    bid = terminal.json("trade buy 1 --shares 100 --price 29", marketplace.other_holder)["offerId"]
    assert "--again" in terminal.refused(
        "trade sell 1 --shares 400 --price 30.40", marketplace.holder
    )
    taken = terminal.json(f"trade take {offer} --shares 125", marketplace.newcomer)
    assert "is cancelled" in terminal.ok(f"trade cancel {bid}", marketplace.other_holder)

    listed = terminal.json("trade list 1")
    assert [(row["offerId"], row["leftUnits"]) for row in listed["offers"]] == [
        (offer, str((400 - 125) * SHARE))
    ]
    assert taken["amountUsd6"] == listed["trades"][0]["amountUsd6"] == str(3_800 * USD)


def test_trade__price_far_from_the_market__warns_before_signing(marketplace):
    bid = _posted_offer_id(
        marketplace.run("trade buy 1 --shares 200 --price 30", marketplace.newcomer)
    )
    for line in f"trade take {bid} --shares 100", SELL_400_AT_30_40:
        # These prices are the market's, although far below book value.
        assert not re.search(r"% (above|below) the", marketplace.run(line, marketplace.holder))

    cheap = marketplace.run("trade sell 1 --shares 100 --price 3.04", marketplace.holder)
    expensive = marketplace.run("trade sell 1 --shares 100 --price 304", marketplace.other_holder)

    assert "Price far below book value. You get $304.00" in cheap
    assert ". $3.04 is 89% below the best bid, $30.00." in cheap
    assert "Warning: $304.00 is 913% above the last large trade, $30.00." in expensive
    plan = _plan_take(marketplace, marketplace.newcomer, _posted_offer_id(expensive))
    (warning,) = risks_in(plan.terms)
    assert "Price far above book value. You pay $30,400.00" in warning
    # The cheap offer is too small to set the price.
    assert "above the lowest ask, $30.40" in warning


def test_take__dollars_as_shares__is_refused(terminal):
    assert "not dollars" in terminal.run("trade take 0x12345678 --shares '$500'").stderr


def test_list__many_offers__shows_the_best_of_each_side(marketplace, monkeypatch):
    monkeypatch.setattr(commands, "OFFERS_SHOWN", 1)
    worse_ask, _ = marketplace.post(marketplace.holder, price_usd6=32 * USD)
    best_ask, _ = marketplace.post(marketplace.holder, price_usd6=31 * USD)
    bid, _ = marketplace.post(marketplace.newcomer, is_sale=False)
    terminal = Terminal(marketplace.folder)

    best = terminal.ok("trade list 1")
    everything = terminal.ok("trade list 1 --all")

    assert worse_ask[:20] not in best
    assert best_ask[:20] in best
    assert bid[:20] in best
    assert "Add --all to see all 3." in best
    assert all(offer[:20] in everything for offer in (worse_ask, best_ask, bid))
    listed = terminal.json("trade list 1 --all")["offers"]
    assert [offer["offerId"][2:] for offer in listed] == [best_ask, worse_ask, bid]


def test_buy__one_offer_is_cancelled_after_the_review__names_it(marketplace):
    marketplace.post(marketplace.holder, shares=400 * SHARE)
    offer_id, offer = marketplace.post(marketplace.other_holder, price_usd6=31 * USD)
    buyer = {"account": f"TEST::{marketplace.newcomer.index}", "deployments": marketplace.folder}
    with rackstream.connect(chain.provider.http_uri, **buyer) as platform:
        order = platform.buy(1, shares=600)
        marketplace.market.cancel(offer, sender=marketplace.other_holder)

        with pytest.raises(TransactionRefused, match=f"Offer 0x{offer_id[:20]} was taken"):
            order.send()
