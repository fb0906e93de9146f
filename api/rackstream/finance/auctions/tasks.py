"""The keeper's tasks for auctions, and its warnings about them.

| task | due when |
|---|---|
| distribute waiting money | a forced auction is about to close, or that money could end it |
| make the last call | a forced auction has a bid at its floor, and at most a day of bidding left |
| close an auction | bidding is over, also after the last call |
| expire it | no bid met the floor, the default was cured, or nobody closed it in time |
| return a bid | the auction is over; until then, an outbid bidder can reuse the money |

The call and the closing are held back while waiting money could cure the default, the bid is far
below book value, or income is paused.
"""

from functools import partial
from typing import Final

from rackstream.chain.views import Block
from rackstream.domain.formatting import price
from rackstream.domain.types import ClusterId
from rackstream.finance.auctions.messages import describe_stage
from rackstream.finance.auctions.plans import ending, low_bid, own_cure, pause, withdrawal
from rackstream.finance.auctions.reader import AuctionReader, Sale, Stage
from rackstream.finance.offerings.contract import Vehicle
from rackstream.finance.offerings.tasks import for_each_offering
from rackstream.kit.tasks import Task, TaskContext, TaskFinder

_MOVING_SECONDS: Final = 3_600
"""The longest time that closing waits for money to be moved. The keeper delays each task at random,
so their order alone would not put closing last."""


class AuctionTasks(TaskFinder):
    def __init__(self, context: TaskContext, closes_any: bool = False) -> None:
        super().__init__(context)
        self._closes_any = closes_any
        self._held = context.gauge("auction_held", "1 while closing is held back.", "cluster")
        self._reader = AuctionReader(self.platform)
        self._ends_at = context.gauge(
            "auction_ends_at_seconds",
            "Unix second at which the bidding for a cluster ends; 0 without an auction.",
            "cluster",
        )

    async def search(self, block: Block) -> list[Task]:
        warnings: list[str] = []
        tasks = await for_each_offering(self.context, partial(self._find_due, block, warnings))
        self.warn("a cluster is for sale", warnings)
        return tasks

    async def due(self) -> list[Task]:
        """Return the due tasks, but close no auction if income was paused after `search` ran."""
        return [task for task in await super().due() if not await self._is_paused(task)]

    async def is_still_due(self, task: Task) -> bool:
        return await super().is_still_due(task) and not await self._is_paused(task)

    async def _is_paused(self, task: Task) -> bool:
        heeds_pause = task.purpose.startswith("close") and not self._closes_any
        return heeds_pause and bool(await pause(self.platform))

    async def _find_due(
        self, block: Block, warnings: list[str], cluster_id: ClusterId, _: Vehicle
    ) -> list[Task]:
        sale = await self._reader.sale(cluster_id, block)
        if sale is None:
            return []
        self._ends_at.labels(cluster_id).set(sale.lot.ends_at if sale.lot else 0)
        is_call_due = sale.is_call_due(block.time)
        is_closing = is_call_due or sale.stage(block.time) is Stage.CLOSING
        moves = _moves(sale, block) if is_closing or own_cure(sale) else []
        held = is_closing and await self._reason_to_wait(sale)
        self._held.labels(cluster_id).set(bool(held))
        name = f"{cluster_id}/{sale.number}"
        if sale.lot is None:
            return [
                Task(f"return-bid/{name}/{bidder}", withdrawal(sale, bidder), can_wait=True)
                for bidder, usd6 in sale.refundable_usd6.items()
                if usd6 >= self.context.min_usd6
            ]
        stage = describe_stage(sale, block.time)
        warnings.append(f"cluster {cluster_id}: {price(sale.lot.bid_usd6)} is bid. {stage}")
        if held:
            warnings.append(f"cluster {cluster_id}: the keeper does not close this auction: {held}")
            return moves
        step = ending(sale, block.time)
        if step and is_call_due:
            return [*moves, Task(f"last-call/{name}/{sale.schedule.call_ends_at}", step)]
        verb = "close" if is_closing else "expire"
        delay = _MOVING_SECONDS if moves else 0
        return [*moves, Task(f"{verb}-auction/{name}", step, delay)] if step else moves

    async def _reason_to_wait(self, sale: Sale) -> str | None:
        if self._closes_any:
            return own_cure(sale) if sale.appraisal and sale.appraisal.waiting.can_move else None
        return await pause(self.platform) or own_cure(sale) or low_bid(sale)


def _moves(sale: Sale, block: Block) -> list[Task]:
    """Plan to distribute the money that waits during a forced auction. A step that needs an earlier
    one may be dropped, and is then found again by the next search.
    `LeaseTasks` settles the leases."""
    if not (sale.lot and sale.lot.facility and sale.appraisal):
        return []
    return [
        Task(f"cure/{sale.cluster_id}/{block.number}/{index}", step)
        for index, step in enumerate(sale.appraisal.waiting.steps)
    ]
