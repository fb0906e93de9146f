"""Serves the agent's health endpoints, `/livez` and `/readyz`, over HTTP."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from rackstream.agent.outbox import Outbox
from rackstream.agent.sampler import Sampler
from rackstream.errors import PortTaken
from rackstream.redaction import host_of, redacted
from rackstream.types import Address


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
) -> AsyncIterator[None]:
    """Serve the health endpoints during the `with` block, if `port` is set. Raises PortTaken."""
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
                "missing": [redacted(text) for text in sampler.missing],
                "unproven": [redacted(alert) for alert in unproven()],
                "undelivered": {host_of(url): outbox.undelivered(url) for url in reporters},
            },
            status=503 if failures else 200,
        )

    application = web.Application()
    application.add_routes([web.get("/livez", get_livez), web.get("/readyz", get_readyz)])
    runner = web.AppRunner(application, access_log=None)
    await runner.setup()
    try:
        try:
            await web.TCPSite(runner, host, port).start()
        except OSError as error:
            raise PortTaken(host, port, error.strerror or str(error)) from None
        yield
    finally:
        await runner.cleanup()
