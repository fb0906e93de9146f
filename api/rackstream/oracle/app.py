"""Builds the reporter's web application."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from fastapi import FastAPI

from rackstream.oracle.http.lease_routes import leases
from rackstream.oracle.http.manifest_routes import manifests
from rackstream.oracle.http.node_routes import nodes
from rackstream.oracle.http.peer_routes import peers
from rackstream.oracle.http.proof_routes import proofs
from rackstream.oracle.http.routes import agents, clusters, operations
from rackstream.oracle.http.sample_routes import BATCH_DEFINITIONS, samples
from rackstream.oracle.http.shard_routes import shards
from rackstream.oracle.reporter import Reporter
from rackstream.service.web.application import make_app

_DESCRIPTION: Final = """
One of the independent reporters that measure Rackstream's GPU clusters.

**Agents** on the GPU nodes sign samples and send them to every reporter. After each hour (an
*epoch*), the reporters agree on its figures: one proposes a report, the others recompute it from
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
    {"name": "peers", "description": "Used by the other reporters."},
    {"name": "operations", "description": "Health and metrics."},
]


def create_app(reporter: Reporter) -> FastAPI:
    app = make_app(
        title="Rackstream reporter",
        summary="Accepts signed GPU samples; serves agreed figures and their proofs.",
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
    return app
