"""The keeper releases expired pledges that still divert their owner's income.

It skips pledges that divert little or no income. Such a pledge mainly stops its owner from selling
the shares, and the owner can release it at any time.
"""

from __future__ import annotations

from rackstream.audit.expired_pledges import ExpiredPledge, ExpiredPledgeFinder
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.views import Block
from rackstream.domain.signing.hashing import keccak256
from rackstream.kit.tasks import Task, TaskContext, TaskFinder


class ExpiredPledgeTasks(TaskFinder):
    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._pledges = ExpiredPledgeFinder(self.platform)
        self._expired: list[ExpiredPledge] = []

    async def search(self, block: Block) -> list[Task]:
        await self._pledges.follow(await self.context.settled(block))
        self._expired = await self._pledges.find(block.time)
        return []

    async def due(self) -> list[Task]:
        tasks = []
        for pledge in self._expired:
            if pledge.a_month_usd6 < self.context.min_usd6:
                continue
            share = ClusterShare(self.platform.client, pledge.share)
            if not (await share.encumbrance_of(pledge.owner, pledge.taker)).assigned:
                continue
            text = f"Release the expired pledge of {pledge.owner} to {pledge.taker}."
            step = share.step("releaseExpired", pledge.owner, pledge.taker, text=text)
            if await self.context.simulate(step) is not None:
                name = f"{pledge.share}/{pledge.owner}/{pledge.taker}/{pledge.expired_at}"
                tasks.append(Task(f"release/{keccak256(name.encode()).hex()}", step))
        return tasks
