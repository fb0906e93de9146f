"""Large manifests: from the command to a reporter's routes and store, and on to a peer."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import httpx
import pytest
import pytest_asyncio

from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.domain.errors import InvalidInput
from rackstream.domain.signing.codec import to_address, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry import gpu_table, manifest_pages
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS
from rackstream.oracle.app import create_app
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.http import routes
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.own.clusters import gpu_manifests
from tests.support.clock import ManualClock
from tests.unit.oracle.server.test_manifest_exchange import Store

pytestmark = pytest.mark.asyncio

PATH, URL = "/v1/clusters/1/gpus", "http://reporter.invalid"
AGENTS = [to_address(keccak256(bytes([number]))[:20]) for number in range(9)]
GPUS = GpuSet(
    cluster_id=1,
    gpus=[GpuRecord(f"GPU-é{n}", AGENTS[n % 9], n, STILL_IN_SERVICE_MS, 60_000) for n in range(45)],
)
CHANGED_GPUS = GpuSet(
    cluster_id=1,
    gpus=[
        replace(GPUS.gpus[0], uuid="new"),
        replace(GPUS.gpus[1], agent=AGENTS[0], from_ms=99),
        *GPUS.gpus[2:],
    ],
)


class Chain:
    snapshot = SimpleNamespace(next_epochs={})
    registry = SimpleNamespace(
        spec_at=AsyncMock(return_value=(SimpleNamespace(gpu_set_root=CHANGED_GPUS.root), 5))
    )

    async def spec(self, cluster_id, epoch):
        return SimpleNamespace(gpu_set_root=GPUS.root if epoch < 5 else CHANGED_GPUS.root)


class Reporter:
    """The real routes. `requests` has the last part of each path."""

    queries = SimpleNamespace(cluster_named=AsyncMock(side_effect=int))

    def __init__(self, database):
        self.store, self.requests = GpuSetStore(database), []
        self.restart()
        transport = httpx.ASGITransport(create_app(self))
        self.http = httpx.AsyncClient(transport=transport, base_url=URL)
        self.http.event_hooks["request"] = [self._note]

    def restart(self):
        self.manifests = Manifests(Chain(), self.store, ManualClock(now_ms=7_200))

    def require_started(self):
        """It has."""

    async def _note(self, request):
        self.requests.append(request.url.path.rpartition("/")[2])

    async def has_stored(self, gpus):
        self.restart()
        return await self.manifests.with_root(cluster_id=1, root=gpus.root) == gpus


@pytest_asyncio.fixture
async def reporter(database, monkeypatch):
    for module in (gpu_table, manifest_pages, gpu_manifests):
        monkeypatch.setattr(module, "PAGE_GPUS", 8)
    reporter = Reporter(database)
    loop = asyncio.get_running_loop()

    def request(client, method, url, path, content=None):
        sent = reporter.http.request(method, path, content=content)
        return asyncio.run_coroutine_threadsafe(sent, loop).result()

    monkeypatch.setattr(gpu_manifests, "_request", request)
    monkeypatch.setattr(gpu_manifests, "_RETRY_SECONDS", 0)
    return reporter


async def submit(gpus, earlier=None):
    await asyncio.to_thread(gpu_manifests.submit, URL, gpus, earlier=earlier)


async def test_submit__large_manifest_then_a_change__pages_then_a_difference(reporter):
    """The third upload stops at its first page, because the manifest is already stored."""
    await submit(GPUS)
    await submit(CHANGED_GPUS, earlier=GPUS)
    await submit(CHANGED_GPUS)
    assert reporter.requests == ["pages"] * 8 + ["difference", "pages"]
    assert await reporter.has_stored(GPUS)
    assert await reporter.has_stored(CHANGED_GPUS)


async def test_submit__reporter_lacks_the_earlier_manifest_and_restarts__has_stored(reporter):
    async def restart_once(request):
        if len(reporter.requests) == 4:
            reporter.restart()

    reporter.http.event_hooks["request"].append(restart_once)
    await submit(CHANGED_GPUS, earlier=GPUS)
    assert reporter.requests == ["difference", *["pages"] * 8, "difference", "pages", "pages"]
    assert await reporter.has_stored(CHANGED_GPUS)


async def test_submit__root_not_on_chain__refused_at_the_first_page(reporter):
    with pytest.raises(
        InvalidInput, match=r"not part of this cluster's GPU manifest: upload .* with the root 0x"
    ):
        await submit(GpuSet(cluster_id=1, gpus=GPUS.gpus[1:]))
    assert reporter.requests == ["pages"]


async def test_post_difference__other_result_than_its_root__refused(reporter):
    await submit(GPUS)
    correct = manifest_pages.Difference.between(GPUS, CHANGED_GPUS)
    for tampered, code in (
        (replace(correct, added=correct.added[:1]), "incoherent"),
        (replace(correct, removed=[]), "duplicated"),
        (replace(correct, removed=[bytes(32)]), "not-found"),
    ):
        answer = await reporter.http.post(f"{PATH}/difference", content=tampered.to_json())
        assert answer.json()["code"] == code
    assert not await reporter.store.has(cluster_id=1, root=CHANGED_GPUS.root)


async def test_fetch__peer_has_both__downloads_pages_then_a_difference(reporter):
    """The 45 GPUs fill six pages of eight."""
    await submit(GPUS)
    await submit(CHANGED_GPUS, earlier=GPUS)
    reporter.requests.clear()
    other = Manifests(Chain(), Store(), ManualClock(now_ms=7_200))
    for gpus in (GPUS, CHANGED_GPUS):
        unknown = GpuSetUnknown(cluster_id=1, root=to_hex(gpus.root))
        assert await other.fetch(unknown, [Peer(AGENTS[0], URL, reporter.http)])
        assert await other.with_root(cluster_id=1, root=gpus.root) == gpus
    assert reporter.requests == ["gpus"] * 6 + ["difference"]


async def test_get_gpus__whole_streamed_paged_or_by_agent__the_same_gpus(reporter, monkeypatch):
    await submit(GPUS)
    assert (await reporter.http.get(PATH)).text == GPUS.to_manifest()

    # Streamed: the result can also be parsed page by page, without `from_manifest`.
    monkeypatch.setattr(routes, "MAX_IN_SETS", 10)
    streamed = (await reporter.http.get(PATH)).content
    assert GpuSet.from_manifest(streamed) == GPUS
    with monkeypatch.context() as patch:
        patch.delattr(GpuSet, "from_manifest")
        assert manifest_pages.parse_whole(streamed)[1].checked_root() == GPUS.root
    # Paged: the GPUs fill pages 0 to 5, so page 6 is an error that names the limit.
    assert await asyncio.to_thread(gpu_manifests.download, URL, cluster_id=1, epoch=2) == GPUS
    assert (await reporter.http.get(PATH, params={"page": 6})).json()["limit"] is not None
    # By agent, including one without GPUs.
    for agent in (*AGENTS, to_address(bytes(20))):
        answer = await reporter.http.get(PATH, params={"agent": agent})
        assert GpuSet.from_manifest(answer.content).gpus == GPUS.agent_gpus(agent)
