"""Loans against shares, by the command that people run."""

import asyncio
import io
import re
from decimal import Decimal

import click
import pytest
from ape import chain

from rackstream.chain.plan import OutOfDate
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import price
from rackstream.invest.share_loans.contract import ShareLoanId
from rackstream.invest.share_loans.messages import ShareLoanRefused
from rackstream.invest.share_loans.plans.buyer_plans import plan_purchase
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.share_loans.plans.lender_plans import LoanOfferDraft, plan_offer
from tests.support.chain.ape_chain import simulate
from tests.support.cli.terminal import Terminal
from tests.support.contracts.capital import pay_running_costs
from tests.support.contracts.enforcement import attest_replacement
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.marketplace import FUNDS
from tests.support.features.share_loans import (
    OFFER,
    admit_wallet,
    lend_to_holder,
    loan_command,
    loans_of,
    pass_days,
    post_loan_offer,
    recover_wallet,
    stream_income,
)


async def _plan_purchase(platform, buyer, loan, units):
    context = await ShareLoanContext.open(platform, buyer)
    return await plan_purchase(context, loan, units)


def call_loan_and_lower_price(marketplace, lowerings):
    lend_to_holder(marketplace)
    marketplace.run(loan_command(marketplace, "call"), marketplace.lender)
    pass_days(7)
    for _ in range(lowerings):
        pass_days(1)
        loans_of(marketplace).lower(1, marketplace.holder, sender=marketplace.newcomer)


def test_share_loan__borrow_collect_repay__pays_everybody_once(marketplace):
    """The lender offers $20,000 at 11 %. The holder borrows $7,500 on 600 of its 1,000 shares."""
    borrower = marketplace.holder
    lender = marketplace.lender
    stablecoin = marketplace.stablecoin
    loans = loans_of(marketplace)
    offer = lend_to_holder(marketplace)
    wallet = loans.walletOf(1, borrower)
    assert marketplace.share.balanceOf(wallet) == 600 * SHARE
    assert stablecoin.balanceOf(borrower) == 7_500 * USD
    assert marketplace.share.allowance(borrower, loans) == 0

    # Neither the offer nor the loan is repeated by accident.
    with pytest.raises(click.ClickException, match=f"already posted this as offer {offer}"):
        marketplace.run(OFFER, lender)
    with pytest.raises(click.ClickException, match=r"already borrowed \$7,500.00"):
        marketplace.run(f"share-loan borrow {offer} --dollars 7500", borrower)
    listed = marketplace.run("share-loan list 1")
    assert f"{offer} {lender.address} $12,500.00 $15.00 $157.89 11.00%" in listed
    assert "600 11.00% running" in listed

    # Anybody can collect the pledged shares' income for the lender.
    stream_income(marketplace, 5_000 * USD)
    earned = marketplace.share.claimableUsd6(wallet)
    output = marketplace.run(loan_command(marketplace, "collect"), marketplace.newcomer)
    assert "The shares’ income paid" in output
    assert earned > 0
    assert stablecoin.balanceOf(lender) == FUNDS - 7_500 * USD + earned

    # The borrower repays $100, once.
    repay = "share-loan repay 1"
    marketplace.run(f"{repay} --dollars 100", borrower)
    with pytest.raises(click.ClickException, match=r"already repaid \$100.00"):
        marketplace.run(f"{repay} --dollars 100", borrower)

    # With another $100 to cover the interest, it repays the rest.
    marketplace.scenario.give_usd(borrower, 100 * USD)
    output = marketplace.run(repay, borrower)

    assert "The loan is repaid." in output
    assert "600 shares were released" in output
    assert marketplace.share.balanceOf(borrower) == 1_000 * SHARE
    assert stablecoin.balanceOf(loans) == 0
    interest = stablecoin.balanceOf(lender) - FUNDS
    assert stablecoin.balanceOf(borrower) == 100 * USD + earned - interest
    output = marketplace.run(loan_command(marketplace))
    assert f"interest paid {price(interest)} principal repaid $7,500.00" in output
    with pytest.raises(click.ClickException, match="Nothing is owed"):
        marketplace.run(repay, borrower)


