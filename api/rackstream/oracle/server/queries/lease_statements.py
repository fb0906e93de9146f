"""Signs statements of the GPU time that leases did not receive. Anybody can request one.

1. A statement begins with the lease's first unsettled hour. It ends before the first hour that is
   not final, or whose samples this reporter does not have.
2. Each hour is measured from the same sample batches as its on-chain report. All leases of a
   cluster are measured at once (`rackstream.domain.leases.delivery`).
3. `run` measures each hour when it becomes final, so that a request only adds up numbers.

Statements need not be stored: the same hours always give the same statement, and the contract
settles each hour only once.
"""

import asyncio
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.base.store.posted_reports import ReportStore
from rackstream.chain.leases.book import LeaseBook, LeaseReader
from rackstream.domain.errors import ChainError, NotFound, Unavailable
from rackstream.domain.leases.delivery import assign_gpus, missing_gpu_seconds_up
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import ClusterId, Epoch, GpuId, Signature
from rackstream.kit.service.transactions.signers import SigningAccount
from rackstream.oracle.server.errors import NothingToState
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.queries.report_indexer import ReportIndexer
from rackstream.oracle.server.queries.reports import ReportQueries
from rackstream.oracle.server.samples.evidence import EvidenceOf

_log = structlog.get_logger(__name__)

MAX_STATED_HOURS: Final = 7 * 24
"""The maximum number of hours in one statement. A longer period needs several statements."""

_MEASURE_SECONDS: Final = 10.0


@dataclass(kw_only=True, eq=False, repr=False)
class LeaseStatements:
    """Measures the GPU time that leases did not receive, and signs statements of it."""

    watch: ChainWatch
    reader: LeaseReader
    indexer: ReportIndexer
    reports: ReportStore
    queries: ReportQueries
    evidence: EvidenceOf
    signer: SigningAccount

    def __post_init__(self) -> None:
        # For final hours that are not settled: the missing GPU-seconds by lease id.
        self._measured: dict[tuple[ClusterId, Epoch], Mapping[int, int]] = {}
        # Requests take turns, so that they cannot crowd out the work on reports.
        self._reading = asyncio.Lock()
        self._measuring = asyncio.Lock()
        self._signing = asyncio.Lock()

    async def sign(self, lease_id: int, until_epoch: int) -> tuple[LeaseStatement, Signature]:
        """Build and sign a statement for as many unsettled hours before `until_epoch` as possible.

        Raises NotFound and its subclasses UnknownLease and NothingToState, Unavailable or
        ChainError.
        """
        contract = self.reader.contract
        if contract is None:
            raise NotFound(
                "this reporter's deployment record has no Leases contract. `rackstream platform"
                " deploy` adds the contract; then restart the reporter with the new record",
                value=lease_id,
            )
        await self.indexer.catch_up(until_epoch)
        book, now = await self._book()
        lease = book.lease(lease_id)
        first = lease.settled_until_epoch
        missing = []
        for epoch in _unsettled_hours(lease, min(until_epoch, now)):
            by_lease = await self._hour(book, lease.cluster_id, Epoch(epoch))
            if by_lease is None:
                break
            missing.append(by_lease[lease_id])
        if not missing:
            raise NothingToState(lease_id, first)
        statement = LeaseStatement(
            lease_id=lease_id,
            from_epoch=first,
            until_epoch=Epoch(first + len(missing)),
            missing_gpu_seconds=sum(missing),
        )
        message = statement.message(leases_domain(contract.client.chain_id, contract.address))
        async with self._signing:
            return statement, await self.signer.sign(message, affects_health=False)

    def forget(self) -> None:
        """Drop the measured hours after a reorganisation, so that they are measured again."""
        self._measured = {}

    async def run(self) -> None:
        """Keep measuring unsettled lease hours in advance, so that requests need not wait."""
        while True:
            try:
                await self._measure_ahead()
            except (Unavailable, ChainError) as error:
                _log.warning("measuring of leases postponed", reason=error.message)
            await asyncio.sleep(self.watch.client.pace(_MEASURE_SECONDS, 120))

    async def _measure_ahead(self) -> None:
        book, now = await self._book()
        wanted: defaultdict[ClusterId, set[int]] = defaultdict(set)
        for lease in book.unsettled():
            wanted[lease.cluster_id].update(_unsettled_hours(lease, now))
        for cluster_id, epoch in list(self._measured):
            if epoch not in wanted[cluster_id]:
                del self._measured[cluster_id, epoch]
        for cluster_id, hours in wanted.items():
            for hour in sorted(hours):
                if await self._hour(book, cluster_id, Epoch(hour)) is None:
                    break

    async def _book(self) -> tuple[LeaseBook, Epoch]:
        """Read the leases at the newest block, and return them with that block's epoch. No later
        transaction can change what was leased before that epoch."""
        async with self._reading:
            block = self.watch.snapshot.block
            book = await self.watch.once_per_block("leases", lambda: self.reader.book(block.number))
        return book, epoch_at(block.time)

    async def _hour(
        self, book: LeaseBook, cluster_id: ClusterId, epoch: Epoch
    ) -> Mapping[int, int] | None:
        """Return an hour's undelivered GPU seconds by lease id, cached. None if the hour is not
        final or its samples are missing."""
        # If `forget` replaces the cache meanwhile, an outdated result must not enter the new one.
        measured = self._measured
        key = (cluster_id, epoch)
        if key not in measured:
            async with self._measuring:
                if key not in measured:
                    found = await self._measure(book, cluster_id, epoch)
                    if found is not None:
                        measured[key] = found
        return measured.get(key)

    async def _measure(
        self, book: LeaseBook, cluster_id: ClusterId, epoch: Epoch
    ) -> Mapping[int, int] | None:
        counted = await self.reports.counted(cluster_id, epoch)
        if counted is None or not counted.is_final:
            return None
        part = await self.queries.part_of(counted)
        if part is None:
            return None
        leases = list(book.leases_in(cluster_id))
        placed = frozenset[GpuId]().union(*assign_gpus(leases, epoch).values())
        try:
            available_ms = await self.evidence(epoch).available_ms(epoch, part, placed)
        except NotFound:
            return None
        return missing_gpu_seconds_up(leases, epoch, available_ms)


def _unsettled_hours(lease: GpuLease, until_epoch: int) -> range:
    first = lease.settled_until_epoch
    return range(first, min(until_epoch, lease.until_epoch, first + MAX_STATED_HOURS))
