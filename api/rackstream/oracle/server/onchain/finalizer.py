"""Finalizes metrics after their dispute window, so that the on-chain meters count them.

Anybody may call `finalize`, and one call is enough, so the reporters take turns:

1. For each cluster, take the oldest epoch that is not final, as the report indexer read it. If it
   is disputed, skip the cluster until the dispute is settled: later epochs have to wait for it.
2. Check whose turn it is. The time after the end of the dispute window is divided into rounds of 60
   s. In round r, reporter (e + c + r) mod n finalizes epoch e of cluster c. So if one reporter
   fails, the next takes over a round later. Adding c spreads the clusters over the n reporters.
3. Ask the contract how many epochs it would finalize now. If none (another account was faster, or
   this machine's clock is ahead of the chain's), do nothing.
4. Otherwise call `finalize`, which finalizes every epoch whose dispute window is over. If two
   accounts call it at the same time, the second call has no effect and costs little gas.
   `kit/service/finalizing.py` keeps a long backlog from overrunning an acceptance test.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from rackstream.base.clock import Clock
from rackstream.base.store.posted_reports import ReportStore
from rackstream.chain.plan import Step
from rackstream.domain.telemetry.rounds import proposer_of
from rackstream.domain.types import ROUND_SECONDS, Address
from rackstream.kit.service.transactions.sender import Call
from rackstream.oracle.server.onchain.chain_watch import ChainWatch


@dataclass(kw_only=True, eq=False, repr=False)
class Finalizer:
    """Finds metrics whose dispute window is over, when it is this reporter's turn to finalize."""

    account: Address
    next_call: Callable[[int], Awaitable[tuple[str, Step] | None]]
    watch: ChainWatch
    clock: Clock
    store: ReportStore

    async def due(self) -> Call | None:
        """The first `finalize` call that is due from this reporter; None if there is none.

        Raises Unavailable or ChainError.
        """
        all_waiting = await self.store.waiting()
        if not all_waiting:
            return None
        reporters = (await self.watch.refresh()).reporters
        if self.account not in reporters:
            return None
        now = self.clock.now()
        for waiting in all_waiting:
            round_ = (now - waiting.final_at) // ROUND_SECONDS
            turn = proposer_of(reporters, waiting.epoch, waiting.cluster_id + round_)
            if waiting.is_held or round_ < 0 or turn != self.account:
                continue
            if due := await self.next_call(waiting.cluster_id):
                function, step = due
                assert step.to is not None
                return Call(f"{function}/{waiting.cluster_id}/{waiting.epoch}", step.to, step.data)
        return None