def test_plan_offer__another_offer_posted_before_signing__is_out_of_date(marketplace):
    """The planned approval would replace the one that the other offer needs."""

    async def offer_twice(platform):
        context = await ShareLoanContext.open(platform, marketplace.lender.address)
        plan = await plan_offer(context, LoanOfferDraft(1, 1_000 * USD, 15 * USD, 1_100, 7))
        await plan.recheck()
        await asyncio.to_thread(post_loan_offer, marketplace)
        with pytest.raises(OutOfDate, match="you have posted another offer"):
            await plan.recheck()

    marketplace.record.read(offer_twice)


def test_share_loan__called_and_not_repaid__sells_what_the_debt_needs(marketplace):
    """The holder owes $7,500 on 600 shares. Their price starts at $90, and falls by a fifth a
    day."""
    lend_to_holder(marketplace)
    marketplace.run(loan_command(marketplace, "call"), marketplace.lender)
    with pytest.raises(click.ClickException, match=r"No shares .* The loan is called"):
        marketplace.run(loan_command(marketplace, "buy --shares 100"), marketplace.newcomer)

    # The sale begins after seven days' notice. The first price cut needs another day.
    pass_days(7)
    with pytest.raises(click.ClickException, match="cannot be lowered until"):
        marketplace.run(loan_command(marketplace, "lower-price"), marketplace.newcomer)
    for _ in range(5):
        pass_days(1)
        output = marketplace.run(loan_command(marketplace, "lower-price"), marketplace.newcomer)
    price_usd6 = 29_491_200  # $90 × 0.8⁵
    assert "fell to $29.4912." in output

    # Two purchases of 150 shares cover the debt. The borrower gets the surplus and the other 300.
    marketplace.run(loan_command(marketplace, "buy --shares 150"), marketplace.newcomer)
    with pytest.raises(click.ClickException, match="already bought shares of this loan"):
        marketplace.run(loan_command(marketplace, "buy --shares 150"), marketplace.newcomer)
    output = marketplace.run(
        loan_command(marketplace, "buy --shares 150 --again"), marketplace.newcomer
    )

    assert "The loan is repaid." in output
    assert marketplace.stablecoin.balanceOf(marketplace.newcomer) == FUNDS - 300 * price_usd6
    to_lender = marketplace.stablecoin.balanceOf(marketplace.lender) - FUNDS
    to_borrower = marketplace.stablecoin.balanceOf(marketplace.holder)
    assert to_lender + to_borrower == 300 * price_usd6
    output = marketplace.run(loan_command(marketplace, "release"), marketplace.newcomer)
    assert "300 shares were released" in output


@pytest.mark.parametrize(
    ("buyer", "asked", "words", "suggested"),
    [
        ("newcomer", 80, "buyer would hold 80 shares", [100 * SHARE]),
        ("other_holder", 320, "greatest holding of 1,200", [300 * SHARE]),
        ("lender", 100, "buyer is not admitted", []),
    ],
)
def test_plan_purchase__refused__names_the_nearest_quantities_that_the_contract_accepts(
    marketplace, buyer, asked, words, suggested
):
    """An investor must hold 100 to 1,200 shares, and `other_holder` has 900. The contract accepts
    each suggested quantity, and refuses one unit nearer to the request."""
    call_loan_and_lower_price(marketplace, lowerings=5)
    account = getattr(marketplace, buyer)
    loans = loans_of(marketplace)
    loan = ShareLoanId(1, marketplace.holder.address)
    with pytest.raises(ShareLoanRefused, match=words) as refusal:
        marketplace.record.send(account, _plan_purchase, loan, asked * SHARE)

    assert refusal.value.limit == suggested
    marketplace.stablecoin.approve(loans, FUNDS, sender=account)
    for units in suggested:
        bought = simulate(loans, "buy", (*loan, units, 30 * USD), account.address)
        assert int.from_bytes(bought[:32]) == units
    nearer = [units + (1 if units < asked * SHARE else -1) for units in suggested]
    for units in (asked * SHARE, *nearer):
        with pytest.raises(ContractReverted):
            simulate(loans, "buy", (*loan, units, 30 * USD), account.address)


