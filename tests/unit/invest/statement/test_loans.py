"""Lenders' statements, compared with the loan contract's figures."""

from collections import Counter
from datetime import UTC, datetime

from ape import chain, networks
from ape.api import AccountAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.types import Address
from rackstream.invest.statement.income_statement import (
    IncomeStatement,
    PaymentKind,
    Year,
    parse_zone,
)
from rackstream.invest.statement.reader import StatementReader
from tests.support.contracts.borrowing import PRINCIPAL, offer_and_borrow
from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY, HARD_CAP
from tests.support.contracts.scenario import USD, travel_to


async def statements_of(deployment: Deployment, account: AccountAPI) -> list[IncomeStatement]:
    """For this year and the last one, in case one ended within the test."""
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=deployment.chain_id)
    now = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC)
    reader = StatementReader(Platform(client, deployment))
    years = [Year(year, parse_zone("UTC")) for year in (now.year - 1, now.year)]
    try:
        return [await reader.read(Address(str(account.address)), year) for year in years]
    finally:
        await client.close()


async def paid_to(deployment: Deployment, account: AccountAPI) -> Counter[PaymentKind]:
    paid = Counter[PaymentKind]()
    for statement in await statements_of(deployment, account):
        for payout in statement.paid:
            paid[payout.kind] += payout.amount_usd6
    return paid


async def test_read__loan_partly_sold_and_repaid__has_each_lenders_interest_and_principal(
    scenario, issuer, newcomer, transfer_agent, relayer, holder, customer, oracle_admin
):
    """`relayer` lends the whole principal, and later transfers a quarter to `holder`."""
    system = scenario.system
    keys = tuple(reporter_keys(4))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    scenario.attest(holder)
    borrowing = offer_and_borrow(scenario, issuer, newcomer, transfer_agent, relayer)
    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(ReporterGroup(system.oracle, keys, relayer))
    borrowing.lend()
    loan = borrowing.facility
    deployment = borrowing.deployment()
    assert not await paid_to(deployment, relayer)

    # A lender who has given everything away before any claim still sees the transfers.
    loan.transfer(holder, PRINCIPAL, sender=relayer)
    loan.transfer(relayer, PRINCIPAL, sender=holder)
    moved = [row for year in await statements_of(deployment, holder) for row in year.transfers]
    assert [(row.share.address, row.movement.units) for row in moved] == [
        (loan.address, PRINCIPAL),
        (loan.address, -PRINCIPAL),
    ]

    travel_to(int(chain.pending_timestamp) + 20 * DAY)
    borrowing.earn(customer, 20_000 * USD)
    booked = loan.book(sender=customer)
    interest_before_sale = loan.loan(block_identifier=booked.block_number).interestUsd6
    loan.claim(relayer, sender=customer)
    loan.transfer(holder, PRINCIPAL // 4, sender=relayer)
    scenario.give_usd(customer, 2 * PRINCIPAL)
    system.stablecoin.approve(loan, 2 * PRINCIPAL, sender=customer)
    # Less than the interest, then everything.
    for amount in (7 * USD + 1, 2 * PRINCIPAL):
        travel_to(int(chain.pending_timestamp) + 11 * DAY)
        loan.repay(amount, sender=customer)
        for lender in (relayer, holder):
            loan.claim(lender, sender=customer)

    interest_after_sale = loan.loan().interestUsd6 - interest_before_sale
    for lender, interest in (
        (relayer, interest_before_sale + interest_after_sale * 3 // 4),
        (holder, interest_after_sale // 4),
    ):
        assert await paid_to(deployment, lender) == {
            PaymentKind.LOAN_INTEREST: interest,
            PaymentKind.LOAN_PRINCIPAL: loan.claimedUsd6(lender) - interest,
        }
