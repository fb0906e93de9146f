"""Serves the agent's health endpoints, `/livez` and `/readyz`, over HTTP."""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from rackstream.domain.errors import PortTaken
from rackstream.domain.redaction import host_of, redacted
from rackstream.domain.types import Address
from rackstream.oracle.agent.outbox import Outbox
from rackstream.oracle.agent.sampler import Sampler

if TYPE_CHECKING:
    from aiohttp.web import RouteDef


@asynccontextmanager
async def serving_health(
    host: str,
    port: int | None,
    *,
    agent: Address,
    sampler: Sampler,
    outbox: Outbox,
    reporters: Sequence[str],
    unproven: Callable[[], Sequence[str]] = tuple,
    unmetered: Callable[[], Sequence[str]] = tuple,
    routes: Sequence[RouteDef] = (),
) -> AsyncIterator[None]:
    """Serve the health endpoints and `routes` during the `with` block, if `port` is set."""
    if port is None:
        yield
        return
    # Imported here because it takes a third of a second.
    from aiohttp import web

    async def get_livez(_: web.Request) -> web.Response:
        return web.json_response({"isAlive": True})

    async def get_readyz(_: web.Request) -> web.Response:
        """Return 200 if samples are being collected and stored, or else 503 with the reason."""
        failures = [] if sampler.failure is None else [sampler.failure]
        return web.json_response(
            {
                "isReady": not failures,
                "agent": agent,
                "failures": failures,
                "gpus": len(sampler.source.names()),
                "faulty": sorted(map(sampler.source.name_of, sampler.faulty)),
                "missing": [redacted(text) for text in sampler.missing],
                "unregistered": {
                    name: redacted(text) for name, text in sampler.unregistered.items()
                },
                "unproven": [redacted(alert) for alert in unproven()],
                "unmetered": list(unmetered()),
                "undelivered": {host_of(url): outbox.undelivered(url) for url in reporters},
                "rejected": {host_of(url): text for url, text in outbox.rejecting.items()},
            },
            status=503 if failures else 200,
        )

    health = [web.get("/livez", get_livez), web.get("/readyz", get_readyz)]
    async with serving(host, port, [*health, *routes]):
        yield


@asynccontextmanager
async def serving(host: str, port: int, routes: Sequence[RouteDef]) -> AsyncIterator[None]:
    """Serve routes during the `with` block. Raises PortTaken."""
    from aiohttp import web

    application = web.Application()
    application.add_routes(routes)
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=1)
    await runner.setup()
    try:
        try:
            await web.TCPSite(runner, host, port).start()
        except OSError as error:
            raise PortTaken(host, port, error.strerror or str(error)) from None
        yield
    finally:
        await runner.cleanup()
