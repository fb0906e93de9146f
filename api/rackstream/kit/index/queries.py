"""Queries the event index for the web pages and the REST API.

Amounts are in 10⁻⁶ dollars, rounded down as in the contracts. Days are UTC days. Lists come in
pages: pass a page's `next` to get the following page. All pages of a list of holders show the same
block, so that a trade between two requests cannot hide a holder or list one twice.
"""

import re
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, nullcontext
from copy import copy
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from itertools import pairwise
from typing import Any, Final, Self

from rackstream.base.store.chain_index import IndexedBlock
from rackstream.base.store.database import Database
from rackstream.base.store.index_reader import (
    IndexReader,
    IndexSnapshot,
    Position,
)
from rackstream.chain.abi import contract_abi
from rackstream.domain.errors import Malformed, NotStarted, OutOfRange
from rackstream.domain.revenue.stream.earned_income import INDEX_BITS
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId, Digest, Epoch
from rackstream.kit.index.batch_builder import events_of

MAX_PAGE: Final = 1_000

MAX_DAYS: Final = 400

_WORD: Final = 32
_LATEST_EVENTS: Final = 300

_HOLDER_PLACE: Final = re.compile(r"([0-9]{1,18})-([0-9]{1,18})-(0x[0-9A-Fa-f]{40})")
_EVENT_POSITION: Final = re.compile(r"([0-9]{1,18})-([0-9]{1,9})")


@dataclass(frozen=True, slots=True)
class ShareHolder:
    """A holder and its balance, which is counted in the smallest unit of a share."""

    account: Address
    balance: int


@dataclass(frozen=True, slots=True)
class HolderPlace:
    """A cursor for pages of holders: the last holder shown, and the block of the first page."""

    block: int
    balance: int
    account: Address

    @classmethod
    def parse(cls, value: str) -> Self:
        """Parse a cursor. Raises Malformed."""
        match = _HOLDER_PLACE.fullmatch(value)
        if match is None:
            raise Malformed(
                "after", value, "the `next` value of the previous page, such as 120-5000000-0x…"
            )
        return cls(int(match[1]), int(match[2]), parse_address(match[3], "after"))

    def __str__(self) -> str:
        return f"{self.block}-{self.balance}-{self.account}"


@dataclass(frozen=True, slots=True)
class HolderPage:
    """A page of the holders at `block`, largest first. `next` is None on the last page. `supply` is
    the number of shares at `block`, in the smallest unit. `count` is the number of holders now, not
    at `block`."""

    block: int
    supply: int
    count: int
    holders: Sequence[ShareHolder]
    next: HolderPlace | None


@dataclass(frozen=True, slots=True)
class EventPosition:
    """A cursor for pages of events or payments. The next page starts before this event."""

    block: int
    log_index: int

    @classmethod
    def parse(cls, value: str) -> Self:
        """Parse a cursor. Raises Malformed."""
        match = _EVENT_POSITION.fullmatch(value)
        if match is None:
            raise Malformed("before", value, "the `next` value of the previous page, such as 120-3")
        return cls(int(match[1]), int(match[2]))

    def __str__(self) -> str:
        return f"{self.block}-{self.log_index}"


@dataclass(frozen=True, slots=True)
class AccountDay:
    """An account's income of one day in one cluster: from its own shares, and from income that
    others have assigned to it."""

    day: date
    cluster_id: ClusterId
    shares_usd6: int
    assigned_usd6: int


@dataclass(frozen=True, slots=True)
class IncomePayment:
    """A payment of money that was owed to `account`. `paid_to` is the address that received it.
    `kind` is `income`, `assigned` (income that another holder assigned), `capital` or `sale`."""

    position: EventPosition
    time: int
    cluster_id: ClusterId
    kind: str
    amount_usd6: int
    account: Address
    paid_to: Address
    tx_hash: Digest


@dataclass(slots=True)
class Collection:
    """One gateway payment to a cluster for a batch of requests, with its royalty and fee."""

    time: int
    tx_hash: Digest
    paid_usd6: int = 0
    royalty_usd6: int = 0
    fee_usd6: int = 0

    @property
    def cluster_usd6(self) -> int:
        return self.paid_usd6 - self.royalty_usd6 - self.fee_usd6


