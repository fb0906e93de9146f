"""The chain's current state, read once per block and shared by all components of the process."""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from rackstream.chain.batches import read_each, read_together
from rackstream.chain.platform import Platform
from rackstream.chain.record.reporter_sets import ReporterSets
from rackstream.chain.views import Block, Cluster, ClusterSpec, ClusterStatus
from rackstream.domain.errors import ChainUnavailable, RackstreamError, Unavailable, UnknownCluster
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, Address, ClusterId, Epoch

# Agents switch to a new set within minutes. By the end of this time, those hours are reported.
_HAND_OVER_SECONDS: Final = 3 * EPOCH_SECONDS

_SIMULATION_POLL_SECONDS: Final = 0.15
_MAX_SIMULATION_POLLS: Final = 10


@dataclass(frozen=True, slots=True)
class ChainSnapshot:
    """The reporters, and each cluster's next epoch to report, as of one block.
    `former_reporters` have left the set so recently that they hold samples of unreported hours."""

    block: Block
    reporter_set_id: int
    reporters: tuple[Address, ...]
    cluster_count: int
    next_epochs: Mapping[ClusterId, Epoch]
    former_reporters: tuple[Address, ...] = ()

    @property
    def sample_holders(self) -> tuple[Address, ...]:
        """The reporters to ask for samples. Only the old set has those from before a change."""
        return (*self.reporters, *self.former_reporters)


