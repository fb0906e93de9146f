"""Traces a payment of the x402 scheme `exact` until it becomes income of a cluster.

1. The receipt's id is the hash of the payer and the nonce of a transfer authorisation. The
   stablecoin's events show which transaction used that authorisation. They also prove that the
   amount reached the receiving address of the receipt's cluster and gateway.
2. The settler contract's events in that transaction show the batch that settled the payment. If the
   usage was not known yet, a later event of the batch reports it. If the settler has no event for
   the payment, somebody submitted it directly to the stablecoin. The money then stays at the
   receiving address until it is swept.
3. The unused part is credited to the payer, in a Credited event of InferencePayments. If the payer
   has several payments in the batch, the settler's calldata shows which credit is this payment's.
"""

from dataclasses import dataclass
from fractions import Fraction
from typing import NamedTuple

from rackstream.chain.contracts import DecodedEvent, InferencePayments, X402Settler
from rackstream.chain.platform import Platform
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.errors import Incoherent, NotFound
from rackstream.domain.payments.eip3009 import Authorization
from rackstream.domain.payments.x402_batches import ExactBatch
from rackstream.domain.revenue.payment_trace import Event, ExactTransfer, Part, Place
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain, address_word, word
from rackstream.domain.types import Address, Digest
from rackstream.oracle.audit.trace_builder import TraceBuilder, TraceReader


@dataclass(frozen=True, slots=True)
class Spent:
    """The part of an x402 payment that became income. The tracer uses `event`, `tx_receipt` and
    `reference` to find the IncomeAllocated event for that income."""

    event: DecodedEvent
    reference: Digest
    tx_receipt: TransactionReceipt
    amount: Fraction


class _Settled(NamedTuple):
    """The batch in which a payment was settled, and the payment's position in that batch."""

    event: DecodedEvent
    batch: ExactBatch
    place: int


