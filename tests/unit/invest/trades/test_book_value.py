"""A buyer sees the value at which the portfolio will count the shares, before paying."""

import re

import pytest

from rackstream.domain.revenue.balance_sheet import AccruedIncome, BalanceSheet
from rackstream.invest.trades.book_value import BookValue
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import days_later, deployment, financed_cluster, get  # noqa: F401
from tests.support.website.pages import dollars_after

# ruff: noqa: F811


@pytest.mark.parametrize(("price_usd6", "warning_count"), [(150 * USD, 0), (150 * USD + 1, 1)])
def test_warnings__price_above_book_value__warns_only_beyond_50_percent(price_usd6, warning_count):
    book_value = BookValue(BalanceSheet(hardware_usd6=100 * USD, supply=SHARE))

    warnings = book_value.warnings(cluster_id=1, price_usd6=price_usd6, cost_usd6=1_000 * USD)

    assert len(warnings) == warning_count


@pytest.mark.parametrize(("price_usd6", "warning_count"), [(100 * USD, 0), (100 * USD - 1, 1)])
def test_warnings__sale_below_book_value__mirrors_the_purchase(price_usd6, warning_count):
    book_value = BookValue(BalanceSheet(hardware_usd6=150 * USD, supply=SHARE))

    warnings = book_value.warnings(1, price_usd6, 1_000 * USD, buys=False)

    assert len(warnings) == warning_count


@pytest.mark.parametrize(
    ("accrued", "forecast_usd6", "text"),
    [
        (AccruedIncome(), 0, "$98.40"),
        (AccruedIncome(unstreamed_usd6=1_604_000), 0, "$100.01 ($98.41 hardware + $1.60 income)"),
        (AccruedIncome(is_known=False), 0, "$98.40 (income not known yet)"),
        (
            AccruedIncome(is_known=False),
            2 * USD,
            "$98.40 (income not known yet; the issuer’s forecast would add $2.00)",
        ),
    ],
)
def test_text__any_income__shows_parts_that_add_up(accrued, forecast_usd6, text):
    sheet = BalanceSheet(hardware_usd6=98_404_000, accrued=accrued, supply=SHARE)

    assert BookValue(sheet, forecast_usd6).text == text


def test_loss_usd6__one_trade_below_book_value__does_not_offset_one_above():
    book_value = BookValue(BalanceSheet(hardware_usd6=100 * USD, supply=SHARE))

    assert book_value.loss_usd6([(SHARE, 90 * USD), (2 * SHARE, 204 * USD)]) == 4 * USD


def test_sell__no_market_to_compare_with__warns_of_the_book_value(
    financed_cluster, recorded_scenario, terminal, holder, customer
):
    recorded_scenario.attest(customer)
    recorded_scenario.give_usd(customer, 2_000 * USD)
    offer = terminal.run("trade sell 1 --shares 100 --price 1 --dry-run", holder).stderr
    terminal.ok("trade buy 1 --shares 1000 --price 1", customer)

    sale = terminal.run("trade sell 1 --shares 100 --dry-run", holder).stderr

    for review in offer, sale:
        assert "Price far below book value. You get $100.00 for shares" in review
        book_usd6 = dollars_after("Book value per share:", review)
        assert dollars_after("with a book value of", review) == pytest.approx(
            100 * book_usd6, abs=USD
        )


def test_buy__cluster_in_default__announces_the_portfolios_value(
    financed_cluster, recorded_scenario, terminal, get, holder, customer
):
    days_later(70)  # The unpaid loan is now in default.
    recorded_scenario.attest(customer)
    recorded_scenario.give_usd(customer, 1_000 * USD)
    offered = terminal.run("trade sell 1 --shares 200 --price 200", holder).stderr
    bid = terminal.run("trade buy 1 --shares 5 --price 199 --dry-run", customer).stderr

    review = terminal.run("trade buy 1 --dollars 1000", customer).stderr

    assert re.search(r"Book value per share: \$[\d.]+ after the default", review)
    assert "Price far above book value" in bid
    assert "Price far" not in offered
    (position,) = get(f"/v1/portfolio/{customer}/positions")[0].json()["positions"]
    announced_usd6 = dollars_after("with a book value of", review)
    assert announced_usd6 == pytest.approx(int(position["currentValueUsd6"]), abs=USD // 10)
    loss_usd6 = dollars_after("Immediate loss:", review)
    assert loss_usd6 == pytest.approx(-int(position["currentGainUsd6"]), abs=USD // 10)


def test_book_value__auction_with_unpaid_running_costs__is_what_the_sale_pays(
    financed_cluster, recorded_scenario, terminal, get, holder, relayer
):
    recorded_scenario.system.waterfall.distribute(1, sender=relayer)
    days_later(70)  # The unpaid loan is now in default.
    recorded_scenario.give_usd(relayer, 250_000 * USD)
    terminal.ok("auction enforce 1 --amount 250000", relayer)
    assert recorded_scenario.system.waterfall.state(1).operatorShortfall > 100 * USD

    (answer,) = get(f"/v1/portfolio/{holder}/positions")

    (position,) = answer.json()["positions"]
    sale_pays_usd6 = int(position["bidUsd6"])
    assert int(position["currentValueUsd6"]) == pytest.approx(sale_pays_usd6, abs=USD // 100)


def test_gain__transfer_while_running_costs_are_unpaid__stays(
    financed_cluster, recorded_scenario, get, holder, other_holder
):
    waterfall = recorded_scenario.system.waterfall
    waterfall.distribute(1, sender=holder)
    days_later(20)
    (before,) = get(f"/v1/portfolio/{holder}/positions")

    # The holder gives all its shares away, so later costs must not change its gain.
    financed_cluster.raised.share.transfer(other_holder, 1_000 * SHARE, sender=holder)
    days_later(5)
    waterfall.distribute(1, sender=holder)

    (after,) = get(f"/v1/portfolio/{holder}/positions")
    gain_usd6 = int(before.json()["total"]["currentGainUsd6"])
    assert int(after.json()["total"]["currentGainUsd6"]) == pytest.approx(gain_usd6, abs=USD)
