"""Loans against shares, by the command that people run."""

from __future__ import annotations

import io

import click
import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.errors import ContractReverted
from rackstream.features.share_loans.contract import ShareLoanId
from rackstream.features.share_loans.messages import ShareLoanRefused
from rackstream.features.share_loans.plans.buyer_plans import plan_purchase
from rackstream.features.share_loans.plans.context import ShareLoanContext
from rackstream.formatting import price
from tests.support.ape_chain import simulate
from tests.support.commands import Terminal
from tests.support.marketplace import FUNDS
from tests.support.revenue import REF
from tests.support.scenario import SHARE, USD
from tests.support.share_loans import (
    OFFER,
    admit_wallet,
    lend_to_ada,
    loans_of,
    of_ada,
    pass_days,
    post_loan_offer,
    stream_income,
)


async def _purchase(platform, buyer, loan, units):
    context = await ShareLoanContext.open(platform, buyer)
    return await plan_purchase(context, loan, units)


def _auction(place, lowerings):
    lend_to_ada(place)
    place.run(of_ada(place, "--call"), place.mira)
    pass_days(7)
    for _ in range(lowerings):
        pass_days(1)
        loans_of(place).lower(1, place.ada, sender=place.ben)


def test_share_loan__borrow_collect_repay__pays_everybody_once(place):
    ada, mira, coin, loans = place.ada, place.mira, place.coin, loans_of(place)
    offer = lend_to_ada(place)
    wallet = loans.walletOf(1, ada)
    assert (place.share.balanceOf(wallet), coin.balanceOf(ada)) == (600 * SHARE, 7_500 * USD)
    assert place.share.allowance(ada, loans) == 0
    with pytest.raises(click.ClickException, match=f"already posted this as offer {offer}"):
        place.run(OFFER, mira)
    with pytest.raises(click.ClickException, match=r"already borrowed \$7,500.00"):
        place.run(f"share_loan --borrow {offer} --dollars 7500", ada)
    listed = place.run("share_loan --cluster 1")
    assert f"{offer} $12,500.00 $15.00 11.00 %" in listed
    assert "600 11.00 % The loan is running." in listed

    stream_income(place, 5_000 * USD)
    earned = place.share.claimableUsd6(wallet)
    assert "The shares’ income paid" in place.run(of_ada(place, "--collect"), place.ben)
    assert earned > 0
    assert coin.balanceOf(mira) == FUNDS - 7_500 * USD + earned
    repay = "share_loan --cluster 1 --repay"
    place.run(f"{repay} --dollars 100", ada)
    with pytest.raises(click.ClickException, match=r"\$100.00 were already repaid"):
        place.run(f"{repay} --dollars 100", ada)
    place.scenario.give_usd(ada, 100 * USD)
    said = place.run(repay, ada)

    assert "The loan is repaid." in said
    assert "600 shares were released" in said
    assert (place.share.balanceOf(ada), coin.balanceOf(loans)) == (1_000 * SHARE, 0)
    interest = coin.balanceOf(mira) - FUNDS
    assert coin.balanceOf(ada) == 100 * USD + earned - interest
    assert f"interest paid {price(interest)} principal repaid $7,500.00" in place.run(of_ada(place))
    with pytest.raises(click.ClickException, match="Nothing is owed"):
        place.run(repay, ada)


