"""A keeper task that finalises metrics whose dispute window has ended, if no reporter did."""

from __future__ import annotations

from rackstream.kit.tasks import REPORTERS_SECONDS, Task, TaskFinder
from rackstream.service.finalizing import next_finalization


class FinalizeTasks(TaskFinder):
    async def due(self) -> list[Task]:
        oracle = self.platform.oracle
        tasks = []
        for cluster_id in await self.context.clusters():
            if due := await next_finalization(self.platform, cluster_id):
                function, step = due
                epoch = await oracle.resolved_epoch(cluster_id)
                tasks.append(Task(f"{function}/{cluster_id}/{epoch}", step, REPORTERS_SECONDS))
        return tasks
