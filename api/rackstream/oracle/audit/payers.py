"""Finds the exact payers of a cluster's inference income. The source depends on the payment.

1. Vouchers: the calldata of `collect` names each payer and the clusters.
2. x402 settlements: the settler contract's events list the payments. Amounts that were credited
   back to a payer are subtracted. If a batch was settled before its usage was known, its payments
   are listed in the settling transaction, which is earlier than the income.
3. Money swept from the cluster's receiving address: the payers are the senders of the transfers to
   that address since the previous sweep. Transfers that the settler made are left out.

If another contract made the call, its calldata is hidden, and only events can name the payers.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence

from rackstream.chain.contracts import DecodedEvent, InferencePayments, X402Settler
from rackstream.chain.event_reader import EventReader, LogPosition
from rackstream.chain.platform import Platform
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.errors import Incoherent, InvalidInput, UndecodableAnswer
from rackstream.domain.payments.x402_batches import ExactBatch
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.domain.types import Address, ClusterId


class PayersReader(EventReader):
    """Finds out who paid each part of a cluster's inference income. Use one instance per query."""

    def __init__(
        self, platform: Platform, payments: InferencePayments, cluster_id: ClusterId
    ) -> None:
        super().__init__(platform.client)
        self._cluster_id = cluster_id
        self._payments = payments
        self._settler = platform.get(X402Settler)
        self._stablecoin = platform.stablecoin
        self._start = platform.block_of("X402Settler")
        self._sweeps: AsyncIterator[DecodedEvent] | None = None
        self._oldest_sweep: dict[Address, LogPosition] = {}
        self._sweep_before: dict[LogPosition, LogPosition] = {}
        self._looking = asyncio.Lock()

    async def of(self, allocated: DecodedEvent, newest: int) -> Mapping[Address, int]:
        """Split an IncomeAllocated event's amount by payer. Returns an empty mapping if the payers
        cannot be determined.

        Args:
            newest: The last block to search. It must be the same in all calls on this instance.

        Raises Unavailable or ChainError.
        """
        if (known := self._client.recall("payers", allocated.log)) is not None:
            return dict(known)
        paid = await self._find(allocated, newest)
        # If a part has no payer, the node may have left something out.
        if sum(paid.values()) == allocated.fields["amountUsd6"]:
            self._client.remember("payers", allocated.log, paid)
        return paid

    async def _find(self, allocated: DecodedEvent, newest: int) -> Mapping[Address, int]:
        tx_receipt = await self._client.receipt_of(allocated.log)
        events = self._payments.decode_logs(tx_receipt.logs)
        before = [event for event in events if event.position < allocated.position]
        try:
            if allocated.fields["gateway"] == self._settler.address:
                paid = await self._settled(allocated, tx_receipt, before, newest)
            else:
                paid = await self._collected(allocated, before)
        except InvalidInput, UndecodableAnswer:
            # Anyone can send calldata that looks like a collection.
            return {}
        # If the stablecoin charges transfer fees, the amounts cannot be assigned to payers.
        return paid if sum(paid.values()) <= allocated.fields["amountUsd6"] else {}

    async def _collected(
        self, allocated: DecodedEvent, before: Sequence[DecodedEvent]
    ) -> Mapping[Address, int]:
        gateway = allocated.fields["gateway"]
        root = allocated.fields["receiptsRoot"]
        collections = [
            event
            for event in before
            if event.name == "VouchersCollected"
            and (event.fields["gateway"], event.fields["receiptsRoot"]) == (gateway, root)
        ]
        if not collections:
            # The account called `pay` with its own dollars.
            return {gateway: allocated.fields["amountUsd6"]}
        paid: Counter[Address] = Counter()
        for part in await self._payments.collected_parts(collections[-1], before) or ():
            if part.work.cluster_id == self._cluster_id:
                paid[part.payer] += part.collected_usd6
        return paid

    async def _settled(
        self,
        allocated: DecodedEvent,
        tx_receipt: TransactionReceipt,
        before: Sequence[DecodedEvent],
        newest: int,
    ) -> Mapping[Address, int]:
        """Return each payer's x402 payments, less the part that was credited back. The settler's
        last event before `allocated` identifies the payments."""
        settler_events = [
            event
            for event in self._settler.decode_logs(tx_receipt.logs)
            if event.name in ("Settled", "Allocated", "PassedOn", "Swept")
            and event.position < allocated.position
        ]
        last = settler_events[-1]
        if last.name == "Swept":
            return await self._swept(last, newest)
        if last.name == "Settled":
            batch = ExactBatch.of(last.fields["entries"])
        else:
            batch = await self._settled_ahead(last)
        credits = [log for log in before if log.name == "Credited" and log.position > last.position]
        return batch.income_by_payer(credits[0].fields["entries"] if credits else [])

    async def _settled_ahead(self, closed: DecodedEvent) -> ExactBatch:
        """Find the x402 batch that the event `closed` completes. The batch was settled earlier,
        before its usage was known."""
        batch_id = closed.fields["batchId"]
        async for ahead in self._events_newest_first(
            self._settler,
            ("SettledAhead",),
            self._start,
            closed.log.block_number,
            None,
            word(self._cluster_id),
            batch_id,
        ):
            return ExactBatch.of(ahead.fields["entries"])
        raise Incoherent(
            f"cannot tell who paid in x402 batch {to_hex(batch_id)}: the node returned the event"
            f" that closed the batch, but not the earlier one that lists its payments",
            value=to_hex(batch_id),
        )

    async def _swept(self, sweep: DecodedEvent, newest: int) -> Mapping[Address, int]:
        gateway = sweep.fields["gateway"]
        pay_to = sweep.fields["payTo"]
        cluster = word(self._cluster_id)
        to = sweep.log.block_number
        since = await self._swept_before(sweep.position, newest)
        settled: Counter[tuple[bytes, Address, int]] = Counter()
        for event in await self._events(
            self._settler,
            ("Settled", "SettledAhead"),
            since[0],
            to,
            address_word(gateway),
            cluster,
        ):
            for payment in ExactBatch.of(event.fields["entries"]).payments:
                if payment is not None:
                    settled[event.log.tx_hash, payment.payer, payment.amount_usd6] += 1
        paid: Counter[Address] = Counter()
        for event in await self._events(
            self._stablecoin, ("Transfer",), since[0], to, None, address_word(pay_to)
        ):
            payer = event.fields["from"]
            amount = event.fields["value"]
            if not since < event.position < sweep.position or not amount:
                continue
            if settled[event.log.tx_hash, payer, amount]:
                settled[event.log.tx_hash, payer, amount] -= 1
            else:
                paid[payer] += amount
        return paid

    async def _swept_before(self, sweep: LogPosition, newest: int) -> LogPosition:
        """Return the position of the same gateway's previous sweep. If there is none, return a
        position that comes before all sweeps.

        All calls share one scan of the events. Anyone can create any number of sweeps, so a
        separate scan for each sweep could take hours.
        """
        async with self._looking:
            if self._sweeps is None:
                self._sweeps = self._events_newest_first(
                    self._settler, ("Swept",), self._start, newest, word(self._cluster_id)
                )
            if sweep not in self._sweep_before:
                async for event in self._sweeps:
                    gateway = event.fields["gateway"]
                    position = event.position
                    later = self._oldest_sweep.get(gateway)
                    self._oldest_sweep[gateway] = position
                    if later is not None:
                        self._sweep_before[later] = position
                    if later == sweep:
                        break
        return self._sweep_before.get(sweep, (self._start, -1))