def test_buy__price_at_its_floor__passes_although_interest_raises_it(marketplace):
    """The floor follows the debt, which grows in the half day between planning and sending."""
    call_loan_and_lower_price(marketplace, lowerings=9)
    loan = ShareLoanId(1, marketplace.holder.address)
    plan = marketplace.record.read(
        lambda platform: _plan_purchase(platform, marketplace.newcomer.address, loan, 500 * SHARE)
    )
    pass_days(0.5)
    for step in plan.steps:
        marketplace.newcomer.transfer(step.to, 0, data=step.data)
    assert loans_of(marketplace).debtUsd6(1, marketplace.holder) == 0


def test_buy__more_than_is_for_sale_without_a_least_holding__leaves_no_debt(marketplace):
    """At $29.49 each, just over 255 shares repay the $7,500 with interest."""
    no_limits = (0, 0, 0, [0, 0, 0], False)
    marketplace.scenario.system.identity.scheduleLimits(
        marketplace.share, no_limits, sender=marketplace.scenario.issuer
    )
    call_loan_and_lower_price(marketplace, lowerings=5)
    loan = ShareLoanId(1, marketplace.holder.address)
    plan = marketplace.record.read(
        lambda platform: _plan_purchase(platform, marketplace.newcomer.address, loan, 500 * SHARE)
    )
    pass_days(0.5)  # The debt grows between planning and sending.
    for step in plan.steps:
        marketplace.newcomer.transfer(step.to, 0, data=step.data)
    assert loans_of(marketplace).debtUsd6(1, marketplace.holder) == 0
    assert 255 * SHARE < marketplace.share.balanceOf(marketplace.newcomer) < 256 * SHARE


def test_borrow__from_a_cheaper_offer__repays_the_first_lender_and_ends_its_call(marketplace):
    """The holder owes $7,500 on 600 shares, at 11 %. At $15 per share, $1,500 more need another 100
    shares."""
    lend_to_holder(marketplace)
    marketplace.run(loan_command(marketplace, "call"), marketplace.lender)
    cheaper = post_loan_offer(
        marketplace, OFFER.replace("--rate-bps 1100", "--rate-bps 800"), marketplace.newcomer
    )
    with pytest.raises(click.ClickException, match="must repay your present one"):
        marketplace.run(f"share-loan borrow {cheaper} --dollars 7000", marketplace.holder)

    output = marketplace.run(f"share-loan borrow {cheaper} --dollars 9000", marketplace.holder)

    assert "move 100 shares" in output
    assert marketplace.stablecoin.balanceOf(marketplace.lender) > FUNDS
    assert "700 8.00% running" in marketplace.run("share-loan list 1")


def test_borrow__as_circumstances_change__names_each_obstacle(marketplace):
    """The offer lends up to $20,000, at $15 per share. The holder has 1,000 shares, and the first
    100 in a loan wallet do not count."""
    offer = post_loan_offer(marketplace, f"{OFFER} --min-dollars 1000")
    scenario = marketplace.scenario

    def reason(options="--dollars 7500", account=marketplace.holder):
        before = chain.blocks.height
        with pytest.raises(click.ClickException) as refusal:
            marketplace.run(f"share-loan borrow {offer} {options}", account)
        assert chain.blocks.height == before
        return refusal.value.message

    # The loan wallet is not admitted yet.
    assert f"{loans_of(marketplace).walletOf(1, marketplace.holder)}, which will hold" in reason()
    wallet = admit_wallet(marketplace)
    assert "yourself" in reason(account=marketplace.lender)
    assert "at least $1,000.00" in reason("--dollars 999")
    assert "has $20,000.00 left" in reason("--dollars 20001")

    # The limits are (1,000 − 100) × $15 and (599 − 100) × $15.
    assert "With 1,000 shares you can borrow $13,500.00" in reason("--dollars 13501")
    assert "With 599 shares you can borrow $7,485.00" in reason("--dollars 7500 --shares 599")
    assert "borrower has 1,000 shares" in reason("--dollars 7500 --shares 1001")

    # The lender lowers its allowance, and is blacklisted. Then the cluster retires.
    marketplace.stablecoin.approve(loans_of(marketplace), 2_000 * USD, sender=marketplace.lender)
    assert "can fund only $2,000.00" in reason()
    assert "$2,000.00 can be borrowed now" in marketplace.run("share-loan list 1")
    marketplace.stablecoin.blacklist(marketplace.lender, sender=scenario.deployer)
    assert "blocked" in reason()
    scenario.system.registry.retire(1, sender=scenario.issuer)
    assert "not live" in reason()

    # Cancelling and viewing still work.
    assert "is cancelled" in marketplace.run(f"share-loan cancel {offer}", marketplace.lender)
    assert f"{wallet} is attested" in marketplace.run(loan_command(marketplace))


