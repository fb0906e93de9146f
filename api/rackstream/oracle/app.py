"""Builds the reporter's web application.

`rackstream oracle` serves it. `uvicorn rackstream.oracle.app:app` does too, with the same
variables, but without the time limits for slow clients. Run one worker only.
"""

import asyncio
import signal
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

import structlog
from fastapi import FastAPI

from rackstream.base.concurrency import cancel
from rackstream.base.settings import OracleSettings, load
from rackstream.domain.errors import ConfigurationError
from rackstream.kit.service.web.application import make_app
from rackstream.oracle.server.assembly import open_reporter
from rackstream.oracle.server.http.lease_routes import leases
from rackstream.oracle.server.http.manifest_routes import manifests
from rackstream.oracle.server.http.node_routes import nodes
from rackstream.oracle.server.http.peer_routes import peers
from rackstream.oracle.server.http.proof_routes import proofs
from rackstream.oracle.server.http.routes import agents, clusters, operations
from rackstream.oracle.server.http.sample_routes import BATCH_DEFINITIONS, samples
from rackstream.oracle.server.http.shard_routes import shards
from rackstream.oracle.server.reporter import Reporter

_SERVED_ELSEWHERE = {
    "readings": "a reporter takes only signed samples. Post readings to an agent, or to the"
    " readings URL that `rackstream local` prints",
    **dict.fromkeys(
        ("returns", "history", "outlook", "loans", "sales", "trades"),
        "a reporter serves only metrics. Ask the web server, which `rackstream local --pages`"
        " starts on a local chain",
    ),
}

_DESCRIPTION: Final = """
One of the independent reporters that measure Rackstream's GPU clusters.

**Agents** on the GPU nodes sign samples and send them to every reporter. After each hour (an
*epoch*), the reporters agree on its metrics: one proposes a report, the others recompute it from
the same samples and sign or refuse it. A report that more than two thirds have signed is posted on
chain. Samples stay provable: reports include the Merkle proofs from a sample to the root on chain.

Errors are problem documents (RFC 9457) with a stable `code`. Integers above 2^53 − 1 are strings;
times are Unix seconds, or milliseconds if the name ends in `Ms`; names that end in `Bps` are shares
in basis points (1/10,000). Each log line has the request's `X-Request-Id`, which is generated if
the request has none.
"""

_TAGS: Final[list[Mapping[str, str]]] = [
    {"name": "clusters", "description": "Measurements, reports and their proofs."},
    {"name": "leases", "description": "Statements that settle leases of GPUs."},
    {"name": "agents", "description": "Used by the agents on the GPU nodes."},
    {"name": "operations", "description": "Health and metrics."},
    {"name": "peers", "description": "Used only by the other reporters."},
]


def create_app(reporter: Reporter | None = None) -> FastAPI:
    """Build the application. Without `reporter`, it runs one from the environment's settings."""
    app = make_app(
        title="Rackstream reporter",
        summary="Accepts signed GPU samples; serves agreed metrics and their proofs.",
        description=_DESCRIPTION,
        tags=_TAGS,
        routers=(
            samples,
            clusters,
            nodes,
            leases,
            agents,
            manifests,
            peers,
            shards,
            proofs,
            operations,
        ),
        definitions=BATCH_DEFINITIONS,
    )
    app.state.reporter = reporter
    app.state.served_elsewhere = _SERVED_ELSEWHERE
    if reporter is None:
        try:
            app.router.lifespan_context = partial(_running_reporter, load(OracleSettings))
        except ConfigurationError as error:
            raise SystemExit(
                f"{error.message}\n`rackstream oracle --help` lists the variables."
                " `rackstream local` starts a reporter with a chain of its own."
            ) from None
    return app


@asynccontextmanager
async def _running_reporter(settings: OracleSettings, app: FastAPI) -> AsyncIterator[None]:
    with open_reporter(settings) as app.state.reporter:
        work = asyncio.create_task(app.state.reporter.run())
        work.add_done_callback(_stop_server_after_failure)
        try:
            yield
        finally:
            await cancel(work)


def _stop_server_after_failure(work: asyncio.Task[None]) -> None:
    if not work.cancelled():
        structlog.get_logger(__name__).error("failed", exc_info=work.exception())
        signal.raise_signal(signal.SIGTERM)


def __getattr__(name: str) -> FastAPI:
    """Build `app` only when a server asks for it, so that an import needs no settings."""
    if name != "app":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return create_app()
