"""Reads who holds a cluster's roles, with their own words and the operator's record."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.domain.errors import NotAuthorised
from rackstream.domain.signing.announcements import Announcement
from rackstream.domain.types import Address
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.parties.names import skeleton
from rackstream.invest.parties.records import Record, RecordReader
from rackstream.kit.caches import ENTRIES_KEPT, Cache, RecentCache, in_time
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader

_RECORD_CACHE_FACTOR: Final = 60
_PAGE_WAIT_SECONDS: Final = 0.5


class _RecordKey(NamedTuple):
    """A new final hour of the cluster on display makes its operator's record be read again."""

    operator: Address
    final_epoch: int


class _DatedRecord(NamedTuple):
    record: Record
    time: int


@dataclass(frozen=True, kw_only=True)
class Party:
    """The holder of a role. `namesakes` are the other addresses that use its name."""

    office: str
    address: Address
    name: str | None
    website: str | None
    contact: str | None
    namesakes: Sequence[Address]
    record: Record | None
    record_at: int | None
    """The Unix time at which the record was read. A page keeps it for some minutes."""


class PartyReader:
    """Its methods raise UnknownCluster, Unavailable or ChainError."""

    def __init__(
        self,
        platform: Platform,
        *,
        chain: ChainReader,
        shared: NoticeReader,
        directory: Directory,
        cache_seconds: float = 0,
    ) -> None:
        records = RecordReader(shared)

        async def read_record(key: _RecordKey) -> _DatedRecord:
            reading = await chain.latest()
            return _DatedRecord(await records.read(reading, key.operator), reading.block.time)

        async def read_names() -> dict[Address, Announcement]:
            return {entry.signer: entry for entry in directory.stored("party") if entry.name}

        self._shared = shared
        self._is_caching = cache_seconds > 0
        self._names = Cache(read_names, cache_seconds)
        self._records = RecentCache(read_record, _RECORD_CACHE_FACTOR * cache_seconds, ENTRIES_KEPT)

    async def read(
        self, reading: BlockReader, cluster_id: int, *, waits: bool = True
    ) -> list[Party]:
        """List a cluster's parties. Without `waits`, a record that is still loading is None."""
        final_epoch = (await reading.cluster(cluster_id)).reports.meters.epoch
        return [
            await self._party(office, address, final_epoch, waits)
            for office, addresses in (await self._offices(reading, cluster_id)).items()
            for address in addresses
        ]

    async def require_office(self, reading: BlockReader, cluster_id: int, account: Address) -> None:
        offices = await self._offices(reading, cluster_id)
        if not any(account in holders for holders in offices.values()):
            raise NotAuthorised(f"{account} has no role in cluster {cluster_id}", value=account)

    async def _offices(self, reading: BlockReader, cluster_id: int) -> dict[str, list[Address]]:
        known = reading.known(cluster_id)
        offices = dict(await self._shared.offices(reading.block, known))
        if offering := await self._shared.offerings.offering(reading, known):
            offices["supplier"] = [offering.terms.payee]
        if loans := await self._shared.loans.loans(reading, known):
            agents = {loan.state.terms.agent for loan in loans.loans if loan.debt_usd6}
            offices["lenders’ agent"] = sorted(agents)
        return offices

    async def _party(self, office: str, address: Address, final_epoch: int, waits: bool) -> Party:
        names = await self._names.get()
        own = names.get(address)
        name = None
        website = None
        contact = None
        namesakes = []
        if own:
            name = own.name
            website = own.url or None
            contact = own.contact or None
            namesakes = [
                other.signer
                for other in names.values()
                if other is not own and skeleton(other.name) == skeleton(own.name)
            ]
        dated = None
        if office == "operator":
            dated = await self._record(_RecordKey(address, final_epoch), waits)
        return Party(
            office=office,
            address=address,
            name=name,
            website=website,
            contact=contact,
            namesakes=namesakes,
            record=dated.record if dated else None,
            record_at=dated.time if dated else None,
        )

    async def _record(self, key: _RecordKey, waits: bool) -> _DatedRecord | None:
        if waits or not self._is_caching:
            return await self._records.get(key)
        return await in_time("operator's record", self._records.get(key), _PAGE_WAIT_SECONDS)
