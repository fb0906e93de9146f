"""Retries a service's start, and keeps its loops running.

1. Starting is retried while the database or the node is unreachable.
2. A loop that crashes is restarted after a growing pause. An unreachable or misbehaving node or
   database is not a crash: the loop waits and tries again.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

import structlog

from rackstream.base.concurrency import cancel
from rackstream.base.store.database import DatabaseIdentity
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord
from rackstream.domain.errors import ChainError, RackstreamError, Unavailable, WrongChain
from rackstream.domain.types import Address, Digest
from rackstream.kit.service.metrics import ServiceMetrics

_log = structlog.get_logger(__name__)


Loop = Callable[[], Awaitable[None]]

_MIN_PAUSE_SECONDS: Final = 0.5
_MAX_PAUSE_SECONDS: Final = 30.0

_TEMPORARY: Final = (Unavailable, ChainError, WrongChain)

# After a run of this length, the next crash starts again with the shortest pause.
_STABLE_SECONDS: Final = 60.0


async def supervise(loops: Mapping[str, Loop], metrics: ServiceMetrics) -> None:
    """Run all loops until cancelled, independently of each other. A loop that crashes is logged and
    restarted, after a pause that grows with each crash. A loop whose node or database is
    unavailable is restarted after the shortest pause.
    """
    async with asyncio.TaskGroup() as group:
        tasks = [
            group.create_task(_keep_running(name, loop, metrics), name=name)
            for name, loop in loops.items()
        ]
        try:
            await asyncio.Future()
        finally:
            # A TaskGroup cancels each loop only once, and a loop can lose a cancellation.
            await cancel(*tasks)


async def _keep_running(name: str, loop: Loop, metrics: ServiceMetrics) -> None:
    metrics.expect_loop(name)
    pause = _MIN_PAUSE_SECONDS
    clock = asyncio.get_running_loop()
    while True:
        started = clock.time()
        try:
            await loop()
        except _TEMPORARY as error:
            _log.warning("loop is delayed", loop=name, reason=error.message)
            await asyncio.sleep(_MIN_PAUSE_SECONDS)
            continue
        except Exception as error:  # noqa: BLE001 - whatever it was, the loop has to go on
            _log.error("loop crashed", loop=name, restarts_in_seconds=pause, exc_info=error)
        else:
            _log.error("loop ended", loop=name, restarts_in_seconds=pause)
        metrics.crashed(name)
        if clock.time() - started > _STABLE_SECONDS:
            pause = _MIN_PAUSE_SECONDS
        await asyncio.sleep(pause)
        pause = min(2 * pause, _MAX_PAUSE_SECONDS)


# Pause between attempts to start while the database or the node is unavailable.
_START_PAUSE_SECONDS: Final = 0.5


async def identity_of(
    client: ChainClient, account: Address, contract: ContractRecord
) -> DatabaseIdentity:
    """Return the identity that ties a service's database to its account, chain and contract."""
    origin = await client.block(contract.block)
    return DatabaseIdentity(account, client.chain_id, contract.address, Digest(origin.hash))


async def retry_start(
    start: Callable[[], Awaitable[None]], on_wait: Callable[[RackstreamError], None]
) -> None:
    """Retry `start` until it succeeds, for as long as the database or the node is unavailable."""
    last_message = None
    while True:
        try:
            await start()
            return
        except (Unavailable, ChainError) as error:
            # A node that is not synchronised yet does not have the contracts.
            on_wait(error)
            if error.message != last_message:
                _log.warning("start is delayed", code=error.code, reason=error.message)
            last_message = error.message
        await asyncio.sleep(_START_PAUSE_SECONDS)
