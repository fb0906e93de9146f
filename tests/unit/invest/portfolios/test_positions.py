"""An investor trades, borrows and rents in the console. The gain equals the wallet's dollars."""

import io
import json
import re
from datetime import UTC, datetime
from decimal import Decimal

import pytest
from ape import chain
from rich.console import Console

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.console.one_line_errors import VerbFailed
from tests.support.contracts.capital import pay_running_costs
from tests.support.contracts.scenario import SHARE, USD, current_epoch
from tests.support.features.marketplace import FUNDS, PRICE
from tests.support.features.share_loans import (
    lend_to_holder,
    loans_of,
    pass_days,
    post_loan_offer,
    stream_income,
)


@pytest.fixture
def output():
    return io.StringIO()


@pytest.fixture
def console(marketplace, output):
    return InvestorConsole(marketplace.folder, Console(file=output, width=200)).verbs()


def _reconciled_positions(console, marketplace, wallet):
    """The wallet's positions by kind, after asserting that its gain matches its dollars."""
    view = console["portfolio"](wallet)
    pledged_income = marketplace.share.claimableUsd6(loans_of(marketplace).walletOf(1, wallet))
    unclaimed = pledged_income + view["valuation"]["claimableUsd6"]
    assert view["total"]["valueUsd6"] == view["total"]["bookUsd6"] + unclaimed
    cash = marketplace.stablecoin.balanceOf(wallet) - FUNDS
    assert view["total"]["currentGainUsd6"] == cash + view["total"]["currentValueUsd6"]
    spent = view["total"]["paidUsd6"] - view["total"]["takenOutUsd6"]
    assert marketplace.stablecoin.balanceOf(wallet) == FUNDS - spent
    return {position["kind"]: position for position in view["positions"]}


def test_gain__trades_income_and_a_loan__equals_the_wallets_dollars(console, marketplace, tmp_path):
    """`_reconciled_positions` asserts at each stage that the gain matches the wallet's dollars."""
    investor = marketplace.newcomer
    lender = marketplace.lender

    # The investor buys 400 shares at $30.40, and sells 100 to a bid for 250.
    marketplace.post(marketplace.holder, price_usd6=PRICE)
    console["buy"](1, amount=400, who=investor, yes=True)
    marketplace.post(
        marketplace.other_holder,
        is_sale=False,
        shares=250 * SHARE,
        price_usd6=29 * USD,
        expires_at=int(chain.pending_timestamp) + 20 * 86_400,
    )
    console["sell"](1, "$2900", investor, yes=True)

    shares = _reconciled_positions(console, marketplace, investor)["shares"]
    assert shares["paidUsd6"] == 400 * PRICE
    assert shares["returnedUsd6"] == 2_900 * USD

    # The rest of the bid covers 150 of the remaining 300 shares.
    assert shares["bidUsd6"] == 150 * 29 * USD
    assert shares["unbidUnits"] == 150 * SHARE

    # It borrows against 200 shares. They still count as its own, and the interest is a loss.
    offer = post_loan_offer(marketplace)
    marketplace.run(f"share-loan admit 1 --borrower {investor}", marketplace.scenario.kyc_provider)
    console["borrow"](offer, dollars=1_500, who=investor, yes=True)
    stream_income(marketplace, 5_000 * USD)
    held = _reconciled_positions(console, marketplace, investor)
    assert held["shares"]["units"] == 300 * SHARE
    assert "200 shares pledged." in held["shares"]["notes"]
    assert held["borrowed against shares"]["currentGainUsd6"] < 0
    assert console["portfolio"](investor)["total"]["paidBackBps"] == held["shares"]["paidBackBps"]

    # The loan is called and repaid. The investor's interest is the lender's income.
    marketplace.run(f"share-loan call 1 --borrower {investor}", lender)
    assert "called-loan" in [notice["kind"] for notice in console["notices"](investor)]
    marketplace.run(f"share-loan collect 1 --borrower {investor}", lender)
    console["repay"](1, who=investor, yes=True)
    borrowed = _reconciled_positions(console, marketplace, investor)["borrowed against shares"]
    interest = -borrowed["currentGainUsd6"]
    lent = _reconciled_positions(console, marketplace, lender)["lent against shares"]
    assert lent["incomeUsd6"] == interest > 0
    assert console["portfolio"](investor)["total"]["investedUsd6"] == 400 * PRICE

    # The statements list only the two trades. The test may span New Year.
    year = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).year
    rows = []
    for number in (year - 1, year):
        console["statement"](investor, number, file=tmp_path / "statement.json")
        rows += json.loads((tmp_path / "statement.json").read_text())["trades"]["rows"]
    assert [(row["kind"], row["shares"], row["usd"]) for row in rows] == [
        ("purchase", "400.000000", "-12160.000000"),
        ("sale", "-100.000000", "2900.000000"),
    ]


