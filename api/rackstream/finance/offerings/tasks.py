"""The keeper's tasks for offerings. `allotments.py` has the task of issuing their shares.

| task | due when |
|---|---|
| test the hardware | the test period is over, and a pass would release money |
| record the delivery | accepted GPUs waited for a new payee, or the shares can be unlocked |
| pay for the hardware | at least the minimum is due to the supplier |
| refund investors | at least the minimum is due to an investor |
| freeze a lost wallet | it has shares or income; before 0.4.0, also a subscription or loan |

The minimum is the keeper's `least_usd6`. Before release 0.5.0, the keeper does not pay the supplier
while a change of the payee is pending. Before release 0.4.0, such a pending change also postpones
the test, because in those contracts a passed test pays the supplier at once.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

import structlog

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.batches import read_each
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.errors import ChainError
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId, Epoch
from rackstream.finance.offerings.contract import (
    Offering,
    OfferingState,
    OfferingTotals,
    Vehicle,
    offered_by,
)
from rackstream.finance.offerings.delivery_risks import (
    describe_postponement,
    is_exposed_to_disputes,
    margin_warning,
)
from rackstream.finance.offerings.lost_wallets import (
    freeze_step,
    freeze_steps,
    refunds_lost_wallets,
)
from rackstream.finance.offerings.reader.offerings import OfferingReader, unless_broken
from rackstream.finance.offerings.reader.pending_calls import PendingCallReader, pending_payee
from rackstream.kit.tasks import ClusterTaskFinder, Task, TaskContext, TaskFinder
from rackstream.own.clusters.governance import governance_of
from rackstream.own.clusters.reader.registry import dispute_risk
from rackstream.own.platform.known_issues import blocks_everywhere

_log = structlog.get_logger(__name__)

TEST_VALID_SECONDS: Final = 7 * DAY_SECONDS
"""How often the keeper repeats the hardware test while a loan takes deposits. A deposit is accepted
only if a test was passed in the last 14 days."""

_PARALLEL_CALLS: Final = 16

_Find = Callable[[ClusterId, Vehicle], Awaitable[list[Task]]]


async def for_each_offering(context: TaskContext, find: _Find) -> list[Task]:
    """Collect the tasks of `in_offering` from all clusters."""
    tasks = []
    for cluster_id in await context.clusters():
        tasks += await in_offering(context.platform, cluster_id, find)
    return tasks


async def in_offering(platform: Platform, cluster_id: ClusterId, find: _Find) -> list[Task]:
    """Call `find` if the cluster has an offering that the registrar has opened."""
    try:
        if (vehicle := await offered_by(platform, cluster_id)) is None:
            return []
        if (await platform.registry.cluster(cluster_id)).status is ClusterStatus.PROPOSED:
            # The registrar has not compared the Vehicle's code with the release's yet.
            return []
        return await find(cluster_id, vehicle)
    except ChainError as error:
        # One sponsor's broken Vehicle must not stop the other clusters' income.
        _log.warning("offering not read", cluster=cluster_id, reason=error.message)
        return []


class OfferingTasks(ClusterTaskFinder):
    """Tests and pays for hardware, and refunds investors."""

    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._reader = OfferingReader(self.platform)
        self._pending = PendingCallReader(self.platform)

    @property
    def _offering(self) -> Offering:
        return self.platform.get(Offering)

    async def search(self, block: Block) -> list[Task]:
        if self._reader.contract is None:
            return []
        refunds: list[Task] = []
        for cluster_id in await self.context.clusters():
            state = await self._offering.state_of(cluster_id, block=block.number)
            totals = await self._offering.totals_of(cluster_id, block=block.number)
            if totals.escrow_usd6 >= self.context.min_usd6 and _can_refund(state, totals):
                refunds += await self._refunds(cluster_id, block.number)
        return refunds

    async def due_in(self, cluster_id: ClusterId) -> list[Task]:
        return await in_offering(self.platform, cluster_id, self._find_due)

    async def _refunds(self, cluster_id: ClusterId, block: int) -> list[Task]:
        offering = self._offering
        investors = await self._reader.subscribers(cluster_id, block)
        amounts = await read_each(offering, "refundableUsd6", cluster_id, of=investors, block=block)
        owed = [investor for investor in investors if amounts[investor] >= self.context.min_usd6]
        lost = await freeze_steps(self.platform, cluster_id, owed)
        found = await read_each(offering, "subscriptionOf", cluster_id, of=owed, block=block)
        return [
            _task(
                f"refund/{cluster_id}/{investor}/{subscription.refundedUsd6}",
                offering.step("refund", cluster_id, investor, text=f"Refund {investor}."),
            )
            for investor, subscription in found.items()
            if investor not in lost
        ]

    async def _find_due(self, cluster_id: ClusterId, vehicle: Vehicle) -> list[Task]:
        block = await self.platform.client.block()
        state = await self._offering.state_of(cluster_id)
        totals = await self._offering.totals_of(cluster_id)
        payments = await self._payment(cluster_id, totals, block.time)
        tests = []
        if await self._is_test_wanted(state, totals, vehicle, block.time):
            tests = await self._acceptance(vehicle, block.time)
        if (payments or tests) and pending_payee(await self._pending.read(vehicle, block.number)):
            # The Vehicle itself withholds the payment, so test now: a later test may end too late.
            if not await vehicle.is_payee_changing():
                return []
            payments = []
        return payments + tests + await self._delivery(vehicle, state, totals)

    async def _delivery(
        self, vehicle: Vehicle, state: OfferingState, totals: OfferingTotals
    ) -> list[Task]:
        step = vehicle.step("recordDelivery", text="Record the delivery of the hardware.")
        if await self.context.simulate(step) is None:
            return []
        return [Task(f"record-delivery/{vehicle.address}/{state:d}/{totals.accepted_gpus}", step)]

    async def _payment(self, cluster_id: ClusterId, totals: OfferingTotals, now: int) -> list[Task]:
        if await self._offering.releasable_usd6(cluster_id) < self.context.min_usd6:
            return []
        payee = (await self._offering.terms_of(cluster_id)).payee
        # The same amount can be due again after the payee has returned it.
        purpose = f"pay-hardware/{cluster_id}/{payee}/{totals.released_usd6}/{now // DAY_SECONDS}"
        text = f"Pay {payee} for the hardware of cluster {cluster_id}."
        step = self._offering.step("release", cluster_id, text=text)
        return [] if await self.context.simulate(step) is None else [_task(purpose, step)]

    async def _is_test_wanted(
        self, state: OfferingState, totals: OfferingTotals, vehicle: Vehicle, now: int
    ) -> bool:
        """Whether passing an acceptance test would release money from the escrow or from
        lenders."""
        if state is OfferingState.SOLD and totals.accepted_gpus < totals.planned_gpus:
            return True
        for address in await vehicle.facilities():
            if now < (await self.platform.contract("Facility", address).read("loan")).startsAt:
                return now >= (await vehicle.hardware()).passed_at + TEST_VALID_SECONDS
        return False

    async def _acceptance(self, vehicle: Vehicle, now: int) -> list[Task]:
        last = Epoch(await vehicle.test_ends_with())
        step = vehicle.step("accept", text="Evaluate the acceptance test of the hardware.")
        passed = await self.context.simulate(step)
        # A failure restarts the test, so wait: a test that has just ended may still pass.
        if passed or (passed == 0 and now >= epoch_end(last) + DAY_SECONDS):
            return [Task(f"accept/{vehicle.address}/{last}", step)]
        return []


class LostWalletTasks(TaskFinder):
    """Freezes lost wallets early. Once money is due to such a wallet, anybody could have it
    paid. Only platforms before contract release 0.7.0 allow this."""

    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._blocked: FollowedEvents | None = None

    async def search(self, block: Block) -> list[Task]:
        platform = self.platform
        if not blocks_everywhere(platform):
            return []
        if self._blocked is None:
            start = platform.block_of("IdentityRegistry")
            self._blocked = FollowedEvents(platform.identity, ["WalletBlocked"], start)
        wallets = [event.fields["wallet"] for event in await self._blocked.until(block.number)]

        tasks = []
        for cluster_id in await self.context.clusters() if wallets else ():
            freezes = map_concurrently(partial(self._freeze, cluster_id), wallets, _PARALLEL_CALLS)
            for step in filter(None, await unless_broken(freezes, cluster_id) or ()):
                tasks.append(Task(f"freeze-lost/{cluster_id}/{keccak256(step.data).hex()}", step))
        return tasks

    async def _freeze(self, cluster_id: ClusterId, wallet: Address) -> Step | None:
        is_payable = await self._is_payable(cluster_id, wallet)
        return await freeze_step(self.platform, cluster_id, wallet) if is_payable else None

    async def _is_payable(self, cluster_id: ClusterId, wallet: Address) -> bool:
        """Whether any of this cluster's contracts might still make a payment to the lost wallet."""
        platform = self.platform
        if (await platform.cluster(cluster_id)).status is ClusterStatus.PROPOSED:
            return False
        share = await platform.share(cluster_id)
        capital = platform.contract("CapitalProceeds")
        proceeds = await capital.read("claimableCapitalUsd6", cluster_id, wallet)
        if proceeds or await share.balance_of(wallet) or await share.claimable_usd6(wallet):
            return True
        if (vehicle := await offered_by(platform, cluster_id)) is None:
            return False
        offering = platform.get(Offering)
        has_escrow = (await offering.totals_of(cluster_id)).escrow_usd6 > 0
        can_refund = has_escrow and refunds_lost_wallets(platform)
        if can_refund and (await offering.subscription_of(cluster_id, wallet)).shares:
            return True
        for address in () if await governance_of(vehicle) else await vehicle.facilities():
            loan = platform.contract("Facility", address)
            if await loan.read("balanceOf", wallet) or await loan.read("claimableUsd6", wallet):
                return True
        return False


