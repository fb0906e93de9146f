"""Locks parts of payers' balances for their channels, if the operator requires it.

1. A customer sends a signed lock with a request, and the request waits. It shares its channel's
   queued lock if that is high enough. Otherwise its own lock is queued, and replaces that one.
2. The gateway's account sends the queued locks to the contract, one at a time.
3. A request continues as soon as the amount that it needs has enough confirmations.

The queue is kept only in memory. Losing a lock in a restart costs nothing, because the customer
sends it again. Transactions that were already sent are still mined.
"""

import asyncio
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.domain.errors import ChainError, ContractReverted, PaymentRefused, Unavailable
from rackstream.domain.payments.vouchers import Lock
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address
from rackstream.kit.service.transactions.sender import PAUSE_SECONDS, Call, Sender
from rackstream.sell.gateway.vouchers.accounts import Accounts
from rackstream.sell.gateway.vouchers.ledger import Channel

_log = structlog.get_logger(__name__)

LOCK_SECONDS: Final = 60.0
"""How long a request waits for its lock. After that, the customer must repeat the request."""

# Interval for checking a lock in progress.
_POLL_SECONDS: Final = 0.3


@dataclass(kw_only=True, eq=False, repr=False)
class ChannelLocks:
    """Sends the transactions that lock payers' funds for this gateway, while `run` is running."""

    client: ChainClient
    payments: InferencePayments
    accounts: Accounts
    sender: Sender
    gateway: Address

    def __post_init__(self) -> None:
        self._queue: dict[tuple[Address, Address], tuple[Channel, Lock]] = {}
        self._simulations: dict[tuple[Address, Address], asyncio.Event] = {}
        self._wake = asyncio.Event()
        self._changed = asyncio.Event()

    async def obtain(self, channel: Channel, lock: Lock, min_usd6: int) -> None:
        """Wait up to LOCK_SECONDS until a confirmed lock covers `min_usd6`. Queue `lock`, unless
        the queued one will.

        Raises:
            PaymentRefused: The contract rejects it.
            Unavailable, ChainError: The node cannot be reached or fails.
        """
        if channel.is_lock_confirmed(min_usd6, lock.until):
            return
        await self._simulate_first(channel, lock)
        if self._queued_usd6((lock.payer, lock.key)) < min_usd6:
            self.queue(channel, lock)
        try:
            async with asyncio.timeout(LOCK_SECONDS):
                while self.is_queued(channel) and not channel.is_lock_confirmed(
                    min_usd6, lock.until
                ):
                    await self._changed.wait()
        except TimeoutError:
            _log.warning("lock is not confirmed in time", payer=lock.payer, key=lock.key)

    async def _simulate_first(self, channel: Channel, lock: Lock) -> None:
        """Simulate a lock, unless its channel has one queued. So a burst asks the node once."""
        channel_id = lock.payer, lock.key
        while running := self._simulations.get(channel_id):
            await running.wait()
        if self.is_queued(channel) or channel.is_locked(lock.cover_usd6, lock.until):
            return
        self._simulations[channel_id] = asyncio.Event()
        try:
            await self._require_lockable(lock)
        finally:
            self._simulations.pop(channel_id).set()

    def queue(self, channel: Channel, lock: Lock) -> None:
        """Have a lock sent, without waiting for it."""
        self._queue[lock.payer, lock.key] = channel, lock
        self._wake.set()

    def is_queued(self, channel: Channel) -> bool:
        return (channel.payer.address, channel.key) in self._queue

    def queued_payers(self) -> set[Address]:
        return {payer for payer, _ in self._queue}

    def _queued_usd6(self, channel_id: tuple[Address, Address]) -> int:
        if channel_id not in self._queue:
            return 0
        _, lock = self._queue[channel_id]
        return lock.cover_usd6

    async def _require_lockable(self, lock: Lock) -> None:
        try:
            await self.client.call(
                self.payments.address, self.payments.encode_lock(lock), sender=self.gateway
            )
        except ContractReverted as refusal:
            raise PaymentRefused(
                "lock_refused",
                f"the contract rejects the lock on the payer's funds: {refusal.message}",
            ) from None

    async def run(self) -> None:
        while True:
            if not self._queue:
                self._wake.clear()
                await self._wake.wait()
            try:
                await self.step()
            except Unavailable as error:
                _log.warning("locking is delayed", reason=error.message)
                await asyncio.sleep(PAUSE_SECONDS)
            except ChainError as error:
                _log.error("locking failed", reason=error.message)
                await asyncio.sleep(PAUSE_SECONDS)
            else:
                await asyncio.sleep(self.client.pace(_POLL_SECONDS, 1))

    async def step(self) -> None:
        """Send each queued lock, or remove it from the queue once it is confirmed."""
        await self.sender.record_outcomes()
        for channel, lock in list(self._queue.values()):
            await self.accounts.refresh(lock.payer)
            if channel.is_lock_confirmed(lock.cover_usd6, lock.until):
                self._finish(lock)
            elif not channel.is_locked(lock.cover_usd6, lock.until):
                await self._send(lock)
            # An earlier, lower lock may be confirmed by now.
            self._changed.set()
            self._changed = asyncio.Event()

    async def _send(self, lock: Lock) -> None:
        """Send a lock, unless it was mined before or the contract now rejects it."""
        data = self.payments.encode_lock(lock)
        purpose = f"lock/{keccak256(data).hex()}"
        for transaction in await self.sender.store.of(purpose):
            mined = await self.client.receipt(transaction.hash)
            if mined is not None and mined.succeeded:
                newest = (await self.client.block()).number
                if newest - mined.block_number > await self.accounts.depth():
                    # The lock was made, and has since been collected or has expired.
                    self._finish(lock)
                # Otherwise the channel was read from a node that does not have the block yet.
                return
        try:
            await self._require_lockable(lock)
        except PaymentRefused as refusal:
            _log.warning("lock rejected", payer=lock.payer, reason=refusal.message)
            self._finish(lock)
            return
        await self.sender.advance(Call(purpose, self.payments.address, data))

    def _finish(self, lock: Lock) -> None:
        """Remove a lock from the queue, unless a higher one has replaced it."""
        channel_id = lock.payer, lock.key
        _, queued = self._queue[channel_id]
        if queued == lock:
            del self._queue[channel_id]