def test_borrow__loan_wallet_was_revoked__is_refused(marketplace, compliance):
    offer = post_loan_offer(marketplace)
    marketplace.scenario.system.identity.revokeWallet(admit_wallet(marketplace), sender=compliance)

    with pytest.raises(click.ClickException, match="which will hold"):
        marketplace.run(f"share-loan borrow {offer} --dollars 7500", marketplace.holder)


def test_borrow__auction_would_start_below_the_last_trade__warns(marketplace):
    """An auction starts at six times the loan per share."""
    _, sale = marketplace.post(marketplace.other_holder, price_usd6=30_400_000)
    marketplace.approve_all(marketplace.newcomer)
    marketplace.market.take(sale, 100 * SHARE, sender=marketplace.newcomer)
    offer = post_loan_offer(marketplace, OFFER.replace("--limit 15", "--limit 2"))
    admit_wallet(marketplace)
    output = marketplace.run(f"share-loan borrow {offer} --dollars 500", marketplace.holder)
    assert "starting at $12.00 each" in output
    assert "below the last large trade, at $30.40" in output


def test_repay__part_of_a_called_loan__warns_that_all_shares_can_go_for_the_rest(marketplace):
    """The holder owes $7,500 and a week's interest, on 600 shares."""
    call_loan_and_lower_price(marketplace, lowerings=0)

    output = marketplace.run(loan_command(marketplace, "repay --dollars 7425"), marketplace.holder)

    assert "all 600 shares can go for little more than the $90." in output


def test_borrow__not_confirmed__sends_nothing(marketplace, monkeypatch):
    offer = post_loan_offer(marketplace)
    admit_wallet(marketplace)
    before = chain.blocks.height
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
    with pytest.raises(click.Abort):
        marketplace.run(
            f"share-loan borrow {offer} --dollars 100 --account TEST::{marketplace.holder.index}"
        )
    assert chain.blocks.height == before


@pytest.mark.parametrize("line", ["share-loan set-price 1", "trade sell 1 --shares 400"])
def test_sell__far_below_the_value__warns_alike_with_pledged_and_free_shares(marketplace, line):
    lend_to_holder(marketplace)
    marketplace.post(marketplace.other_holder, is_sale=False, price_usd6=29 * USD)
    marketplace.post(marketplace.other_holder, price_usd6=32 * USD)

    output = marketplace.run(f"{line} --price 16", marketplace.holder)

    assert "Price far below book value. You get $" in output
    assert "$16.00 is 44% below the best bid, $29.00." in output
    assert "$16.00 is 50% below the lowest ask, $32.00." in output


def test_price__below_the_floor__says_what_buyers_pay_and_can_be_withdrawn(marketplace):
    """The borrower asks too little, then sells at $31, and then withdraws its price. The floor is
    the loan of $15 per share."""
    lend_to_holder(marketplace)
    output = marketplace.run("share-loan set-price 1 --price 1", marketplace.holder)
    assert "pay at least $15.00" in output
    marketplace.run("share-loan set-price 1 --price 31", marketplace.holder)
    output = marketplace.run(loan_command(marketplace, "buy --shares 100"), marketplace.newcomer)
    assert "at $31.00 each, $3,100.00" in output
    marketplace.run("share-loan set-price 1 --price 0", marketplace.holder)
    with pytest.raises(click.ClickException, match="No shares of this loan are for sale"):
        marketplace.run(loan_command(marketplace, "buy --shares 100"), marketplace.other_holder)