class ChainWatch:
    """Polls the chain and caches the newest `ChainSnapshot` for all parts of the reporter."""

    def __init__(self, platform: Platform) -> None:
        self.client = platform.client
        self.oracle = platform.oracle
        self.registry = platform.registry
        self._sets = ReporterSets(platform)
        self._snapshot: ChainSnapshot | None = None
        self.failure: RackstreamError | None = None
        """The error of the last refresh; None if it succeeded."""
        self._lock = asyncio.Lock()
        self._listeners: list[Callable[[], None]] = []
        # By cluster and first epoch: a specification, and the last epoch known to have it.
        self._specs: defaultdict[ClusterId, dict[int, tuple[int, ClusterSpec]]] = defaultdict(dict)
        self._block_cache: dict[object, object] = {}

    def on_block(self, listener: Callable[[], None]) -> None:
        self._listeners.append(listener)

    @property
    def snapshot(self) -> ChainSnapshot:
        """The newest known state, which may be outdated while no node answers.

        Raises:
            ChainUnavailable: No node has answered yet.
        """
        if self._snapshot is None:
            raise ChainUnavailable(
                self.client.node.url, "the reporter has not been able to read the chain yet"
            )
        return self._snapshot

    def current(self) -> ChainSnapshot:
        """Return the newest snapshot. If the last refresh failed, raise its error instead."""
        if self.failure is not None:
            raise self.failure
        return self.snapshot

    async def refresh(self) -> ChainSnapshot:
        """Read the chain now. Raises Unavailable or ChainError."""
        async with self._lock:
            try:
                snapshot = await self._read()
            except RackstreamError as error:
                self.failure = error
                raise
            self.failure = None
            previous = self._snapshot
            self._snapshot = snapshot
            if previous is None or previous.block.hash != snapshot.block.hash:
                # A new dictionary: pending reads for the old block must not end up in it.
                self._block_cache = {}
                for listener in self._listeners:
                    listener()
            return snapshot

    async def run(self, poll_seconds: float) -> None:
        while True:
            # `failure` keeps the error; the client has already waited between its attempts.
            with suppress(Unavailable):
                earlier = self._snapshot
                snapshot = await self.refresh()
                if earlier is not None and not self.client.has_regular_blocks:
                    await self._wait_out_simulation(earlier.block, snapshot.block)
            await asyncio.sleep(poll_seconds)

    async def _wait_out_simulation(self, earlier: Block, newest: Block) -> None:
        """Wait while whole days pass between polls. Many blocks are cheaper to read at once."""
        for _ in range(_MAX_SIMULATION_POLLS):
            if newest.time - earlier.time < DAY_SECONDS:
                return
            await asyncio.sleep(_SIMULATION_POLL_SECONDS)
            earlier = newest
            newest = await self.client.block()

    async def spec(self, cluster_id: ClusterId, epoch: Epoch) -> ClusterSpec:
        """Read the specification for `epoch`. Raises UnknownCluster, Unavailable or ChainError."""
        if not 1 <= cluster_id <= self.snapshot.cluster_count:
            raise UnknownCluster(cluster_id)
        # A change takes effect in a later epoch, so only the current and past ones are final.
        if epoch > epoch_at(self.snapshot.block.time):
            spec, _ = await self.once_per_block(
                ("spec", cluster_id, epoch), lambda: self.registry.spec_at(cluster_id, epoch)
            )
            return spec
        known = self._specs[cluster_id]
        for first, (last, spec) in known.items():
            if first <= epoch <= last:
                return spec
        spec, first = await self.registry.spec_at(cluster_id, epoch)
        known[first] = epoch, spec
        return spec

    async def cluster(self, cluster_id: ClusterId) -> Cluster:
        """Read a cluster at the newest block. Raises UnknownCluster, Unavailable or ChainError."""
        if not 1 <= cluster_id <= self.snapshot.cluster_count:
            raise UnknownCluster(cluster_id)
        return await self.once_per_block(
            ("cluster", cluster_id), lambda: self.registry.cluster(cluster_id)
        )

    async def once_per_block[Value](
        self, key: object, read: Callable[[], Awaitable[Value]]
    ) -> Value:
        """Return the result of `read`, which is cached under `key` until the next block."""
        cache = self._block_cache
        if key not in cache:
            cache[key] = await read()
        return cache[key]  # type: ignore[return-value]

    async def _read(self) -> ChainSnapshot:
        block = await self.client.block()
        previous = self._snapshot
        if previous is not None and previous.block.hash == block.hash:
            return previous
        oracle = self.oracle
        # Read the reporters every time: on another fork, the same set id can have other members.
        general = [
            (oracle, "reporterSetId"),
            (oracle, "reporters"),
            (self.registry, "clusterCount"),
        ]
        # The known clusters share that request. One that a reorganisation has removed gives 0.
        known = range(1, previous.cluster_count + 1 if previous else 1)
        set_id, reporters, count, *epochs = await read_together(
            self.client, [*general, *((oracle, "nextEpoch", key) for key in known)], block.number
        )
        new = await read_each(
            oracle, "nextEpoch", of=range(known.stop, count + 1), block=block.number
        )
        measured = {
            ClusterId(number): Epoch(epoch)
            for number, epoch in enumerate([*epochs, *new.values()], start=1)
            if epoch
        }
        return ChainSnapshot(
            block=block,
            reporter_set_id=set_id,
            reporters=tuple(reporters),
            cluster_count=count,
            next_epochs=measured,
            former_reporters=await self._former_reporters(set_id, reporters, block.time),
        )

    async def _former_reporters(
        self, set_id: int, reporters: Collection[Address], now: int
    ) -> tuple[Address, ...]:
        if set_id <= 1:
            return ()
        sets = await self._sets.between(now - _HAND_OVER_SECONDS, now + 1, set_id)
        recent = dict.fromkeys(reporter for members in sets for reporter in members)
        return tuple(reporter for reporter in recent if reporter not in reporters)


class NewestBlockClock:
    """A clock that shows the time of the newest block that this process has seen."""

    def __init__(self, watch: ChainWatch) -> None:
        self._watch = watch

    def now(self) -> int:
        """Return the Unix time in seconds. Raises ChainUnavailable until a block has been read."""
        return self._watch.snapshot.block.time

    def now_ms(self) -> int:
        """Return the Unix time in milliseconds. Block times have a resolution of one second."""
        return self.now() * 1_000


IS_MEASURED: Final = frozenset({ClusterStatus.LIVE, ClusterStatus.SUSPENDED, ClusterStatus.RETIRED})
"""The states in which a cluster is measured."""
