"""Collects charges on chain, in batches of vouchers.

1. Only one batch is in progress at a time. It has the vouchers and receipts of the payment channels
   that owe the most and can pay. Each voucher's amount is split by cluster and model. No channel
   pays more than its uncollected charges. The batch is stored before it is sent.
2. The batch is sent until it is mined and has enough confirmations. The collected amounts are read
   from its event and recorded once. If a voucher pays less than was due, the rest stays due for a
   later batch.
3. If the contract rejects the whole batch, and none of its transactions can be mined any more, the
   batch is given up. Its receipts go into the next batch, which is half as large.
4. At a fixed interval, a batch is formed if its charges are large compared with the gas cost.
   Charges that are old, or may soon be uncollectable, only have to cover the gas. A batch is formed
   at once when a payer owes half of its credit limit.

After a crash, the process resends the stored batch. That cannot collect anything twice: vouchers
are running totals, and the batch states how much of each voucher was collected before.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate
from typing import Any, Final, Protocol

import structlog
from pydantic_core import from_json, to_json

from rackstream.base.clock import Clock
from rackstream.base.concurrency import map_concurrently
from rackstream.base.store.transactions import TransactionState
from rackstream.base.store.voucher_collections import Collection, CollectionStore, Due, Leaf, Place
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.errors import ChainError, ContractReverted, Unavailable
from rackstream.domain.payments.vouchers import MAX_PARTS, Split, Voucher, pack_voucher
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import address_bytes, parse_digest, to_hex
from rackstream.domain.signing.merkle import merkle_root
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.kit.service.transactions.sender import PAUSE_SECONDS, Call, Sender
from rackstream.sell.gateway.billing.minimum_amounts import MinimumAmounts
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.vouchers.ledger import Channel

_log = structlog.get_logger(__name__)

MAX_CHANNELS: Final = 200
"""The maximum number of channels in a batch. Collecting a full batch costs about 5 million gas."""

MAX_WORKS: Final = 256

# Channels considered for a batch; some of them cannot pay.
_CANDIDATES: Final = 2_000

# Interval for checking a batch in progress and the payers' debts.
_POLL_SECONDS: Final = 0.5

# The delay before a channel that could not pay is tried again. It must be shorter than the time for
# which a session key stays valid after a request.
_RETRY_SECONDS: Final = 300.0

# The interval for finding charges that may soon be uncollectable. A stream may end only five
# minutes before its key expires.
_RISK_CHECK_SECONDS: Final = 60.0

_MAX_CONCURRENT_READS: Final = 16


@dataclass(frozen=True, slots=True)
class Bill:
    """One channel's entry in a collection. `collected_usd6` was collected earlier. `parts` splits
    the amount now due by cluster and model."""

    voucher: Voucher
    collected_usd6: int
    parts: Sequence[tuple[Work, int]]

    @property
    def due_usd6(self) -> int:
        return sum(amount for _, amount in self.parts)

    def packed(self, places: Mapping[Work, int]) -> bytes:
        """Encode the bill for `collect`. `places` maps each (cluster, model) pair to its index."""
        parts = [(places[work], amount) for work, amount in self.parts]
        if len(parts) == 1 and self.voucher.cumulative_usd6 == self.collected_usd6 + self.due_usd6:
            # If the voucher's whole amount is due, use the shorter and cheaper encoding.
            work_index, _ = parts[0]
            return pack_voucher(self.voucher, work_index)
        return pack_voucher(self.voucher, Split(self.collected_usd6, parts))

    def to_json(self) -> dict[str, Any]:
        """Serialise the bill for storage, so that it can be matched to the mined batch's event."""
        return {
            "payer": self.voucher.payer,
            "key": self.voucher.key,
            "promised": self.voucher.cumulative_usd6,
            "parts": [
                [int(work.cluster_id), to_hex(work.model_id), amount] for work, amount in self.parts
            ],
        }


class Debtors(Protocol):
    """The collector's view of payers' debts, across all processes. See `Accounts`."""

    def max_owed_usd6(self, now: int, excluding: set[tuple[Address, Address]]) -> int: ...

    async def channel(self, payer: Address, key: Address) -> Channel: ...

    def mark_public(self, payer: Address, key: Address) -> None: ...

    async def refresh_all(self, payers: set[Address]) -> None: ...


