"""Keeper tasks that apply a scheduled specification, once the epoch before its start is resolved.

Each unapplied specification makes the next distribution cost more gas. If many are waiting, the
keeper books their running costs in batches. Before release 0.4.0, the Waterfall contract cannot
book batches. On such a platform, the keeper applies specifications even to clusters without income,
and warns if many are still waiting.
"""

from typing import Final

from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.views import Block
from rackstream.domain.errors import ContractReverted
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import ClusterId
from rackstream.kit.tasks import ClusterTaskFinder, Task, TaskContext
from rackstream.own.clusters.plans import apply_spec_step

SPECS_A_STEP: Final = 20


class SpecTasks(ClusterTaskFinder):
    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._applied: FollowedEvents | None = None
        self._unapplied = context.gauge(
            "unapplied_specs",
            "Specifications that a Waterfall before release 0.4.0 has not applied.",
            "cluster",
        )

    async def search(self, block: Block) -> list[Task]:
        if await self.platform.has_old_core():
            await self._watch_backlogs(block)
            return []
        tasks = []
        for cluster_id in await self.context.clusters():
            backlog = await self._backlog(cluster_id, block)
            if len(backlog) <= SPECS_A_STEP:
                continue
            epoch = backlog[SPECS_A_STEP - 1]
            text = f"Book the past costs of cluster {cluster_id}."
            step = self.platform.waterfall.step("advanceCosts", cluster_id, epoch, text=text)
            if await self.context.simulate(step) is not None:
                tasks.append(Task(f"advance-costs/{cluster_id}/{epoch}", step))
        return tasks

    async def _watch_backlogs(self, block: Block) -> None:
        platform = self.platform
        warnings = []
        if self._applied is None:
            start = platform.block_of("Waterfall")
            self._applied = FollowedEvents(platform.waterfall, ["SpecApplied"], start)
        events = await self._applied.until(block.number)
        applied = {event.fields["clusterId"]: event.fields["specEpoch"] for event in events}
        for cluster_id in await self.context.clusters():
            first = (await platform.registry.cluster(cluster_id)).first_epoch
            if not first:
                continue
            count = len(await self._starts(cluster_id, applied.get(cluster_id, first), block))
            self._unapplied.labels(cluster_id).set(count)
            if count >= SPECS_A_STEP:
                warnings.append(f"cluster {cluster_id}: {count:,} specifications are not applied")
        self.warn("backlog of specifications", warnings)

    async def _backlog(self, cluster_id: int, block: Block) -> list[int]:
        """List the start epoch of each specification whose costs the Waterfall has yet to book."""
        try:
            # No view returns the checkpoint, so read it from this call's revert data.
            await self.platform.waterfall.read_all("advanceCosts", cluster_id, 0)
        except ContractReverted as refusal:
            if refusal.name == "Waterfall_NoCostsToAdvance":
                checkpoint = int(str(refusal.arguments["sinceEpoch"]))
                return await self._starts(cluster_id, checkpoint + 1, block)
        return []

    async def _starts(self, cluster_id: int, after: int, block: Block) -> list[int]:
        starts = []
        epoch = int(epoch_at(block.time))
        while (
            start := await self.platform.registry.read("specEpochAt", cluster_id, epoch)
        ) > after:
            starts.append(start)
            epoch = start - 1
        return starts[::-1]

    async def due_in(self, cluster_id: ClusterId) -> list[Task]:
        step = apply_spec_step(self.platform, cluster_id)
        if await self.context.simulate(step) is None:
            return []
        has_income = (await self.platform.waterfall.state(cluster_id)).received > 0
        if not has_income and not await self.platform.has_old_core():
            return []
        epoch = await self.platform.oracle.resolved_epoch(cluster_id)
        return [Task(f"apply-spec/{cluster_id}/{epoch}", step, can_wait=not has_income)]
