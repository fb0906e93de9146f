"""What is due on chain, read from the contracts themselves.

| task | due when |
|---|---|
| finalise figures | their dispute window is over and no reporter has finalised them |
| apply a specification | the epoch before its first one is resolved |
| distribute income | the last distribution is an interval ago, and enough would move |
| forward a stuck payment | the contracts accept it, and it is large enough |
| release an expired pledge | its income still goes to somebody else, and 30 days of it are enough |
| serve offerings and loans | see `finance_calls` |

Whether a call would succeed, and what it would move, is asked with `eth_call`, so that no rule of
the contracts is repeated here.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.audit.expired_pledges import ExpiredPledge, ExpiredPledgeFinder
from rackstream.audit.stuck_payments import StuckPayment, StuckPaymentFinder
from rackstream.chain.block_time import SETTLED, Span
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry, ClusterShare, MetricsOracle, Waterfall
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import Block
from rackstream.domain.signing.hashing import keccak256
from rackstream.errors import ContractReverted, EventsUnavailable
from rackstream.keeper.finance_calls import FinanceCallFinder
from rackstream.keeper.metrics import Metrics
from rackstream.service.transactions.sender import Call
from rackstream.types import Address, ClusterId

_log = structlog.get_logger(__name__)

MAX_EPOCHS: Final = 48
"""Finalised in one transaction: about 20,000 gas each."""

LOOKBACK: Final = Span(100_000, 1)
"""Searched for a cluster's last distribution after a start: more than a day."""

REPORTERS_SECONDS: Final = 600
"""Reporters finalise figures in turns; a keeper waits that long for them."""

SEARCH_SECONDS: Final = 600
"""Between two searches of events: one takes a few calls for each cluster, gateway and pledge."""


@dataclass(frozen=True, slots=True)
class Task:
    """A call that is due. Others have had `after_seconds` to make it before a keeper does. If it
    `can_wait`, it leaves half of the daily budget to the others.
    """

    call: Call
    after_seconds: int = 0
    can_wait: bool = False


@dataclass(frozen=True, slots=True)
class _Distribution:
    """The last one known of a cluster: the total that was split by then, and its Unix second."""

    split_usd6: int
    at: int