def test_assign__by_the_lender__lets_the_new_one_call_and_forgive(marketplace):
    """The holder owes $7,500, and gets all its 1,000 shares back."""
    lend_to_holder(marketplace)
    marketplace.run(
        loan_command(marketplace, f"assign --to {marketplace.other_holder.address}"),
        marketplace.lender,
    )
    with pytest.raises(
        click.ClickException,
        match=f"Only the lender can do this: {marketplace.other_holder.address}",
    ):
        marketplace.run(loan_command(marketplace, "call"), marketplace.lender)
    marketplace.run(loan_command(marketplace, "call"), marketplace.other_holder)
    output = marketplace.run(loan_command(marketplace, "cancel-call"), marketplace.other_holder)
    assert "withdrew the call" in output
    output = marketplace.run(loan_command(marketplace, "forgive"), marketplace.other_holder)
    assert "The lender forgave" in output
    assert "principal repaid $0.00 forgiven $7,500.0" in marketplace.run(loan_command(marketplace))
    marketplace.run(loan_command(marketplace, "release"), marketplace.other_holder)
    assert marketplace.share.balanceOf(marketplace.holder) == 1_000 * SHARE
    assert marketplace.stablecoin.balanceOf(marketplace.other_holder) == FUNDS


def test_assign__to_the_borrower__warns_and_counts_as_both_loan_and_debt(marketplace):
    terminal = Terminal(marketplace.folder)
    lend_to_holder(marketplace)
    holder = marketplace.holder
    of_holder = f"1 --borrower {holder}"

    given = terminal.run(f"share-loan assign {of_holder} --to {holder} --yes", marketplace.lender)
    terminal.ok(f"share-loan call {of_holder}", holder)

    assert "The new lender is the borrower" in given.stderr
    held = terminal.json(f"portfolio view {holder}")
    values = {row["kind"]: int(row["bookUsd6"]) for row in held["positions"]}
    assert values["lent against shares"] == -values["borrowed against shares"] >= 7_500 * USD
    (called,) = (notice for notice in held["notices"] if notice["kind"] == "called-loan")
    assert called["command"] == f"rackstream share-loan forgive {of_holder}"


@pytest.mark.parametrize(("action", "account"), [("repay", "holder"), ("forgive", "lender")])
def test_share_loan__more_than_half_the_debt_twice__needs_again(marketplace, action, account):
    """The holder owes $7,500."""
    lend_to_holder(marketplace)
    line = loan_command(marketplace, f"{action} --dollars 5000")
    marketplace.run(line, getattr(marketplace, account))
    with pytest.raises(click.ClickException, match=r"already \w+ \$5,000.00"):
        marketplace.run(line, getattr(marketplace, account))
    assert loans_of(marketplace).debtUsd6(1, marketplace.holder) > 2_500 * USD


def test_repay__after_a_recovery__finds_the_lost_wallets_loan(marketplace, accounts):
    """The holder owes $7,500, and has 1,000 shares including the pledged ones."""
    lend_to_holder(marketplace)
    new_wallet = accounts[17]
    recover_wallet(marketplace.scenario, marketplace.holder, new_wallet)
    marketplace.scenario.give_usd(new_wallet, 8_000 * USD)

    marketplace.run("share-loan repay 1", new_wallet)

    assert marketplace.share.balanceOf(new_wallet) == 1_000 * SHARE


def test_repay__lost_and_new_wallet_both_have_a_loan__asks_for_the_borrower(marketplace, accounts):
    scenario = marketplace.scenario
    new_wallet = accounts[17]
    offer = lend_to_holder(marketplace)
    attest_replacement(scenario, marketplace.holder, new_wallet)
    marketplace.share.transfer(new_wallet, 200 * SHARE, sender=marketplace.holder)
    marketplace.run(f"share-loan admit 1 --borrower {new_wallet}", scenario.kyc_provider)
    marketplace.run(f"share-loan borrow {offer} --dollars 1000", new_wallet)
    recover_wallet(scenario, marketplace.holder, new_wallet)

    with pytest.raises(click.ClickException, match=f"Name the borrower: .*{new_wallet}"):
        marketplace.run("share-loan repay 1", new_wallet)


def test_repay__by_the_lender__suggests_forgiving(marketplace):
    lend_to_holder(marketplace)

    with pytest.raises(click.ClickException, match="would pay yourself"):
        marketplace.run(loan_command(marketplace, "repay"), marketplace.lender)


