"""Offerings, loans and consents are read as the deployed contracts have them."""

from collections.abc import AsyncIterator
from dataclasses import astuple

import pytest
from ape import chain, networks
from ape.api import AccountAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS
from rackstream.domain.types import ClusterId
from rackstream.finance.loans.contract import LendingLimit
from rackstream.finance.loans.reader.loans import LoanReader
from rackstream.finance.offerings.contract import OfferingState, Office, offered_by
from rackstream.finance.offerings.reader.offerings import OfferingReader
from rackstream.finance.offerings.reader.pending_calls import PendingCallReader
from tests.support.contracts.borrowing import (
    LOAN_NAME,
    PRINCIPAL,
    TABLE,
    BorrowingRaise,
    offer_and_borrow,
)
from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY, HARD_CAP, PRICE
from tests.support.contracts.scenario import USD, Scenario, travel_to


@pytest.fixture(scope="module")
def borrowing(
    scenario: Scenario,
    issuer: AccountAPI,
    newcomer: AccountAPI,
    transfer_agent: AccountAPI,
    relayer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> BorrowingRaise:
    scenario.attest(holder, other_holder)
    return offer_and_borrow(scenario, issuer, newcomer, transfer_agent, relayer)


@pytest.fixture(scope="module")
def reporter_group(
    scenario: Scenario, oracle_admin: AccountAPI, keeper: AccountAPI
) -> ReporterGroup:
    keys = tuple(reporter_keys(4))
    oracle = scenario.system.oracle
    oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    return ReporterGroup(oracle, keys, keeper)


@pytest.fixture
async def client() -> AsyncIterator[ChainClient]:
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=int(chain.chain_id))
    yield client
    await client.close()


async def test_offering_reader__open_offering__equals_the_contracts_answers(
    client, borrowing, holder, other_holder
):
    raised = borrowing.raised
    raised.subscribe(holder, shares=700)
    raised.subscribe(other_holder, shares=100)
    raised.subscribe(holder, shares=1)
    reader = OfferingReader(Platform(client, borrowing.deployment()))
    cluster_id = ClusterId(raised.cluster_id)
    block = (await client.block()).number

    reading = await reader.read(cluster_id, block)

    assert reading is not None
    assert reading.state is OfferingState.OPEN
    assert astuple(reading.terms) == tuple(raised.offering.termsOf(cluster_id))
    assert astuple(reading.totals) == tuple(raised.offering.totalsOf(cluster_id))
    assert reading.totals.escrow_usd6 == (700 + 100 + 1) * PRICE
    assert astuple(reading.hardware) == tuple(raised.vehicle.hardware())
    assert await reader.subscribers(cluster_id, block) == [holder.address, other_holder.address]
    found = await reader.subscription(cluster_id, holder.address, block)
    assert found is not None
    assert found.subscription.shares == 700 + 1
    assert found.refundable_usd6 == 0
    assert await reader.subscription(cluster_id, borrowing.lender.address, block) is None
    assert await reader.read(ClusterId(99), block) is None


async def test_readers__deployment_without_an_offering__find_nothing(client, borrowing):
    deployment = borrowing.deployment(has_offering=False)
    cluster_id = ClusterId(borrowing.raised.cluster_id)
    block = await client.block()

    assert await OfferingReader(Platform(client, deployment)).read(cluster_id, block.number) is None
    assert await LoanReader(Platform(client, deployment)).read(cluster_id, block) is None
    assert await LoanReader(Platform(client, deployment)).facilities(cluster_id, block.number) == ()