def test_share_loan__called_and_not_repaid__sells_what_the_debt_needs(place):
    lend_to_ada(place)
    assert "Cancel your offer" in place.run(of_ada(place, "--call"), place.mira)
    with pytest.raises(click.ClickException, match=r"No shares .* The loan is called"):
        place.run(of_ada(place, "--buy 100"), place.ben)
    pass_days(7)
    with pytest.raises(click.ClickException, match="cannot be lowered until"):
        place.run(of_ada(place, "--lower"), place.ben)
    for _ in range(5):
        pass_days(1)
        said = place.run(of_ada(place, "--lower"), place.ben)
    assert "fell to $29.4912." in said

    place.run(of_ada(place, "--buy 150"), place.ben)
    with pytest.raises(click.ClickException, match="already bought 150 shares"):
        place.run(of_ada(place, "--buy 150"), place.ben)
    said = place.run(of_ada(place, "--buy 150 --again"), place.ben)

    assert "The loan is repaid." in said
    assert place.coin.balanceOf(place.ben) == FUNDS - 300 * 29_491_200
    gained = place.coin.balanceOf(place.mira) - FUNDS + place.coin.balanceOf(place.ada)
    assert gained == 300 * 29_491_200
    assert "300 shares were released" in place.run(of_ada(place, "--release"), place.ben)


@pytest.mark.parametrize(
    ("buyer", "asked", "words", "passing"),
    [
        ("ben", 80, "buyer would hold 80 shares", [100 * SHARE]),
        ("cy", 320, "greatest holding of 1,200", [300 * SHARE]),
        ("mira", 100, "buyer is not admitted", []),
    ],
)
def test_plan_purchase__refused__names_the_nearest_quantities_that_the_contract_accepts(
    place, buyer, asked, words, passing
):
    _auction(place, 5)
    account, loans = getattr(place, buyer), loans_of(place)
    loan = ShareLoanId(1, place.ada.address)
    with pytest.raises(ShareLoanRefused, match=words) as refusal:
        place.record.send(account, _purchase, loan, asked * SHARE)

    assert refusal.value.limit == passing
    place.coin.approve(loans, FUNDS, sender=account)
    for units in passing:
        bought = simulate(loans, "buy", (*loan, units, 30 * USD), account.address)
        assert int.from_bytes(bought[:32]) == units
    nearer = [one + (1 if one < asked * SHARE else -1) for one in passing]
    for units in (asked * SHARE, *nearer):
        with pytest.raises(ContractReverted):
            simulate(loans, "buy", (*loan, units, 30 * USD), account.address)


def test_buy__price_at_its_floor__passes_although_interest_raises_it(place):
    _auction(place, 9)
    loan = ShareLoanId(1, place.ada.address)
    plan = place.record.read(
        lambda platform: _purchase(platform, place.ben.address, loan, 500 * SHARE)
    )
    pass_days(0.5)
    for step in plan.steps:
        place.ben.transfer(step.to, 0, data=step.data)
    assert loans_of(place).debtUsd6(1, place.ada) == 0


def test_buy__more_than_is_for_sale_without_a_least_holding__leaves_no_debt(place):
    no_limits = (0, 0, 0, [0, 0, 0], False)
    place.scenario.system.identity.scheduleLimits(
        place.share, no_limits, sender=place.scenario.issuer
    )
    _auction(place, 5)
    loan = ShareLoanId(1, place.ada.address)
    plan = place.record.read(
        lambda platform: _purchase(platform, place.ben.address, loan, 500 * SHARE)
    )
    pass_days(0.5)
    for step in plan.steps:
        place.ben.transfer(step.to, 0, data=step.data)
    assert loans_of(place).debtUsd6(1, place.ada) == 0
    assert 255 * SHARE < place.share.balanceOf(place.ben) < 256 * SHARE


def test_borrow__from_a_cheaper_offer__repays_the_first_lender_and_ends_its_call(place):
    lend_to_ada(place)
    place.run(of_ada(place, "--call"), place.mira)
    cheaper = post_loan_offer(place, OFFER.replace("1100", "800"), place.ben)
    with pytest.raises(click.ClickException, match="must repay your present one"):
        place.run(f"share_loan --borrow {cheaper} --dollars 7000", place.ada)

    said = place.run(f"share_loan --borrow {cheaper} --dollars 9000", place.ada)

    assert "move 100 shares" in said
    assert place.coin.balanceOf(place.mira) > FUNDS
    assert "700 8.00 % The loan is running." in place.run("share_loan --cluster 1")


