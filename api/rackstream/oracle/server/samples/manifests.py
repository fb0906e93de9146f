"""Stores GPU manifests, the lists of the clusters' GPUs.

Anybody can submit a manifest. It is accepted if its Merkle root is the cluster's `gpuSetRoot` on
chain. A large one is sent in pages, or as its changes to a stored manifest (`manifest_pages.py`).

Hours are reported in order, so one lost manifest would block all later reports of its cluster. To
prevent that, an hour whose manifest is still missing after a week is reported as having no GPUs.
This discards no samples, because a reporter accepts none without the manifest. A reporter that does
have the manifest refuses to sign such a report.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Sequence, Sized
from contextlib import suppress
from dataclasses import replace
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.domain.errors import Incoherent, RackstreamError
from rackstream.domain.signing.codec import parse_digest, to_hex
from rackstream.domain.signing.merkle import verify_proof
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.manifest_pages import (
    Difference,
    ProvenPage,
    parse_served_page,
    whole,
)
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.types import DAY_SECONDS, UINT32_MAX, ZERO_DIGEST, ClusterId, Digest, Epoch
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.samples.manifest_uploads import Uploads
from rackstream.oracle.server.samples.workers import Workers

_log = structlog.get_logger(__name__)

# The number of cached GPUs. Each takes about 700 bytes in a set, 90 in a roster, 110 in a table.
MAX_IN_SETS: Final = 250_000
_MAX_IN_ROSTERS: Final = 2_500_000


MAX_MANIFEST_BYTES: Final = 64 * 1024 * 1024
"""The maximum size in bytes of a manifest sent in one request, enough for about 220,000 GPUs."""

LOST_AFTER_SECONDS: Final = 7 * DAY_SECONDS
"""If an hour's manifest is still missing this long after the hour's end, it counts as lost."""
_ASK_AGAIN_SECONDS: Final = 600


class _Cache[Gpus: Sized]:
    """Caches the GPUs of recently used manifests. Concurrent requests load a manifest only once."""

    def __init__(self, max_gpus: int) -> None:
        self._max_gpus = max_gpus
        self._known: OrderedDict[tuple[ClusterId, Digest], Gpus] = OrderedDict()
        self._loading = asyncio.Lock()

    async def get(self, key: tuple[ClusterId, Digest], load: Callable[[], Awaitable[Gpus]]) -> Gpus:
        if key not in self._known:
            async with self._loading:
                if key not in self._known:
                    self.put(key, await load())
        self._known.move_to_end(key)
        return self._known[key]

    def put(self, key: tuple[ClusterId, Digest], gpus: Gpus) -> None:
        self._known[key] = gpus
        while len(self._known) > 2 and sum(map(len, self._known.values())) > self._max_gpus:
            self._known.popitem(last=False)


class Manifests:
    def __init__(
        self, watch: ChainWatch, store: GpuSetStore, clock: Clock, workers: Workers | None = None
    ) -> None:
        self._workers = workers or Workers()
        self._uploads = Uploads()
        self._assembling = asyncio.Lock()
        self._tables = _Cache[GpuTable](_MAX_IN_ROSTERS)
        self._watch = watch
        self._store = store
        self._clock = clock
        self._sets = _Cache[GpuSet](MAX_IN_SETS)
        self._rosters = _Cache[Roster](_MAX_IN_ROSTERS)
        self._lost_until: dict[tuple[ClusterId, Digest], int] = {}

    async def put(self, cluster_id: ClusterId, manifest: bytes) -> tuple[Digest, int]:
        """Store an uploaded manifest, if its root is the cluster's current or scheduled one on
        chain. Returns the root and the number of GPUs.

        Raises:
            UnknownCluster: There is no such cluster.
            Incoherent: The manifest names another cluster, or its root is not on chain.
            InvalidInput: The manifest is invalid; see `GpuSet.from_manifest`.
        """
        roots = await self._roots_for_upload(cluster_id)
        async with self._assembling:
            gpus = await asyncio.to_thread(GpuSet.from_manifest, manifest)
            _require_cluster(gpus.cluster_id, cluster_id)
            table = await asyncio.to_thread(GpuTable.of, gpus)
            return await self._add(cluster_id, table, roots), len(table)

    async def put_page(self, cluster_id: ClusterId, body: bytes) -> bool:
        """Verify and add a page. Return whether the manifest is complete. Raises like `put`."""
        roots = await self._roots_for_upload(cluster_id)
        page = await asyncio.to_thread(ProvenPage.parse, body)
        _require_cluster(page.cluster_id, cluster_id)
        root = next((root for root in roots if verify_proof(root, page.node, page.proof)), None)
        if root is None:
            raise _not_on_chain(
                "the uploaded page is not part of this cluster's GPU manifest",
                None,
                roots,
            )
        async with self._assembling:
            if await self._store.has(cluster_id, root):
                return True
            pages = self._uploads.add(root, page, self._clock.now())
            if pages is not None:
                await self._add_pages(cluster_id, pages, root)
        return pages is not None

    async def put_difference(self, cluster_id: ClusterId, body: bytes) -> tuple[Digest, int]:
        """Store a manifest that is sent as its changes to a base manifest. Raises the errors of
        `put`. Also raises GpuSetUnknown or NotFound if the base is unknown or does not fit."""
        roots = await self._roots_for_upload(cluster_id)
        difference = await asyncio.to_thread(Difference.parse, body)
        _require_cluster(difference.cluster_id, cluster_id)
        _require_root(difference.root, roots)
        await self._apply(difference)
        return difference.root, len(await self.roster_with_root(cluster_id, difference.root))

    async def fetch(self, unknown: GpuSetUnknown, peers: Sequence[Peer]) -> bool:
        """Download an unknown manifest from the peers. Returns whether one had it."""
        cluster_id = ClusterId(unknown.cluster_id)
        root = parse_digest(unknown.root, "root")
        for peer in peers:
            try:
                await self._download(peer, cluster_id, root)
            except RackstreamError as error:
                _log.debug("manifest not fetched", peer=peer.address, error=error.message)
            else:
                return True
        return False

    async def require(self, cluster_id: ClusterId, epoch: Epoch, peers: Sequence[Peer]) -> None:
        """Make sure an hour's manifest is available, downloading it from peers if needed. A
        manifest that is still missing a week after the hour is treated as empty.

        Raises GpuSetUnknown if the hour must wait for its manifest.
        """
        try:
            await self.roster(cluster_id, epoch)
        except GpuSetUnknown as unknown:
            if await self.fetch(unknown, peers):
                return
            if not self._is_overdue(epoch):
                raise
            _log.warning("manifest given up", cluster=cluster_id, epoch=epoch, root=unknown.root)
            root = await self.root_at(cluster_id, epoch)
            self._lost_until[cluster_id, root] = self._clock.now() + _ASK_AGAIN_SECONDS

    def _is_overdue(self, epoch: Epoch) -> bool:
        return self._clock.now() >= epoch_end(epoch) + LOST_AFTER_SECONDS

    async def _measured_root(self, cluster_id: ClusterId, epoch: Epoch) -> Digest:
        """Return the manifest root for `epoch`, or zero if that manifest is treated as lost."""
        root = await self.root_at(cluster_id, epoch)
        is_lost = self._clock.now() < self._lost_until.get((cluster_id, root), 0)
        return ZERO_DIGEST if is_lost and self._is_overdue(epoch) else root

    async def _download(self, peer: Peer, cluster_id: ClusterId, root: Digest) -> None:
        """Download a manifest: as a difference from a stored one if possible, else in pages."""
        roots = await self.roots(cluster_id)
        _require_root(root, roots)
        for base in roots:
            if base != root and await self._store.has(cluster_id, base):
                with suppress(RackstreamError):
                    body = await peer.manifest_difference(cluster_id, base, root)
                    found = await asyncio.to_thread(Difference.parse, body)
                    await self._apply(replace(found, cluster_id=cluster_id, base=base, root=root))
                    return
        await self._download_pages(peer, cluster_id, root)

    async def _download_pages(self, peer: Peer, cluster_id: ClusterId, root: Digest) -> None:
        """Download a manifest page by page. Stop if it arrives from elsewhere meanwhile."""
        pages: list[GpuTable] = []
        count = 1
        while len(pages) < count:
            if await self._store.has(cluster_id, root):
                return
            body = await peer.manifest_page(cluster_id, root, len(pages))
            page, count = await asyncio.to_thread(parse_served_page, body)
            pages.append(page)
        async with self._assembling:
            await self._add_pages(cluster_id, pages, root)

    async def _apply(self, change: Difference) -> None:
        async with self._assembling:
            if not await self._store.has(change.cluster_id, change.root):
                base = await self.table(change.cluster_id, change.base)
                table = await self._workers.run(
                    len(base), base.changed, change.removed, change.added
                )
                await self._add(change.cluster_id, table, [change.root])

    async def _add_pages(self, cluster_id: ClusterId, pages: list[GpuTable], root: Digest) -> None:
        table = await self._workers.run(sum(map(len, pages)), GpuTable.merged, pages)
        pages.clear()
        await self._add(cluster_id, table, [root])

    async def _add(self, cluster_id: ClusterId, table: GpuTable, roots: list[Digest]) -> Digest:
        """Store and cache a manifest, and return its root. Raises unless the root is in `roots`."""
        root = await self._workers.run(len(table), table.checked_root)
        _require_root(root, roots)
        await self._store.add(cluster_id, root, table, self._clock.now_ms())
        self._lost_until.pop((cluster_id, root), None)
        self._tables.put((cluster_id, root), table)
        self._rosters.put((cluster_id, root), table.roster)
        return root

    async def table(self, cluster_id: ClusterId, root: Digest) -> GpuTable:
        """Load a manifest in compact form. Raises GpuSetUnknown or StoreUnavailable."""

        async def load() -> GpuTable:
            if root == ZERO_DIGEST:
                return GpuTable.of(())
            table = await self._store.table(cluster_id, root)
            if table is None:
                raise GpuSetUnknown(cluster_id, to_hex(root))
            return table

        return await self._tables.get((cluster_id, root), load)

    async def find_table(self, cluster_id: ClusterId, root: Digest) -> GpuTable | None:
        """Like `table`, but None if the manifest was not submitted."""
        try:
            return await self.table(cluster_id, root)
        except GpuSetUnknown:
            return None

    async def root_at(self, cluster_id: ClusterId, epoch: Epoch | None) -> Digest:
        """Return the manifest root in `epoch`, or now. Raises UnknownCluster or Unavailable."""
        epoch = epoch_at(self._clock.now()) if epoch is None else epoch
        return Digest((await self._watch.spec(cluster_id, epoch)).gpu_set_root)

    async def at(self, cluster_id: ClusterId, epoch: Epoch) -> GpuSet:
        """The GPUs registered in `epoch`.

        Raises UnknownCluster, GpuSetUnknown (until the manifest is submitted) or Unavailable.
        """
        return await self.with_root(cluster_id, await self._measured_root(cluster_id, epoch))

    async def with_root(self, cluster_id: ClusterId, root: Digest) -> GpuSet:
        """Load the GPUs in the manifest with `root`. Raises GpuSetUnknown or StoreUnavailable."""

        async def load() -> GpuSet:
            table = await self.table(cluster_id, root)
            return await asyncio.to_thread(lambda: GpuSet(cluster_id, table.records(0, len(table))))

        return await self._sets.get((cluster_id, root), load)

    async def text(self, cluster_id: ClusterId, root: Digest) -> bytes:
        """Return the manifest with `root`, as JSON. Raises the errors of `with_root`."""
        return await asyncio.to_thread(whole, cluster_id, await self.table(cluster_id, root))

    async def roster(self, cluster_id: ClusterId, epoch: Epoch) -> Roster:
        """Return the roster of the GPUs registered in `epoch`. Raises the errors of `at`."""
        return await self.roster_with_root(cluster_id, await self._measured_root(cluster_id, epoch))

    async def roster_with_root(self, cluster_id: ClusterId, root: Digest) -> Roster:
        """Return the roster of the manifest with `root`. Raises the errors of `with_root`."""

        async def load() -> Roster:
            packed = await self._store.roster(cluster_id, root)
            if packed is not None:
                return Roster(packed)
            roster = (await self.table(cluster_id, root)).roster
            await self._store.set_roster(cluster_id, root, roster.packed)
            return roster

        return await self._rosters.get((cluster_id, root), load)

    async def roots(self, cluster_id: ClusterId) -> list[Digest]:
        """Return the roots of the manifests that a cluster needs: its current and scheduled ones,
        and the one for the next epoch to report. Raises UnknownCluster, Unavailable or
        ChainError."""
        roots = [await self.root_at(cluster_id, None)]
        # The newest specification is scheduled, or in force. Asking for the scheduled one would
        # miss a change that has just begun on a chain whose clock is ahead of this one.
        roots.append(await self.root_at(cluster_id, Epoch(UINT32_MAX)))
        next_epoch = self._watch.snapshot.next_epochs.get(cluster_id)
        if next_epoch is not None:
            # The next epoch to report may still need the set from before the last change.
            roots.append(await self.root_at(cluster_id, next_epoch))
        return list(dict.fromkeys(roots))

    async def _roots_for_upload(self, cluster_id: ClusterId) -> list[Digest]:
        """An upload follows its transaction at once, so the watched block can be too old."""
        roots = await self.roots(cluster_id)
        newest, _ = await self._watch.registry.spec_at(cluster_id, UINT32_MAX)
        return list(dict.fromkeys([*roots, Digest(newest.gpu_set_root)]))


def _require_cluster(named: ClusterId, cluster_id: ClusterId) -> None:
    if named != cluster_id:
        raise Incoherent(
            f"the manifest is for cluster {named}, not {cluster_id}", value=named, limit=cluster_id
        )


def _require_root(root: Digest, roots: Sequence[Digest]) -> None:
    if root not in roots:
        raise _not_on_chain(
            f"this GPU manifest is not the cluster's (its Merkle root is {to_hex(root)})",
            to_hex(root),
            roots,
        )


def _not_on_chain(finding: str, root: str | None, roots: Sequence[Digest]) -> Incoherent:
    names = [to_hex(known) for known in roots]
    return Incoherent(
        f"{finding}: upload the manifest that is registered on chain, with the root"
        f" {' or '.join(names)}",
        value=root,
        limit=names,
    )
