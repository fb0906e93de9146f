"""Defines the keeper's task of forwarding stuck payments that reach a minimum amount."""

from rackstream.chain.views import Block
from rackstream.kit.tasks import Task, TaskContext, TaskFinder
from rackstream.oracle.audit.stuck_payments import StuckPaymentFinder
from rackstream.sell.payments.plans import forwarding


class StuckPaymentTasks(TaskFinder):
    def __init__(self, context: TaskContext) -> None:
        super().__init__(context)
        self._payments = StuckPaymentFinder(self.platform)
        self._stuck = context.gauge(
            "stuck_usd6",
            "Payments that should have reached a cluster's waterfall, in 10⁻⁶ dollars.",
            "cluster",
        )

    async def search(self, block: Block) -> list[Task]:
        """Plan to forward stuck payments. Skip those whose gateway may still report their usage."""
        await self._payments.follow(await self.context.settled(block))
        stuck = []
        for cluster_id in await self.context.clusters():
            payments = await self._payments.find(cluster_id)
            late = [payment for payment in payments if payment.open_at <= block.time]
            self._stuck.labels(cluster_id).set(sum(payment.amount_usd6 for payment in late))
            stuck += late
        min_usd6 = self.context.min_usd6
        return [
            Task(payment.id, forwarding(self.platform, payment))
            for payment in stuck
            if payment.amount_usd6 >= min_usd6
        ]
