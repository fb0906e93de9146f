"""Starts a reading again, once, if what it has read so far cannot be used."""

from collections.abc import Awaitable, Callable

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.node import StatePruned


class _Restart(Exception):
    """No ChainError, so that it passes readers that tolerate a faulty node."""


async def with_restart[Result](
    client: ChainClient,
    work: Callable[[], Awaitable[Result]],
    may_restart: Callable[[], bool] = lambda: True,
) -> Result:
    """Run `work`. Run it once more if it finds a gap in the events, because its other events may
    have gaps that no total reveals. Do so too if it outlasts the node's state: what it has read is
    cached by then. `may_restart` must be false once the work has had an effect."""

    def interrupt() -> None:
        if may_restart():
            raise _Restart

    async def attempt() -> Result:
        try:
            return await work()
        except MissingEvents:
            client.doubt_cache()
            raise

    client.on_gap = interrupt
    try:
        return await attempt()
    except _Restart:
        pass
    except StatePruned:
        if not may_restart():
            raise
    except MissingEvents:
        # The local chain omits nothing, and its shortcuts send transactions unasked.
        if not (client.is_public and may_restart()):
            raise
    finally:
        client.on_gap = None
    return await attempt()
