"""The keeper issues an offering's shares in the seven days after it closes.

Investors whom a holding rule has refused are retried once a day, after all others. So they cannot
use up the budget that the others need.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from rackstream.chain.batches import in_batches
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.views import Block
from rackstream.domain.formatting import counted, utc
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.finance.offerings import plans
from rackstream.finance.offerings.contract import Offering, OfferingState, Vehicle, first_block
from rackstream.finance.offerings.reader.offerings import OfferingReader
from rackstream.finance.offerings.tasks import for_each_offering
from rackstream.kit.service.transactions.gas_cost import gas_price
from rackstream.kit.tasks import Deadline, Task, TaskContext, TaskFinder
from rackstream.own.clusters.offering_terms import ALLOTMENT_SECONDS

_MIN_BATCHES_PER_DAY: Final = 10
"""A batch costs at most a tenth of the daily budget, since the last one can overshoot its limit."""


class AllotmentTasks(TaskFinder):
    LOOP = "allotments"

    def __init__(self, context: TaskContext, day_wei: int) -> None:
        super().__init__(context)
        self._day_wei = day_wei
        self._reader = OfferingReader(self.platform)
        self._refusals: FollowedEvents | None = None

    @property
    def _offering(self) -> Offering:
        return self.platform.get(Offering)

    async def search(self, block: Block) -> list[Task]:
        warnings: list[str] = []
        tasks = await for_each_offering(self.context, partial(self._find_due, block, warnings))
        self.warn("shares not allotted", warnings)
        return tasks

    async def due(self) -> list[Task]:
        """Return all batches, so that the keeper can tell whether it will finish in time."""
        return sorted(self.planned.values(), key=lambda task: task.can_wait)

    async def is_still_due(self, task: Task) -> bool:
        # The contract accepts a batch that somebody else has already allotted.
        arguments = self._offering.abi.functions["allot"].decode_arguments(task.step.data)
        assert arguments is not None
        waiting = await plans.without_shares(self._offering, *arguments)
        if waiting and await super().is_still_due(task):
            return True
        self.planned.pop(task.purpose, None)
        return False

    async def _find_due(
        self, block: Block, warnings: list[str], cluster_id: ClusterId, _: Vehicle
    ) -> list[Task]:
        offering = self._offering
        if await offering.state_of(cluster_id, block=block.number) is not OfferingState.ALLOTTING:
            return []
        deadline = Deadline(
            at=(await offering.terms_of(cluster_id)).closes_at + ALLOTMENT_SECONDS,
            work=f"the allotment of cluster {cluster_id}",
            command=f"rackstream offering allot {cluster_id}",
        )
        investors = await self._reader.subscribers(cluster_id, block.number)
        waiting = await plans.without_shares(offering, cluster_id, investors, block.number)
        refused = await self._refused(cluster_id, block) & waiting.keys()
        untried = [investor for investor in waiting if investor not in refused]
        task_for = partial(self._task, cluster_id, block.time // DAY_SECONDS)
        tasks = [task_for(batch, deadline) for batch in in_batches(untried, await self._size())]
        retries = in_batches(sorted(refused), plans.MAX_ALLOTMENTS)
        tasks += (task_for(batch, None) for batch in retries)

        problems = []
        totals = await offering.totals_of(cluster_id, block=block.number)
        if sum(waiting.values()) < totals.subscribed_shares - totals.issued_shares:
            problems.append("the node omits some subscriptions")
        if refused:
            problems.append(f"the holding rules have refused {counted(len(refused), 'investor')}")
        if tasks and await self.context.simulate(tasks[0].step) is None:
            problems.append("the contract rejects the allotment")
            tasks = []
        warnings += (
            f"cluster {cluster_id}: {problem}. Run `{deadline.command}` before {utc(deadline.at)}"
            for problem in problems
        )
        return tasks

    async def _size(self) -> int:
        """Return the number of investors in a batch, at the current gas price."""
        investor_wei = plans.ALLOTMENT_GAS * max(await gas_price(self.platform.client), 1)
        affordable = self._day_wei // _MIN_BATCHES_PER_DAY // investor_wei
        return max(1, min(affordable, plans.MAX_ALLOTMENTS))

    async def _refused(self, cluster_id: ClusterId, block: Block) -> set[Address]:
        if self._refusals is None:
            start = first_block(self.platform)
            self._refusals = FollowedEvents(self._offering, ["AllotmentRefused"], start)
        refusals = (event.fields for event in await self._refusals.until(block.number))
        return {refusal["investor"] for refusal in refusals if refusal["clusterId"] == cluster_id}

    def _task(
        self, cluster_id: int, day: int, investors: Sequence[Address], deadline: Deadline | None
    ) -> Task:
        step = plans.allotment_step(self._offering, cluster_id, investors)
        purpose = f"allot/{cluster_id}/{day}/{keccak256(step.data).hex()}"
        return Task(purpose, step, can_wait=deadline is None, deadline=deadline)