class IndexQueries:
    """Queries the event index for holders, income and payments.

    All methods raise StoreUnavailable if the database is unreachable, and NotStarted while the
    index is empty or is still reading a new contract's events.
    """

    def __init__(self, database: Database, is_open: Callable[[], bool] = lambda: True) -> None:
        """Set up the queries. `is_open` must return whether the database's tables are ready."""
        self._reader = IndexReader(database)
        self._is_open = is_open
        self._shared: IndexSnapshot | None = None

    @asynccontextmanager
    async def together(self) -> AsyncIterator[IndexQueries]:
        """Yield queries that share one database snapshot. Do not run them concurrently."""
        async with self._snapshot() as index:
            queries = copy(self)
            queries._shared = index
            yield queries

    @asynccontextmanager
    async def _snapshot(self) -> AsyncIterator[IndexSnapshot]:
        self._require_open()
        async with nullcontext(self._shared) if self._shared else self._reader.snapshot() as index:
            yield index

    def _require_open(self) -> None:
        if not self._is_open():
            raise NotStarted("the event index is not open yet: try again in a moment")

    async def position(self) -> IndexedBlock:
        async with self._snapshot() as index:
            return await _position(index)

    async def clusters_of(self, account: Address, at_block: int = 0) -> list[ClusterId]:
        """The clusters whose shares an address has or had. Raises NotStarted if the index has not
        reached `at_block`, because the list could be incomplete."""
        self._require_open()
        position, clusters = await self._reader.clusters_of(account)
        if _complete(position).number < at_block:
            raise NotStarted(
                f"block {at_block} is not in the event index yet: try again later, or ask for an"
                f" earlier block",
                value=at_block,
            )
        return clusters

    async def holders(
        self, cluster_id: ClusterId, *, after: HolderPlace | None = None, limit: int = 100
    ) -> HolderPage:
        _check("limit", limit, MAX_PAGE)
        async with self._snapshot() as index:
            block = (await _position(index)).number if after is None else after.block
            behind = None if after is None else (after.balance, after.account)
            found = await index.holders(cluster_id, block, behind, limit + 1)
            supply = await index.supply_at(cluster_id, block)
            count = await index.holder_count(cluster_id)
        holders = [ShareHolder(*row) for row in found[:limit]]
        following = None
        if len(found) > limit:
            following = HolderPlace(block, holders[-1].balance, holders[-1].account)
        return HolderPage(block, supply, count, holders, following)

    async def collections(
        self, cluster_id: ClusterId, limit: int, until: IndexedBlock
    ) -> list[Collection]:
        """Return a cluster's inference payments, newest first. Only recent events are searched."""
        events = contract_abi("InferencePayments").events
        topics = [events[name].topic for name in ("IncomeAllocated", "RoyaltyAllocated")]
        async with self._snapshot() as index:
            rows = await index.latest_events(cluster_id, topics, until.number, _LATEST_EVENTS)
        found: dict[tuple[bytes, bytes], Collection] = {}
        for time, tx_hash, *log in rows:
            name, fields = _decoded("InferencePayments", *log)
            key = tx_hash, fields["receiptsRoot"]
            if key not in found and len(found) == limit:
                break
            collection = found.setdefault(key, Collection(time, Digest(tx_hash)))
            if name == "RoyaltyAllocated":
                collection.royalty_usd6 += fields["amountUsd6"]
            else:
                collection.paid_usd6 += fields["amountUsd6"]
                collection.fee_usd6 += fields["feeUsd6"]
        return list(found.values())

    async def cluster_hours(
        self, cluster_id: ClusterId, hours: int, until: IndexedBlock
    ) -> dict[Epoch, ClusterFigures]:
        """Return a cluster's metrics for its last `hours` final epochs as of `until`, oldest
        first."""
        _check("hours", hours, MAX_PAGE)
        async with self._snapshot() as index:
            found = await index.final_hours(cluster_id, until.number, hours)
        events = (_decoded("MetricsOracle", *row) for row in reversed(found))
        return {fields["epoch"]: ClusterFigures.unpack(fields["figures"]) for _, fields in events}

    async def account_days(
        self,
        account: Address,
        days: int = 30,
        last: date | None = None,
        until: IndexedBlock | None = None,
    ) -> list[AccountDay]:
        """Return an account's income by day and cluster, for `days` days ending on `last`.

        Days without income are omitted. If the account replaced a lost wallet, that wallet's income
        is included. Blocks after `until` (default: the last indexed block) are ignored.
        """
        async with self.together() as queries:
            position = until or await queries.position()
            return await queries.account_periods(account, _days(position, days, last), position)

    async def account_periods(
        self, account: Address, calendar: Sequence[date], until: IndexedBlock
    ) -> list[AccountDay]:
        """Like `account_days`, for the periods between consecutive dates, such as months."""
        seconds = [min(_begin(day), until.time) for day in calendar]
        async with self._snapshot() as index:
            states = await index.accounts_at(account, seconds)
        totals: dict[tuple[ClusterId, bool], list[int]] = {}
        for row in states:
            key = row.cluster_id, row.is_own
            income = row.account.income.until(row.stream.at(seconds[row.place]))
            # Income inherited from a lost wallet does not count as earned on the day it arrived.
            totals.setdefault(key, [0] * len(calendar))[row.place] += income - row.account.inherited
        found = []
        for cluster_id in sorted({cluster_id for cluster_id, _ in totals}):
            nothing = [0] * len(calendar)
            own = _differences(totals.get((cluster_id, True), nothing))
            assigned = _differences(totals.get((cluster_id, False), nothing))
            found += [
                AccountDay(day, cluster_id, own_usd6, assigned_usd6)
                for day, own_usd6, assigned_usd6 in zip(calendar, own, assigned, strict=False)
            ]
        return sorted(
            (entry for entry in found if entry.shares_usd6 or entry.assigned_usd6),
            key=lambda entry: (entry.day, entry.cluster_id),
        )

    async def payments(
        self,
        account: Address,
        *,
        before: EventPosition | None = None,
        limit: int = 100,
        sales: bool = True,
    ) -> list[IncomePayment]:
        """List the income and capital paid to an account, newest first. With `sales`, include the
        proceeds of its share sales."""
        _check("limit", limit, MAX_PAGE)
        place = None if before is None else (before.block, before.log_index)
        async with self._snapshot() as index:
            found = await index.payments(account, place, limit, sales)
        return [
            IncomePayment(
                position=EventPosition(paid.block_number, paid.log_index),
                time=time,
                cluster_id=paid.cluster_id,
                kind=paid.kind,
                amount_usd6=paid.amount_usd6,
                account=paid.account,
                paid_to=paid.paid_to,
                tx_hash=tx_hash,
            )
            for paid, time, tx_hash in found
        ]


