"""Checks each collection of payments: vouchers, x402 payments, receipts and their roots.

1. A gateway collects no more from a key than the key's vouchers allow, and allocates the whole
   amount to the clusters. This is checked from the transactions alone.
2. The root on chain is the Merkle root of the leaves that the gateway publishes.
3. The amount collected is at most the sum of the receipts that the roots cover (`charges.py`).
   Receipts are private, so a payer can check only the amount collected from that payer.
"""

from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from rackstream.chain.contracts import InferencePayments, X402Settler
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import Incoherent, InvalidInput, NotFound, UndecodableAnswer
from rackstream.domain.formatting import counted, utc
from rackstream.domain.payments.published_batches import receipts_root
from rackstream.domain.payments.voucher_batches import (
    CollectedEntry,
)
from rackstream.domain.payments.x402_batches import ExactBatch
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.oracle.audit.checks.charges import Charges, KeyChannel
from rackstream.oracle.audit.checks.event_stream import EventStream, TimedEvent
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Place, Section, Unit
from rackstream.oracle.audit.checks.receipt_source import ReceiptSource

_OF_PAYMENTS: Final = ("VouchersCollected", "Credited", "IncomeAllocated")
_OF_SETTLER: Final = ("Settled", "SettledAhead", "Allocated", "PassedOn")


@dataclass(slots=True)
class _Collection:
    """One collection of payments by a gateway, assembled from its transaction's events. `paid_usd6`
    is the total taken from the payers."""

    gateway: Address
    root: Digest
    at: int
    place: Place
    is_x402: bool
    entries: Sequence[int]
    paid_usd6: int
    credits: Sequence[int] = ()
    credited_usd6: int = 0
    allocated_usd6: dict[ClusterId, int] = field(default_factory=dict)

    @property
    def used_usd6(self) -> int:
        """The amount that the payers paid, less their credits."""
        return self.paid_usd6 - self.credited_usd6

    @property
    def subject(self) -> str:
        kind = "x402 payments" if self.is_x402 else "vouchers"
        return f"{kind} collected by {self.gateway} on {utc(self.at)}"


