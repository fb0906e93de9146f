"""The keeper releases expired pledges that still divert their owner's income.

It skips pledges that divert little or no income. Such a pledge mainly stops its owner from selling
the shares, and the owner can release it at any time.
"""

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.views import Block
from rackstream.domain.signing.hashing import keccak256
from rackstream.kit.tasks import Task, TaskContext, TaskFinder
from rackstream.oracle.audit.expired_pledges import ExpiredPledge, ExpiredPledgeFinder


class ExpiredPledgeTasks(TaskFinder):
    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._pledges = ExpiredPledgeFinder(self.platform)
        self._expired: dict[Task, ExpiredPledge] = {}

    async def search(self, block: Block) -> list[Task]:
        await self._pledges.follow(await self.context.settled(block))
        self._expired = {
            self._release(pledge): pledge
            for pledge in await self._pledges.find(block.time)
            if pledge.a_month_usd6 >= self.context.min_usd6
        }
        return []

    async def due(self) -> list[Task]:
        return [task for task in self._expired if await self.is_still_due(task)]

    async def is_still_due(self, task: Task) -> bool:
        if (pledge := self._expired.get(task)) is None:
            return False
        share = ClusterShare(self.platform.client, pledge.share)
        held = await share.encumbrance_of(pledge.owner, pledge.taker)
        return held.assigned > 0 and await self.context.simulate(task.step) is not None

    def _release(self, pledge: ExpiredPledge) -> Task:
        share = ClusterShare(self.platform.client, pledge.share)
        text = f"Release the expired pledge of {pledge.owner} to {pledge.taker}."
        step = share.step("releaseExpired", pledge.owner, pledge.taker, text=text)
        name = f"{pledge.share}/{pledge.owner}/{pledge.taker}/{pledge.expired_at}"
        return Task(f"release/{keccak256(name.encode()).hex()}", step)