class TaskFinder:
    """Finds what is due."""

    def __init__(
        self,
        *,
        client: ChainClient,
        deployment: Deployment,
        account: Address,
        metrics: Metrics,
        interval_seconds: int,
        least_usd6: int,
    ) -> None:
        """`account` pays for the transactions; calls are simulated as coming from it."""
        self._client = client
        self._deployment = deployment
        self._registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self._oracle = MetricsOracle(client, deployment.address_of("MetricsOracle"))
        self._waterfall = Waterfall(client, deployment.address_of("Waterfall"))
        self._stuck_payments = StuckPaymentFinder(client, deployment)
        self._expired_pledges = ExpiredPledgeFinder(client, deployment)
        self._finance = FinanceCallFinder(
            client, deployment, account=account, least_usd6=least_usd6
        )
        self._account = account
        self._metrics = metrics
        self._interval_seconds = interval_seconds
        self._least_usd6 = least_usd6
        self._distributions: dict[ClusterId, _Distribution] = {}
        self._stuck: list[StuckPayment] = []
        self._expired: list[ExpiredPledge] = []
        self._searched_at = 0

    async def due(self) -> AsyncIterator[Task]:
        """Every task that is due now, cluster by cluster. Raises Unavailable or ChainError."""
        clusters = await self._clusters()
        for cluster_id in clusters:
            if await self._oracle.finalizable(cluster_id, MAX_EPOCHS):
                epoch = await self._oracle.resolved_epoch(cluster_id)
                data = self._oracle.encode_finalize(cluster_id, MAX_EPOCHS)
                call = Call(f"finalize/{cluster_id}/{epoch}", self._oracle.address, data)
                yield Task(call, REPORTERS_SECONDS)
            async for task in self._income_tasks(cluster_id):
                yield task
        now = (await self._client.block()).time
        async for call in self._finance.due(clusters, now):
            yield Task(call, can_wait=True)
        async for task in self._forwarding_tasks():
            yield task
        async for task in self._releasing_tasks():
            yield task

    async def _clusters(self) -> list[ClusterId]:
        return [ClusterId(one) for one in range(1, await self._registry.cluster_count() + 1)]

    async def _income_tasks(self, cluster_id: ClusterId) -> AsyncIterator[Task]:
        state = await self._waterfall.state(cluster_id)
        if state.received == 0:
            return
        if await self._simulated("applySpec", cluster_id) is not None:
            epoch = await self._oracle.resolved_epoch(cluster_id)
            yield self._task("applySpec", cluster_id, f"apply-spec/{cluster_id}/{epoch}")
        split = state.received - state.undistributed
        now = (await self._client.block()).time
        last = self._distributions.get(cluster_id)
        if last is None or last.split_usd6 != split:
            # Somebody has distributed since the last look.
            last = _Distribution(split, await self._distributed_at(cluster_id))
            self._distributions[cluster_id] = last
        self._metrics.income(cluster_id, state.undistributed, last.at)
        if now - last.at < self._interval_seconds:
            return
        # What reports release of the escrow moves as well, without new income.
        for_holders = await self._simulated("distribute", cluster_id)
        if for_holders is None or max(state.undistributed, for_holders) < self._least_usd6:
            return
        # The same for every try, and another one after each distribution.
        purpose = f"distribute/{cluster_id}/{split}/{state.holders_assigned}"
        yield self._task("distribute", cluster_id, purpose)

    def _task(self, function: str, cluster_id: ClusterId, purpose: str) -> Task:
        data = self._waterfall.encode(function, cluster_id)
        return Task(Call(purpose, self._waterfall.address, data))

    async def _simulated(self, function: str, cluster_id: ClusterId) -> int | None:
        """What a call of the waterfall would return (0 for nothing); None if it would revert."""
        known = self._waterfall.abi.functions[function]
        try:
            answer = await self._client.call(
                self._waterfall.address, known.encode([cluster_id]), sender=self._account
            )
        except ContractReverted as refusal:
            _log.debug("not due", function=function, cluster=cluster_id, why=refusal.message)
            return None
        values = known.decode(answer)
        return int(values[0]) if values else 0

    async def _distributed_at(self, cluster_id: ClusterId) -> int:
        """When a cluster's income was last distributed; the start of the search if it was not."""
        newest = await self._client.block()
        first = max(newest.number - await self._client.blocks_in(LOOKBACK), 0)
        found = self._client.past_logs(
            addresses=[self._waterfall.address],
            topics=[
                self._waterfall.abi.events["IncomeDistributed"].topic,
                cluster_id.to_bytes(32),
            ],
            from_block=first,
            to_block=newest.number,
            is_newest_first=True,
        )
        try:
            last = await anext(found, None)
        except EventsUnavailable:
            if cluster_id in self._distributions:
                # It is newer than the last look.
                return newest.time
            last = None
        return (await self._client.block(first if last is None else last.block_number)).time

    async def search(self) -> None:
        """Look for stuck payments, expired pledges and waiting investors again if the last search
        is SEARCH_SECONDS ago.

        The first search reads events since the deployment, which can take minutes. Raises
        Unavailable or ChainError; the next call continues.
        """
        newest = await self._client.block()
        if newest.time >= self._searched_at + SEARCH_SECONDS:
            settled = newest.number - await self._client.blocks_in(SETTLED)
            await self._stuck_payments.follow(settled)
            self._stuck = await self._find_stuck(newest)
            await self._expired_pledges.follow(settled)
            self._expired = await self._expired_pledges.find(newest.time)
            await self._finance.search(await self._clusters(), newest)
            self._searched_at = newest.time

    async def _forwarding_tasks(self) -> AsyncIterator[Task]:
        for one in self._stuck:
            call = Call(one.id, self._deployment.address_of(one.contract), one.calldata)
            if one.amount_usd6 >= self._least_usd6 and await self._is_accepted(call):
                yield Task(call)

    async def _releasing_tasks(self) -> AsyncIterator[Task]:
        for one in self._expired:
            if one.a_month_usd6 < self._least_usd6:
                continue
            share = ClusterShare(self._client, one.share)
            if not (await share.encumbrance_of(one.owner, one.taker)).assigned:
                continue
            pledge = f"{one.share}/{one.owner}/{one.taker}/{one.expired_at}"
            purpose = f"release/{keccak256(pledge.encode()).hex()}"
            data = share.encode("releaseExpired", one.owner, one.taker)
            call = Call(purpose, one.share, data)
            if await self._is_accepted(call):
                yield Task(call)

    async def _find_stuck(self, newest: Block) -> list[StuckPayment]:
        """The stuck payments of all clusters, without those whose gateway has time to report."""
        found = []
        for cluster_id in await self._clusters():
            of_cluster = await self._stuck_payments.find(cluster_id)
            late = [one for one in of_cluster if one.open_at <= newest.time]
            self._metrics.stuck(cluster_id, sum(one.amount_usd6 for one in late))
            found += late
        return found

    async def _is_accepted(self, call: Call) -> bool:
        try:
            await self._client.call(call.to, call.data, sender=self._account)
        except ContractReverted as refusal:
            _log.debug("not due", purpose=call.purpose, why=refusal.message)
            return False
        return True