@dataclass(kw_only=True, eq=False, repr=False)
class Collector:
    """Collects the charges of one gateway. `run` is its loop.

    Every `interval_seconds`, it forms a batch if the charges are large compared with the gas cost.
    The interval counts from when the last batch was formed, not from when it was mined. Once a
    charge is older than `longest_wait_seconds`, it is enough that the batch covers its gas cost.
    """

    client: ChainClient
    payments: InferencePayments
    accounts: Debtors
    store: CollectionStore
    sender: Sender
    gateway: Address
    clock: Clock
    metrics: Metrics
    confirmations: int | None
    interval_seconds: float
    longest_wait_seconds: int
    minimum_amounts: MinimumAmounts
    credit_usd6: int

    def __post_init__(self) -> None:
        self._max_channels = MAX_CHANNELS
        self._is_batch_rejected = False
        self._has_written_off = False
        # When a batch was last due, by the event loop's clock.
        self._last_formed_at = 0.0
        # The channels whose charges may soon not be collectable, and when to look for them again,
        # by the event loop's clock.
        self._at_risk: frozenset[tuple[Address, Address]] = frozenset()
        self._risk_check_at = 0.0
        # When to try channels again that could not pay, by the event loop's clock.
        self._retry_at: dict[tuple[Address, Address], float] = {}
        self._unpayable: set[tuple[Address, Address]] = set()

    async def run(self) -> None:
        local_pause = min(_POLL_SECONDS, self.interval_seconds)
        while True:
            try:
                if await self.step():
                    await self._until_due()
                else:
                    await asyncio.sleep(self.client.pace(local_pause))
            except Unavailable as error:
                _log.warning("collecting is delayed", reason=error.message)
                await asyncio.sleep(PAUSE_SECONDS)
            except ChainError as error:
                _log.error("collecting failed", reason=error.message)
                await asyncio.sleep(PAUSE_SECONDS)

    async def _until_due(self) -> None:
        """Wait for the end of the interval, or until a collection becomes urgent."""
        clock = asyncio.get_running_loop()
        end = self._last_formed_at + self.interval_seconds
        while (left := end - clock.time()) > 0:
            await asyncio.sleep(min(left, _POLL_SECONDS))
            if self._is_credit_half_used():
                return
            if clock.time() >= self._risk_check_at:
                dues, _ = await self.store.due(_CANDIDATES)
                await self._check_risk(self._owing(dues))
                if self._at_risk:
                    return

    def _is_credit_half_used(self) -> bool:
        """Whether a solvent payer owes over half its credit limit, and the debt covers the gas."""
        owed = self.accounts.max_owed_usd6(self.clock.now(), self._delayed())
        min_usd6 = self.minimum_amounts.late_collection_usd6(1)
        return owed * 2 > self.credit_usd6 and owed >= min_usd6

    def _delayed(self) -> set[tuple[Address, Address]]:
        """Return the channels that could not pay and are not yet due for a retry."""
        now = asyncio.get_running_loop().time()
        return {channel for channel, retry_at in self._retry_at.items() if retry_at > now}

    async def step(self) -> bool:
        """Form, send or confirm a batch. Returns True if there is nothing more to do now."""
        await self.sender.record_outcomes()
        batch = await self.store.open()
        if batch is None:
            self._last_formed_at = asyncio.get_running_loop().time()
            batch = await self._form()
            if batch is None:
                # If the contract rejected the batch as a whole, try again with fewer channels.
                return not self._is_batch_rejected
        mined = await self._mined(batch)
        if mined is None:
            call = Call(_purpose(batch), self.payments.address, batch.calldata)
            await self.sender.advance(call)
            if await self._is_rejected(batch):
                await self.store.give_up(batch)
                self._max_channels = max(1, self._max_channels // 2)
                _log.error("batch given up", collection=batch.id)
            return False
        depth = await depth_of(self.client, self.confirmations)
        if mined.block_number + depth > (await self.client.block()).number:
            _log.debug("batch is not confirmed yet", collection=batch.id, block=mined.block_number)
            return False
        await self._record(batch, mined)
        is_full = len(from_json(batch.content)) >= self._max_channels
        self._max_channels = min(MAX_CHANNELS, 2 * self._max_channels)
        return not is_full

    # -- forming a batch --------------------------------------------------------------------------

    async def _form(self) -> Collection | None:
        """Form and store the next batch. Returns None if none is worth sending."""
        self._is_batch_rejected = False
        dues, leaves = await self.store.due(_CANDIDATES)
        self._export_dues(dues)
        owing = self._owing(dues)
        await self._check_risk(owing)
        # Checked first, because it needs no call to the node. Some of the channels may not pay.
        if not self._may_be_worth_collecting(owing, leaves):
            return None
        self._has_written_off = False
        payable = await self._payable(owing)
        if self._has_written_off:
            return await self._form()
        if not payable:
            return None
        total = sum(bill.due_usd6 for bill in payable.values())
        if total < self._min_total_usd6(len(payable), self._is_urgent(payable, leaves)):
            return None
        return await self._store_batch(payable, leaves, total)

    def _export_dues(self, dues: Sequence[Due]) -> None:
        """Update the metrics of uncollected and unpayable charges."""
        self._unpayable &= {(due.payer, due.key) for due in dues}
        unpayable = (due for due in dues if (due.payer, due.key) in self._unpayable)
        self.metrics.unpayable.set(_due_usd6(unpayable))
        self.metrics.uncollected.set(_due_usd6(dues))

    def _may_be_worth_collecting(
        self, owing: Mapping[tuple[Address, Address], Sequence[Due]], leaves: Sequence[Leaf]
    ) -> bool:
        """Whether a batch of the largest debts would be worth its gas, if all were paid."""
        amounts = sorted((_due_usd6(dues) for dues in owing.values()), reverse=True)
        is_urgent = self._is_urgent(owing, leaves)
        for vouchers, total in enumerate(accumulate(amounts), 1):
            if total >= self._min_total_usd6(vouchers, is_urgent):
                return True
        return False

    async def _store_batch(
        self,
        payable: Mapping[tuple[Address, Address], Bill],
        leaves: Sequence[Leaf],
        total_usd6: int,
    ) -> Collection | None:
        """Encode the bills as a batch, and store it if it passes a simulation."""
        works = sorted({work for bill in payable.values() for work, _ in bill.parts})
        places = {work: place for place, work in enumerate(works)}
        vouchers = bytearray()
        lines = []
        for bill in payable.values():
            vouchers += bill.packed(places)
            lines.append(bill.to_json())
        receipts = [leaf for leaf in leaves if (leaf.payer, leaf.key) in payable]
        root = await self._root([leaf.hash for leaf in receipts])
        if root is None:
            return None
        calldata = self.payments.encode_collect(bytes(vouchers), works, root)
        try:
            await self.client.call(self.payments.address, calldata, sender=self.gateway)
        except ContractReverted as refusal:
            _log.error(
                "the contract rejects the batch", reason=refusal.message, channels=len(payable)
            )
            if len(payable) == 1:
                # Only this channel is rejected, so the others do not wait for it.
                self._retry_later(next(iter(payable)))
            else:
                self._max_channels = max(1, len(payable) // 2)
            self._is_batch_rejected = len(payable) > 1
            return None
        for payer, key in payable:
            # The vouchers become public with the transaction.
            self.accounts.mark_public(payer, key)
        batch = await self.store.form(
            root=root,
            calldata=calldata,
            content=to_json(lines),
            receipt_ids=[leaf.id for leaf in receipts],
            formed_at_ms=self.clock.now_ms(),
        )
        _log.info(
            "batch formed",
            collection=batch.id,
            vouchers=len(lines),
            receipts=len(receipts),
            usd6=total_usd6,
        )
        return batch

    def _owing(self, dues: Iterable[Due]) -> dict[tuple[Address, Address], list[Due]]:
        """Group the dues by channel. Skip channels that owe too little or recently failed to
        pay."""
        delayed = self._delayed()
        owing: dict[tuple[Address, Address], list[Due]] = {}
        for due in dues:
            if (due.payer, due.key) not in delayed:
                owing.setdefault((due.payer, due.key), []).append(due)
        min_usd6 = self.minimum_amounts.voucher_usd6
        return {
            channel: charges for channel, charges in owing.items() if _due_usd6(charges) >= min_usd6
        }

    def _min_total_usd6(self, vouchers: int, is_urgent: bool) -> int:
        """Return the smallest total that is worth collecting with this many vouchers."""
        if is_urgent:
            return self.minimum_amounts.late_collection_usd6(vouchers)
        return self.minimum_amounts.collection_usd6(vouchers)

    def _is_urgent(
        self, channels: Mapping[tuple[Address, Address], object], leaves: Sequence[Leaf]
    ) -> bool:
        """Whether to collect from these channels now, even if their charges just cover the gas."""
        if self._is_credit_half_used():
            # Otherwise the payer's further requests would be rejected.
            return True
        now = self.clock.now()
        oldest = min(
            (leaf.served_at for leaf in leaves if (leaf.payer, leaf.key) in channels), default=now
        )
        is_late = now - oldest >= self.longest_wait_seconds
        return is_late or not self._at_risk.isdisjoint(channels)

    async def _check_risk(self, owing: Mapping[tuple[Address, Address], object]) -> None:
        """Update the set of channels whose charges may soon become uncollectable.

        The check runs only at intervals, because uncached channels cost calls to the node.
        """
        loop = asyncio.get_running_loop()
        now = self.clock.now()
        if loop.time() < self._risk_check_at:
            return

        at_risk = set(self._at_risk.intersection(owing))

        async def check(channel: tuple[Address, Address]) -> None:
            state = await self.accounts.channel(*channel)
            if state.is_at_risk(now):
                at_risk.add(channel)
            else:
                at_risk.discard(channel)

        try:
            await map_concurrently(check, owing, _MAX_CONCURRENT_READS)
        except Unavailable as error:
            # A rate-limited node may never allow a complete check. Collecting needs fewer requests.
            _log.warning("not all channels checked for risk", reason=error.message)
        self._at_risk = frozenset(at_risk)
        self._risk_check_at = loop.time() + _RISK_CHECK_SECONDS

    async def _payable(
        self, owing: Mapping[tuple[Address, Address], Sequence[Due]]
    ) -> dict[tuple[Address, Address], Bill]:
        """Build the bills for the next batch. Channels that cannot pay are retried later."""
        candidates = without_collisions(owing)
        found: dict[tuple[Address, Address], Bill] = {}
        works: set[Work] = set()
        for start in range(0, len(candidates), _MAX_CONCURRENT_READS):
            group = candidates[start : start + _MAX_CONCURRENT_READS]
            bills = await asyncio.gather(
                *(self._bill(*channel, owing[channel]) for channel in group)
            )
            for channel, bill in zip(group, bills, strict=True):
                if bill is None:
                    continue
                billed_works = {work for work, _ in bill.parts}
                if not billed_works or bill.due_usd6 < self.minimum_amounts.voucher_usd6:
                    payer, key = channel
                    due = _due_usd6(owing[channel])
                    _log.warning("channel cannot pay", payer=payer, key=key, due_usd6=due)
                    self._retry_later(channel)
                    if not billed_works:
                        self._unpayable.add(channel)
                elif len(works | billed_works) <= MAX_WORKS:
                    self._unpayable.discard(channel)
                    works |= billed_works
                    found[channel] = bill
                if len(found) == self._max_channels:
                    return found
        return found

    async def _bill(self, payer: Address, key: Address, dues: Sequence[Due]) -> Bill | None:
        """Build a channel's bill: its uncollected charges, capped by its voucher and its funds.

        If the database has lost the record of a batch, it lists charges that are already collected
        on chain. In that case, remove those charges from the amount due, and return None.
        """
        collectable = await self.payments.collectable_usd6(payer, key, self.gateway)
        collected = (await self.payments.channel(payer, key, self.gateway)).collected_usd6
        # Each due carries the totals and the voucher of its channel.
        first = dues[0]
        uncollected = max(first.spent_usd6 - collected, 0)
        excess = _due_usd6(dues) - uncollected
        if excess > 0:
            _log.warning("charges were collected by a lost batch", payer=payer, usd6=excess)
            await self.store.write_off(dues, excess, self.clock.now_ms())
            self._has_written_off = True
            return None
        authorised = min(first.spent_usd6, first.promised_usd6) - collected
        limit_usd6 = min(collectable, max(0, authorised))
        voucher = Voucher(
            payer=payer,
            key=key,
            gateway=self.gateway,
            cumulative_usd6=first.promised_usd6,
            signature=first.signature,
        )
        return Bill(voucher, collected, allocate(dues, limit_usd6))

    def _retry_later(self, channel: tuple[Address, Address]) -> None:
        now = asyncio.get_running_loop().time()
        for known, at in list(self._retry_at.items()):
            if at <= now:
                del self._retry_at[known]
        self._retry_at[channel] = now + _RETRY_SECONDS

    async def _root(self, leaves: Sequence[Digest]) -> Digest | None:
        """The Merkle root of the batch's receipts. A batch has no receipts if it only collects what
        earlier batches left unpaid; it then reuses the last batch's root."""
        if leaves:
            return merkle_root(leaves)
        last = await self.store.last()
        return None if last is None else last.root

    # -- recording its result ----------------------------------------------------------------------

    async def _mined(self, batch: Collection) -> TransactionReceipt | None:
        for transaction in await self.sender.store.of(_purpose(batch)):
            is_expected = transaction.state is TransactionState.MINED
            mined = await self.client.receipt(transaction.hash, is_expected=is_expected)
            if mined is not None and mined.succeeded:
                return mined
        return None

    async def _record(self, batch: Collection, mined: TransactionReceipt) -> None:
        """Store the amounts that a confirmed batch has collected, and refresh its payers."""
        tx_hash = Digest(mined.tx_hash)
        collected_usd6: dict[Place, int] = {}
        lines = from_json(batch.content)
        for event in self.payments.decode_logs(mined.logs):
            if event.name == "VouchersCollected" and event.fields["gateway"] == self.gateway:
                for place, amount in collected_amounts(event.fields["entries"], lines).items():
                    collected_usd6[place] = collected_usd6.get(place, 0) + amount
        await self.store.settle(batch, collected_usd6, tx_hash, mined.block_number)
        due = sum(amount for line in lines for *_, amount in line["parts"])
        total = sum(collected_usd6.values())
        self.metrics.collected.inc(total)
        self.metrics.short.inc(due - total)
        log = _log.info if total == due else _log.warning
        log(
            "collected",
            collection=batch.id,
            usd6=total,
            short_usd6=due - total,
            transaction=to_hex(tx_hash),
            root=to_hex(batch.root),
        )
        await self.accounts.refresh_all({line["payer"] for line in lines})

    async def _is_rejected(self, batch: Collection) -> bool:
        """Whether the contract rejects the batch, and none of its transactions can be mined any
        more.
        """
        for transaction in await self.sender.store.of(_purpose(batch)):
            if transaction.state in (TransactionState.PENDING, TransactionState.MINED):
                return False
        try:
            await self.client.call(self.payments.address, batch.calldata, sender=self.gateway)
        except ContractReverted as refusal:
            _log.warning("batch rejected", collection=batch.id, reason=refusal.message)
            return True
        return False


def collected_amounts(
    entries: Sequence[int], lines: Sequence[Mapping[str, Any]]
) -> dict[Place, int]:
    """Decode a VouchersCollected event into what each channel paid to each cluster and model.

    `lines` are the batch's stored bills. A bill that paid nothing has no entry in the event, so
    positions do not match. An entry is instead matched to its bill by the payer and the session
    key's last 40 bits. `without_collisions` ensures that no two bills agree in both. The entry's
    amount is then divided among the bill's parts, in order.
    """
    by_id = {_event_id(line["payer"], line["key"]): line for line in lines}
    collected_usd6: dict[Place, int] = {}
    for entry in entries:
        # An entry's lowest 56 bits are its amount.
        event_id, left = divmod(entry, 2**56)
        line = by_id[event_id]
        for cluster_id, model_id, amount in line["parts"]:
            part = min(amount, left)
            if part:
                work = Work(ClusterId(cluster_id), parse_digest(model_id, "model"))
                collected_usd6[line["payer"], line["key"], work] = part
            left -= part
    return collected_usd6


def without_collisions(
    channels: Iterable[tuple[Address, Address]],
) -> list[tuple[Address, Address]]:
    """Keep one channel of each group that VouchersCollected cannot tell apart.

    The event holds only 40 bits of each key, so a payer can create such collisions on purpose. The
    dropped channels wait for a later batch.
    """
    first: dict[int, tuple[Address, Address]] = {}
    for payer, key in channels:
        first.setdefault(_event_id(payer, key), (payer, key))
    return list(first.values())


def _event_id(payer: Address, key: Address) -> int:
    """Return a channel's id in VouchersCollected: the payer, then the key's last 40 bits."""
    key_suffix = address_bytes(key)[-5:]
    return int.from_bytes(address_bytes(payer) + key_suffix)


def allocate(dues: Sequence[Due], limit_usd6: int) -> list[tuple[Work, int]]:
    """Allocate up to `limit_usd6` to the first MAX_PARTS dues, in order. Returns their amounts."""
    parts: list[tuple[Work, int]] = []
    for due in dues[:MAX_PARTS]:
        amount = min(due.due_usd6, limit_usd6)
        if amount > 0:
            parts.append((due.work, amount))
        limit_usd6 -= amount
    return parts


def _due_usd6(dues: Iterable[Due]) -> int:
    return sum(due.due_usd6 for due in dues)


def _purpose(batch: Collection) -> str:
    return f"collect/{batch.id}"