class ReceiptCheck:
    """Checks the gateways' collections against vouchers and receipts, up to block `to`."""

    def __init__(
        self, platform: Platform, clusters: Sequence[ClusterId], to: Block, source: ReceiptSource
    ) -> None:
        self._client = platform.client
        self._clusters = frozenset(clusters)
        self._to = to
        self._source = source
        self._payments = platform.get(InferencePayments)
        self._settler = platform.get(X402Settler)
        self._start = platform.block_of("InferencePayments")
        self._collected = Counter[KeyChannel]()
        self._signed: dict[KeyChannel, dict[Address, int]] = {}
        """The highest voucher amount that each key has signed."""
        self._charges = Charges(source.receipts, source.listed_until)
        self._roots: dict[tuple[Address, Digest], Place] = {}
        self._leaves: dict[Digest, Place] = {}

    async def findings(self) -> AsyncIterator[AuditFinding]:
        """Yield findings on each collection's amounts, Merkle root and receipts. Then yield a
        finding for each receipt that is invalid or was not collected. Raises Unavailable or
        ChainError."""
        ahead: dict[bytes, TimedEvent] = {}
        current: _Collection | None = None
        events = EventStream(
            self._client,
            {self._payments: _OF_PAYMENTS, self._settler: _OF_SETTLER},
            self._start,
            self._to.number,
        )
        async for event in events:
            begins = event.name in ("VouchersCollected", "Settled", "Allocated")
            if current is not None and (begins or current.place.tx_hash != event.event.log.tx_hash):
                for finding in await self._check(current):
                    yield finding
                current = None
            if event.name in ("Credited", "IncomeAllocated"):
                _add(current, event, self._settler.address)
            elif event.name == "SettledAhead":
                ahead[event.event.fields["batchId"]] = event
            elif event.name == "PassedOn":
                ahead.pop(event.event.fields["batchId"], None)
                yield _passed_on(event)
            else:
                current = _collection(event, ahead)
        if current is not None:
            for finding in await self._check(current):
                yield finding
        for finding in self._rest(ahead):
            yield finding

    async def _check(self, collection: _Collection) -> list[AuditFinding]:
        findings = [
            await self._amounts(collection),
            *[finding async for finding in self._receipts(collection)],
        ]
        if collection.allocated_usd6 and self._clusters.isdisjoint(collection.allocated_usd6):
            # This collection is for other clusters only, but it may involve the same keys.
            return []
        return findings

    async def _amounts(self, collection: _Collection) -> AuditFinding:
        """Compare a collection's total with its payments and with the clusters' income from it."""
        subject = f"{collection.subject}, amounts"
        lines = [
            Line("sum of the payments", sum(_amounts_of(collection)), collection.paid_usd6),
            Line(
                "allocated to clusters",
                collection.used_usd6,
                sum(collection.allocated_usd6.values()),
            ),
        ]
        if collection.is_x402:
            return AuditFinding(Section.RECEIPTS, subject, collection.place, lines)
        for channel, amount in _paid_by(collection).items():
            self._collected[channel] += amount
        place = collection.place
        assert place.tx_hash is not None
        assert place.block is not None
        try:
            call = await self._payments.collect_call(place.tx_hash, place.block, collection.gateway)
        except (InvalidInput, UndecodableAnswer) as error:
            return AuditFinding(
                Section.RECEIPTS,
                subject,
                collection.place,
                reason=f"the transaction's vouchers cannot be read: {error.message}",
                remedy="compare the collected amounts with the payers' vouchers",
            )
        if call is None:
            return AuditFinding(
                Section.RECEIPTS,
                subject,
                collection.place,
                reason="another contract collected them, so the transaction does not show vouchers",
                remedy="trace the transaction with a node that supports it",
            )
        vouchers, _ = call
        for voucher in vouchers:
            if voucher.key is not None:
                channel = KeyChannel.of(voucher.payer, voucher.key, collection.gateway)
                signed = self._signed.setdefault(channel, {})
                # An old voucher can be sent again.
                signed[voucher.key] = max(signed.get(voucher.key, 0), voucher.cumulative_usd6)
        excess = sum(
            max(self._collected[channel] - sum(self._signed.get(channel, {}).values()), 0)
            for channel in _paid_by(collection)
        )
        lines.append(Line("beyond the signed vouchers", 0, excess))
        return AuditFinding(Section.RECEIPTS, subject, collection.place, lines)

    async def _receipts(self, collection: _Collection) -> AsyncIterator[AuditFinding]:
        """Check a collection's Merkle root against the published leaves, and its amounts against
        the known receipts."""
        self._roots.setdefault((collection.gateway, collection.root), collection.place)
        leaves: Sequence[Digest] | None = None
        try:
            batch = await self._source.batch(collection.gateway, collection.root)
        except (NotFound, InvalidInput) as error:
            yield AuditFinding(
                Section.RECEIPTS,
                f"{collection.subject}, root {to_hex(collection.root)}",
                collection.place,
                reason=error.message,
                remedy="name the gateway (--gateway URL), or a folder with its files (--receipts)",
            )
        else:
            root = receipts_root(batch.leaves)
            yield AuditFinding(
                Section.RECEIPTS,
                f"{collection.subject}, root of {len(batch.leaves):,} receipts",
                collection.place,
                [
                    Line("Merkle root", to_hex(root), to_hex(collection.root), Unit.TEXT),
                    Line("gateway", collection.gateway, batch.summary.gateway, Unit.TEXT),
                ],
            )
            for leaf in batch.leaves:
                self._leaves.setdefault(leaf, collection.place)
            if root == collection.root:
                leaves = batch.leaves
        self._charges.add(collection.gateway, collection.root, leaves, is_x402=collection.is_x402)
        subject = f"{collection.subject}, charges of its receipts"
        if collection.is_x402:
            batch_paid = ExactBatch.of(collection.entries)
            try:
                compared = self._charges.compare_x402(
                    collection.gateway, batch_paid, collection.credits, leaves
                )
            except Incoherent as error:
                line = Line("credits", "at most the payments", error.message, Unit.TEXT)
                yield AuditFinding(Section.RECEIPTS, subject, collection.place, [line])
                return
        else:
            collected = {channel: self._collected[channel] for channel in _paid_by(collection)}
            compared = self._charges.compare_vouchers(collected, collection.at)
        if compared.compared or (leaves is not None and not compared.unknown):
            yield AuditFinding(Section.RECEIPTS, subject, collection.place, compared.lines)
        if compared.unknown and leaves is not None:
            yield AuditFinding(
                Section.RECEIPTS,
                f"{subject}, {counted(compared.unknown, 'payer')}",
                collection.place,
                reason="not all receipts were given: only their payers have them",
                remedy="payers can save theirs (GET /v1/receipts of the gateway) for --receipts",
            )

    def _rest(self, ahead: dict[bytes, TimedEvent]) -> Iterator[AuditFinding]:
        """Yield the findings that belong to no collection. They cover x402 payments whose usage is
        not reported yet, invalid receipts, and receipts that have not been checked so far."""
        for event in ahead.values():
            if event.event.fields["clusterId"] in self._clusters:
                yield AuditFinding(
                    Section.RECEIPTS,
                    f"x402 payments settled on {utc(event.time)}",
                    event.place,
                    reason="the gateway has not reported their usage yet",
                    remedy="run the audit again later",
                )
        for faulty in self._source.faulty:
            place = self._leaves.get(faulty.leaf, Place()) if faulty.leaf else Place()
            line = Line("signature", "valid", faulty.fault, Unit.TEXT)
            yield AuditFinding(Section.RECEIPTS, f"receipt in {faulty.name}", place, [line])
        for leaf, receipt in self._source.receipts.items():
            is_counted = leaf in self._charges.counted
            if is_counted and leaf in self._leaves:
                continue
            subject = f"receipt {to_hex(leaf)} of {receipt.gateway}"
            proven_in = self._roots.get((receipt.gateway, receipt.root)) if receipt.root else None
            if proven_in is None:
                yield AuditFinding(
                    Section.RECEIPTS,
                    subject,
                    Place(),
                    reason="it is in no batch that was collected on chain",
                    remedy="once its charge is collected, save the receipt again",
                )
            else:
                proven = Line(
                    "charge, proven by the root on chain", receipt.charge_usd6, receipt.charge_usd6
                )
                yield AuditFinding(Section.RECEIPTS, subject, proven_in, [proven])


