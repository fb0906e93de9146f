"""Divides the payers between the processes that together run one gateway.

Payers are divided into partitions. The process that owns a partition tracks in memory what its
payers can spend. The owner of an extra partition, LEAD, handles all x402 payments and runs the
collection loops. Twice a second, each process:

1. Publishes its load and its payers' large debts, and reads those of the others (`reports`).
2. Evicts a process that has been absent for ABSENT_SECONDS, which frees its partitions. The
   database first blocks further writes by that process (`store.database_lock`).
3. Releases idle partitions if it has more than its share of the work (`balance`). It keeps
   partitions with cached answers, except shortly after a new process has joined.
4. Claims its share of the free partitions, and LEAD if that is free.
5. Recovers the state of its new partitions, as after a restart, and then serves them.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.base.store.processes import LEAD, Process, ProcessStore, partition_of
from rackstream.domain.types import Address
from rackstream.sell.gateway.billing.recent_answers import KEPT_SECONDS
from rackstream.sell.gateway.group.balance import Balance, RecentRequests
from rackstream.sell.gateway.group.peers import Peer, Peers
from rackstream.sell.gateway.group.reports import Reports

_log = structlog.get_logger(__name__)

STEP_SECONDS: Final = 0.5

ABSENT_SECONDS: Final = 3.0
"""A process is evicted if it has not held its database lock for this long. That is enough time for
a running process to get its lock back after a database restart."""


@dataclass(kw_only=True, eq=False, repr=False)
class Membership:
    """Manages this process's partitions. `run` is its loop.

    Attributes:
        owned: The partitions that this process serves now.
        requests: The requests in progress, by partition.
        recent: Counts of the requests that clients sent directly to this process, by partition.

    It takes three callbacks. `unfinished` returns the payers with background work in progress, or
    None if unknown. `remembered` returns the payers with cached answers. `forget` drops the cached
    data of payers that this process no longer owns.
    """

    url: str
    store: ProcessStore
    peers: Peers
    reports: Reports
    owned: set[int]
    recover: Callable[[set[int]], Awaitable[None]]
    unfinished: Callable[[], Iterable[Address] | None]
    remembered: Callable[[], Iterable[Address]]
    forget: Callable[[], None]

    def __post_init__(self) -> None:
        self.requests = Counter[int]()
        self.recent = RecentRequests()
        self._known: set[int] = set()
        self._joined_at = 0.0
        self._owners: dict[int, Peer] = {}
        self._releasing: set[int] = set()
        self._absent_since: dict[int, float] = {}
        self._is_leading = asyncio.Event()

    def owner_of(self, partition: int) -> Peer | None:
        """Return the peer that owned the partition when the database was last read."""
        return self._owners.get(partition)

    async def join(self) -> None:
        """Register this process and claim its first partitions. Raises StoreUnavailable."""
        await self.store.register(self.url)
        await self.step()

    async def run(self) -> None:
        """Rebalance the partitions periodically until cancelled. Raises StoreUnavailable."""
        # Reset the absence timers: a database outage makes every process look absent.
        self._absent_since.clear()
        while True:
            await asyncio.sleep(STEP_SECONDS)
            await self.step()

    async def when_leading(self, loop: Callable[[], Awaitable[None]]) -> None:
        """Run `loop` once this process owns the partition LEAD, which it then never gives up."""
        await self._is_leading.wait()
        await loop()

    async def step(self) -> None:
        """Exchange reports, evict absent processes and rebalance once. Raises StoreUnavailable."""
        await self.reports.publish(self.recent.report(asyncio.get_running_loop().time()))
        # A release whose outcome is unknown is repeated before the owners are read.
        await self._release()
        processes = await self.store.all()
        if await self._evict(processes):
            processes = await self.store.all()
        if await self._balance(processes):
            processes = await self.store.all()
        self._follow_others([member for member in processes if member.id != self.store.own_id])
        assigned: set[int] = set()
        for member in processes:
            if member.id == self.store.own_id:
                assigned.update(member.partitions)
        gained = assigned - self.owned
        if gained:
            await self.recover(gained)
            self.owned |= gained
            _log.info("partitions gained", partitions=len(gained), is_leading=LEAD in self.owned)
        if LEAD in self.owned:
            self._is_leading.set()

    def _follow_others(self, others: Sequence[Process]) -> None:
        """Note the other processes' addresses, partitions and reports."""
        peers = self.peers.follow({member.id: member.url for member in others})
        self._owners = {
            number: peers[member.id] for member in others for number in member.partitions
        }
        self.reports.read([member.report for member in others if member.is_present])

    async def _evict(self, processes: Sequence[Process]) -> bool:
        """Evict the processes that have been absent too long. Returns whether there were any."""
        now = asyncio.get_running_loop().time()
        has_evicted = False
        self._absent_since = {
            member.id: self._absent_since.get(member.id, now)
            for member in processes
            if not member.is_present and member.id != self.store.own_id
        }
        for process_id, since in self._absent_since.items():
            if now - since >= ABSENT_SECONDS and await self.store.evict(process_id):
                _log.warning("process evicted", process=process_id)
                has_evicted = True
        return has_evicted

    async def _balance(self, processes: Sequence[Process]) -> bool:
        """Release or claim partitions. Returns whether the owners may have changed."""
        own_id = self.store.own_id
        present = {
            member.id: member.partitions - {LEAD} for member in processes if member.is_present
        }
        if own_id not in present:
            return False
        if not self._known.issuperset(present):
            self._known.update(present)
            self._joined_at = asyncio.get_running_loop().time()
        free = set(range(LEAD + 1))
        for member in processes:
            free -= member.partitions
        request_counts = [member.report.get("requests", ()) for member in processes]
        balance = Balance(present, free - {LEAD}, request_counts)
        releasing = balance.to_release(own_id, self._movable)
        if releasing:
            self._releasing = releasing
            self.owned -= releasing
            self.forget()
            await self._release()
        wanted = balance.to_claim(own_id)
        if LEAD in free:
            wanted.add(LEAD)
        if wanted:
            await self.store.claim(wanted)
        return bool(wanted or releasing)

    def _movable(self) -> list[int]:
        """Return the partitions of this process that have no work in progress."""
        payers = self.unfinished()
        if payers is None:
            return []
        # Cached answers do not move with a partition, so the new owner would serve a retry for
        # free. Payers could exploit that by causing load. So their partitions move only just after
        # a process has joined, which payers cannot cause.
        if asyncio.get_running_loop().time() > self._joined_at + KEPT_SECONDS:
            payers = {*payers, *self.remembered()}
        idle = self.owned - {LEAD, *map(partition_of, payers)}
        return [number for number in idle if not self.requests[number]]

    async def _release(self) -> None:
        if self._releasing:
            await self.store.release(self._releasing)
            self._releasing = set()