async def _position(index: IndexSnapshot) -> IndexedBlock:
    return _complete(await index.position())


def _complete(found: Position | None) -> IndexedBlock:
    if found is None:
        raise NotStarted("the event index has not read a block yet: try again in a moment")
    position, is_complete = found
    if not is_complete:
        raise NotStarted(
            "the event index is reading the events of new contracts: try again in a moment"
        )
    return position


def _days(position: IndexedBlock, days: int, last: date | None) -> list[date]:
    """Return `days` consecutive dates that end on `last`, plus the following date."""
    _check("days", days, MAX_DAYS)
    end = last or day_of(position)
    return [end - timedelta(days=back) for back in range(days - 1, -2, -1)]


def day_of(block: IndexedBlock) -> date:
    return datetime.fromtimestamp(block.time, UTC).date()


def _begin(day: date) -> int:
    return (day - date(1970, 1, 1)).days * DAY_SECONDS


def _differences(totals: Sequence[int]) -> list[int]:
    """Round each running total down as the contract does, then return the differences."""
    units = [total >> INDEX_BITS for total in totals]
    return [after - before for before, after in pairwise(units)]


def _decoded(contract: str, topics: bytes, data: bytes) -> tuple[str, Mapping[str, Any]]:
    event = events_of(contract).get(topics[:_WORD])
    if event is None:
        return "", {}
    words = [topics[at : at + _WORD] for at in range(0, len(topics), _WORD)]
    return event.name, event.decode(words, data)


def _check(field: str, value: int, maximum: int) -> None:
    if not 1 <= value <= maximum:
        raise OutOfRange(field, value, 1, maximum)
