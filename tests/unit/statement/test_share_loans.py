"""Statements, portfolios and audits of borrowers and lenders, compared with tokens' balances."""

from __future__ import annotations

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

from rackstream.audit.checks.finding import Outcome, Section
from rackstream.chain import roles
from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.platform import Platform
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.features.clusters.plans import appoint
from rackstream.library import statements
from rackstream.statement.income_statement import (
    IncomeStatement,
    PaymentKind,
    Payout,
    Source,
    Year,
    parse_zone,
)
from rackstream.statement.reader import StatementReader
from tests.support.auditing import ChangedEvents, audited
from tests.support.enforcement import Offices, attest_replacement
from tests.support.income import OpenShare
from tests.support.marketplace import FUNDS, Marketplace, open_marketplace
from tests.support.scenario import SHARE, USD, Scenario
from tests.support.share_loans import lend_to_ada, loans_of, of_ada, pass_days, stream_income

INTEREST, PRINCIPAL = PaymentKind.LOAN_INTEREST, PaymentKind.LOAN_PRINCIPAL
BORROWED = 7_500 * USD


@pytest.fixture(scope="module")
def place(request: pytest.FixtureRequest, scenario: Scenario) -> Marketplace:
    """Ada has borrowed from Mira, and income waits in the loan wallet."""
    place = open_marketplace(request, scenario)
    lend_to_ada(place)
    stream_income(place, 5_000 * USD)
    return place


def this_year() -> int:
    return datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).year


def read(place: Marketplace, account: AccountAPI) -> list[IncomeStatement]:
    """Of this year and the last one, in case one ended within the test."""
    years = this_year() - 1, this_year()
    return [
        place.record.read(partial(statements.read, owner=account.address, year=year, zone="UTC"))
        for year in years
    ]


def by_kind(payments: Iterable[Payout]) -> Counter[PaymentKind]:
    totals = Counter[PaymentKind]()
    for one in payments:
        totals[one.kind] += one.amount_usd6
    return totals


def paid_to(place: Marketplace, account: AccountAPI) -> Counter[PaymentKind]:
    return by_kind(payout for one in read(place, account) for payout in one.paid)


def interest_of(place: Marketplace, account: AccountAPI) -> int:
    return sum(one.interest_paid_usd6 for one in read(place, account))


def earned(found: Iterable[IncomeStatement], source: Source) -> int:
    return sum(day.amount_usd6 for one in found for day in one.earned if day.source is source)


def collect(place: Marketplace) -> None:
    loans_of(place).collect(1, place.ada, sender=place.ben)


def sell_collateral(place: Marketplace) -> int:
    """Ben buys 300 shares at $31, which repays the loan; returns their price."""
    loans = loans_of(place)
    loans.setPrice(1, place.ada, 31 * USD, chain.pending_timestamp + 3_600, sender=place.ada)
    place.coin.approve(loans, FUNDS, sender=place.ben)
    loans.buy(1, place.ada, 300 * SHARE, 31 * USD, sender=place.ben)
    assert loans.debtUsd6(1, place.ada) == 0
    return FUNDS - int(place.coin.balanceOf(place.ben))


def shown(place: Marketplace, verb: str, *arguments: object) -> str:
    output = io.StringIO()
    InvestorConsole(place.folder, Console(file=output, width=200)).verbs()[verb](*arguments)
    return " ".join(output.getvalue().replace("│", " ").split())


def test_read__repaid_by_income_payment_and_sale__explains_both_balances(place):
    loans, ada = loans_of(place), place.ada
    wallet, before = loans.walletOf(1, ada), place.coin.balanceOf(ada)
    collect(place)
    place.run(of_ada(place, "--repay --dollars 500"), ada)
    stream_income(place, 1_000 * USD)
    price = sell_collateral(place)
    loans.release(1, ada, sender=ada)
    place.share.claim(sender=ada)

    found, paid = read(place, ada), paid_to(place, ada)
    interest = place.coin.balanceOf(place.mira) - FUNDS
    assert found[-1].loan_wallets == [wallet]
    assert earned(found, Source.COLLATERAL) == place.share.earnedUsd6(wallet) > 0
    assert earned(found, Source.SHARES) == place.share.earnedUsd6(ada) > 0
    assert paid == {
        PaymentKind.INCOME: sum(one.earned_usd6 for one in found),
        PaymentKind.SALE: price,
    }
    assert interest_of(place, ada) == interest > 0
    assert place.coin.balanceOf(ada) - before == paid.total() - interest - BORROWED
    assert paid_to(place, place.mira) == {INTEREST: interest, PRINCIPAL: BORROWED}
    assert not paid_to(place, place.ben)


