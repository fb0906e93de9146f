"""Reviews and lists show how an account's offers, and collateral for sale, bear on a trade."""

import pytest
from ape import chain

from rackstream.domain.terms import risks_in
from rackstream.invest.trades.collateral import CollateralSale, best_bargain
from rackstream.invest.trades.messages import TradeRefused
from rackstream.invest.trades.orders import Order
from rackstream.invest.trades.plans.planner import OfferDraft, TradePlanner
from rackstream.invest.trades.reader import ShareOfferReader
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.share_loans import lend_to_holder, loan_command

UNDOES = "Your own offer can undo this trade"


def _planned(marketplace, plan):
    return marketplace.record.read(lambda platform: plan(TradePlanner(platform)))


def _still_open(plan):
    return [text for name, text in plan.summary.facts if name == "Stays open"]


def _headings(plan):
    return [risk.heading for risk in risks_in(plan.terms)]


def test_post__at_another_price__names_the_old_offer_unless_it_is_replaced(marketplace):
    seller = marketplace.holder.address
    old, _ = marketplace.post(marketplace.holder, price_usd6=30 * USD)
    draft = OfferDraft(1, True, 400 * SHARE, 31 * USD)

    added = _planned(marketplace, lambda planner: planner.post(seller, draft))
    replacing = _planned(marketplace, lambda planner: planner.post(seller, draft, replaces=old))

    assert _still_open(added) == ["Your offer to sell 400 shares at $30.00"]
    assert f"rackstream trade cancel 0x{old[:20]}" in " ".join(added.terms)
    assert UNDOES not in _headings(added)
    assert _still_open(replacing) == []


def test_order__above_one_of_many_own_asks__warns_of_that_one(marketplace):
    buyer = marketplace.other_holder
    marketplace.post(marketplace.holder, price_usd6=30 * USD)
    for dollars in (33, 32, 31, 29):
        marketplace.post(buyer, price_usd6=dollars * USD)

    order = Order(1, True, 100 * SHARE)
    plan, _ = _planned(marketplace, lambda planner: planner.order(buyer.address, order))

    assert _still_open(plan)[0] == "Your offer to sell 400 shares at $29.00"
    assert _still_open(plan)[3:] == ["1 more offer"]
    assert _headings(plan).count(UNDOES) == 1


def test_order__own_offer_was_just_taken__is_no_repeat(marketplace):
    seller = marketplace.holder
    _, ask = marketplace.post(seller)
    marketplace.post(marketplace.other_holder, is_sale=False, price_usd6=29 * USD)
    marketplace.market.take(ask, 100 * SHARE, sender=marketplace.other_holder)

    order = Order(1, False, 100 * SHARE)
    plan, _ = _planned(marketplace, lambda planner: planner.order(seller.address, order))

    assert plan.done_before is None


@pytest.mark.parametrize(("second", "is_overlapping"), [(400, False), (401, True)])
def test_book__two_asks_of_a_holder_of_1000__overlap_only_beyond_that(
    marketplace, second, is_overlapping
):
    marketplace.post(marketplace.holder, shares=600 * SHARE)
    marketplace.post(marketplace.holder, shares=second * SHARE)
    head = chain.blocks.head

    offers = marketplace.record.read(
        lambda platform: ShareOfferReader(platform).book(head.number, head.timestamp)
    )

    assert [offer.is_overlapping for offer in offers] == [is_overlapping] * 2
    assert [offer.covered for offer in offers] == [600 * SHARE, second * SHARE]


def _sell_collateral(marketplace, dollars):
    lend_to_holder(marketplace)
    marketplace.run(loan_command(marketplace, f"set-price --price {dollars}"), marketplace.holder)


@pytest.mark.parametrize(("dollars", "warnings"), [(31, 0), (29, 1)])
def test_order__takes_two_offers__names_only_collateral_below_their_average(
    marketplace, dollars, warnings
):
    _sell_collateral(marketplace, dollars)
    marketplace.post(marketplace.holder, shares=190 * SHARE, price_usd6=30 * USD)
    marketplace.post(marketplace.holder, shares=100 * SHARE, price_usd6=33 * USD)

    order = Order(1, True, 200 * SHARE)
    buyer = marketplace.other_holder.address
    plan, _ = _planned(marketplace, lambda planner: planner.order(buyer, order))

    assert _headings(plan).count("Cheaper shares are for sale") == warnings


def test_order__only_collateral_is_for_sale__names_its_purchase(marketplace):
    _sell_collateral(marketplace, 30)

    order = Order(1, True, 3_000 * USD, is_in_dollars=True)
    buyer = marketplace.other_holder.address
    with pytest.raises(TradeRefused, match=r"at \$30.00 .* share-loan buy 1 .* --shares 100`"):
        _planned(marketplace, lambda planner: planner.order(buyer, order))


def test_best_bargain__without_a_least_saving__takes_an_equal_price_and_no_higher():
    equal = CollateralSale(1, "borrower", 400 * SHARE, 95 * USD, is_auction=False)
    bid = {"buyer": "buyer", "units": 400 * SHARE, "min_saving_usd6": 0}

    assert best_bargain([equal], price_usd6=95 * USD, **bid) == equal
    assert best_bargain([equal], price_usd6=95 * USD - 1, **bid) is None
    assert best_bargain([equal], price_usd6=95 * USD, **bid | {"units": 0}) is None


def test_best_bargain__tiny_own_and_dear_sales__do_not_hide_the_large_one():
    def sale(borrower, units, dollars):
        return CollateralSale(1, borrower, units, dollars * USD, is_auction=True)

    tiny = sale("tiny", units=1, dollars=1)
    own = sale("buyer", units=400 * SHARE, dollars=50)
    dear = sale("dear", units=400 * SHARE, dollars=95)
    large = sale("large", units=400 * SHARE, dollars=60)
    order = {"buyer": "buyer", "units": 100 * SHARE, "price_usd6": 95 * USD}

    assert best_bargain([tiny, own, large, dear], **order) == large
    assert best_bargain([tiny, own, dear], **order) is None