class DeliveryWatch(TaskFinder):
    """Warns if a dispute could delay the acceptance test so long that the supplier is not paid."""

    LOOP = "watch"

    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._reader = OfferingReader(self.platform)
        self._at_risk = context.gauge(
            "acceptance_at_risk",
            "1 while the acceptance test is disputed, or ends too close to the delivery date.",
            "cluster",
        )

    async def search(self, block: Block) -> list[Task]:
        risks = {}
        for cluster_id in await self._reader.offered(block.number):
            offering = await unless_broken(self._reader.read(cluster_id, block.number), cluster_id)
            if offering is None or not is_exposed_to_disputes(offering):
                continue
            if await self.platform.oracle.is_disputed(cluster_id, block=block.number):
                risk = dispute_risk(offering.terms.deliver_by)
                remedy = describe_postponement(offering, block.time)
                risks[cluster_id] = f"its metrics are disputed. {risk} {remedy}"
            elif margin := margin_warning(offering, block.time):
                risks[cluster_id] = f"its delivery date is close. {margin}"
        self._at_risk.clear()
        for cluster_id in risks:
            self._at_risk.labels(cluster_id).set(1)
        self.warn("acceptance at risk", [f"cluster {key}: {text}" for key, text in risks.items()])
        return []


def _task(purpose: str, step: Step) -> Task:
    return Task(purpose, step, can_wait=True)


def _can_refund(state: OfferingState, totals: OfferingTotals) -> bool:
    is_unissued = totals.subscribed_shares > totals.issued_shares
    return state in (OfferingState.SETTLED, OfferingState.FAILED) or (
        state is OfferingState.SOLD and is_unissued
    )
