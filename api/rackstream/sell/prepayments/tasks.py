"""The keeper refunds the prepayments of retired clusters. `income/tasks.py` releases them."""

from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.views import Block
from rackstream.kit.tasks import Task, TaskContext, TaskFinder
from rackstream.own.shares.payment_risks import PaymentRisks
from rackstream.sell.prepayments.plans import refund_step


class PrepaymentRefundTasks(TaskFinder):
    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._risks = PaymentRisks(self.platform)

    async def search(self, block: Block) -> list[Task]:
        tasks = []
        warnings = set()
        for cluster_id in await self.context.clusters():
            prepaid = await read_prepaid(self.platform, cluster_id, block)
            for held in prepaid.refunds:
                assert held.refund_to is not None
                if risk := await self._risks.of(block, cluster_id, held.refund_to):
                    warnings.add(
                        f"cluster {cluster_id}: the keeper refunds no prepayment to"
                        f" {held.refund_to}, which {risk}"
                    )
                    continue
                step = refund_step(self.platform, cluster_id, prepaid, held)
                purpose = f"refund-prepayment/{cluster_id}/{held.number}"
                tasks.append(Task(purpose, step, can_wait=True))
        self.warn("prepayment not refunded", sorted(warnings))
        return tasks