class X402PaymentTracer(TraceReader):
    def __init__(
        self, platform: Platform, payments: InferencePayments, receipt_domain: Eip712Domain
    ) -> None:
        super().__init__(platform.client)
        self._payments = payments
        self._receipt_domain = receipt_domain
        self._stablecoin = platform.stablecoin
        self._settler = platform.get(X402Settler)
        self._start = platform.block_of("X402Settler")

    async def spend(self, trace: TraceBuilder) -> Spent | None:
        """Trace an x402 payment up to the cluster's income, and return the part that became income,
        or None. Credits and pending money are added to `trace`."""
        receipt = trace.proven.receipt
        value = Fraction(receipt.promised_usd6)
        found = await self._used(trace)
        if found is None:
            trace.add_part(Part(Place.DUE, value))
            return None
        used, auth, tx_receipt = found
        trace.transfer = ExactTransfer(auth.nonce, auth.to, auth.value)
        settled = self._settled_in(tx_receipt, auth, trace)
        if settled is None:
            await self._add_step(trace, Event.EXTERNAL, used, value, auth.value)
            return await self._swept(trace, used, auth.to, value)
        total = settled.event.fields["settledUsd6"]
        if settled.event.name == "Settled":
            await self._add_step(trace, Event.SETTLED, settled.event, value, total)
            return await self._split(trace, settled, settled.event, tx_receipt, value)
        await self._add_step(trace, Event.SETTLED_AHEAD, settled.event, value, total)
        return await self._closed(trace, settled, value)

    async def _used(
        self, trace: TraceBuilder
    ) -> tuple[DecodedEvent, Authorization, TransactionReceipt] | None:
        """Find the event and transaction that used the authorisation, or None if it is unused."""
        receipt = trace.proven.receipt
        pay_to = await self._settler.pay_to(receipt.cluster_id, receipt.gateway)
        events = await self._events(
            self._stablecoin,
            ("AuthorizationUsed",),
            self._start,
            trace.to.number,
            address_word(receipt.payer),
        )
        for event in events:
            nonce = Digest(event.fields["nonce"])
            auth = Authorization(
                payer=receipt.payer,
                to=pay_to,
                value=receipt.promised_usd6,
                valid_after=0,
                valid_before=0,
                nonce=nonce,
            )
            if auth.receipt_id == receipt.id:
                tx_receipt = await self._client.receipt_of(event.log)
                if self._stablecoin.has_moved(tx_receipt.logs, auth):
                    return event, auth, tx_receipt
        return None

    def _settled_in(
        self, tx_receipt: TransactionReceipt, auth: Authorization, trace: TraceBuilder
    ) -> _Settled | None:
        receipt = trace.proven.receipt
        for event in self._settler.decode_logs(tx_receipt.logs):
            if event.name not in ("Settled", "SettledAhead"):
                continue
            if (event.fields["gateway"], event.fields["clusterId"]) == (
                receipt.gateway,
                receipt.cluster_id,
            ):
                batch = ExactBatch.of(event.fields["entries"])
                place = batch.index_of(auth)
                if place is not None:
                    return _Settled(event, batch, place)
        return None

    async def _closed(
        self, trace: TraceBuilder, settled: _Settled, value: Fraction
    ) -> Spent | None:
        """Trace a payment that was settled before its usage was known. Return the part that became
        income; None while the batch is pending."""
        ahead = settled.event
        closings = await self._events(
            self._settler,
            ("Allocated", "PassedOn"),
            ahead.log.block_number,
            trace.to.number,
            ahead.fields["batchId"],
        )
        if not closings:
            trace.add_part(Part(Place.PENDING, value))
            return None
        (closing,) = closings
        tx_receipt = await self._client.receipt_of(closing.log)
        total = ahead.fields["settledUsd6"]
        if closing.name == "Allocated":
            await self._add_step(trace, Event.ALLOCATED, closing, value, total)
            return await self._split(trace, settled, closing, tx_receipt, value)
        await self._add_step(trace, Event.PASSED_ON, closing, value, total)
        return Spent(closing, Digest(closing.fields["batchId"]), tx_receipt, value)

    async def _split(
        self,
        trace: TraceBuilder,
        settled: _Settled,
        usage: DecodedEvent,
        tx_receipt: TransactionReceipt,
        value: Fraction,
    ) -> Spent:
        """Split a payment into the used part, which becomes income, and the payer's credit."""
        root = Digest(usage.fields["receiptsRoot"])
        proven = trace.proven
        if proven.root not in (None, root):
            raise Incoherent(
                f"the receipt does not match the chain: the gateway reported this payment's usage"
                f" with the Merkle root {to_hex(root)}, but the receipt has"
                f" {to_hex(proven.root or b'')}",
                value=to_hex(root),
                limit=to_hex(proven.root or b""),
            )
        # Only up to the settler's next event: a transaction may contain several batches.
        positions = [event.position for event in self._settler.decode_logs(tx_receipt.logs)]
        end = min((position for position in positions if position > usage.position), default=None)
        credited = [
            event
            for event in self._payments.decode_logs(tx_receipt.logs)
            if event.name == "Credited"
            and event.fields["receiptsRoot"] == root
            and event.fields["from"] == self._settler.address
            and event.position > usage.position
            and (end is None or event.position < end)
        ]
        credit = 0
        if credited:
            event = credited[0]
            known = settled.batch.credit_at(settled.place, event.fields["entries"])
            credit = await self._credit_called(settled, tx_receipt) if known is None else known
            if credit:
                total = event.fields["creditedUsd6"]
                await self._add_step(trace, Event.CREDITED, event, Fraction(credit), total)
                payer = proven.receipt.payer
                trace.add_part(Part(Place.CREDIT, Fraction(credit), who=payer))
        return Spent(usage, root, tx_receipt, value - credit)

    async def _credit_called(self, settled: _Settled, tx_receipt: TransactionReceipt) -> int:
        calldata = await self._client.calldata(
            tx_receipt.tx_hash, tx_receipt.block_number, self._settler.address
        )
        credits = self._settler.credits_in(calldata) if calldata else None
        if credits is None:
            raise NotFound(
                f"transaction {to_hex(tx_receipt.tx_hash)} does not call the x402 settler"
                f" contract directly, so"
                " the amounts that it credited to payers are unknown",
                value=to_hex(tx_receipt.tx_hash),
            )
        return settled.batch.credit_in(settled.place, credits)

    async def _swept(
        self, trace: TraceBuilder, used: DecodedEvent, pay_to: Address, value: Fraction
    ) -> Spent | None:
        """Trace a payment that bypassed the settler contract. Return its income, or None until the
        money is swept from the receiving address. A refund does not reduce the income, because the
        gateway pays refunds from its own dollars."""
        receipt = trace.proven.receipt
        to = trace.to.number
        start = used.log.block_number
        gateway = address_word(receipt.gateway)
        refunds = await self._events(
            self._payments,
            ("Refunded",),
            start,
            to,
            gateway,
            address_word(receipt.payer),
            receipt.message(self._receipt_domain).struct_hash,
        )
        for refund in refunds:
            amount = refund.fields["amountUsd6"]
            await self._add_step(trace, Event.REFUNDED, refund, Fraction(amount), amount)
        sweeps = await self._events(
            self._settler,
            ("Swept",),
            start,
            to,
            word(receipt.cluster_id),
            gateway,
            address_word(pay_to),
        )
        later = [sweep for sweep in sweeps if sweep.position > used.position]
        if not later:
            trace.add_part(Part(Place.UNSWEPT, value))
            return None
        await self._add_step(trace, Event.SWEPT, later[0], value, later[0].fields["amountUsd6"])
        reference = Digest(address_word(pay_to))
        return Spent(later[0], reference, await self._client.receipt_of(later[0].log), value)
