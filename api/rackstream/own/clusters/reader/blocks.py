"""Reads clusters and accounts from the contracts.

1. `ChainReader.latest` finds the newest final block, at most once every `cache_ms`.
2. That block's `BlockReader` reads values on demand, and caches them for all visitors. All figures
   on a page therefore come from the same block.
3. A share token's address and name never change, so they are cached across blocks.

Up to 32 calls are batched into one request (`chain.batches`). A cluster takes about ten calls. An
account takes one call for each cluster in which it may hold shares (see `HeldClusters`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import contract_abi
from rackstream.chain.client import depth_of
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.log_reader import MAX_ADDRESSES
from rackstream.chain.platform import Platform
from rackstream.chain.views import (
    EARNED_SCALE,
    AccountState,
    Block,
    Cluster,
    ClusterSpec,
    MeterReading,
    StreamState,
    TrancheState,
    WaterfallState,
)
from rackstream.domain.errors import ChainTimeout, UnknownCluster
from rackstream.domain.signing.eip712 import address_word
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import Address, ClusterId
from rackstream.kit.caches import Cache, KeyedCache, Turns, cached
from rackstream.own.clusters.reader.assurance import Assurance, read_assurance
from rackstream.own.instalments.reader import InstalmentPlan, read_instalments

MAX_SECONDS: Final = 20.0
"""The time limit for reading a cluster or an account, however many requests that takes."""

MAX_ACCOUNTS: Final = 1_000
"""The maximum number of accounts cached for one block."""

MAX_CLUSTERS: Final = 10_000
"""The maximum number of clusters cached for one block."""

MAX_BLOCKS: Final = 1_000
"""The maximum number of cached headers of earlier blocks."""

_PARALLEL_CLUSTERS: Final = 32
_PARALLEL_CALLS: Final = 256

HeldClusters = Callable[[Address, Block], Awaitable[Collection[ClusterId] | None]]
"""A function that lists the clusters whose shares an address has ever held. None means unknown."""


@dataclass(frozen=True, slots=True)
class ShareReading:
    """The state of a cluster's share token. `ends` has the end time and rate of each income stream.
    These times are on a clock that stands still while nobody holds shares. Only contract release
    0.9.0 has `instalments`."""

    address: Address
    name: str
    symbol: str
    supply: int
    stream: StreamState
    ends: tuple[tuple[int, int], ...]
    instalments: InstalmentPlan = field(default_factory=InstalmentPlan)


@dataclass(frozen=True, slots=True)
class ReportsReading:
    """A cluster's totals in the oracle, and the state of its reports. `next_epoch` is the first
    epoch without a report, or 0 if the cluster is not measured."""

    meters: MeterReading
    next_epoch: int
    is_stale: bool
    is_disputed: bool


@dataclass(frozen=True, slots=True)
class ClusterReading:
    """A cluster's state at one block.

    Attributes:
        share: None until the share token is registered.
        spec_since: The epoch in which `spec` took effect.
    """

    id: ClusterId
    registered: Cluster
    spec: ClusterSpec
    reports: ReportsReading
    income: WaterfallState
    share: ShareReading | None
    assurance: Assurance = field(default_factory=Assurance)
    spec_since: int = 0

    @property
    def progress(self) -> tuple[int, ...]:
        """Changes when an hour becomes final or money moves. A cached reading of the cluster's
        past must then be dropped, or it would contradict the current figures beside it."""
        income = self.income
        money = income.received, income.undistributed, income.holders_assigned
        return self.reports.meters.epoch, *money


@dataclass(frozen=True, slots=True)
class HoldingReading:
    """An account's shares of one cluster, and the income that those shares earned."""

    cluster: ClusterReading
    share: ShareReading
    account: AccountState


