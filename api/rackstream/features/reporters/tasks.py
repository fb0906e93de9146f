"""A keeper task that finalises metrics whose dispute window has ended, if no reporter did."""

from __future__ import annotations

from rackstream.kit.tasks import REPORTERS_SECONDS, ClusterTaskFinder, Task
from rackstream.service.finalizing import next_finalization
from rackstream.types import ClusterId


class FinalizeTasks(ClusterTaskFinder):
    async def due_in(self, cluster_id: ClusterId) -> list[Task]:
        due = await next_finalization(self.platform, cluster_id)
        if due is None:
            return []
        function, step = due
        epoch = await self.platform.oracle.resolved_epoch(cluster_id)
        return [Task(f"{function}/{cluster_id}/{epoch}", step, REPORTERS_SECONDS)]