def test_borrow__as_circumstances_change__names_each_obstacle(place):
    offer, scenario = post_loan_offer(place, f"{OFFER} --min-dollars 1000"), place.scenario

    def reason(options="--dollars 7500", account=place.ada):
        before = chain.blocks.height
        with pytest.raises(click.ClickException) as refusal:
            place.run(f"share_loan --borrow {offer} {options}", account)
        assert chain.blocks.height == before
        return refusal.value.message

    assert f"{loans_of(place).walletOf(1, place.ada)}, which will hold" in reason()
    wallet = admit_wallet(place)
    assert "yourself" in reason(account=place.mira)
    assert "at least $1,000.00" in reason("--dollars 999")
    assert "has $20,000.00 left" in reason("--dollars 20001")
    assert "With 1,000 shares you can borrow $13,500.00" in reason("--dollars 13501")
    assert "With 599 shares you can borrow $7,485.00" in reason("--dollars 7500 --shares 599")
    assert "borrower has 1,000 shares" in reason("--dollars 7500 --shares 1001")
    place.coin.approve(loans_of(place), 2_000 * USD, sender=place.mira)
    assert "can fund only $2,000.00" in reason()
    assert "$2,000.00 can be borrowed now" in place.run("share_loan --cluster 1")
    place.coin.blacklist(place.mira, sender=scenario.deployer)
    assert "blocked" in reason()
    scenario.system.registry.retire(1, sender=scenario.issuer)
    assert "not live" in reason()
    assert "is cancelled" in place.run(f"share_loan --cancel {offer}", place.mira)
    assert f"{wallet} is attested" in place.run(of_ada(place))


def test_borrow__auction_would_start_below_the_last_trade__warns(place):
    _, sale = place.post(place.cy)
    place.approve_all(place.ben)
    place.market.take(sale, 100 * SHARE, sender=place.ben)
    offer = post_loan_offer(place, OFFER.replace("--limit 15", "--limit 2"))
    admit_wallet(place)
    said = place.run(f"share_loan --borrow {offer} --dollars 500", place.ada)
    assert "starting at $12.00 each" in said
    assert "earn $0.00 in 30 days, and the interest is $4.52" in said
    assert "below the last trade, at $30.40" in said
    assert "Shares in a loan wallet cannot vote." in said


def test_repay__part_of_a_called_loan__warns_that_all_shares_can_go_for_the_rest(place):
    _auction(place, 0)

    said = place.run(of_ada(place, "--repay --dollars 7425"), place.ada)

    assert "all 600 shares can go for little more than the $90." in said


def test_borrow__not_confirmed__sends_nothing(place, monkeypatch):
    offer = post_loan_offer(place)
    admit_wallet(place)
    before = chain.blocks.height
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
    with pytest.raises(click.Abort):
        place.run(f"share_loan --borrow {offer} --dollars 100 --account TEST::{place.ada.index}")
    assert chain.blocks.height == before


def test_price__below_the_floor__says_what_buyers_pay_and_can_be_withdrawn(place):
    lend_to_ada(place)
    assert "pay at least $15.00" in place.run("share_loan --cluster 1 --price 1", place.ada)
    place.run("share_loan --cluster 1 --price 31", place.ada)
    assert "at $31.00 each, $3,100.00" in place.run(of_ada(place, "--buy 100"), place.ben)
    place.run("share_loan --cluster 1 --price 0", place.ada)
    with pytest.raises(click.ClickException, match="No shares of this loan are for sale"):
        place.run(of_ada(place, "--buy 100"), place.cy)