def test_repay__holder_was_revoked__ends_the_loan_and_the_shares_can_be_sent_on(
    marketplace, compliance
):
    """The loan wallet has 600 shares."""
    lend_to_holder(marketplace)
    marketplace.scenario.system.identity.revokeWallet(marketplace.holder, sender=compliance)
    marketplace.scenario.give_usd(marketplace.holder, USD)  # For the interest.
    output = marketplace.run("share-loan repay 1", marketplace.holder)
    assert "No shares were released" in output
    with pytest.raises(click.ClickException, match="receiver is not admitted"):
        marketplace.run(f"share-loan release 1 --to {marketplace.lender}", marketplace.holder)
    send = f"share-loan release 1 --to {marketplace.newcomer.address}"
    marketplace.run(f"{send} --shares 200", marketplace.holder)
    with pytest.raises(click.ClickException, match="already sent 200 shares"):
        marketplace.run(f"{send} --shares 200", marketplace.holder)
    marketplace.run(send, marketplace.holder)
    assert marketplace.share.balanceOf(marketplace.newcomer) == 600 * SHARE


def test_repay__lender_is_blocked__keeps_its_money_until_it_is_not(marketplace):
    """The loan is $7,500, so $7,000 are still owed at the end."""
    lend_to_holder(marketplace)
    deployer = marketplace.scenario.deployer
    pay = f"share-loan pay-lender {marketplace.lender.address}"
    marketplace.stablecoin.blacklist(marketplace.lender, sender=deployer)
    output = marketplace.run("share-loan repay 1 --dollars 500", marketplace.holder)
    assert "$500.00 are kept" in output
    with pytest.raises(click.ClickException, match="blocked"):
        marketplace.run(pay, marketplace.newcomer)
    marketplace.stablecoin.unBlacklist(marketplace.lender, sender=deployer)
    marketplace.run(pay, marketplace.newcomer)
    assert marketplace.stablecoin.balanceOf(marketplace.lender) == FUNDS - (7_500 - 500) * USD


def test_pay_owed_and_repay__keeper_is_first__succeed(marketplace):
    """The loan is $7,500, of which $500 are repaid first."""
    lend_to_holder(marketplace)
    terminal = Terminal(marketplace.folder)
    deployer = marketplace.scenario.deployer
    marketplace.stablecoin.blacklist(marketplace.lender, sender=deployer)
    terminal.ok("share-loan repay 1 --dollars 500", marketplace.holder)
    marketplace.stablecoin.unBlacklist(marketplace.lender, sender=deployer)
    marketplace.scenario.give_usd(marketplace.holder, USD)  # For the interest.

    terminal.run_behind_keeper("income claim", marketplace.lender)
    assert marketplace.stablecoin.balanceOf(marketplace.lender) == FUNDS - (7_500 - 500) * USD
    terminal.run_behind_keeper("share-loan repay 1", marketplace.holder)
    assert "no shares" in terminal.refused("share-loan release 1", marketplace.holder)


def retire_and_sell(marketplace):
    """The loan's 600 shares, of 1,900, get $12,000 of the proceeds."""
    system = marketplace.scenario.system
    issuer = marketplace.scenario.issuer
    system.registry.retire(1, sender=issuer)
    pay_running_costs(marketplace.scenario, 1, issuer)
    marketplace.scenario.give_usd(issuer, 38_000 * USD)
    marketplace.stablecoin.approve(system.capital, 38_000 * USD, sender=issuer)
    system.capital.depositProceeds(1, 38_000 * USD, 0, REF, sender=issuer)


def test_claim__lender_of_its_own_loan__reports_all_proceeds(marketplace):
    holder = marketplace.holder
    lend_to_holder(marketplace)
    loans_of(marketplace).assign(1, holder, holder, sender=marketplace.lender)
    retire_and_sell(marketplace)

    said = Terminal(marketplace.folder).ok("income claim", holder)

    amounts = re.findall(r"\$([\d,.]+) paid out", said)
    assert sum(Decimal(amount.replace(",", "")) for amount in amounts) == 8_000 + 12_000


def test_collect__cluster_is_retired_and_sold__pays_the_lender_first(marketplace):
    lend_to_holder(marketplace)
    retire_and_sell(marketplace)
    assert "its proceeds repay the loan" in marketplace.run(loan_command(marketplace))

    marketplace.run(loan_command(marketplace, "collect"), marketplace.lender)

    interest = marketplace.stablecoin.balanceOf(marketplace.lender) - FUNDS
    assert 0 < interest < USD
    assert marketplace.stablecoin.balanceOf(marketplace.holder) == 12_000 * USD - interest
    with pytest.raises(click.ClickException, match="books are closed"):
        marketplace.run(loan_command(marketplace, "release"), marketplace.holder)