def _collection(event: TimedEvent, ahead: dict[bytes, TimedEvent]) -> _Collection:
    fields = event.event.fields
    settled = fields
    if event.name == "Allocated":
        settled = ahead.pop(fields["batchId"]).event.fields
    is_x402 = event.name != "VouchersCollected"
    return _Collection(
        gateway=fields["gateway"],
        root=Digest(fields["receiptsRoot"]),
        at=event.time,
        place=event.place,
        is_x402=is_x402,
        entries=settled["entries"],
        paid_usd6=settled["settledUsd6"] if is_x402 else settled["collectedUsd6"],
    )


def _add(current: _Collection | None, event: TimedEvent, settler: Address) -> None:
    """Add an event to the collection that began earlier in the same transaction. Only the first
    payment to each cluster is added. Anybody can send a later payment with the same root."""
    fields = event.event.fields
    if current is None or fields["receiptsRoot"] != current.root:
        return
    payer = settler if current.is_x402 else current.gateway
    if event.name == "Credited":
        if fields["from"] == payer and not current.allocated_usd6:
            current.credited_usd6 += fields["creditedUsd6"]
            current.credits = fields["entries"]
    elif fields["gateway"] == payer:
        current.allocated_usd6.setdefault(ClusterId(fields["clusterId"]), fields["amountUsd6"])


def _paid_by(collection: _Collection) -> Counter[KeyChannel]:
    """Return the amount that each key paid in a collection of vouchers."""
    paid = Counter[KeyChannel]()
    for entry in map(CollectedEntry.of, collection.entries):
        paid[KeyChannel(entry.payer, entry.key_tail, collection.gateway)] += entry.amount_usd6
    return paid


def _amounts_of(collection: _Collection) -> Iterator[int]:
    if not collection.is_x402:
        yield from (CollectedEntry.of(entry).amount_usd6 for entry in collection.entries)
        return
    for payment in ExactBatch.of(collection.entries).payments:
        if payment is not None:
            yield payment.amount_usd6


def _passed_on(event: TimedEvent) -> AuditFinding:
    return AuditFinding(
        Section.RECEIPTS,
        f"x402 payments forwarded on {utc(event.time)}",
        event.place,
        reason="the gateway never reported their usage, so all of it went to the cluster",
        remedy="the payers can ask the gateway for a refund",
    )