class ChainReader:
    """Reads the contracts of a deployment, `depth` blocks below the newest one.

    `held` looks up the clusters in which an account has ever held shares. Without it, every
    cluster's share contract is queried. `scan_seconds` limits the wait for a scan of past events.
    """

    def __init__(
        self,
        platform: Platform,
        *,
        depth: int | None,
        cache_seconds: float,
        held: HeldClusters | None = None,
        scan_seconds: float | None = None,
    ) -> None:
        self._client = platform.client
        self._contracts = _Contracts(platform)
        self._deployed_at = max(
            contract.block for contract in platform.deployment.contracts.values()
        )
        self._depth = depth
        self._scan_seconds = scan_seconds
        self._held = held
        self._accounts = Turns()
        self._last: BlockReader | None = None
        self._latest = Cache(self._read_latest, cache_seconds)
        self._newest = Cache(self._read_newest, 0)
        self._blocks = KeyedCache(platform.client.block, MAX_BLOCKS)

    async def latest(self) -> BlockReader:
        """Return a reader of the newest final block. Raises the errors of `ChainClient.request`."""
        return await self._latest.get()

    async def since(self, block: int) -> BlockReader:
        """Return a reader at `block` or later, so that visitors see their own transaction at once.
        If `block` is not final yet, the reader uses the newest mined block."""
        reading = await self.latest()
        # Another visitor may have started this read before `block` was mined.
        for _ in range(2):
            if reading.block.number < block:
                reading = await self._newest.get()
        return reading

    async def at(self, block: Block) -> BlockReader:
        return await self._read(block, self._held)

    async def _read_newest(self) -> BlockReader:
        held = None if self._held is None else self._held_until
        return await self._read(await self._client.block(), held)

    async def _held_until(self, owner: Address, block: Block) -> set[ClusterId] | None:
        """Return the clusters whose shares `owner` has ever held, including in non-final blocks."""
        assert self._held is not None
        assert self._last is not None, "`since` has read a final block"
        final = self._last.block
        held, received = await asyncio.gather(
            self._held(owner, final),
            self._contracts.received(owner, final.number + 1, block.number),
        )
        return None if held is None else {*held, *received}

    async def block(self, number: int) -> Block:
        return await self._blocks.get(number)

    async def _read_latest(self) -> BlockReader:
        newest = await self._client.scanned_head(self._scan_seconds)
        number = max(
            newest.number - await depth_of(self._client, self._depth),
            min(self._deployed_at, newest.number),
        )
        block = newest if number == newest.number else await self._client.block(number)
        if self._last is not None:
            if self._last.block == block:
                return self._last
            if block.number <= self._last.block.number:
                # A local chain was restarted, or the node is behind.
                self._contracts.forget()
                self._blocks = KeyedCache(self._client.block, MAX_BLOCKS)
        self._last = await self._read(block, self._held)
        return self._last

    async def _read(self, block: Block, held: HeldClusters | None) -> BlockReader:
        count, reporters, quorum = await asyncio.gather(
            self._contracts.registry.cluster_count(block=block.number),
            self._contracts.oracle.reporters(block=block.number),
            self._contracts.oracle.quorum(block=block.number),
        )
        return BlockReader(
            _contracts=self._contracts,
            block=block,
            cluster_count=count,
            reporters=reporters,
            quorum=quorum,
            _held=held,
            _turns=self._accounts,
        )


