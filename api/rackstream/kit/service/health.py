"""The readiness checks behind a service's `/readyz`, its alerts and `rackstream status`.

While a service is healthy, these checks do not call the chain's node. They run often, and node
providers charge for each request.
"""

import asyncio
import shutil
from pathlib import Path
from typing import Final

from rackstream.base.files.presence import exists
from rackstream.chain.client import ChainClient
from rackstream.chain.providers import MAX_HEAD_AGE_SECONDS
from rackstream.domain.errors import RackstreamError

MIN_FREE_BYTES: Final = 100 * 10**6
"""The free disk space that a service needs: room for a few of PostgreSQL's 16 MB log files."""

_NODE_SECONDS: Final = 3.0


def disk_failure(folder: Path) -> str | None:
    """Describe a nearly full disk. Returns None if it has room or the folder does not exist."""
    if exists(folder) and (free := shutil.disk_usage(folder).free) < MIN_FREE_BYTES:
        return f"the disk has {free // 10**6} MB free, and needs {MIN_FREE_BYTES // 10**6} MB"
    return None


async def chain_failure(client: ChainClient) -> str | None:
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