def test_worth__loan_against_shares_of_a_retired_cluster__is_lost_to_the_lender(
    console, marketplace
):
    """The holder has borrowed $7,500. The loan is its last position."""
    lend_to_holder(marketplace)
    marketplace.scenario.system.registry.retire(1, sender=marketplace.scenario.issuer)

    assert console["portfolio"](marketplace.lender)["total"]["currentGainUsd6"] == -7_500 * USD
    *_, borrowed = console["portfolio"](marketplace.holder)["positions"]
    assert borrowed["currentGainUsd6"] == 7_500 * USD


def _sell_hardware(marketplace, usd6_per_share):
    system = marketplace.scenario.system
    issuer = marketplace.scenario.issuer
    system.registry.retire(1, sender=issuer)
    pass_days(2)
    pay_running_costs(marketplace.scenario, 1, issuer)
    proceeds = marketplace.share.totalSupply() // SHARE * usd6_per_share
    marketplace.scenario.give_usd(issuer, proceeds)
    marketplace.stablecoin.approve(system.capital, proceeds, sender=issuer)
    system.capital.depositProceeds(1, proceeds, 0, bytes(32), sender=issuer)


def _printed_payments_usd6(output):
    said = re.findall(r"\$([\d,.]+) paid", output.getvalue())
    return sum(Decimal(amount.replace(",", "")) for amount in said) * USD


def test_claim__proceeds_of_pledged_shares__pays_what_the_debt_leaves(console, marketplace, output):
    """The borrower has pledged 600 shares."""
    borrower = marketplace.holder
    lend_to_holder(marketplace)
    _sell_hardware(marketplace, usd6_per_share=40 * USD)
    held = marketplace.share.balanceOf(borrower) // SHARE + 600
    due = held * 40 * USD - loans_of(marketplace).debtUsd6(1, borrower)
    before = marketplace.stablecoin.balanceOf(borrower)
    assert console["portfolio"](borrower)["valuation"]["claimableUsd6"] == due

    console["claim"](borrower)

    paid = marketplace.stablecoin.balanceOf(borrower) - before
    # The debt has grown by two seconds' interest.
    assert 0 <= due - paid < 100
    assert _printed_payments_usd6(output) == paid
    assert console["portfolio"](borrower)["valuation"]["claimableUsd6"] == 0


def test_claim__stablecoin_blocks_the_holder__warns_and_keeps_the_proceeds(
    console, marketplace, output, deployer
):
    _sell_hardware(marketplace, usd6_per_share=40 * USD)
    due = marketplace.share.balanceOf(marketplace.holder) // SHARE * 40 * USD
    before = marketplace.stablecoin.balanceOf(marketplace.holder)
    marketplace.stablecoin.blacklist(marketplace.holder, sender=deployer)

    console["claim"](marketplace.holder)

    assert "cannot be paid now" in output.getvalue()
    assert _printed_payments_usd6(output) == 0
    marketplace.stablecoin.unBlacklist(marketplace.holder, sender=deployer)
    console["claim"](marketplace.holder)
    assert marketplace.stablecoin.balanceOf(marketplace.holder) - before == due > 0


