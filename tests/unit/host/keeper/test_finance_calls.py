"""What a keeper does for offerings and loans, and what it warns of, on the deployed contracts."""

from collections.abc import AsyncIterator

import pytest
from ape import chain, networks
from ape.api import AccountAPI
from prometheus_client import generate_latest

from rackstream.chain.client import ChainClient
from rackstream.finance.loans.tasks import LoanTasks, LoanWatch
from rackstream.finance.offerings.allotments import AllotmentTasks
from rackstream.finance.offerings.tasks import OfferingTasks
from rackstream.own.income.tasks import PauseWatch
from tests.support.chain.lagging import omitting
from tests.support.contracts.borrowing import PRINCIPAL, BorrowingRaise, offer_and_borrow
from tests.support.contracts.oracle import Figures, ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY, HARD_CAP, PRICE, with_old_vehicles
from tests.support.contracts.scenario import USD, Scenario, travel_to
from tests.support.features.keeper import send_tasks, task_context

MIN_COVERAGE_BPS = 12_500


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
    scenario: Scenario, oracle_admin: AccountAPI, attacker: AccountAPI
) -> ReporterGroup:
    keys = tuple(reporter_keys(4))
    oracle = scenario.system.oracle
    oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    return ReporterGroup(oracle, keys, attacker)


@pytest.fixture
async def client() -> AsyncIterator[ChainClient]:
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=int(chain.chain_id))
    yield client
    await client.close()


class KeeperTasks:
    """Makes what is due, as the keeper's account."""

    def __init__(self, client: ChainClient, borrowing: BorrowingRaise, keeper: AccountAPI) -> None:
        self.client = client
        self.keeper = keeper
        context = task_context(client, borrowing.deployment(), keeper.address)
        self.finders = AllotmentTasks(context, 10**18), OfferingTasks(context), LoanTasks(context)

    async def due(self):
        for finder in self.finders:
            finder.SEARCH_SECONDS = 0
            await finder.poll()
        return [task for finder in self.finders for task in await finder.due()]

    async def send_due(self) -> list[str]:
        """Do all tasks once; returns their kinds."""
        return send_tasks(await self.due(), self.keeper)


@pytest.fixture
def keeper_tasks(client: ChainClient, borrowing: BorrowingRaise, keeper: AccountAPI) -> KeeperTasks:
    return KeeperTasks(client, borrowing, keeper)


