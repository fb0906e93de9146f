"""ManifestExchange: a reporter gets the GPU manifests that it lacks from its peers."""

from types import SimpleNamespace
from typing import Any, cast

import httpx
import pytest

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.types import STILL_IN_SERVICE_MS, Address, ClusterId, Digest
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.samples.manifest_exchange import ManifestExchange
from rackstream.oracle.server.samples.manifests import Manifests
from tests.support.clock import ManualClock

CLUSTER = ClusterId(1)


def gpu_set(uuid: str) -> GpuSet:
    agent = Address("0x" + "11" * 20)
    return GpuSet(CLUSTER, [GpuRecord(uuid, agent, 0, STILL_IN_SERVICE_MS, 60_000)])


CURRENT_GPUS, SCHEDULED_GPUS = gpu_set("GPU-1"), gpu_set("GPU-2")


class Chain:
    """A chain with one cluster and a scheduled change of its GPUs."""

    def __init__(self) -> None:
        self.snapshot = SimpleNamespace(cluster_count=1, next_epochs={})

    def current(self) -> Any:
        return self.snapshot

    async def spec(self, cluster_id: ClusterId, epoch: int) -> Any:
        return SimpleNamespace(gpu_set_root=CURRENT_GPUS.root if epoch < 5 else SCHEDULED_GPUS.root)


class Store:
    """The manifests that this reporter has stored, by root."""

    def __init__(self) -> None:
        self.known: dict[Digest, GpuTable] = {}

    async def add(self, cluster_id: ClusterId, root: Digest, gpus: GpuTable, at_ms: int) -> None:
        self.known[root] = gpus

    async def has(self, cluster_id: ClusterId, root: Digest) -> bool:
        return root in self.known

    async def table(self, cluster_id: ClusterId, root: Digest) -> GpuTable | None:
        return self.known.get(root)

    async def roster(self, cluster_id: ClusterId, root: Digest) -> None:
        """None is stored."""

    async def set_roster(self, cluster_id: ClusterId, root: Digest, roster: bytes) -> None:
        assert root in self.known


@pytest.mark.asyncio
async def test_run_once__manifests_missing__taken_from_the_peer_that_has_them():
    at_peer: dict[str, GpuSet] = {}
    requested = []

    def answer(request: httpx.Request) -> httpx.Response:
        """As a reporter of a release without pages and differences."""
        if request.url.path != "/v1/clusters/1/gpus":
            return httpx.Response(404)
        root = request.url.params["root"]
        requested.append(root)
        known = at_peer.get(root)
        return httpx.Response(200, text=known.to_manifest()) if known else httpx.Response(503)

    http = AsyncLimitedClient(transport=httpx.MockTransport(answer))
    peer = Peer(Address("0x" + "22" * 20), "http://peer.invalid", http)
    chain = cast(Any, Chain())
    store = Store()
    clock = ManualClock(now_ms=7_200)
    manifests = Manifests(chain, cast(Any, store), clock)
    exchange = ManifestExchange(watch=chain, manifests=manifests, peers=lambda: [peer])

    await exchange.run_once()
    assert store.known == {}

    at_peer["0x" + CURRENT_GPUS.root.hex()] = CURRENT_GPUS
    at_peer["0x" + SCHEDULED_GPUS.root.hex()] = SCHEDULED_GPUS
    await exchange.run_once()
    assert store.known.keys() == {CURRENT_GPUS.root, SCHEDULED_GPUS.root}

    # Known manifests are not requested again.
    requested.clear()
    await exchange.run_once()
    assert requested == []
