"""Requests that one process passes on to another, between two real servers."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from types import SimpleNamespace

import httpx
import pytest
import uvicorn
from fastapi import FastAPI, Request, Response
from fastapi.responses import StreamingResponse

from rackstream.base.store.processes import LEAD
from rackstream.kit.service.web.server import disconnected, listen, timed_protocol
from rackstream.sell.gateway.group import forwarding, link
from rackstream.sell.gateway.group.balance import RecentRequests
from rackstream.sell.gateway.group.forwarding import Forwarding
from rackstream.sell.gateway.group.peers import Peer, Peers
from rackstream.simulate.localnet import dev_accounts

PATH = "/v1/completions"
SECRET = Peers(dev_accounts.GATEWAY.signer).secret


@asynccontextmanager
async def process(endpoint, peer):
    """It owns LEAD, and so serves unpaid requests, unless it has a `peer`."""
    membership = SimpleNamespace(
        owned=set() if peer else {LEAD},
        requests=Counter(),
        recent=RecentRequests(),
        peers=SimpleNamespace(secret=SECRET),
        owner_of=lambda _: peer,
    )
    app = FastAPI()
    app.add_route(PATH, endpoint, methods=["POST"])
    app.add_middleware(Forwarding, membership=membership)
    listener = listen("127.0.0.1", 0)
    config = uvicorn.Config(app, http=timed_protocol(60), log_config=None, lifespan="off")
    server = uvicorn.Server(config)
    url = f"http://127.0.0.1:{listener.getsockname()[1]}"
    serving = asyncio.create_task(server._serve([listener]))
    try:
        yield SimpleNamespace(url=url, server=server, serving=serving, membership=membership)
    finally:
        server.should_exit = True
        await serving


@asynccontextmanager
async def forwarding_to(endpoint, secret=SECRET):
    """A client of the process that is not the owner, the owner, and the peer that stands for it."""
    async with process(endpoint, None) as owner:
        peer = Peer(owner.url, secret)
        async with (
            process(None, peer) as other,
            httpx.AsyncClient(base_url=other.url, timeout=60) as client,
        ):
            yield client, owner, peer


async def echo(request: Request) -> Response:
    headers = {"x-seen": f"{request.client.host} {request.headers['x-a']!r} {request.url}"}
    return Response(await request.body(), 201, headers)


async def test_forward__many_at_once__each_gets_its_own_answer_over_one_link():
    """`echo` returns the body with status 201. Its x-seen header has the client's IP, x-a and the
    URL."""
    bodies = [bytes([number]) * number**6 for number in range(12)]
    headers = {"x-a": "", "x-forwarded-for": "203.0.113.7"}
    async with forwarding_to(echo) as (client, owner, _):
        url = f"{client.base_url}{PATH}?b=%0A"
        answers = await asyncio.gather(
            *(client.post(url, content=body, headers=headers) for body in bodies)
        )
        assert len(owner.server.server_state.connections) == 1

    assert [(one.status_code, one.content) for one in answers] == [(201, one) for one in bodies]
    assert answers[0].headers["x-seen"] == f"203.0.113.7 '' {url}"


async def test_forward__wrong_secret__is_not_served(monkeypatch):
    monkeypatch.setattr(forwarding, "OWNER_SECONDS", 0)
    async with forwarding_to(echo, secret=b"other") as (client, owner, _):
        answer = await client.post(PATH)
    assert answer.status_code == 503
    assert "is down" in answer.text
    assert not owner.membership.requests


async def test_forward__peer_is_not_the_owner__is_not_served(monkeypatch):
    monkeypatch.setattr(forwarding, "OWNER_SECONDS", 0)
    async with forwarding_to(echo, SECRET) as (client, owner, _):
        owner.membership.owned.clear()
        answer = await client.post(PATH)
    assert answer.status_code == 503
    assert "is down" in answer.text
    assert not owner.membership.requests


@asynccontextmanager
async def unanswered_request(monkeypatch, body):
    """A forwarded request that the owner works on until it is disconnected."""
    monkeypatch.setattr(link, "PING_SECONDS", 0.01)
    monkeypatch.setattr(link, "_MAX_SILENT_PINGS", 10**6)
    begun = asyncio.Event()
    stopped = asyncio.Event()
    received_bodies = []

    async def wait(request):
        received_bodies.append(await request.body())
        begun.set()
        await disconnected(request)
        stopped.set()
        return Response()

    async with forwarding_to(wait) as (client, _, peer):
        asking = asyncio.create_task(client.post(PATH, content=body))
        await begun.wait()
        yield SimpleNamespace(
            answer=asking,
            link=await peer.link(),
            owner_stopped=stopped,
            received_bodies=received_bodies,
        )


async def test_forward__client_leaves__the_owner_stops_and_it_is_not_sent_again(monkeypatch):
    async with unanswered_request(monkeypatch, body=b"once") as request:
        request.answer.cancel()
        await request.owner_stopped.wait()

    assert request.received_bodies == [b"once"]


async def test_forward__link_breaks__the_owner_stops_and_it_is_not_sent_again(monkeypatch):
    async with unanswered_request(monkeypatch, body=b"once") as request:
        request.link.transport.abort()
        answer = await request.answer
        await request.owner_stopped.wait()

    assert answer.status_code == 503
    assert "has failed" in answer.text
    assert request.received_bodies == [b"once"]


async def test_forward__link_is_silent__the_owner_stops_and_it_is_not_sent_again(monkeypatch):
    async with unanswered_request(monkeypatch, body=b"once") as request:
        request.link.transport.pause_reading()
        monkeypatch.setattr(link, "_MAX_SILENT_PINGS", 3)
        answer = await request.answer
        await request.owner_stopped.wait()

    assert answer.status_code == 503
    assert "has failed" in answer.text
    assert request.received_bodies == [b"once"]


async def test_forward__client_reads_slowly__only_its_stream_waits():
    piece = bytes(2**16)
    produced = []
    pieces = 1_024

    async def stream():
        for _ in range(pieces):
            produced.append(1)
            yield piece

    async def answer(request):
        return Response(b"short") if await request.body() else StreamingResponse(stream())

    async with forwarding_to(answer) as (client, _, _), client.stream("POST", PATH) as slow:
        # Short requests are answered while the unread stream fills its buffers and stalls.
        before = -1
        while len(produced) > before:
            before = len(produced)
            assert (await client.post(PATH, content=b"?")).content == b"short"
        assert len(produced) < pieces
        assert sum([len(part) async for part in slow.aiter_raw()]) == pieces * len(piece)


async def test_forward__owner_fails_within_a_stream__the_stream_breaks_off():
    async def stream():
        yield b"begun"
        raise RuntimeError("a fault")

    async def answer(_):
        return StreamingResponse(stream())

    async with forwarding_to(answer) as (client, _, _):
        with pytest.raises(httpx.RemoteProtocolError):
            await client.post(PATH)


async def test_forward__owner_is_stopped__finishes_its_answers():
    begun = asyncio.Event()
    may_answer = asyncio.Event()

    async def answer(_):
        begun.set()
        await may_answer.wait()
        return Response(b"finished")

    async with forwarding_to(answer) as (client, owner, peer):
        asking = asyncio.create_task(client.post(PATH))
        await begun.wait()
        owner.server.should_exit = True
        while await peer.link():  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        may_answer.set()
        assert (await asking).content == b"finished"
        await owner.serving
