"""Statements, portfolios and audits of borrowers and lenders, compared with tokens' balances."""

import asyncio
import io
from collections import Counter
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import partial

import pytest
from ape import chain
from ape.api import AccountAPI
from rich.console import Console

from rackstream.chain import roles
from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.platform import Platform
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.invest.statement.income_statement import (
    IncomeStatement,
    PaymentKind,
    Payout,
    Source,
    Year,
    parse_zone,
)
from rackstream.invest.statement.reader import StatementReader
from rackstream.library.verbs import statements
from rackstream.oracle.audit.checks.finding import Outcome, Section
from rackstream.own.clusters.plans import appoint
from tests.support.contracts.enforcement import EnforcedCluster, attest_replacement
from tests.support.contracts.income import OpenShare
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.features.auditing import ChangedEvents, audited
from tests.support.features.marketplace import FUNDS, Marketplace, open_marketplace
from tests.support.features.share_loans import (
    lend_to_holder,
    loan_command,
    loans_of,
    pass_days,
    stream_income,
)

INTEREST, PRINCIPAL = PaymentKind.LOAN_INTEREST, PaymentKind.LOAN_PRINCIPAL
BORROWED = 7_500 * USD


@pytest.fixture(scope="module")
def marketplace(request: pytest.FixtureRequest, scenario: Scenario) -> Marketplace:
    """The holder has borrowed, and income waits in the loan wallet."""
    marketplace = open_marketplace(request, scenario)
    lend_to_holder(marketplace)
    stream_income(marketplace, 5_000 * USD)
    return marketplace


def this_year() -> int:
    return datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).year


def statements_of(marketplace: Marketplace, account: AccountAPI) -> list[IncomeStatement]:
    """Of this year and the last one, in case one ended within the test."""
    years = this_year() - 1, this_year()
    return [
        marketplace.record.read(
            partial(statements.read, owner=account.address, year=year, zone="UTC")
        )
        for year in years
    ]


def by_kind(payments: Iterable[Payout]) -> Counter[PaymentKind]:
    totals = Counter[PaymentKind]()
    for payment in payments:
        totals[payment.kind] += payment.amount_usd6
    return totals


def paid_to(marketplace: Marketplace, account: AccountAPI) -> Counter[PaymentKind]:
    return by_kind(
        payout for statement in statements_of(marketplace, account) for payout in statement.paid
    )


def interest_paid_by(marketplace: Marketplace, account: AccountAPI) -> int:
    return sum(statement.interest_paid_usd6 for statement in statements_of(marketplace, account))


def earned(found: Iterable[IncomeStatement], source: Source) -> int:
    return sum(
        day.amount_usd6 for statement in found for day in statement.earned if day.source is source
    )


def repay_from_income(marketplace: Marketplace) -> None:
    loans_of(marketplace).collect(1, marketplace.holder, sender=marketplace.newcomer)


def sell_collateral(marketplace: Marketplace) -> int:
    """The newcomer buys 300 shares at $31, which repays the loan; returns their price."""
    loans = loans_of(marketplace)
    loans.setPrice(
        1, marketplace.holder, 31 * USD, chain.pending_timestamp + 3_600, sender=marketplace.holder
    )
    marketplace.stablecoin.approve(loans, FUNDS, sender=marketplace.newcomer)
    loans.buy(1, marketplace.holder, 300 * SHARE, 31 * USD, sender=marketplace.newcomer)
    assert loans.debtUsd6(1, marketplace.holder) == 0
    return FUNDS - int(marketplace.stablecoin.balanceOf(marketplace.newcomer))


def console_output(marketplace: Marketplace, verb: str, *arguments: object) -> str:
    output = io.StringIO()
    InvestorConsole(marketplace.folder, Console(file=output, width=200)).verbs()[verb](*arguments)
    return " ".join(output.getvalue().split())


def test_read__repaid_by_income_payment_and_sale__explains_both_balances(marketplace):
    """The holder owes $7,500 on 600 shares. The lender had FUNDS before the loan."""
    loans = loans_of(marketplace)
    borrower = marketplace.holder
    wallet = loans.walletOf(1, borrower)
    before = marketplace.stablecoin.balanceOf(borrower)
    repay_from_income(marketplace)
    marketplace.run(loan_command(marketplace, "repay --dollars 500"), borrower)
    stream_income(marketplace, 1_000 * USD)
    price = sell_collateral(marketplace)
    loans.release(1, borrower, sender=borrower)
    marketplace.share.claim(sender=borrower)

    found = statements_of(marketplace, borrower)
    paid = paid_to(marketplace, borrower)
    interest = marketplace.stablecoin.balanceOf(marketplace.lender) - FUNDS
    assert found[-1].loan_wallets == [wallet]
    assert earned(found, Source.COLLATERAL) == marketplace.share.earnedUsd6(wallet) > 0
    assert earned(found, Source.SHARES) == marketplace.share.earnedUsd6(borrower) > 0
    assert paid == {
        PaymentKind.INCOME: sum(statement.earned_usd6 for statement in found),
        PaymentKind.SALE: price,
    }
    assert interest_paid_by(marketplace, borrower) == interest > 0
    assert marketplace.stablecoin.balanceOf(borrower) - before == paid.total() - interest - BORROWED
    assert paid_to(marketplace, marketplace.lender) == {INTEREST: interest, PRINCIPAL: BORROWED}
    assert not paid_to(marketplace, marketplace.newcomer)


def test_read__debt_forgiven__is_no_payment(marketplace):
    loans_of(marketplace).forgive(1, marketplace.holder, 2 * BORROWED, sender=marketplace.lender)

    assert not paid_to(marketplace, marketplace.lender)
    assert interest_paid_by(marketplace, marketplace.holder) == 0


