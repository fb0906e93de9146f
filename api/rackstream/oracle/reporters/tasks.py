"""The keeper finalises metrics whose dispute window has ended, if no reporter did. It also
activates a scheduled set of reporters."""

from rackstream.chain.views import Block
from rackstream.domain.types import ClusterId
from rackstream.kit.service.finalizing import next_finalization
from rackstream.kit.tasks import REPORTERS_SECONDS, ClusterTaskFinder, Task, TaskFinder
from rackstream.oracle.reporters.plans.reporters import activate_set


class FinalizeTasks(ClusterTaskFinder):
    async def due_in(self, cluster_id: ClusterId) -> list[Task]:
        due = await next_finalization(self.platform, cluster_id)
        if due is None:
            return []
        function, step = due
        epoch = await self.platform.oracle.resolved_epoch(cluster_id)
        return [Task(f"{function}/{cluster_id}/{epoch}", step, REPORTERS_SECONDS)]


class ReporterSetTasks(TaskFinder):
    async def search(self, block: Block) -> list[Task]:
        _, due_at = await self.platform.contract("ReporterRegistry").read("scheduledSet")
        if not 0 < due_at <= block.time:
            return []
        (step,) = (await activate_set(self.platform, self.context.account)).steps
        # While a member lacks its bond, the call can succeed with only a new key. The set is
        # then still due, under another id.
        set_id = await self.platform.oracle.reporter_set_id()
        return [Task(f"activate-reporters/{set_id}", step)]
