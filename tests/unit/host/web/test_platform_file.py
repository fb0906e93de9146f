"""The platform file: what its server accepts, and what a reader believes of a hacked server."""

import asyncio
import json
from dataclasses import replace

import httpx
import pytest
from ape import networks

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.record import directory as directory_module
from rackstream.chain.record.directory import Directory
from rackstream.domain.errors import PeerUnavailable
from rackstream.domain.signing.announcements import Announcement
from rackstream.domain.signing.signatures import Signer
from rackstream.host.web.app import create_app
from rackstream.sell.payments.gateway_reader import GatewayReader
from tests.support.clock import ManualClock
from tests.support.contracts.oracle import let_name_reporters
from tests.support.website.pages import web_settings
from tests.support.website.server import deployment_of

REPORTER, STRANGER = Signer(b"\1" * 32), Signer(b"\2" * 32)
OLD_URL, NEW_URL = "https://old.example", "https://new.example"


@pytest.fixture
async def client(system, oracle_admin, admin, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    let_name_reporters(system, oracle_admin, admin)
    system.oracle.setReporters([REPORTER.address], sender=oracle_admin)
    client = ChainClient(networks.active_provider.http_uri, chain_id=31_337)
    yield client
    await client.close()


@pytest.fixture
def announcement(system):
    def sign(url, number, key=REPORTER, service="reporter", cluster_id=0, chain_id=31_337):
        unsigned = Announcement(service, key.address, cluster_id, url, number)
        digest = unsigned.message(chain_id, system.oracle.address).digest
        return replace(unsigned, signature=key.sign(digest))

    return sign


@pytest.fixture
def urls_after_refresh(client, system, monkeypatch):
    """The reporters' URLs for a new process, if the server publishes these entries."""

    async def urls(*entries):
        def download(_):
            if not entries:
                raise httpx.ConnectError("down")
            return json.dumps({"services": [{}, *(entry.to_json() for entry in entries)]}).encode()

        monkeypatch.setattr(directory_module, "download", download)
        directory = Directory(client, system.oracle.address, "https://invest.example")
        await directory.refresh()
        return directory.reporter_urls

    return urls


async def test_refresh__forged_entries__are_ignored(urls_after_refresh, announcement):
    forged = [
        replace(announcement(OLD_URL, number=2), url=NEW_URL),
        replace(announcement(NEW_URL, number=1), number=3),
        replace(announcement(NEW_URL, number=4, key=STRANGER), signer=REPORTER.address),
        replace(announcement(NEW_URL, number=5, service="admissions"), service="reporter"),
        announcement(NEW_URL, number=6, chain_id=1),
        announcement(NEW_URL, number=7, key=STRANGER),
    ]

    assert await urls_after_refresh(*forged, announcement(OLD_URL, number=1)) == [OLD_URL]


async def test_refresh__moved_then_replayed_or_down__keeps_the_newest(
    urls_after_refresh, announcement
):
    assert await urls_after_refresh(announcement(OLD_URL, number=1)) == [OLD_URL]
    assert await urls_after_refresh(
        announcement(OLD_URL, number=1), announcement(NEW_URL, number=2)
    ) == [NEW_URL]
    assert await urls_after_refresh(announcement(OLD_URL, number=1)) == [NEW_URL]
    assert await urls_after_refresh() == [NEW_URL]  # The server is down.


async def test_refresh__reporter_left_the_set__drops_it(
    urls_after_refresh, announcement, system, oracle_admin
):
    assert await urls_after_refresh(announcement(OLD_URL, number=1)) == [OLD_URL]
    system.oracle.setReporters([STRANGER.address], sender=oracle_admin)

    assert await urls_after_refresh(announcement(OLD_URL, number=1)) == []


async def test_post__only_a_party_with_that_job__is_published(
    client, system, announcement, kyc_provider
):
    provider = Signer.from_hex(kyc_provider.private_key)
    good = [
        announcement(NEW_URL, number=2),
        announcement(NEW_URL, number=1, key=provider, service="admissions"),
    ]
    outdated = announcement(OLD_URL, number=1)
    refused = [
        announcement(NEW_URL, number=1, key=STRANGER),
        announcement(NEW_URL, number=1, key=REPORTER, service="admissions"),
        announcement(NEW_URL, number=1, key=REPORTER, service="gateway", cluster_id=1),
        announcement("https://user:secret@new.example", number=3),
    ]
    deployment = deployment_of(system)
    app = create_app(client, deployment, ManualClock(0), web_settings())

    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://a") as http:
        for post in (*good, outdated):
            assert (await http.post("/platform.json", json=post.to_json())).is_success
        for post in refused:
            assert not (await http.post("/platform.json", json=post.to_json())).is_success
        published = await http.get("/platform.json")

    assert published.json()["services"] == [entry.to_json() for entry in good]
    assert deployments.parse(published.content, 31_337, "the server") == deployment


async def test_ask__gateways_are_published__uses_that_of_the_oldest_live_cluster(
    client, system, scenario, announcement, holder, monkeypatch
):
    proposed = scenario.register_cluster()
    live, _ = scenario.live_cluster([holder], [10**6])
    operator = Signer.from_hex(scenario.operator.private_key)
    served = {"clusterId": live, "inputPrice": 1, "outputPrice": 1, "isLive": True}
    models = {"gateway": REPORTER.address, "data": [{"id": "smol", "clusters": [served, served]}]}

    async def behind_a_proxy(_, path, *__):
        return json.dumps(models).encode() if path == "/v1/models" else None

    monkeypatch.setattr(GatewayReader, "get", behind_a_proxy)
    monkeypatch.setattr(directory_module, "download", lambda _: b"{}")
    monkeypatch.setattr(directory_module, "_INCOMPLETE_SECONDS", 0.01)
    settings = web_settings(platform_url="https://invest.example")
    app = create_app(client, deployment_of(system), ManualClock(0), settings)

    async with (
        app.router.lifespan_context(app),
        httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://a") as http,
    ):
        assert (await http.get("/ask")).status_code == 404
        for url, cluster_id in ((OLD_URL, proposed), (NEW_URL, live)):
            entry = announcement(
                url, number=1, key=operator, service="gateway", cluster_id=cluster_id
            )
            await http.post("/platform.json", json=entry.to_json())
        while (page := await http.get("/ask")).status_code == 404:  # noqa: ASYNC110
            await asyncio.sleep(0.01)

    assert ">Models</a>" in page.text
    assert page.text.count(f">Cluster {live}</a>") == 1
    assert f'data-gateway="{NEW_URL}"' in page.text
    assert NEW_URL in page.headers["Content-Security-Policy"]


async def test_publish__refused__gives_the_platforms_reason(
    client, system, announcement, monkeypatch
):
    server = httpx.MockTransport(lambda _: httpx.Response(403, json={"detail": "has no role"}))
    monkeypatch.setattr(
        directory_module, "AsyncLimitedClient", lambda: httpx.AsyncClient(transport=server)
    )
    directory = Directory(client, system.oracle.address, "https://invest.example")

    with pytest.raises(PeerUnavailable, match=r"the platform at .*has no role.*in a minute"):
        await directory.publish(announcement(OLD_URL, number=1))