def test_assign__by_the_lender__lets_the_new_one_call_and_forgive(place):
    lend_to_ada(place)
    place.run(of_ada(place, f"--assign {place.cy.address}"), place.mira)
    with pytest.raises(
        click.ClickException, match=f"Only the lender can do this: {place.cy.address}"
    ):
        place.run(of_ada(place, "--call"), place.mira)
    place.run(of_ada(place, "--call"), place.cy)
    assert "withdrew the call" in place.run(of_ada(place, "--withdraw-call"), place.cy)
    assert "The lender forgave" in place.run(of_ada(place, "--forgive"), place.cy)
    assert "principal repaid $0.00 forgiven $7,500.0" in place.run(of_ada(place))
    place.run(of_ada(place, "--release"), place.cy)
    assert (place.share.balanceOf(place.ada), place.coin.balanceOf(place.cy)) == (10**9, FUNDS)


@pytest.mark.parametrize(("action", "account"), [("repay", "ada"), ("forgive", "mira")])
def test_share_loan__more_than_half_the_debt_twice__needs_again(place, action, account):
    lend_to_ada(place)
    line = of_ada(place, f"--{action} --dollars 5000")
    place.run(line, getattr(place, account))
    with pytest.raises(click.ClickException, match=r"\$5,000.00 were already"):
        place.run(line, getattr(place, account))
    assert loans_of(place).debtUsd6(1, place.ada) > 2_500 * USD


def test_repay__after_a_recovery__finds_the_lost_wallets_loan(place, accounts):
    lend_to_ada(place)
    scenario, ada, heir = place.scenario, place.ada, accounts[17]
    scenario.attest(heir, investorId=scenario.attestation(ada)["investorId"])
    enforcement, transfer_agent = scenario.system.enforcement, scenario.operator
    power = roles.over(roles.TRANSFER_AGENT, 1)
    scenario.system.authority.grantRole(power, transfer_agent, 0, sender=scenario.issuer)
    enforcement.freeze(1, ada, 2**64 - 1, REF, sender=transfer_agent)
    enforcement.proposeRecovery(1, ada, heir, REF, sender=transfer_agent)
    enforcement.confirmOrder(1, sender=scenario.trustee)
    pass_days(14)
    enforcement.executeOrder(1, sender=heir)
    scenario.give_usd(heir, 8_000 * USD)

    place.run("share_loan --cluster 1 --repay", heir)

    assert place.share.balanceOf(heir) == 1_000 * SHARE


def test_repay__holder_was_revoked__ends_the_loan_and_the_shares_can_be_sent_on(place, compliance):
    lend_to_ada(place)
    place.scenario.system.identity.revokeWallet(place.ada, sender=compliance)
    place.scenario.give_usd(place.ada, USD)
    assert "No shares were released" in place.run("share_loan --cluster 1 --repay", place.ada)
    send = f"share_loan --cluster 1 --release-to {place.ben.address}"
    place.run(f"{send} --shares 200", place.ada)
    with pytest.raises(click.ClickException, match="200 shares were already sent"):
        place.run(f"{send} --shares 200", place.ada)
    place.run(send, place.ada)
    assert place.share.balanceOf(place.ben) == 600 * SHARE


def test_repay__lender_is_blocked__keeps_its_money_until_it_is_not(place):
    lend_to_ada(place)
    deployer, pay = place.scenario.deployer, f"share_loan --pay-owed {place.mira.address}"
    place.coin.blacklist(place.mira, sender=deployer)
    said = place.run("share_loan --cluster 1 --repay --dollars 500", place.ada)
    assert "$500.00 are kept" in said
    with pytest.raises(click.ClickException, match="blocked"):
        place.run(pay, place.ben)
    place.coin.unBlacklist(place.mira, sender=deployer)
    place.run(pay, place.ben)
    assert place.coin.balanceOf(place.mira) == FUNDS - 7_000 * USD


