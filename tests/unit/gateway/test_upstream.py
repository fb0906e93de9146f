"""Whose fault a server's error is, and how long a stream may wait."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, nullcontext

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from rackstream.errors import UpstreamUnavailable
from rackstream.gateway.inference.upstream import Upstream, UpstreamAnswered, Upstreams


@asynccontextmanager
async def serving(handler):
    app = web.Application()
    app.router.add_post("/{path}", handler)
    upstreams = Upstreams(connect_seconds=5, first_byte_seconds=0.01, idle_seconds=5)
    async with TestServer(app) as server:
        try:
            yield upstreams, Upstream(str(server.make_url("")).rstrip("/"), slots=1)
        finally:
            await upstreams.close()


@pytest.mark.parametrize(
    ("statuses", "error", "failures"),
    [
        ([500, 200, 500], UpstreamAnswered, 0),
        ([500, 200, 200], None, 0),
        ([500, 200, 503], UpstreamUnavailable, 0),
        ([500, 500], UpstreamUnavailable, 1),
        ([503], UpstreamUnavailable, 0),
    ],
    ids=["mistake", "passing fault", "then overloaded", "broken server", "overloaded"],
)
async def test_post__server_error__blames_the_request_only_if_it_repeats_after_a_good_probe(
    statuses, error, failures
):
    paths = []

    async def answer(request):
        paths.append(request.path)
        return web.json_response({"error": {"message": "odd"}}, status=statuses[len(paths) - 1])

    async with serving(answer) as (upstreams, server):
        with nullcontext() if error is None else pytest.raises(error):
            (
                await upstreams.post(
                    server, "/ask", b"{}", is_stream=False, probe=lambda: ("/probe", b"{}")
                )
            ).close()
    assert paths == ["/ask", "/probe", "/ask"][: len(statuses)]
    assert server.failures == failures


@pytest.mark.parametrize("is_active", [True, False])
async def test_post__first_byte_is_late__fails_only_if_the_server_is_otherwise_silent(is_active):
    async def answer(_):
        await asyncio.sleep(0.05 if is_active else 60)
        return web.Response(body=b"data: [DONE]\n\n")

    async with serving(answer) as (upstreams, server):
        server.active_at = asyncio.get_running_loop().time() + 60 * is_active
        with nullcontext() if is_active else pytest.raises(UpstreamUnavailable):
            (await upstreams.post(server, "/ask", b"{}", is_stream=True)).close()
    assert server.failures == (not is_active)


def test_failed__thousands_of_times__pauses_for_at_most_a_minute():
    server = Upstream("http://server", slots=1)
    pauses = []
    for _ in range(2_000):
        now = server.unavailable_until
        server.failed(now)
        server.failed(now)
        pauses.append(server.unavailable_until - now)
    assert pauses == [2, 4, 8, 16, 32] + [60] * 1_995
