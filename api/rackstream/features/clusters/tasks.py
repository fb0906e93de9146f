"""The keeper applies a scheduled specification once the epoch before its first is resolved."""

from __future__ import annotations

from rackstream.features.clusters.plans import apply_spec_step
from rackstream.kit.tasks import Task, TaskFinder


class SpecTasks(TaskFinder):
    async def due(self) -> list[Task]:
        waterfall, tasks = self.platform.waterfall, []
        for cluster_id in await self.context.clusters():
            step = apply_spec_step(self.platform, cluster_id)
            if await self.context.simulate(step) is None:
                continue
            if (await waterfall.state(cluster_id)).received:
                epoch = await self.platform.oracle.resolved_epoch(cluster_id)
                tasks.append(Task(f"apply-spec/{cluster_id}/{epoch}", step))
        return tasks