def test_read__lender_blocked__is_paid_when_the_money_arrives(marketplace):
    lender = marketplace.lender
    owner = marketplace.scenario.deployer
    marketplace.stablecoin.blacklist(lender, sender=owner)
    marketplace.stablecoin.approve(loans_of(marketplace), 500 * USD, sender=marketplace.holder)
    loans_of(marketplace).repay(1, marketplace.holder, 500 * USD, sender=marketplace.holder)
    interest = interest_paid_by(marketplace, marketplace.holder)
    assert interest > 0
    assert not paid_to(marketplace, lender)

    marketplace.stablecoin.unBlacklist(lender, sender=owner)
    loans_of(marketplace).payOwed(lender, sender=lender)
    assert paid_to(marketplace, lender) == {INTEREST: interest, PRINCIPAL: 500 * USD - interest}


def test_read__loan_assigned__each_lender_has_its_own_payments(marketplace):
    """The lender and the newcomer each started with FUNDS, and the lender has lent BORROWED."""
    repay_from_income(marketplace)
    loans_of(marketplace).assign(
        1, marketplace.holder, marketplace.newcomer, sender=marketplace.lender
    )
    assert not paid_to(marketplace, marketplace.newcomer)
    stream_income(marketplace, 1_000 * USD)
    repay_from_income(marketplace)

    balance_of = marketplace.stablecoin.balanceOf
    assert (
        paid_to(marketplace, marketplace.lender).total()
        == balance_of(marketplace.lender) - FUNDS + BORROWED
    )
    assert (
        paid_to(marketplace, marketplace.newcomer).total()
        == balance_of(marketplace.newcomer) - FUNDS
        > 0
    )


def test_read__borrowers_wallet_lost__the_new_one_has_the_loan(
    marketplace, relayer, transfer_agent
):
    new_wallet = relayer
    scenario = marketplace.scenario
    system = marketplace.scenario.system
    repay_from_income(marketplace)
    interest = interest_paid_by(marketplace, marketplace.holder)
    wallet = loans_of(marketplace).walletOf(1, marketplace.holder)
    marketplace.record.send(
        scenario.issuer, appoint, 1, roles.TRANSFER_AGENT, transfer_agent.address
    )
    attest_replacement(scenario, marketplace.holder, new_wallet)
    held_share = OpenShare(scenario, 1, marketplace.share, relayer)
    offices = EnforcedCluster(held_share, system.enforcement, transfer_agent, scenario.trustee)
    offices.recover(marketplace.holder, new_wallet)

    collateral_income = earned(statements_of(marketplace, new_wallet), Source.COLLATERAL)
    assert collateral_income == marketplace.share.earnedUsd6(wallet)
    assert interest_paid_by(marketplace, new_wallet) == interest > 0
    assert "Shares in loan wallets" in console_output(marketplace, "portfolio", new_wallet)
    assert "loan wallets" not in console_output(marketplace, "portfolio", marketplace.holder)


@pytest.mark.parametrize("party", ["holder", "lender"])
async def test_read__node_lacks_a_repayment__refused(marketplace, party):
    repay_from_income(marketplace)
    repaid = contract_abi("ShareLoans").events["Repaid"].topic
    client = ChangedEvents(str(chain.provider.http_uri), chain_id=int(chain.chain_id))
    client.change = lambda log: [] if log.topics[0] == repaid else [log]
    reader = StatementReader(Platform(client, marketplace.record.deployment))
    try:
        with pytest.raises(MissingEvents, match="principal"):
            await reader.read(
                getattr(marketplace, party).address, Year(this_year(), parse_zone("UTC"))
            )
    finally:
        await client.close()


def test_portfolio__shares_in_a_loan_wallet__has_debt_and_call(marketplace):
    """The holder borrowed $7,500 on 600 shares of cluster 1. Two days at 11% have added $4.52. The
    output follows the loan through its call, repayment and release."""
    text = console_output(marketplace, "portfolio", marketplace.holder)
    assert "1 600 $7,504.5" in text
    assert " running " in text
    assert "loan wallets" not in console_output(marketplace, "portfolio", marketplace.lender)

    loans_of(marketplace).callLoan(1, marketplace.holder, sender=marketplace.lender)
    assert "The loan is called" in console_output(marketplace, "portfolio", marketplace.holder)

    sell_collateral(marketplace)
    assert "interest paid" in console_output(
        marketplace, "statement", marketplace.holder, this_year()
    )
    assert "$0.00 repaid " in console_output(marketplace, "portfolio", marketplace.holder)
    loans_of(marketplace).release(1, marketplace.holder, sender=marketplace.holder)
    assert "loan wallets" not in console_output(marketplace, "portfolio", marketplace.holder)


def test_audit__collateral_earned_and_was_sold__the_loan_wallet_agrees(marketplace):
    repay_from_income(marketplace)
    stream_income(marketplace, 1_000 * USD)
    sell_collateral(marketplace)
    pass_days(1)

    result = asyncio.run(
        audited(marketplace.scenario.system, deployment=marketplace.record.deployment)
    )
    assert not result.of(Outcome.DIFFERS)
    wallet = loans_of(marketplace).walletOf(1, marketplace.holder)
    (finding,) = (finding for finding in result.findings if wallet in finding.subject)
    assert finding.section == Section.HOLDERS
    assert finding.outcome == Outcome.AGREES
    # The borrowing, two repayments, the sale and the loan's final state.
    assert result.counts(Section.SHARE_LOANS)[Outcome.AGREES] >= 5