@pytest.mark.parametrize("usd6_per_share", [5 * USD, 40 * USD])
def test_claim__lender_against_sold_shares__gets_the_proceeds_up_to_the_debt(
    console, marketplace, output, usd6_per_share
):
    """600 shares secure the loan. Up to 100 units of interest accrue during the test."""
    lender = marketplace.lender
    lend_to_holder(marketplace)
    _sell_hardware(marketplace, usd6_per_share)
    due = min(600 * usd6_per_share, loans_of(marketplace).debtUsd6(1, marketplace.holder))
    before = marketplace.stablecoin.balanceOf(lender)
    assert console["portfolio"](lender)["valuation"]["claimableUsd6"] == due
    shown = _reconciled_positions(console, marketplace, lender)["lent against shares"]

    console["claim"](lender, yes=True)

    paid = marketplace.stablecoin.balanceOf(lender) - before
    assert 0 <= paid - due < 100
    assert _printed_payments_usd6(output) == paid
    after = _reconciled_positions(console, marketplace, lender)["lent against shares"]
    assert 0 <= after["incomeUsd6"] - shown["incomeUsd6"] < 100


def test_gain__gift_of_a_millionth_of_a_share__keeps_the_gain(console, marketplace):
    _, ask = marketplace.post(marketplace.holder, price_usd6=PRICE)
    _, bid = marketplace.post(marketplace.other_holder, is_sale=False, price_usd6=29 * USD)
    marketplace.approve_all(marketplace.newcomer)
    marketplace.market.take(ask, 100 * SHARE, sender=marketplace.newcomer)
    before = console["portfolio"](marketplace.newcomer)["total"]["currentGainUsd6"]

    marketplace.share.transfer(marketplace.newcomer, 1, sender=marketplace.holder)

    view = console["portfolio"](marketplace.newcomer)
    assert view["total"]["currentGainUsd6"] == pytest.approx(before, abs=USD // 100)
    assert view["total"]["paidBackBps"] == 0
    (row,) = console["returns"](1, owner=marketplace.newcomer)["rows"]
    assert row["investedUsd6"] == 100 * PRICE
    assert row["valueUsd6"] == pytest.approx(100 * PRICE, abs=USD // 100)
    note = "Transfers count at their day’s value."
    assert note in view["positions"][0]["notes"]

    # Everything is sold at $29. The gift counts as bought at its book value.
    marketplace.market.take(bid, 100 * SHARE + 1, sender=marketplace.newcomer)
    gift_at_book = view["total"]["bookUsd6"] // (100 * SHARE)
    gain = console["portfolio"](marketplace.newcomer)["total"]["currentGainUsd6"]
    gift_sold_for = 29 * USD // SHARE
    assert gain == 100 * (29 * USD - PRICE) + gift_sold_for - gift_at_book


def _offer_lease(marketplace, price_usd6):
    operator = marketplace.scenario.operator
    first = current_epoch() + 1
    terms = (8, price_usd6, first, first + 720, 1, 1_000, bytes(32), first * 3_600 + 86_400, 0)
    marketplace.leases.post((operator.address, ZERO_ADDRESS, 1, *terms), sender=operator)


def test_rent__in_the_console__is_in_the_portfolio(console, marketplace, output):
    _offer_lease(marketplace, price_usd6=2 * USD)
    (offer,) = console["leases"]()["offers"]

    console["rent"](offer["offerId"], gpus=2, hours=10, who=marketplace.customer, yes=True)

    assert "$40.00 paid, $0.00 refunded" in str(console["portfolio"](marketplace.customer))


def test_buy__not_confirmed__shows_the_terms_and_sends_nothing(
    console, marketplace, output, monkeypatch
):
    marketplace.post(marketplace.holder, price_usd6=30_400_000)
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))

    with pytest.raises(VerbFailed):
        console["buy"](1, amount="$3040", who=marketplace.newcomer)

    assert "you buy 100 shares for $3,040.00" in output.getvalue()
    assert marketplace.stablecoin.balanceOf(marketplace.newcomer) == FUNDS


def test_clusters__returned__prints_and_fills_a_data_frame(marketplace, output):
    from pandas import DataFrame

    marketplace.post(marketplace.holder, price_usd6=PRICE)

    console = InvestorConsole(marketplace.folder, Console(file=output)).verbs()
    clusters = console["clusters"]()

    assert DataFrame(clusters)["askUsd6"].sum() == PRICE
    assert str(clusters) == output.getvalue().rstrip("\n")
