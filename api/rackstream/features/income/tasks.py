"""The keeper distributes a cluster's income once per interval, if the amount is large enough.
It first releases the prepaid revenue that is due."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from rackstream.chain.block_time import Span
from rackstream.chain.contracts.prepayments import read_prepaid, release_steps
from rackstream.errors import EventsUnavailable
from rackstream.features.income.plans.waterfall import distribution_step
from rackstream.kit.tasks import Task, TaskContext, TaskFinder
from rackstream.types import ClusterId

LOOKBACK: Final = Span(100_000, 1)
"""How far back the keeper searches for a cluster's last distribution: more than a day."""


@dataclass(frozen=True, slots=True)
class _Distribution:
    """A cluster's last known distribution: the total distributed up to then, and its Unix time."""

    split_usd6: int
    at: int


class DistributionTasks(TaskFinder):
    def __init__(self, context: TaskContext, interval_seconds: int) -> None:
        super().__init__(context)
        self._interval_seconds = interval_seconds
        self._waterfall = self.platform.waterfall
        self._distributions: dict[ClusterId, _Distribution] = {}
        self._all_released_at: dict[ClusterId, int] = {}
        self._distributed_at = context.gauge(
            "distributed_at_seconds",
            "Unix second of a cluster's last distribution of income, by whomever.",
            "cluster",
        )
        self._undistributed = context.gauge(
            "undistributed_usd6",
            "Income that waits for the next distribution, in 10⁻⁶ dollars.",
            "cluster",
        )

    async def due(self) -> list[Task]:
        tasks = [await self._task(cluster_id) for cluster_id in await self.context.clusters()]
        return [task for task in tasks if task]

    async def _task(self, cluster_id: ClusterId) -> Task | None:
        state = await self._waterfall.state(cluster_id)
        if state.received == 0:
            return await self._release(cluster_id)
        split = state.received - state.undistributed
        now = (await self.platform.client.block()).time
        last = self._distributions.get(cluster_id)
        if last is None or last.split_usd6 != split:
            # Somebody has distributed since the last poll.
            last = _Distribution(split, await self._find_last_time(cluster_id))
            self._distributions[cluster_id] = last
        self._undistributed.labels(cluster_id).set(state.undistributed)
        self._distributed_at.labels(cluster_id).set(last.at)
        # Releases have a timer of their own, because others can distribute without releasing.
        since = min(last.at, self._all_released_at.get(cluster_id, 0))
        if now - since >= self._interval_seconds:
            if release := await self._release(cluster_id):
                return release
            self._all_released_at[cluster_id] = now
        if now - last.at < self._interval_seconds:
            return None
        step = distribution_step(self.platform, cluster_id)
        # Reports release money from the escrow, so there can be work without new income.
        for_holders = await self.context.simulate(step)
        if for_holders is None or max(state.undistributed, for_holders) < self.context.min_usd6:
            return None
        return Task(f"distribute/{cluster_id}/{split}/{state.holders_assigned}", step)

    async def _release(self, cluster_id: ClusterId) -> Task | None:
        """Return the next batch of releases. A prepayment is released at most twice in an interval,
        so the batches end, and the distribution follows."""
        prepaid = await read_prepaid(self.platform, cluster_id)
        due = prepaid.worth_releasing(self.context.min_usd6, self._interval_seconds // 2)
        steps = release_steps(self.platform, cluster_id, due)
        if not steps or await self.context.simulate(steps[0]) is None:
            return None
        released_usd6 = sum(prepayment.released_usd6 for prepayment in prepaid.prepayments)
        return Task(f"release-prepaid/{cluster_id}/{released_usd6}", steps[0])

    async def _find_last_time(self, cluster_id: ClusterId) -> int:
        """Find when a cluster's income was last distributed, searching back as far as LOOKBACK."""
        client = self.platform.client
        newest = await client.block()
        first = max(newest.number - await client.blocks_in(LOOKBACK), 0)
        events = self._waterfall.newest_first(
            ["IncomeDistributed"], from_block=first, first_indexed=cluster_id
        )
        try:
            last = await anext(events, None)
        except EventsUnavailable:
            if cluster_id in self._distributions:
                # The distribution happened after the last poll.
                return newest.time
            last = None
        return (await client.block(first if last is None else last.log.block_number)).time
