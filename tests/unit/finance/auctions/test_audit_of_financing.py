"""Audits and statements of a cluster whose loan is refinanced, or enforced by an auction."""

import asyncio
from dataclasses import replace

import pytest
from ape import chain

from rackstream.chain.abi import contract_abi
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.invest.statement.income_statement import PaymentKind
from rackstream.oracle.audit.checks.finding import Outcome, Section
from rackstream.oracle.audit.revenue_auditor import RevenueAuditor
from tests.support.contracts.borrowing import PRINCIPAL, TABLE
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import instance
from tests.support.features.auditing import audited
from tests.support.features.owners import days_later, deployment, financed_cluster  # noqa: F401
from tests.unit.invest.statement.test_loans import paid_to

# ruff: noqa: F811

PRICE = 220_000 * USD


def audit_financing(recorded_scenario, deployment, change=lambda log: [log]):
    """The compared values of each finding, by its subject's second part; and what differs."""
    result = asyncio.run(audited(recorded_scenario.system, deployment=deployment, change=change))
    found = [finding for finding in result.findings if finding.section is Section.FINANCING]
    assert Outcome.UNCHECKED not in {finding.outcome for finding in found}
    values = {line.name: line.found for finding in found for line in finding.lines}
    differing = [
        line.name for finding in result.findings for line in finding.lines if not line.agrees
    ]
    return values, differing


async def last_hours(deployment):
    client = ChainClient(chain.provider.http_uri, chain_id=deployment.chain_id)
    try:
        return await RevenueAuditor(Platform(client, deployment), 1).hours(2)
    finally:
        await client.close()


@pytest.fixture
def sold_by_auction(financed_cluster, recorded_scenario, relayer, holder):
    """The agent enforces and is outbid. Some income is assigned to the loan, but not booked."""
    auction = instance("Auction", financed_cluster.raised.vehicle.auction())
    financed_cluster.earn(holder, 5_000 * USD)
    days_later(100)
    auction.enforce(financed_cluster.facility, 0, sender=relayer)
    recorded_scenario.give_usd(holder, PRICE)
    recorded_scenario.system.stablecoin.approve(auction, PRICE, sender=holder)
    auction.bid(PRICE, sender=holder)
    days_later(29)
    auction.callLast(sender=holder)
    days_later(1)
    auction.close(sender=holder)


def test_audit__cluster_sold_by_auction__divides_the_price_as_the_contracts(
    sold_by_auction, financed_cluster, recorded_scenario, deployment, holder, relayer
):
    """The audit agrees with the sale, and notices if an event pays the holders one unit less. The
    price is not counted as revenue, but appears in the recipients' statements."""
    values, differing = audit_financing(recorded_scenario, deployment)
    assert differing == []
    assert values["buyer"] == holder.address
    assert values["loan 1"] == financed_cluster.facility.loan().repaidUsd6 > 0
    assert values["operator"] > 0
    assert values["floor"] == PRICE
    assert values["loan 1"] + values["operator"] + values["holders"] == PRICE

    # Lower the amount, which is the second word of the event's data.
    proceeds = contract_abi("CapitalProceeds").events["ProceedsReceived"].topic

    def one_unit_less(log):
        if log.topics[0] != proceeds:
            return [log]
        amount = (values["holders"] - 1).to_bytes(32)
        return [replace(log, data=log.data[:32] + amount + log.data[64:])]

    _, differing = audit_financing(recorded_scenario, deployment, one_unit_less)
    assert differing == ["holders"]

    hours = asyncio.run(last_hours(deployment))
    assert sum(hour.paid_usd6 for hour in hours) == 0, "no customer paid the operator's part"

    # Once claimed, the proceeds appear in the statements of the holder and the lender.
    recorded_scenario.system.capital.claimCapital(1, holder, sender=holder)
    financed_cluster.facility.claim(relayer, sender=holder)
    capital = asyncio.run(paid_to(deployment, holder))[PaymentKind.CAPITAL]
    assert capital == recorded_scenario.system.capital.capitalPaidUsd6(1, holder) > 0
    assert_repaid_in_statement(financed_cluster, deployment, relayer)


def assert_repaid_in_statement(financed_cluster, deployment, lender):
    paid = asyncio.run(paid_to(deployment, lender))
    assert paid.total() == financed_cluster.facility.claimedUsd6(lender)
    assert paid[PaymentKind.LOAN_PRINCIPAL] == pytest.approx(PRINCIPAL, abs=1)


def test_audit__loan_refinanced__the_new_loan_reached_the_old_one(
    financed_cluster, recorded_scenario, deployment, holder, relayer
):
    """A spare facility repays the first loan. Without the `Repaid` events, the audit objects."""
    old_lender = relayer
    vehicle = financed_cluster.raised.vehicle
    old = financed_cluster.facility
    spare = instance("Facility", vehicle.facilities()[1])

    # Open the spare facility as a refinancing of the old one, with the required consent.
    rate_bps = 600
    terms = (PRINCIPAL, rate_bps, int(chain.pending_timestamp) + 200 * DAY, 60 * DAY, old, holder)
    data = spare.open.encode_input(terms, TABLE)
    financed_cluster.consent(spare, data)
    financed_cluster.raised.holders_answer(spare, data)
    vehicle.act(spare, data, sender=holder)

    # Funding it pays `PRINCIPAL` to the old loan. A direct repayment clears the rest.
    recorded_scenario.give_usd(holder, 2 * PRINCIPAL)
    for facility in (spare, old):
        recorded_scenario.system.stablecoin.approve(facility, PRINCIPAL, sender=holder)
    spare.deposit(PRINCIPAL, holder, sender=holder)
    old.repay(PRINCIPAL, sender=holder)
    old.claim(old_lender, sender=holder)

    values, differing = audit_financing(recorded_scenario, deployment)
    assert differing == []
    assert values["repaid of the refinanced loan"] == PRINCIPAL
    assert_repaid_in_statement(financed_cluster, deployment, old_lender)

    repaid = contract_abi("Facility").events["Repaid"].topic
    _, differing = audit_financing(
        recorded_scenario, deployment, lambda log: [] if log.topics[0] == repaid else [log]
    )
    assert differing == ["paid otherwise", "principal", "repaid of the refinanced loan"]
