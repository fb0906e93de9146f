"""The readiness checks behind a service's `/readyz`, its alerts and `rackstream status`.

Probes are frequent and node providers bill each request, so a healthy service answers them without
calling a node.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.chain.providers import MAX_HEAD_AGE_SECONDS
from rackstream.errors import RackstreamError, StoreUnavailable
from rackstream.service.metrics import SendingMetrics
from rackstream.service.transactions.balance import BalanceForecaster
from rackstream.store.database import Database

MIN_FREE_BYTES: Final = 100 * 10**6
"""The free disk space that a service needs. PostgreSQL's log files have 16 MB each."""

_NODE_SECONDS: Final = 3.0
_PAUSE_SECONDS: Final = 15.0


async def common_failures(
    client: ChainClient, database: Database, balance: BalanceForecaster, folder: Path
) -> dict[str, str]:
    """Check chain, balance, disk and database. Return the failure messages by check name."""
    found = {
        "chain": await _chain_failure(client),
        "balance": balance.failure,
        "disk": disk_failure(folder),
    }
    try:
        await database.ping()
    except StoreUnavailable as error:
        found["database"] = error.message
    return {check: failure for check, failure in found.items() if failure}


def disk_failure(folder: Path) -> str | None:
    """Describe a nearly full disk. Returns None if it has room or the folder does not exist."""
    if folder.exists() and (free := shutil.disk_usage(folder).free) < MIN_FREE_BYTES:
        return f"the disk has {free // 10**6} MB free, and needs {MIN_FREE_BYTES // 10**6} MB"
    return None


async def _chain_failure(client: ChainClient) -> str | None:
    is_current = client.is_public and client.head_age_seconds <= MAX_HEAD_AGE_SECONDS
    if is_current and client.node.failure is None:
        return None
    try:
        async with asyncio.timeout(_NODE_SECONDS):
            await client.block()
    except RackstreamError as error:
        return error.message
    except TimeoutError:
        # A slow answer may just be waiting for a rate limit.
        if not is_current:
            failure = client.node.failure
            return failure.message if failure else f"the node at {client.node.host} does not answer"
    return None


async def watch_health(
    failures: Callable[[], Awaitable[Mapping[str, str]]], metrics: SendingMetrics
) -> None:
    """Run the readiness checks periodically, and export the failures as metrics."""
    while True:
        metrics.failing(await failures())
        await asyncio.sleep(_PAUSE_SECONDS)