def test_claim__money_reaches_the_loan_wallet_after_its_proceeds__pays_it_to_the_borrower(
    marketplace,
):
    borrower = marketplace.holder
    stablecoin = marketplace.stablecoin
    lend_to_holder(marketplace)
    retire_and_sell(marketplace)
    marketplace.run("income claim", borrower)
    wallet = loans_of(marketplace).walletOf(1, borrower)
    stablecoin.transfer(wallet, 40 * USD, sender=marketplace.newcomer)
    before = stablecoin.balanceOf(borrower)

    marketplace.run("income claim", borrower)

    assert stablecoin.balanceOf(borrower) == before + 40 * USD


def test_admit__twice_or_for_a_stranger__attests_once(marketplace):
    admit_wallet(marketplace)
    provider = marketplace.scenario.kyc_provider
    assert "was already admitted" in marketplace.run(loan_command(marketplace, "admit"), provider)
    with pytest.raises(click.ClickException, match="not currently admitted"):
        marketplace.run(f"share-loan admit 1 --borrower {marketplace.lender.address}", provider)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (OFFER.replace("20000", "50001"), r"needs \$50,001.00, but you have only \$50,000.00"),
        (OFFER.replace("20000", "0"), r"The amount is \$0.00. It must be at least \$0.000001"),
        (OFFER.replace("--limit 15", "--limit 1e20"), "The limit per share is"),
        (OFFER.replace("offer 1", "offer 9"), "9"),
        (f"{OFFER} --min-dollars 20001", "The smallest loan is"),
        ("share-loan repay 1", "has no loan in cluster 1"),
        (f"share-loan borrow {'1' * 20} --dollars 1", "No offers have"),
        (f"share-loan borrow {'1' * 20} --dollars 1e30", "The amount is .* too large"),
    ],
)
def test_share_loan__bad_request__is_refused_before_anything_is_sent(marketplace, options, words):
    before = chain.blocks.height
    with pytest.raises(click.ClickException, match=words):
        marketplace.run(options, marketplace.lender)
    assert chain.blocks.height == before


def test_borrow__same_offer_after_repaying__is_no_repetition(marketplace):
    borrower = marketplace.holder
    offer = lend_to_holder(marketplace)
    marketplace.scenario.give_usd(borrower, 100 * USD)
    marketplace.run("share-loan repay 1", borrower)
    before_usd6 = marketplace.stablecoin.balanceOf(borrower)

    marketplace.run(f"share-loan borrow {offer} --dollars 7500", borrower)

    assert marketplace.stablecoin.balanceOf(borrower) == before_usd6 + 7_500 * USD


def test_share_loan__json__lends_lists_and_repays(marketplace):
    terminal = Terminal(marketplace.folder)
    borrower = marketplace.holder
    terms = "--dollars 20000 --limit 15 --rate-bps 1100 --notice-days 7"
    offer = terminal.json(f"share-loan offer 1 {terms}", marketplace.lender)["offerId"]
    assert terminal.json("share-loan view 1", borrower)["isAttested"] is False
    terminal.ok(
        f"share-loan admit 1 --borrower {borrower.address}", marketplace.scenario.kyc_provider
    )
    terminal.ok(f"share-loan borrow {offer} --dollars 7500", borrower)

    assert terminal.json("share-loan view 1", borrower)["borrowedUsd6"] == str(7_500 * USD)
    assert terminal.json("share-loan list 1")["offers"][0]["leftUsd6"] == str(12_500 * USD)
    assert "requires --to" in terminal.refused("share-loan release 1 --shares 1", borrower)
    marketplace.scenario.give_usd(borrower, USD)  # For the interest.
    assert "600 shares were released" in terminal.ok("share-loan repay 1", borrower)


def test_offer__cluster_without_shares__is_refused(marketplace):
    cluster_id = marketplace.scenario.register_cluster()

    with pytest.raises(click.ClickException, match="has no shares yet"):
        marketplace.run(OFFER.replace("offer 1", f"offer {cluster_id}"), marketplace.lender)
