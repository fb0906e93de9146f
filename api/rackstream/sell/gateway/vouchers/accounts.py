"""Caches payers and their channels: loads them on first use, and refreshes them with every block.

A payer is put into the cache before its state is read, so that events during the read are not
missed. Each payer has a mutex, so that older state never overwrites newer state. An address with
neither a session key nor money is not cached.

A payer's channels are read before its balance. A collection between the two reads is then
subtracted twice. That is safe, whereas the opposite order would overstate the payer's money.
"""

import asyncio
import time
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Final
from weakref import WeakValueDictionary

import structlog

from rackstream.base.store.journal import JournalStore
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.contracts import DecodedEvent, InferencePayments
from rackstream.chain.views import Block, Log
from rackstream.domain.errors import Busy, ChainError, ChainStuck, ChainUnavailable, Unavailable
from rackstream.domain.types import Address
from rackstream.sell.gateway.vouchers.ledger import Channel, LockState, Payer

_log = structlog.get_logger(__name__)

MAX_CHAIN_AGE_SECONDS: Final = 120.0
"""The longest time for which the gateway accepts vouchers without a successful read of the chain.
After that, or while the node is stuck, the cached balances may be out of date."""

# After a longer gap, all payers are refreshed instead of searching the events.
_MAX_EVENT_BLOCKS: Final = 1_000

RECHECK_SECONDS: Final = 600.0
"""Each active payer is read again this often, in case the node has omitted one of its events."""

IDLE_SECONDS: Final = 3_600.0
"""A payer without a request for this long is evicted. One with a debt or a lock stays, because the
debt limits its other keys, but it is rechecked only when it returns."""

# Concurrent reads, limited so that neither a new block nor requests of unknown payers flood the
# node.
_MAX_CONCURRENT_READS: Final = 16
_MAX_CONCURRENT_NEW_PAYERS: Final = 8
_MAX_WAITING_NEW_PAYERS: Final = 256


