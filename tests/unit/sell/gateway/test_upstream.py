"""Whose fault a server's error is, and how long a stream may wait."""

import asyncio
from contextlib import asynccontextmanager, nullcontext

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from rackstream.domain.errors import UpstreamUnavailable
from rackstream.sell.gateway.inference.upstream import (
    ANSWERS_TO_RECOVER,
    Upstream,
    UpstreamAnswered,
    Upstreams,
)


@asynccontextmanager
async def serving(handler, first_byte_seconds=60):
    app = web.Application()
    app.router.add_post("/{path}", handler)
    upstreams = Upstreams(
        connect_seconds=60, first_byte_seconds=first_byte_seconds, idle_seconds=60
    )
    async with TestServer(app) as server:
        try:
            yield upstreams, Upstream(str(server.make_url("")).rstrip("/"), stated_slots=1)
            # A timed-out connection leaks if the server closes while still accepting it.
            for _ in range(10):
                await asyncio.sleep(0)
        finally:
            await upstreams.close()


@pytest.mark.parametrize(
    ("statuses", "error", "failures"),
    [
        pytest.param([500, 200, 500], UpstreamAnswered, 0, id="mistake"),
        pytest.param([500, 200, 200], None, 0, id="passing fault"),
        pytest.param([500, 200, 503], UpstreamUnavailable, 0, id="then overloaded"),
        pytest.param([500, 500], UpstreamUnavailable, 1, id="broken server"),
        pytest.param([503], UpstreamUnavailable, 0, id="overloaded"),
    ],
)
async def test_post__server_error__blames_the_request_only_if_it_repeats_after_a_good_probe(
    statuses, error, failures
):
    """`statuses` answer the request, the probe and the repeated request, in that order."""
    paths = []

    async def answer(request):
        paths.append(request.path)
        return web.json_response({"error": {"message": "odd"}}, status=statuses[len(paths) - 1])

    async with serving(answer) as (upstreams, server):
        with nullcontext() if error is None else pytest.raises(error):
            response = await upstreams.post(
                server, "/ask", b"{}", is_stream=False, probe=lambda: ("/probe", b"{}")
            )
            response.close()
    assert paths == ["/ask", "/probe", "/ask"][: len(statuses)]
    assert server.failures == failures


async def test_post__first_byte_is_late_but_the_server_is_active__keeps_waiting():
    async def answer(_):
        await asyncio.sleep(0.05)
        return web.Response(body=b"data: [DONE]\n\n")

    async with serving(answer, first_byte_seconds=0.01) as (upstreams, server):
        server.active_at = asyncio.get_running_loop().time() + 60
        response = await upstreams.post(server, "/ask", b"{}", is_stream=True)
        response.close()

    assert server.failures == 0


async def test_post__first_byte_is_late_and_the_server_is_silent__fails():
    async def hang(_):
        await asyncio.sleep(60)

    async with serving(hang, first_byte_seconds=0.01) as (upstreams, server):
        server.active_at = asyncio.get_running_loop().time()
        with pytest.raises(UpstreamUnavailable):
            await upstreams.post(server, "/ask", b"{}", is_stream=True)

    assert server.failures == 1


def test_failed__thousands_of_times__pauses_for_at_most_a_minute():
    server = Upstream("http://server", stated_slots=1)
    pauses = []
    for _ in range(2_000):
        now = server.unavailable_until
        server.failed(now)
        server.failed(now)  # A failure during a pause does not extend it.
        pauses.append(server.unavailable_until - now)

    assert pauses == [2, 4, 8, 16, 32] + [60] * 1_995


def test_finished__answers_between_failures__forgive_only_a_long_run():
    server = Upstream("http://server", stated_slots=1)
    for failures in (1, 2):
        server.failed(server.unavailable_until)
        for _ in range(ANSWERS_TO_RECOVER - 1):
            server.finished()
        assert server.failures == failures

    server.finished()

    assert server.failures == 0