async def test_due__from_subscription_to_loan__is_done_step_by_step(
    client, keeper_tasks, borrowing, reporter_group, holder, other_holder, customer
):
    raised = borrowing.raised
    stablecoin = borrowing.scenario.system.stablecoin
    raised.subscribe(holder, HARD_CAP - 100)
    raised.subscribe(other_holder, 100)
    assert await keeper_tasks.send_due() == []

    # After the close, the shares are allotted and the supplier gets the first half.
    raised.close()
    assert await keeper_tasks.send_due() == ["allot"]
    assert raised.share.balanceOf(other_holder) == 100 * 10**6
    assert await keeper_tasks.send_due() == ["pay-hardware"]
    assert stablecoin.balanceOf(raised.supplier) == HARD_CAP * PRICE // 2

    # The second half is paid once the GPUs are measured and accepted.
    raised.go_live()
    assert await keeper_tasks.send_due() == []
    raised.measure(reporter_group)
    assert await keeper_tasks.send_due() == ["accept"]
    assert await keeper_tasks.send_due() == ["pay-hardware"]
    assert stablecoin.balanceOf(raised.offering) == 0

    # The loan's part of the income is booked.
    borrowing.lend()
    travel_to(int(chain.pending_timestamp) + 20 * DAY)
    borrowing.earn(customer, 60_000 * USD)
    payable = borrowing.facility.book.call()
    for min_usd6, count in ((payable // 2, 1), (payable * 2, 0)):
        context = task_context(
            client, borrowing.deployment(), keeper_tasks.keeper.address, min_usd6
        )
        assert len(await LoanTasks(context).due_in(raised.cluster_id)) == count
    assert await keeper_tasks.send_due() == ["book"]
    assert borrowing.facility.loan().bookedUsd6 > 5 * USD
    assert await keeper_tasks.due() == []


async def test_due__offering_failed__everybody_is_refunded(
    keeper_tasks, borrowing, holder, other_holder
):
    """Five shares are too few for the offering to succeed."""
    stablecoin = borrowing.scenario.system.stablecoin
    borrowing.raised.subscribe(holder, 3)
    borrowing.raised.subscribe(other_holder, 2)
    borrowing.raised.close()

    assert await keeper_tasks.send_due() == ["refund", "refund"]

    assert stablecoin.balanceOf(holder) == 3 * PRICE
    assert stablecoin.balanceOf(other_holder) == 2 * PRICE
    assert await keeper_tasks.due() == []


async def test_due__investor_refused_by_a_rule__is_tried_once_a_day(
    keeper_tasks, borrowing, compliance, holder, other_holder
):
    raised = borrowing.raised
    raised.subscribe(holder, HARD_CAP - 100)
    raised.subscribe(other_holder, 100)
    raised.close()

    # One investor loses admission before the allotment.
    borrowing.scenario.system.identity.revokeWallet(other_holder, sender=compliance)
    await keeper_tasks.send_due()
    assert not raised.offering.subscriptionOf(raised.cluster_id, other_holder).isAllotted

    (retry,) = await keeper_tasks.due()
    (retry_on_the_same_day,) = await keeper_tasks.due()
    travel_to(int(chain.pending_timestamp) + DAY)
    (retry_on_the_next_day,) = await keeper_tasks.due()

    # A keeper makes no call twice for the same purpose.
    assert retry_on_the_same_day.purpose == retry.purpose
    assert retry_on_the_next_day.purpose != retry.purpose
    assert retry.can_wait
    assert "have refused 1 investor" in keeper_tasks.finders[0].warnings[0]

    # A week later, that investor is refunded and the others' money is paid out.
    travel_to(int(chain.pending_timestamp) + 7 * DAY)
    assert sorted(await keeper_tasks.send_due()) == ["pay-hardware", "refund"]


async def test_due__vehicle_fails__stops_nothing_else(keeper_tasks, borrowing, holder):
    """The Vehicle's code is replaced by code that always reverts."""
    raised = borrowing.raised
    raised.subscribe(holder, HARD_CAP)
    raised.close()
    (allotment,) = await keeper_tasks.due()
    assert allotment.purpose.startswith("allot/")

    # Every call of it reverts.
    chain.provider.make_request("anvil_setCode", [str(raised.vehicle.address), "0x5f5ffd"])
    assert await keeper_tasks.due() == []
    watch = LoanWatch(
        task_context(keeper_tasks.client, borrowing.deployment(), borrowing.lender),
        MIN_COVERAGE_BPS,
    )
    await watch.poll()
    assert watch.warnings == ()


async def test_poll__stablecoin_is_paused__warns_until_the_pause_ends(keeper_tasks, borrowing):
    scenario = borrowing.scenario
    watch = PauseWatch(task_context(keeper_tasks.client, borrowing.deployment(), borrowing.lender))

    scenario.system.stablecoin.pause(sender=scenario.deployer)
    await watch.poll()
    assert watch.warnings == ("the stablecoin’s issuer has paused all payments",)

    scenario.system.stablecoin.unpause(sender=scenario.deployer)
    chain.mine(deltatime=PauseWatch.SEARCH_SECONDS)
    await watch.poll()
    assert watch.warnings == ()


async def test_due__acceptance_test_failed__is_retried_only_a_day_later(
    keeper_tasks, borrowing, reporter_group, holder
):
    raised = borrowing.raised
    borrowing.sell([holder], [HARD_CAP])
    assert await keeper_tasks.send_due() == ["pay-hardware"]
    raised.measure(
        reporter_group, figures=Figures(raised.cluster_id, available=0, busy=0, billable=0)
    )
    assert await keeper_tasks.due() == []
    travel_to(int(chain.pending_timestamp) + DAY)
    assert [call.purpose.partition("/")[0] for call in await keeper_tasks.due()] == ["accept"]


async def test_watch__late_loan_and_running_notice__are_warned_of(
    client, borrowing, reporter_group, holder
):
    raised = borrowing.raised
    watch = LoanWatch(
        task_context(client, borrowing.deployment(), borrowing.lender), MIN_COVERAGE_BPS
    )
    await watch.poll()
    assert watch.warnings == ()

    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(reporter_group)
    borrowing.lend(PRINCIPAL)
    # No income arrives, and the loan's grace period is 60 days.
    travel_to(int(chain.pending_timestamp) + 61 * DAY)
    # The holders' decision to change the sponsor starts a notice period.
    raised.holders_answer(raised.vehicle, raised.vehicle.changeSponsor.encode_input(holder))
    await watch.poll()

    late, coverage, notice = watch.warnings
    assert "is 61 days late, in default" in late
    assert "debt service coverage is 0.00, at least 1.25 is agreed" in coverage
    assert "notice until" in notice
    assert "sponsor" in notice
    text = generate_latest(watch.context.metrics).decode()
    assert 'rackstream_keeper_debt_service_coverage{cluster="1"} 0.0' in text
    assert "rackstream_keeper_notice_ends_at_seconds{call=" in text


async def test_watch__a_distribution_is_omitted__warns_of_the_default_and_the_gap(
    client, borrowing, reporter_group, holder
):
    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(reporter_group)
    borrowing.lend(PRINCIPAL)
    borrowing.earn(holder, 50_000 * USD)
    travel_to(int(chain.pending_timestamp) + 200 * DAY)
    watch = LoanWatch(
        task_context(client, borrowing.deployment(), borrowing.lender), MIN_COVERAGE_BPS
    )

    with omitting("Waterfall.IncomeDistributed"):
        await watch.poll()

    late, coverage = watch.warnings
    assert "in default" in late
    assert "coverage is unknown: the node omits events" in coverage


async def test_due__payee_change_pending__tests_the_gpus_and_pays_only_the_new_payee(
    keeper_tasks,
    scenario,
    reporter_group,
    issuer,
    newcomer,
    transfer_agent,
    relayer,
    holder,
    customer,
):
    """The vehicle is of release 0.4.0."""
    new_payee = customer
    old = with_old_vehicles(scenario, "0.4.0")
    borrowing = offer_and_borrow(old, issuer, newcomer, transfer_agent, relayer)
    raised = borrowing.raised
    watch = LoanWatch(
        task_context(keeper_tasks.client, borrowing.deployment(), borrowing.lender),
        MIN_COVERAGE_BPS,
    )
    borrowing.sell([holder], [HARD_CAP])
    raised.measure(reporter_group)
    change = raised.offering.changePayee.encode_input(raised.cluster_id, new_payee)

    # The sponsor's consent alone stops neither the acceptance nor the payment.
    borrowing.consent(raised.offering, change, raised.sponsor)
    assert len(await keeper_tasks.due()) == 2

    # With the trustee's too, payments stop and the lender is warned.
    borrowing.consent(raised.offering, change, borrowing.scenario.trustee)
    assert await keeper_tasks.send_due() == ["accept"]
    travel_to(int(chain.pending_timestamp) + 15 * DAY)
    assert await keeper_tasks.due() == []
    await watch.poll()
    assert f"its payee is being replaced by {new_payee.address}" in watch.warnings[-1]
    assert (
        'rackstream_keeper_payee_change_pending{cluster="2"} 1.0'
        in generate_latest(watch.context.metrics).decode()
    )

    # Once the change is executed, the whole price goes to the new payee.
    raised.vehicle.act(raised.offering, change, sender=holder)
    assert await keeper_tasks.send_due() == ["pay-hardware", "record-delivery"]
    assert await keeper_tasks.send_due() == ["pay-hardware"]
    stablecoin = borrowing.scenario.system.stablecoin
    assert stablecoin.balanceOf(raised.supplier) == 0
    assert stablecoin.balanceOf(new_payee) == HARD_CAP * PRICE


async def test_due__payee_change_of_an_old_vehicle__neither_accepts_nor_pays(
    keeper_tasks,
    scenario,
    reporter_group,
    issuer,
    newcomer,
    transfer_agent,
    relayer,
    holder,
    customer,
):
    """In release 0.3.0, an acceptance pays at once, so it too must wait for the new payee."""
    old = offer_and_borrow(with_old_vehicles(scenario), issuer, newcomer, transfer_agent, relayer)
    raised = old.raised
    old.sell([holder], [HARD_CAP])
    raised.measure(reporter_group)
    change = raised.offering.changePayee.encode_input(raised.cluster_id, customer)
    old.consent(raised.offering, change)
    assert await keeper_tasks.due() == []

    travel_to(int(chain.pending_timestamp) + 15 * DAY)
    raised.vehicle.act(raised.offering, change, sender=holder)
    assert await keeper_tasks.send_due() == ["pay-hardware", "accept"]


async def test_due__gpus_missing_at_the_delivery_date__unlocks_the_shares(
    keeper_tasks, borrowing, holder, other_holder
):
    raised = borrowing.raised
    borrowing.sell([holder], [HARD_CAP])
    assert await keeper_tasks.send_due() == ["pay-hardware"]

    travel_to(int(raised.offering.termsOf(raised.cluster_id).deliverBy))

    assert sorted(await keeper_tasks.send_due()) == ["record-delivery", "refund"]
    raised.share.transfer(other_holder, 1, sender=holder)  # Reverts while the shares are locked.
    assert await keeper_tasks.due() == []


async def test_due__notice_of_a_blocked_loan_has_ended__applies_the_block(
    keeper_tasks, borrowing, reporter_group, holder
):
    """Limiting each holding to one unit blocks the loan. The other limits stay unset."""
    identity = borrowing.scenario.system.identity
    loan = borrowing.facility
    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(reporter_group)
    borrowing.lend(PRINCIPAL // 10)
    max_holding = 1
    block = identity.scheduleLimits.encode_input(loan, (0, max_holding, 0, [0, 0, 0], False))
    borrowing.consent(identity, block)
    borrowing.consent(identity, block, borrowing.lender)
    borrowing.raised.vehicle.act(identity, block, sender=holder)
    assert "apply-rules" not in await keeper_tasks.send_due()

    travel_to(int(chain.pending_timestamp) + 7 * DAY + 1)

    assert "apply-rules" in await keeper_tasks.send_due()
    assert identity.limitsOf(loan).maxHolding == max_holding