@dataclass(kw_only=True, eq=False, repr=False)
class Accounts:
    """Caches payers' balances and channels. `run` keeps them in sync with the chain.

    `credit_usd6` caps each payer's unsecured debt. To owe more than `lock_above_usd6`, a channel
    needs funds locked on chain. Such a lock is trusted after `confirmations` blocks. `owns(payer)`
    says whether this process serves the payer.
    """

    client: ChainClient
    payments: InferencePayments
    store: JournalStore
    gateway: Address
    confirmations: int | None
    credit_usd6: int
    lock_above_usd6: int
    owns: Callable[[Address], bool] = lambda _: True

    def __post_init__(self) -> None:
        self._payers: dict[Address, Payer] = {}
        self._channels: dict[tuple[Address, Address], Channel] = {}
        self._locks: WeakValueDictionary[Address, asyncio.Lock] = WeakValueDictionary()
        self._opening: dict[tuple[Address, Address], asyncio.Task[Channel]] = {}
        self._reads = asyncio.Semaphore(_MAX_CONCURRENT_READS)
        # Limited separately, so that unknown payers do not delay known ones.
        self._new_payer_reads = asyncio.Semaphore(_MAX_CONCURRENT_NEW_PAYERS)
        self._new_payers_waiting = 0
        # The anchor is a recent block that was read. The search for events starts just before it.
        self._anchor: Block | None = None
        self._last_hash = b""
        self._unchecked: list[Address] = []
        self._rechecked_at = time.monotonic()
        self._events: dict[Log, DecodedEvent] = {}
        self._last_read_at: float | None = None

    async def channel(self, payer: Address, key: Address) -> Channel:
        """Return a session key's channel, loading it on first use. Raises Unavailable or
        ChainError."""
        self.require_recent_chain()
        if cached := self._payers.get(payer):
            if _is_idle(cached):
                await self.refresh(payer)
            cached.used_at = time.monotonic()
        known = self._channels.get((payer, key))
        if known is not None:
            return known
        if not self.owns(payer):
            raise Busy(
                "the request reached a gateway process that does not handle this payer; try again"
            )
        # A burst shares one read. A mutex would let only one request go in each pass of the loop.
        opening = self._opening.get((payer, key))
        if opening is None:
            opening = self._opening[payer, key] = asyncio.create_task(self._open_once(payer, key))
        return await asyncio.shield(opening)

    async def _open_once(self, payer: Address, key: Address) -> Channel:
        try:
            async with self._lock_for(payer):
                return self._channels.get((payer, key)) or await self._open(payer, key)
        finally:
            del self._opening[payer, key]

    async def read(self, payer: Address, key: Address) -> Channel:
        """Read a channel without caching its payer, for a status request."""
        known = self._channels.get((payer, key))
        if known is not None:
            return known
        channel = Channel(self._new_payer(payer), key)
        await self._fill(channel)
        if (known := self._channels.get((payer, key))) is not None:
            # A request has cached it meanwhile. Its charges must not count twice.
            return known
        # Its own charges, and those of the payer's cached channels, reduce the balance.
        cached = self._payers.get(payer)
        channel.payer.channels = [channel]
        if cached is not None:
            channel.payer.channels += cached.channels
        return channel

    def is_cached(self, payer: Address, key: Address) -> bool:
        return (payer, key) in self._channels

    def require_recent_chain(self) -> None:
        """Raise ChainUnavailable if the last read of the chain is over MAX_CHAIN_AGE_SECONDS
        old."""
        now = asyncio.get_running_loop().time()
        if self._last_read_at is None or now - self._last_read_at > MAX_CHAIN_AGE_SECONDS:
            raise ChainUnavailable(
                self.client.node.url,
                f"the gateway has not been able to read payers' balances in the last"
                f" {MAX_CHAIN_AGE_SECONDS:g} seconds; try again later",
            )

    async def depth(self) -> int:
        """Return the number of confirmations after which a lock on a payer's funds is trusted."""
        return await depth_of(self.client, self.confirmations)

    async def _open(self, payer: Address, key: Address) -> Channel:
        """Read a channel, and cache it if it owes money or may be able to pay."""
        owner = self._payers.get(payer)
        is_new = owner is None
        if owner is None:
            # Registered before it is read, so that no event is missed.
            owner = self._payers[payer] = self._new_payer(payer)
        channel = Channel(owner, key)
        kept: list[Channel] = []
        try:
            await self._fill(channel)
            indebted = await self._read_indebted(owner, but=key) if is_new else []
            has_money = owner.balance_usd6 + channel.locked_usd6 > 0
            is_empty_account = channel.is_account and not has_money
            can_pay = channel.limit_usd6 > 0 and not is_empty_account
            if can_pay and channel.spent_usd6 < channel.collected_usd6:
                # The database was created after the channel, for example because the old one
                # was lost. The collected amount must have been spent.
                await self.store.record_collected(payer, key, channel.collected_usd6)
                channel.spent_usd6 = channel.collected_usd6
            owes = channel.spent_usd6 > channel.collected_usd6
            kept = [*indebted, channel] if can_pay or owes else indebted
        finally:
            for known in kept:
                known.forget_used()
                owner.channels.append(known)
                self._channels[payer, known.key] = known
            if is_new and not owner.channels:
                self._payers.pop(payer, None)
        return channel

    async def _read_indebted(self, payer: Payer, *, but: Address) -> list[Channel]:
        """Read the payer's other channels that owe money. A revoked key never returns by itself,
        so without this a restart would renew the payer's credit."""
        keys = await self.store.indebted_keys(payer.address)
        channels = [Channel(payer, key) for key in keys if key != but]
        for channel in channels:
            await self._fill(channel)
        return [channel for channel in channels if channel.spent_usd6 > channel.collected_usd6]

    def _new_payer(self, payer: Address) -> Payer:
        return Payer(
            payer,
            credit_usd6=self.credit_usd6,
            lock_above_usd6=self.lock_above_usd6,
            used_at=time.monotonic(),
            gateway=self.gateway,
        )

    async def _read(self, channel: Channel) -> None:
        """Read a channel from the chain, and find out how much of its lock is confirmed."""
        payer = channel.payer.address
        state = await self.payments.channel(payer, channel.key, self.gateway)
        confirmed = None
        if state.locked_usd6:
            depth = await self.depth()
            if depth:
                newest = (await self.client.block()).number
                confirmed = await self.payments.channel(
                    payer, channel.key, self.gateway, block=max(newest - depth, 0)
                )
        channel.update(state, confirmed)

    async def _fill(self, channel: Channel) -> None:
        """Read a channel and its payer from the database and the chain."""
        payer = channel.payer.address
        key = channel.key
        if self._new_payers_waiting >= _MAX_WAITING_NEW_PAYERS:
            raise Busy(
                "the gateway is busy looking up the balances of other new payers; try again later"
            )
        self._new_payers_waiting += 1
        try:
            async with self._new_payer_reads:
                await self._read(channel)
                channel.payer.update(await self.payments.account(payer))
        finally:
            self._new_payers_waiting -= 1
        stored = await self.store.channel(payer, key)
        if stored is not None:
            channel.promised_usd6 = stored.promised_usd6
            channel.signature = stored.signature
            channel.spent_usd6 = stored.spent_usd6

    async def reload(self) -> None:
        """Reload the channels' spent and promised amounts from the database. A promised amount is
        never lowered, because its voucher has already been verified. Raises StoreUnavailable."""
        cached = dict(self._channels)
        stored = await self.store.channels(list(cached))
        # Channels that were added during the query were read after it.
        for channel_id, channel in cached.items():
            row = stored.get(channel_id)
            if row is None:
                channel.spent_usd6 = channel.collected_usd6
                continue
            channel.spent_usd6 = row.spent_usd6
            if row.promised_usd6 > channel.promised_usd6:
                channel.promised_usd6 = row.promised_usd6
                channel.signature = row.signature

    async def refresh(self, payer: Address) -> None:
        """Read a payer and its channels from the chain again. Raises Unavailable or ChainError."""
        known = self._payers.get(payer)
        if known is None:
            return
        async with self._lock_for(payer):
            channels = list(known.channels)
            async with self._reads:
                for channel in channels:
                    await self._read(channel)
                known.update(await self.payments.account(payer))

    async def refresh_all(self, payers: Collection[Address]) -> None:
        """Refresh several payers concurrently. Raises Unavailable or ChainError."""
        await asyncio.gather(*(self.refresh(payer) for payer in payers))

    async def run(self, poll_seconds: float) -> None:
        while True:
            with suppress(Unavailable):
                try:
                    await self.follow()
                except ChainError as error:
                    _log.error("payers' accounts cannot be read", reason=error.message)
                    # The cause is unknown, so continue from the newest block and refresh everybody.
                    self._anchor = None
            await asyncio.sleep(poll_seconds)

    async def follow(self) -> None:
        """Refresh the payers affected by new blocks. Raises Unavailable or ChainError."""
        try:
            block = await self.client.block()
        except ChainStuck:
            self._last_read_at = None
            raise
        if self._anchor is None or self._last_hash != block.hash:
            await self._follow_until(block)
        self._last_read_at = asyncio.get_running_loop().time()
        await self._recheck()

    async def _recheck(self) -> None:
        """Refresh a few of the payers whose turn it is, so that new blocks need not wait."""
        if not self._unchecked and time.monotonic() - self._rechecked_at >= RECHECK_SECONDS:
            self._evict(lambda payer: _is_idle(payer) and payer.is_settled)
            self._unchecked = [
                payer.address for payer in self._payers.values() if not _is_idle(payer)
            ]
            self._rechecked_at = time.monotonic()
        await self.refresh_all(self._unchecked[-_MAX_CONCURRENT_READS:])
        del self._unchecked[-_MAX_CONCURRENT_READS:]

    async def _follow_until(self, block: Block) -> None:
        """Refresh each payer for whom an event has appeared or vanished in the blocks up to
        `block`. Recent blocks are read again each time, because a lagging node may omit events."""
        anchor = self._anchor
        lag = await self.client.lag_blocks()
        events = {}
        if anchor is None or not -lag < block.number - anchor.number <= _MAX_EVENT_BLOCKS:
            # No block near this one was read, so the events cannot tell who is affected.
            await self.refresh_all(set(self._payers))
            anchor = block
        else:
            first = max(anchor.number + 1 - lag, 0)
            names = list(self.payments.abi.events)
            found = await self.payments.events(names, from_block=first, to_block=block.number)
            events = {event.log: event for event in found}
            changed = self._changed_events(events, first)
            moves_anchor = block.number >= anchor.number + lag
            if moves_anchor and await self._is_reorganised(anchor):
                await self.refresh_all(set(self._payers))
            else:
                await self.refresh_all(self.payments.payers_in(changed))
            if moves_anchor:
                anchor = block
        self._anchor = anchor
        self._last_hash = block.hash
        self._events = events

    def _changed_events(
        self, events: dict[Log, DecodedEvent], from_block: int
    ) -> list[DecodedEvent]:
        """Return the events that have appeared or vanished since the previous read."""
        known = self._events | events
        changed = events.keys() ^ self._events.keys()
        return [known[log] for log in changed if log.block_number >= from_block]

    async def _is_reorganised(self, block: Block) -> bool:
        """Whether another block has replaced this one."""
        current = await self.client.block(block.number)
        return current.hash != block.hash

    def mark_public(self, payer: Address, key: Address) -> None:
        """Treat a channel's vouchers as used, because a collection is about to show them on
        chain."""
        channel = self._channels.get((payer, key))
        if channel is not None:
            channel.forget_used()

    def forget_others(self) -> None:
        """Evict the cached payers that now belong to other processes."""
        self._evict(lambda payer: not self.owns(payer.address))

    def _evict(self, is_unwanted: Callable[[Payer], bool]) -> None:
        self._payers = {
            address: payer for address, payer in self._payers.items() if not is_unwanted(payer)
        }
        self._channels = {
            (payer, key): channel
            for (payer, key), channel in self._channels.items()
            if payer in self._payers
        }

    def large_debts(self, now: int) -> dict[Address, dict[Address, int]]:
        """Return the debts, by payer and key, of payers who have used over half their credit
        limit."""
        debts = {}
        for payer in self._payers.values():
            owed = {channel.key: channel.owed_usd6(now) for channel in payer.channels}
            if 2 * sum(owed.values()) > self.credit_usd6:
                debts[payer.address] = owed
        return debts

    def lock_totals(self, now: int) -> tuple[int, Mapping[str, int]]:
        """Return the number of cached channels that have locked funds, and the total amount in each
        lock state, in 10⁻⁶ dollars."""
        locked = [channel for channel in self._channels.values() if channel.locked_usd6]
        totals: dict[str, int] = dict.fromkeys(LockState, 0)
        for channel in locked:
            for state, amount_usd6 in channel.locked_by_state(now).items():
                totals[state] += amount_usd6
        return len(locked), totals

    def max_owed_usd6(self, now: int, excluding: Collection[tuple[Address, Address]]) -> int:
        """Return the largest unsecured debt of any payer, ignoring the channels in `excluding`."""
        debts = []
        for payer in self._payers.values():
            owed_usd6 = 0
            for channel in payer.channels:
                if (payer.address, channel.key) not in excluding:
                    owed_usd6 += channel.owed_usd6(now)
            debts.append(owed_usd6)
        return max(debts, default=0)

    def _lock_for(self, payer: Address) -> asyncio.Lock:
        lock = self._locks.get(payer)
        if lock is None:
            lock = self._locks[payer] = asyncio.Lock()
        return lock


def _is_idle(payer: Payer) -> bool:
    return time.monotonic() - payer.used_at >= IDLE_SECONDS
