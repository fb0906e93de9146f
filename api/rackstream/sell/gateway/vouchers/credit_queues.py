"""Lets a key's requests wait in turn until its earlier ones have ended or are collected."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final
from weakref import WeakValueDictionary

from rackstream.domain.errors import Busy
from rackstream.domain.types import Address
from rackstream.sell.gateway.vouchers.ledger import Channel, Hold

MAX_WAIT_SECONDS: Final = 120.0
"""The longest wait for credit and locks. It leaves clients with a timeout of five minutes time for
the answer."""

POLL_SECONDS: Final = 0.02


class CreditQueues:
    """A request waits at most `seconds`. Only the first request of each queue polls."""

    def __init__(self, seconds: float = MAX_WAIT_SECONDS) -> None:
        self.seconds = min(seconds, MAX_WAIT_SECONDS)
        self._queues = WeakValueDictionary[tuple[Address, Address], asyncio.Lock]()

    async def hold(self, channel: Channel, attempt: Callable[[], Hold], deadline: float) -> Hold:
        """Repeat `attempt` while it raises Busy, until `deadline` on the event loop's clock."""
        name = channel.payer.address, channel.key
        if name not in self._queues:
            with suppress(Busy):
                return attempt()
        queue = self._queues.setdefault(name, asyncio.Lock())
        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline), queue:
                while True:
                    with suppress(Busy):
                        return attempt()
                    await asyncio.sleep(POLL_SECONDS)
        return attempt()