@dataclass(eq=False)
class BlockReader:
    """Reads the contracts at one final block, on demand, and caches the results for all visitors.
    All methods raise the errors of `ChainClient.request`."""

    _contracts: _Contracts
    block: Block
    cluster_count: int
    reporters: tuple[Address, ...]
    quorum: int
    _held: HeldClusters | None
    _turns: Turns

    def known(self, cluster_id: int) -> ClusterId:
        """Validate a cluster id and return it. Raises UnknownCluster."""
        if not 1 <= cluster_id <= self.cluster_count:
            raise UnknownCluster(cluster_id)
        return ClusterId(cluster_id)

    async def cluster(self, cluster_id: int) -> ClusterReading:
        return await self._cluster(self.known(cluster_id))

    async def clusters(self, after: int, limit: int) -> list[ClusterReading]:
        """Read up to `limit` clusters in order of id, starting after the id `after`."""
        last = min(after + limit, self.cluster_count)
        wanted = map(ClusterId, range(after + 1, last + 1))
        return await map_concurrently(self._cluster, wanted, _PARALLEL_CLUSTERS)

    async def by_id(self, cluster_ids: Iterable[int]) -> dict[int, ClusterReading]:
        found = await map_concurrently(self.cluster, sorted(set(cluster_ids)), _PARALLEL_CLUSTERS)
        return {cluster.id: cluster for cluster in found}

    async def waterfall(self, cluster_id: int) -> tuple[ClusterReading, tuple[TrancheState, ...]]:
        """Read a cluster and its loans, the most senior first. Raises UnknownCluster."""
        known = self.known(cluster_id)
        return await asyncio.gather(self._cluster(known), self._tranches(known))

    @cached(MAX_ACCOUNTS)
    async def holdings(self, owner: Address) -> tuple[HoldingReading, ...]:
        """Read an account's holdings in each cluster where it has shares or has earned income.
        Raises Busy if too many other accounts are being read."""
        async with self._turns.take():
            return await _within_time(self._read_holdings(owner))

    async def holdings_in(
        self, cluster_id: ClusterId, owner: Address
    ) -> tuple[HoldingReading, ...]:
        """Like `holdings`, for one cluster. The caller limits how many it reads at once."""
        return await _within_time(self._holdings_among([cluster_id], owner))

    @cached(MAX_CLUSTERS)
    async def _cluster(self, cluster_id: ClusterId) -> ClusterReading:
        return await _within_time(self._contracts.read_cluster(cluster_id, self.block))

    @cached(MAX_CLUSTERS)
    async def _tranches(self, cluster_id: ClusterId) -> tuple[TrancheState, ...]:
        return await self._contracts.waterfall.tranches(cluster_id, block=self.block.number)

    async def _read_holdings(self, owner: Address) -> tuple[HoldingReading, ...]:
        held = None if self._held is None else await self._held(owner, self.block)
        candidates = sorted(
            map(ClusterId, range(1, self.cluster_count + 1)) if held is None else held
        )
        return await self._holdings_among(candidates, owner)

    async def _holdings_among(
        self, candidates: Sequence[ClusterId], owner: Address
    ) -> tuple[HoldingReading, ...]:
        async def account(cluster_id: ClusterId) -> AccountState | None:
            return await self._contracts.read_account(cluster_id, owner, self.block)

        async def holding(found: tuple[ClusterId, AccountState]) -> HoldingReading:
            cluster = await self._cluster(found[0])
            assert cluster.share is not None
            return HoldingReading(cluster, cluster.share, found[1])

        accounts = await map_concurrently(account, candidates, _PARALLEL_CALLS)
        found = [
            (cluster_id, holder)
            for cluster_id, holder in zip(candidates, accounts, strict=True)
            if holder is not None
            and (holder.balance or holder.claimed_usd6 or holder.earned >= EARNED_SCALE)
        ]
        return tuple(await map_concurrently(holding, found, _PARALLEL_CLUSTERS))


