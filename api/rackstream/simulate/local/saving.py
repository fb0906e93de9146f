"""Saves the chain of a local platform's folder while it runs, so that a crash loses no block."""

import asyncio
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import Final

import aiohttp

from rackstream.domain.formatting import counted
from rackstream.simulate.local.folder import Folder
from rackstream.simulate.localnet.anvil import NodeGone, RpcRefused
from rackstream.simulate.localnet.journaled_anvil import JournaledAnvil, Recovery

_IDLE_SECONDS: Final = 0.25
"""The record can change without a new block, so both are also saved at this interval."""

_COMPACT_SECONDS: Final = 10

_SUBSCRIPTION: Final = {
    "jsonrpc": "2.0",
    "id": 1,
    "method": "eth_subscribe",
    "params": ["newHeads"],
}


class ChainSaver:
    """Adds each block to the journal as soon as Anvil announces it."""

    def __init__(self, anvil: JournaledAnvil, folder: Folder, say: Callable[[str], None]) -> None:
        self._anvil = anvil
        self._folder = folder
        self._say = say
        self._is_failing = False
        self._compact_at = 0.0

    @contextmanager
    def following(self) -> Iterator[None]:
        """Save every new block during the `with` block."""
        stop = threading.Event()
        thread = threading.Thread(target=lambda: asyncio.run(self._follow(stop)), daemon=True)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def save(self) -> None:
        """Save all blocks so far. A failure is said once, and the next call tries again."""
        self._attempt(self._anvil.checkpoint)

    def compact_if_due(self) -> None:
        began = time.monotonic()
        if began > self._compact_at and not self._anvil.is_compact:
            self._attempt(self._anvil.compact)
            # Anvil writes its whole history each time, which must not take most of a chain's time.
            self._compact_at = began + max(_COMPACT_SECONDS, 20 * (time.monotonic() - began))

    def finish(self) -> bool:
        """Save the chain as one file. Returns whether that has worked."""
        self._is_failing = False
        self._attempt(lambda: self._anvil.compact(is_last=True))
        return not self._is_failing

    def _attempt(self, checkpoint: Callable[[], None]) -> None:
        try:
            self._folder.save(checkpoint)
        except (NodeGone, RpcRefused, OSError) as error:
            if not self._is_failing:
                self._say(f"warning: the local chain was not saved: {error}")
            self._is_failing = True
        else:
            self._is_failing = False

    async def _follow(self, stop: threading.Event) -> None:
        async with aiohttp.ClientSession() as session:
            while not stop.is_set():
                # If Anvil dies, its supervisor starts it again.
                with suppress(aiohttp.ClientError):
                    async with session.ws_connect(self._anvil.url) as socket:
                        await socket.send_json(_SUBSCRIPTION)
                        while not stop.is_set() and await _wait_for_block(socket):
                            self.save()
                await asyncio.to_thread(stop.wait, _IDLE_SECONDS)


async def _wait_for_block(socket: aiohttp.ClientWebSocketResponse) -> bool:
    """Wait for a new block, or for a moment. Returns False if the connection has ended."""
    try:
        message = await socket.receive(_IDLE_SECONDS)
    except TimeoutError:
        return True
    return message.type is aiohttp.WSMsgType.TEXT


def recovery_note(recovery: Recovery) -> str:
    """Say what the chain has after a crash."""
    saved_at = datetime.fromtimestamp(recovery.saved_at, UTC)
    note = (
        "The last run did not end normally. The chain has everything that was confirmed before"
        f" {saved_at:%Y-%m-%d %H:%M:%S} UTC, by this machine's clock"
    )
    if not recovery.lost:
        return f"{note}."
    return (
        f"{note}, except for {counted(len(recovery.lost), 'transaction')} to send again:"
        f" {', '.join(recovery.lost)}. One of Anvil's own methods, such as impersonation, had"
        " changed the chain before them."
    )