def test_read__debt_forgiven__is_no_payment(place):
    loans_of(place).forgive(1, place.ada, 2 * BORROWED, sender=place.mira)

    assert not paid_to(place, place.mira)
    assert interest_of(place, place.ada) == 0


def test_read__lender_blocked__is_paid_when_the_money_arrives(place):
    mira, owner = place.mira, place.scenario.deployer
    place.coin.blacklist(mira, sender=owner)
    place.coin.approve(loans_of(place), 500 * USD, sender=place.ada)
    loans_of(place).repay(1, place.ada, 500 * USD, sender=place.ada)
    interest = interest_of(place, place.ada)
    assert interest > 0
    assert not paid_to(place, mira)

    place.coin.unBlacklist(mira, sender=owner)
    loans_of(place).payOwed(mira, sender=mira)
    assert paid_to(place, mira) == {INTEREST: interest, PRINCIPAL: 500 * USD - interest}


def test_read__loan_assigned__each_lender_has_its_own_payments(place):
    collect(place)
    loans_of(place).assign(1, place.ada, place.ben, sender=place.mira)
    assert not paid_to(place, place.ben)
    stream_income(place, 1_000 * USD)
    collect(place)

    balance_of = place.coin.balanceOf
    assert paid_to(place, place.mira).total() == balance_of(place.mira) - FUNDS + BORROWED
    assert paid_to(place, place.ben).total() == balance_of(place.ben) - FUNDS > 0


def test_read__borrowers_wallet_lost__the_new_one_has_the_loan(place, relayer, transfer_agent):
    scenario, system = place.scenario, place.scenario.system
    collect(place)
    interest, wallet = interest_of(place, place.ada), loans_of(place).walletOf(1, place.ada)
    place.record.send(scenario.issuer, appoint, 1, roles.TRANSFER_AGENT, transfer_agent.address)
    attest_replacement(scenario, place.ada, relayer)
    ground = OpenShare(scenario, 1, place.share, relayer)
    offices = Offices(ground, system.enforcement, transfer_agent, scenario.trustee)
    offices.recover(place.ada, relayer)

    assert earned(read(place, relayer), Source.COLLATERAL) == place.share.earnedUsd6(wallet)
    assert interest_of(place, relayer) == interest > 0
    assert "Shares in loan wallets" in shown(place, "portfolio", relayer)
    assert "loan wallets" not in shown(place, "portfolio", place.ada)


@pytest.mark.parametrize("party", ["ada", "mira"])
async def test_read__node_lacks_a_repayment__refused(place, party):
    collect(place)
    repaid = contract_abi("ShareLoans").events["Repaid"].topic
    client = ChangedEvents(str(chain.provider.http_uri), chain_id=int(chain.chain_id))
    client.change = lambda log: [] if log.topics[0] == repaid else [log]
    reader = StatementReader(Platform(client, place.record.deployment))
    try:
        with pytest.raises(MissingEvents, match="principal"):
            await reader.read(getattr(place, party).address, Year(this_year(), parse_zone("UTC")))
    finally:
        await client.close()


def test_portfolio__shares_in_a_loan_wallet__has_debt_and_call(place):
    text = shown(place, "portfolio", place.ada)
    assert "1 600 $7,504.5" in text
    assert "The loan is running." in text
    assert "loan wallets" not in shown(place, "portfolio", place.mira)

    loans_of(place).callLoan(1, place.ada, sender=place.mira)
    assert "The loan is called" in shown(place, "portfolio", place.ada)

    sell_collateral(place)
    assert "interest paid" in shown(place, "statement", place.ada, this_year())
    assert "The loan is repaid." in shown(place, "portfolio", place.ada)
    loans_of(place).release(1, place.ada, sender=place.ada)
    assert "loan wallets" not in shown(place, "portfolio", place.ada)


def test_audit__collateral_earned_and_was_sold__the_loan_wallet_agrees(place):
    collect(place)
    stream_income(place, 1_000 * USD)
    sell_collateral(place)
    pass_days(1)

    result = asyncio.run(audited(place.scenario.system, deployment=place.record.deployment))
    assert not result.of(Outcome.DIFFERS)
    wallet = loans_of(place).walletOf(1, place.ada)
    (finding,) = (one for one in result.findings if wallet in one.subject)
    assert (finding.section, finding.outcome) == (Section.HOLDERS, Outcome.AGREES)
    assert result.counts(Section.SHARE_LOANS)[Outcome.AGREES] >= 5