async def test_loan_reader__lent_and_served__equals_the_contracts_answers(
    client, borrowing, reporter_group, holder, customer
):
    """The loan has four periods of 30 days, and income arrives only once. It is read in the first
    period, at its end, in the second, and long after the last, when it is in default."""
    facility = borrowing.facility
    cluster_id = ClusterId(borrowing.raised.cluster_id)
    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(reporter_group)
    borrowing.lend()
    borrowing.earn(customer, 20_000 * USD)
    borrowing.scenario.system.stablecoin.approve(facility, 300 * USD, sender=customer)
    borrowing.scenario.give_usd(customer, 300 * USD)
    facility.repay(300 * USD, sender=customer)
    reader = LoanReader(Platform(client, borrowing.deployment()))

    for days in (20, 30, 45, 200):
        travel_to(int(facility.loan().startsAt) + days * DAY)
        block = await client.block()
        reading = await reader.read(cluster_id, block)
        assert reading is not None
        (loan,) = reading.loans
        assert loan.name == LOAN_NAME
        assert loan.service.table == tuple(TABLE)
        assert loan.debt_usd6 == facility.debtUsd6()
        assert loan.state.lent_usd6 == PRINCIPAL
        assert loan.limit is LendingLimit.CLOSED
        for second in (block.time, block.time - 7 * DAY, block.time + PERIOD_SECONDS):
            assert loan.service.scheduled_down(second) == facility.scheduledUsd6(second)
        # After the table's four periods nothing more falls due.
        due_dates = [instalment.due_at for instalment in loan.service.instalments()]
        due_at = next((date for date in due_dates if date > block.time), 0)
        _, (served,), _ = borrowing.scenario.system.waterfall.tranches(cluster_id)
        expected = facility.serviceDueUsd6(due_at) - served if due_at else 0
        assert loan.next_due_at == due_at
        assert loan.next_due_usd6 == expected
        assert loan.paid_usd6 == served + 300 * USD
        assert loan.claim_usd6 == facility.serviceDueUsd6(block.time) - served
        grace = loan.state.terms.grace_seconds
        assert loan.is_in_default == facility.isInDefault() == (loan.late_seconds > grace)
        assert reading.loan_to_value_bps is not None
        assert reading.coverage is not None
        assert reading.coverage.due_usd6 > 0 or days == 200
    assert loan.is_in_default


async def test_loan_reader__income_of_the_last_month__covers_what_fell_due(
    client, borrowing, reporter_group, holder, customer
):
    """The loan of $100,000 at 12 % is repaid in four periods of 30 days."""
    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(reporter_group)
    borrowing.lend()
    travel_to(int(chain.pending_timestamp) + 29 * DAY)
    before = borrowing.scenario.system.waterfall.state(borrowing.raised.cluster_id)
    borrowing.earn(customer, 90_000 * USD)
    after = borrowing.scenario.system.waterfall.state(borrowing.raised.cluster_id)
    travel_to(int(borrowing.facility.loan().startsAt) + PERIOD_SECONDS)
    reader = LoanReader(Platform(client, borrowing.deployment()))

    reading = await reader.read(ClusterId(borrowing.raised.cluster_id), await client.block())

    assert reading is not None
    assert reading.coverage is not None
    assert reading.coverage.is_full_period
    operator = after.operatorAssigned - before.operatorAssigned
    assert reading.coverage.earned_usd6 == 90_000 * USD - operator
    # The debt falls in a straight line to $75,000, so it averages $87,500. `abs` is for rounding.
    interest_usd6 = 87_500 * USD * 12 * 30 // (100 * 365)
    assert reading.coverage.due_usd6 == pytest.approx(25_000 * USD + interest_usd6, abs=2)


async def test_pending_calls__from_first_consent_to_execution__name_who_is_missing(
    client, borrowing
):
    raised = borrowing.raised
    platform = Platform(client, borrowing.deployment())
    reader = PendingCallReader(platform)
    vehicle = await offered_by(platform, raised.cluster_id)
    assert vehicle is not None
    data = raised.offering.changePayee.encode_input(raised.cluster_id, borrowing.lender)

    async def pending():
        return await reader.read(vehicle, (await client.block()).number)

    assert await pending() == []

    # The sponsor agrees first.
    borrowing.consent(raised.offering, data, raised.sponsor)
    (call,) = await pending()
    assert call.waits_for == (Office.TRUSTEE, Office.HOLDERS)
    assert call.ready_at is None
    assert call.target == raised.offering.address
    assert call.data == bytes(data)

    # Trustee and holders agree too, which starts 14 days of notice.
    borrowing.consent(raised.offering, data, borrowing.scenario.trustee)
    raised.holders_answer(raised.offering, data)
    (call,) = await pending()
    given_at = call.consents[Office.HOLDERS].given_at
    assert call.waits_for == ()
    assert call.ready_at == given_at + 14 * DAY

    # The sponsor objects, which stops the notice.
    borrowing.consent(raised.offering, data, raised.sponsor, agreed=False)
    (call,) = await pending()
    assert call.waits_for == (Office.SPONSOR,)
    assert call.ready_at is None

    # The sponsor agrees again, and the call is executed after a new notice.
    borrowing.consent(raised.offering, data, raised.sponsor)
    travel_to(int(chain.pending_timestamp) + 14 * DAY)
    raised.vehicle.act(raised.offering, data, sender=borrowing.lender)
    assert await pending() == []
