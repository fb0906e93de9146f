"""Records a gateway's processes, and which partitions of payers each one owns."""

from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import delete, func, select, text, update
from sqlalchemy.dialects.postgresql import insert

from rackstream.base.store.database import Database
from rackstream.base.store.database_lock import IS_PRESENT, fence_absent
from rackstream.base.store.driver import unwrap
from rackstream.base.store.tables.gateway import partitions, processes
from rackstream.domain.types import Address

PAYER_PARTITIONS: Final = 64

LEAD: Final = PAYER_PARTITIONS
"""The partition for work that belongs to no channel: x402 payments, collections and refunds."""

_SENDING_LOCK: Final = text("select pg_advisory_xact_lock(0, 4)")


def partition_of(payer: Address) -> int:
    """Return the partition of a payer's channels. `store.journal` has the same rule in SQL."""
    return int(payer[-2:], 16) % PAYER_PARTITIONS


@dataclass(frozen=True, slots=True)
class Process:
    """One process of a gateway. `is_present` means that it holds its database lock. `report` is the
    status that it shares with the other processes."""

    id: int
    url: str
    report: Mapping[str, Any]
    is_present: bool
    partitions: frozenset[int]


class ProcessStore:
    """Registers a gateway's processes, and assigns each partition to at most one of them.

    A partition becomes free when its owner releases it or is evicted.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self.own_id = database.lock.process_id

    async def register(self, url: str) -> None:
        row = insert(processes).values(id=self.own_id, url=url, report={})
        await self._database.write(row.on_conflict_do_nothing())
        self._database.lock.is_registered = True

    async def publish(self, report: Mapping[str, Any]) -> None:
        await self._database.write(
            update(processes).where(processes.c.id == self.own_id).values(report=report)
        )

    async def all(self) -> list[Process]:
        """List all processes, ordered by id."""
        owned = (
            select(func.array_agg(partitions.c.number))
            .where(partitions.c.process_id == processes.c.id)
            .scalar_subquery()
        )
        query = select(processes, text(IS_PRESENT), owned).order_by(processes.c.id)
        return [
            Process(process_id, url, report, is_present, frozenset(numbers or ()))
            for process_id, url, report, is_present, numbers in await self._database.read(query)
        ]

    async def claim(self, numbers: Collection[int]) -> None:
        """Take ownership of the given partitions, skipping any that another process owns."""
        rows = [{"number": number, "process_id": self.own_id} for number in sorted(numbers)]
        await self._database.write(insert(partitions).values(rows).on_conflict_do_nothing())

    async def release(self, numbers: Collection[int]) -> None:
        await self._database.write(
            delete(partitions).where(
                partitions.c.process_id == self.own_id, partitions.c.number.in_(numbers)
            )
        )

    async def evict(self, process_id: int) -> bool:
        """Block a process's writes and free its partitions, if it has lost its database lock. If
        the process still holds the lock, change nothing and return False."""
        async with self._database.writing() as connection:
            if not await fence_absent(await unwrap(connection), process_id):
                return False
            await connection.execute(delete(processes).where(processes.c.id == process_id))
        return True

    @asynccontextmanager
    async def sending(self) -> AsyncIterator[None]:
        """Hold a lock that lets only one process at a time use the gateway account's next nonce.

        If the chain node is very slow, the database times out and releases the lock. Two
        transactions may then get the same nonce. Only one is mined, and the other call is sent
        again.
        """
        async with self._database.writing() as connection:
            await connection.execute(_SENDING_LOCK)
            yield