class _Contracts:
    """The contracts of a deployment, with a cache of their immutable values."""

    def __init__(self, platform: Platform) -> None:
        self.registry = platform.registry
        self.oracle = platform.oracle
        self.waterfall = platform.waterfall
        self._platform = platform
        # Each share's address, and the first block in which it was found.
        self._shares: dict[ClusterId, tuple[Address, int]] = {}
        self._names: dict[Address, tuple[str, str]] = {}
        start = platform.block_of("ClusterRegistry")
        self._registered = FollowedEvents(self.registry, ["ShareRegistered"], start)

    def forget(self) -> None:
        """Clear the cache, because the node may now serve another chain."""
        self._shares = {}
        self._names = {}

    async def read_cluster(self, cluster_id: ClusterId, block: Block) -> ClusterReading:
        at = block.number
        registered, (spec, spec_since), income, reports, share = await asyncio.gather(
            self.registry.cluster(cluster_id, block=at),
            self.registry.spec_at(cluster_id, epoch_at(block.time), block=at),
            self.waterfall.state(cluster_id, block=at),
            asyncio.gather(
                self.oracle.reading(cluster_id, block=at),
                self.oracle.next_epoch(cluster_id, block=at),
                self.oracle.is_stale(cluster_id, block=at),
                self.oracle.is_disputed(cluster_id, block=at),
            ),
            self._read_share(cluster_id, at),
        )
        assurance = await read_assurance(self._platform, cluster_id, spec.gpu_model, block)
        return ClusterReading(
            id=cluster_id,
            registered=registered,
            spec=spec,
            reports=ReportsReading(*reports),
            income=income,
            share=share,
            assurance=assurance,
            spec_since=spec_since,
        )

    async def read_account(
        self, cluster_id: ClusterId, owner: Address, block: Block
    ) -> AccountState | None:
        """Read an account's state in a cluster's share token; None if there is no token yet."""
        share = await self._share_of(cluster_id, block.number)
        return None if share is None else await share.account_state(owner, block=block.number)

    async def received(self, owner: Address, first: int, last: int) -> set[ClusterId]:
        """Find the clusters whose shares or income `owner` received in blocks `first` to `last`."""
        registered = (event.fields for event in await self._registered.until(last))
        clusters = {fields["share"]: ClusterId(fields["clusterId"]) for fields in registered}
        shares = list(clusters)
        events = contract_abi(ClusterShare.ABI).events
        receipts = [events[name].topic for name in ("Transfer", "HolderRecovered")]
        found = await map_concurrently(
            lambda at: self._platform.client.logs(
                addresses=shares[at : at + MAX_ADDRESSES],
                topics=[receipts, None, address_word(owner)],
                from_block=first,
                to_block=last,
            ),
            range(0, len(shares), MAX_ADDRESSES),
            _PARALLEL_CLUSTERS,
        )
        return {clusters[log.address] for logs in found for log in logs}

    async def _share_of(self, cluster_id: ClusterId, at: int) -> ClusterShare | None:
        address, since = self._shares.get(cluster_id, (None, 0))
        if address is None or at < since:
            address = (await self.registry.cluster(cluster_id, block=at)).share
            if address is None:
                return None
            self._shares[cluster_id] = address, at
        return ClusterShare(self._platform.client, address)

    async def _read_share(self, cluster_id: ClusterId, at: int) -> ShareReading | None:
        share = await self._share_of(cluster_id, at)
        if share is None:
            return None
        (name, symbol), supply, stream, ends, instalments = await asyncio.gather(
            self._name_of(share, at),
            share.total_supply(block=at),
            share.stream_state(block=at),
            share.stream_ends(block=at),
            read_instalments(self._platform, cluster_id, block=at),
        )
        return ShareReading(
            address=share.address,
            name=name,
            symbol=symbol,
            supply=supply,
            stream=stream,
            ends=ends,
            instalments=instalments,
        )

    async def _name_of(self, share: ClusterShare, at: int) -> tuple[str, str]:
        known = self._names.get(share.address)
        if known is None:
            name, symbol = await asyncio.gather(share.name(block=at), share.symbol(block=at))
            known = self._names[share.address] = name, symbol
        return known


async def _within_time[Result](reading: Coroutine[Any, Any, Result]) -> Result:
    """Await the reading. Raises ChainTimeout after MAX_SECONDS."""
    try:
        async with asyncio.timeout(MAX_SECONDS):
            return await reading
    except TimeoutError:
        raise ChainTimeout("eth_call", MAX_SECONDS) from None


def news_of_cluster(reading: ClusterReading) -> ClusterReading:
    """Remove the values that change every second, so that comparing two readings shows only other
    changes."""
    share = reading.share and _news_of_share(reading.share)
    return replace(reading, income=replace(reading.income, operator_shortfall=0), share=share)


def news_of_holding(reading: HoldingReading) -> object:
    """Return the parts of a holding that are compared to detect a change. Earned income and GPU
    figures are left out."""
    return reading.cluster.id, _news_of_share(reading.share), replace(reading.account, earned=0)


def _news_of_share(share: ShareReading) -> ShareReading:
    return replace(share, stream=replace(share.stream, index=0, index_remainder=0, unstreamed=0))
