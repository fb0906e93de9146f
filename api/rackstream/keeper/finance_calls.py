"""Finds the calls that are due for offerings and loans.

| call | due when |
|---|---|
| allot shares | the offering has closed, for seven days; refused investors are tried once a day |
| test the hardware | the test is over, and money waits for it |
| pay for the hardware | the contract would pay enough |
| refund investors | the contract would pay enough to one of them |
| book loan payments | the waterfall has assigned enough to a loan since the last time |
| apply a loan's holding rules | lending is open, and their notice has ended |

While a change of the payee is pending, the hardware is neither tested nor paid for: the contracts
would pay the old payee.

Nobody can ask on chain to have loan payments claimed, so lenders claim themselves.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry, IdentityRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import Block, ClusterStatus
from rackstream.concurrency import map_concurrently
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.errors import ChainError, ContractReverted
from rackstream.features.loans.contract import Facility
from rackstream.features.offerings.contract import Offering, OfferingState, OfferingTotals, Vehicle
from rackstream.features.offerings.reader.offerings import OfferingReader
from rackstream.features.offerings.reader.pending_calls import PendingCallReader, pending_payee
from rackstream.formatting import SECONDS_A_DAY
from rackstream.service.transactions.sender import Call
from rackstream.types import Address, ClusterId, Epoch

_log = structlog.get_logger(__name__)

MAX_ALLOTMENTS: Final = 100
"""Investors in one transaction: about 70,000 gas each."""

MAX_REFUNDS: Final = 20
"""Refunds that are simulated at a time."""

TEST_VALID_SECONDS: Final = 7 * SECONDS_A_DAY
"""A passed test allows lending for twice as long; then the hardware is tested again."""

_PARALLEL_CALLS: Final = 16


@dataclass(frozen=True, slots=True)
class _Refund:
    """What an investor can get back, who has got `before` so far."""

    cluster_id: ClusterId
    investor: Address
    before: int


class FinanceCallFinder:
    """Finds the calls that are due. Without an Offering there are none."""

    def __init__(
        self, client: ChainClient, deployment: Deployment, *, account: Address, least_usd6: int
    ) -> None:
        """Calls are simulated as coming from `account`, and made for `least_usd6` or more."""
        self._client = client
        self._reader = OfferingReader(client, deployment)
        self._registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self._deployment = deployment
        self._pending = PendingCallReader(deployment)
        self._account = account
        self._least_usd6 = least_usd6
        self._waiting: dict[ClusterId, list[Address]] = {}
        self._refunds: list[_Refund] = []

    async def search(self, clusters: Sequence[ClusterId], block: Block) -> None:
        """Look for the investors who wait for shares or money. Raises Unavailable or ChainError."""
        offering = self._reader.contract
        if offering is None:
            return
        waiting: dict[ClusterId, list[Address]] = {}
        refunds: list[_Refund] = []
        for cluster_id in clusters:
            state = await offering.state_of(cluster_id, block=block.number)
            totals = await offering.totals_of(cluster_id, block=block.number)
            if state is OfferingState.ALLOTTING:
                investors = await self._reader.subscribers(cluster_id, block.number)
                waiting[cluster_id] = await self._without_shares(offering, cluster_id, investors)
            elif _can_refund(state, totals, self._least_usd6):
                refunds += await self._refundable(offering, cluster_id, block)
        self._waiting, self._refunds = waiting, refunds

    async def _without_shares(
        self, offering: Offering, cluster_id: ClusterId, investors: Sequence[Address]
    ) -> list[Address]:
        async def is_waiting(investor: Address) -> bool:
            found = await offering.subscription_of(cluster_id, investor)
            return found.shares > 0 and not found.is_allotted

        answers = await map_concurrently(is_waiting, investors, _PARALLEL_CALLS)
        return [one for one, is_one in zip(investors, answers, strict=True) if is_one]

    async def _refundable(
        self, offering: Offering, cluster_id: ClusterId, block: Block
    ) -> list[_Refund]:
        async def refund(investor: Address) -> _Refund | None:
            at = block.number
            if await offering.refundable_usd6(cluster_id, investor, block=at) < self._least_usd6:
                return None
            found = await offering.subscription_of(cluster_id, investor, block=at)
            return _Refund(cluster_id, investor, found.refunded_usd6)

        investors = await self._reader.subscribers(cluster_id, block.number)
        found = await map_concurrently(refund, investors, _PARALLEL_CALLS)
        return [one for one in found if one is not None]

    async def due(self, clusters: Sequence[ClusterId], now: int) -> AsyncIterator[Call]:
        """Every call that is due at the Unix second `now`. Raises Unavailable or ChainError."""
        offering = self._reader.contract
        if offering is None:
            return
        for cluster_id in clusters:
            try:
                calls = [call async for call in self._cluster_calls(offering, cluster_id, now)]
            except ChainError as error:
                # A cluster's Vehicle is its sponsor's: it must not stop the others' income.
                _log.warning("offering not read", cluster=cluster_id, reason=error.message)
                continue
            for call in calls:
                yield call
        for call in await self._refund_calls(offering):
            yield call

    async def _cluster_calls(
        self, offering: Offering, cluster_id: ClusterId, now: int
    ) -> AsyncIterator[Call]:
        state = await offering.state_of(cluster_id)
        if state is OfferingState.NONE:
            return
        if (await self._registry.cluster(cluster_id)).status is ClusterStatus.PROPOSED:
            # The registrar has not compared the Vehicle's code with the release's yet.
            return
        if state is OfferingState.ALLOTTING:
            for call in await self._allotments(offering, cluster_id, now):
                yield call
        totals = await offering.totals_of(cluster_id)
        vehicle = Vehicle(self._client, totals.vehicle)
        loans = [Facility(self._client, one) for one in await vehicle.facilities()]
        for loan in loans:
            async for call in self._loan_calls(loan, now):
                yield call
        payments = []
        if await offering.releasable_usd6(cluster_id) >= self._least_usd6:
            payee = (await offering.terms_of(cluster_id)).payee
            # The same amount can be due again after the payee has returned it.
            day = now // SECONDS_A_DAY
            purpose = f"pay-hardware/{cluster_id}/{payee}/{totals.released_usd6}/{day}"
            call = Call(purpose, offering.address, offering.encode_release(cluster_id))
            if await self._would_return(call) is not None:
                payments.append(call)
        if await self._is_test_wanted(state, totals, vehicle, loans, now):
            last = Epoch(await vehicle.test_ends_with())
            call = Call(
                f"accept/{vehicle.address}/{last}", vehicle.address, vehicle.encode_accept()
            )
            passed = await self._would_return(call)
            # A failed test starts again. One that has just ended may still pass some hours later.
            if passed or (passed == 0 and now >= epoch_end(last) + SECONDS_A_DAY):
                payments.append(call)
        if payments and not await self._is_payee_changing(vehicle):
            for call in payments:
                yield call

    async def _is_payee_changing(self, vehicle: Vehicle) -> bool:
        block = await self._client.block()
        return pending_payee(await self._pending.read(vehicle, block.number)) is not None

    async def _loan_calls(self, loan: Facility, now: int) -> AsyncIterator[Call]:
        state = await loan.loan()
        if now < state.starts_at:
            purpose = f"apply-rules/{loan.address}/{now // SECONDS_A_DAY}"
            rules = IdentityRegistry(self._client, self._deployment.address_of("IdentityRegistry"))
            call = Call(purpose, rules.address, rules.encode("applyRules", loan.address))
            if await self._would_return(call) is not None:
                yield call
        booking = Call(f"book/{loan.address}/{state.booked_usd6}", loan.address, loan.encode_book())
        if (await self._would_return(booking) or 0) >= self._least_usd6:
            yield booking

    async def _allotments(self, offering: Offering, cluster_id: ClusterId, now: int) -> list[Call]:
        """The holding rules may refuse an investor today and admit them tomorrow."""
        # Another keeper may have made the allotment since the search.
        known = self._waiting.get(cluster_id, [])
        self._waiting[cluster_id] = await self._without_shares(offering, cluster_id, known)
        waiting, day = self._waiting[cluster_id], now // SECONDS_A_DAY
        calls = []
        for first in range(0, len(waiting), MAX_ALLOTMENTS):
            some = waiting[first : first + MAX_ALLOTMENTS]
            digest = keccak256("/".join(some).encode()).hex()
            data = offering.encode_allot(cluster_id, some)
            call = Call(f"allot/{cluster_id}/{day}/{digest}", offering.address, data)
            if await self._would_return(call) is not None:
                calls.append(call)
        return calls

    async def _is_test_wanted(
        self,
        state: OfferingState,
        totals: OfferingTotals,
        vehicle: Vehicle,
        loans: Sequence[Facility],
        now: int,
    ) -> bool:
        """Whether a passed test lets money flow: from the escrow, or from lenders."""
        if state is OfferingState.SOLD and totals.accepted_gpus < totals.planned_gpus:
            return True
        states = [await one.loan() for one in loans]
        if not any(now < one.starts_at for one in states):
            return False
        return now >= (await vehicle.hardware()).passed_at + TEST_VALID_SECONDS

    async def _refund_calls(self, offering: Offering) -> list[Call]:
        calls = []
        for one in self._refunds[:MAX_REFUNDS]:
            purpose = f"refund/{one.cluster_id}/{one.investor}/{one.before}"
            data = offering.encode_refund(one.cluster_id, one.investor)
            call = Call(purpose, offering.address, data)
            if await self._would_return(call) is not None:
                calls.append(call)
            else:
                # Refunded meanwhile, or frozen: the next search finds those again.
                self._refunds = [other for other in self._refunds if other is not one]
        return calls

    async def _would_return(self, call: Call) -> int | None:
        """The number that a call would return; None if it would revert."""
        try:
            answer = await self._client.call(call.to, call.data, sender=self._account)
        except ContractReverted:
            return None
        return int.from_bytes(answer)


def _can_refund(state: OfferingState, totals: OfferingTotals, least_usd6: int) -> bool:
    """Whether there can be a refund at all, so that the investors need not be asked."""
    if totals.escrow_usd6 < least_usd6:
        return False
    is_unissued = totals.subscribed_shares > totals.issued_shares
    return state in (OfferingState.SETTLED, OfferingState.FAILED) or (
        state is OfferingState.SOLD and is_unissued
    )