def test_pay_owed_and_repay__keeper_is_first__succeed(place):
    lend_to_ada(place)
    terminal, deployer = Terminal(place.folder), place.scenario.deployer
    place.coin.blacklist(place.mira, sender=deployer)
    terminal.ok("share-loan repay 1 --dollars 500", place.ada)
    place.coin.unBlacklist(place.mira, sender=deployer)
    place.scenario.give_usd(place.ada, USD)

    terminal.overtaken("income claim", place.mira)
    assert place.coin.balanceOf(place.mira) == FUNDS - 7_000 * USD
    terminal.overtaken("share-loan repay 1", place.ada)
    assert "no shares" in terminal.refused("share-loan release 1", place.ada)


def test_collect__cluster_is_retired_and_sold__pays_the_lender_first(place):
    lend_to_ada(place)
    system, issuer = place.scenario.system, place.scenario.issuer
    system.registry.retire(1, sender=issuer)
    place.scenario.give_usd(issuer, 38_000 * USD)
    place.coin.approve(system.capital, 38_000 * USD, sender=issuer)
    system.capital.depositProceeds(1, 38_000 * USD, 0, REF, sender=issuer)
    assert "its proceeds repay the loan" in place.run(of_ada(place))

    place.run(of_ada(place, "--collect"), place.mira)

    interest = place.coin.balanceOf(place.mira) - FUNDS
    assert 0 < interest < USD
    assert place.coin.balanceOf(place.ada) == 12_000 * USD - interest
    with pytest.raises(click.ClickException, match="books are closed"):
        place.run(of_ada(place, "--release"), place.ada)


def test_admit__twice_or_for_a_stranger__attests_once(place):
    admit_wallet(place)
    provider = place.scenario.kyc_provider
    assert "was already admitted" in place.run(of_ada(place, "--admit"), provider)
    with pytest.raises(click.ClickException, match="not currently admitted"):
        place.run(f"share_loan --cluster 1 --admit --borrower {place.mira.address}", provider)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (OFFER.replace("20000", "50001"), r"needs \$50,001.00, but you have only \$50,000.00"),
        (OFFER.replace("20000", "0"), "The amount is"),
        (OFFER.replace("--limit 15", "--limit 1e20"), "The limit per share is"),
        (OFFER.replace("--cluster 1", "--cluster 9"), "9"),
        (f"{OFFER} --min-dollars 20001", "The smallest loan is"),
        ("share_loan --cluster 1 --offer 5", "--offer requires --limit"),
        ("share_loan --cluster 1 --call", "--call requires --borrower"),
        ("share_loan --cluster 1 --repay", "has no loan in cluster 1"),
        ("share_loan --cluster 1 --repay --buy 1", "cannot be combined"),
        (f"share_loan --borrow {'1' * 20} --dollars 1", "No offers have"),
        (f"share_loan --borrow {'1' * 20} --dollars 1e30", "The amount is"),
    ],
)
def test_share_loan__bad_request__is_refused_before_anything_is_sent(place, options, words):
    before = chain.blocks.height
    with pytest.raises(click.ClickException, match=words):
        place.run(options, place.mira)
    assert chain.blocks.height == before


def test_share_loan__new_spelling__lends_lists_and_repays(place):
    terminal, ada = Terminal(place.folder), place.ada
    terms = "--dollars 20000 --limit 15 --rate-bps 1100 --notice-days 7"
    offer = terminal.json(f"share-loan offer 1 {terms}", place.mira)["offerId"]
    assert terminal.json("share-loan view 1", ada)["isAttested"] is False
    terminal.ok(f"share-loan admit 1 --borrower {ada.address}", place.scenario.kyc_provider)
    terminal.ok(f"share-loan borrow {offer} --dollars 7500", ada)

    assert terminal.json("share-loan view 1", ada)["borrowedUsd6"] == str(7_500 * USD)
    assert terminal.json("share-loan list 1")["offers"][0]["leftUsd6"] == str(12_500 * USD)
    assert "requires --to" in terminal.refused("share-loan release 1 --shares 1", ada)
    place.scenario.give_usd(ada, USD)
    assert "600 shares were released" in terminal.ok("share-loan repay 1", ada)
