"""Traces a payment from its receipt, through the cluster's waterfall, to its final recipients.

1. Verify the receipt: the gateway's signature, and the Merkle proof under a collection's root
   (`ProvenReceipt`). The receipt's source is not trusted.
2. Determine how much of the charge was paid. The collection's calldata shows how much the gateway
   requested, and its events show how much it got. If some is unpaid, repeat this for the later
   collections. For an x402 payment, `x402_payment_tracer.py` does this step.
3. Subtract the payment's proportional part of the platform fee and of the model's royalty.
4. Divide the rest among the levels of the waterfall, and then among the holders. This replays the
   contracts' events with the rules in `rackstream.domain.revenue`.

Everything is read from events, calldata and current state, so no archive node is needed.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from fractions import Fraction
from typing import Final

from rackstream.chain.abi import record_of
from rackstream.chain.contracts import (
    ClusterShare,
    DecodedEvent,
    InferencePayments,
    ModelRegistry,
)
from rackstream.chain.event_reader import LogPosition
from rackstream.chain.platform import Platform
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.errors import Incoherent, NotFound
from rackstream.domain.formatting import price, small_dollars
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.receipts import Receipt as PaidFor
from rackstream.domain.payments.voucher_batches import CollectedPart
from rackstream.domain.payments.work import NO_MODEL, Work, model_id_of
from rackstream.domain.revenue.payment_trace import Event, Part, PaymentTrace, Place, ProvenReceipt
from rackstream.domain.revenue.stream.stream_attribution import NOBODY, StreamAttribution
from rackstream.domain.revenue.waterfall_attribution import NOTHING, Split, WaterfallAttribution
from rackstream.domain.signing.codec import address_bytes, to_hex
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.oracle.audit.checks.instalments import Schedule
from rackstream.oracle.audit.trace_builder import TraceBuilder, TraceReader
from rackstream.oracle.audit.x402_payment_tracer import X402PaymentTracer

_IN_WATERFALL: Final = (
    "IncomeReceived",
    "TrancheAssigned",
    "IncomeDistributed",
    "ReserveDrawn",
    "InstalmentsScheduled",
    "HoldersStreamed",
)
_IN_SHARE: Final = ("StreamFunded", "Transfer", "IncomeAssigned", "HolderRecovered", "PayeeChanged")


class PaymentTracer(TraceReader):
    def __init__(self, platform: Platform) -> None:
        super().__init__(platform.client)
        self._payments = platform.get(InferencePayments)
        self._waterfall = platform.waterfall
        self._models = platform.get(ModelRegistry)
        self._registry = platform.registry
        self._block_of = platform.block_of
        self.receipt_domain = gateway_domain(platform.chain_id, self._payments.address)
        self._exact = X402PaymentTracer(platform, self._payments, self.receipt_domain)

    async def trace(self, proven: ProvenReceipt) -> PaymentTrace:
        """Trace a receipt's payment up to the newest block.

        Raises:
            BadSignature: The gateway did not sign the receipt.
            Incoherent: The Merkle proof is invalid, or the events do not add up.
            NotFound: The gateway has no collection with that root.
        """
        proven.verify(self.receipt_domain)
        trace = TraceBuilder(proven, await self._client.scanned_head(), [], [])
        incomes = await self._pay(trace)
        if incomes:
            fundings = await self._split(trace, incomes)
            if fundings:
                await self._stream(trace, fundings)
        return PaymentTrace(
            receipt=proven.receipt,
            block=trace.to.number,
            at=trace.to.time,
            steps=trace.steps,
            parts=trace.parts,
            transfer=trace.transfer,
        )

    # -- from the receipt to income ---------------------------------------------------------------

    async def _pay(self, trace: TraceBuilder) -> dict[LogPosition, Fraction]:
        """Trace the payment from the payer to the waterfall. One IncomeReceived event can combine
        many payments. Returns this payment's amount in each such event, keyed by log position."""
        receipt = trace.proven.receipt
        root = trace.proven.root
        incomes: dict[LogPosition, Fraction] = {}
        if receipt.has_own_payment:
            spent = await self._exact.spend(trace)
            if spent is not None and spent.amount:
                return await self._allocate(
                    trace,
                    spent.amount,
                    collected=spent.event,
                    root=spent.reference,
                    tx_receipt=spent.tx_receipt,
                )
            return {}
        due = Fraction(receipt.charge_usd6)
        if root is not None and due:
            for event in await self._collections(trace, root):
                tx_receipt = await self._client.receipt_of(event.log)
                collected = await self._collected_parts(event, tx_receipt)
                work = await self._work(receipt, {part.work for part in collected})
                paid = _paid(due, receipt.payer, receipt.key, collected, work)
                if paid:
                    await self._add_step(
                        trace, Event.COLLECTED, event, paid, event.fields["collectedUsd6"]
                    )
                    gross = sum(part.collected_usd6 for part in collected if part.work == work)
                    arrivals = await self._allocate(
                        trace,
                        paid,
                        collected=event,
                        root=event.fields["receiptsRoot"],
                        tx_receipt=tx_receipt,
                        of=(work, gross),
                    )
                    for position, arrived in arrivals.items():
                        incomes[position] = incomes.get(position, NOTHING) + arrived
                    due -= paid
                if not due:
                    break
        trace.add_part(Part(Place.DUE, due))
        return incomes

    async def _collections(self, trace: TraceBuilder, root: Digest) -> list[DecodedEvent]:
        """Find the gateway's collections that include the payer. The search starts at the block of
        the first collection with `root`. Raises NotFound if a mined root is not on chain."""
        receipt = trace.proven.receipt
        to = trace.to.number
        gateway = address_word(receipt.gateway)
        names = ("VouchersCollected",)
        start = self._block_of("InferencePayments")
        found = await self._events(self._payments, names, start, to, gateway, root)
        if not found and trace.proven.is_pending:
            return []
        if not found:
            raise NotFound(
                f"cannot trace the payment: the chain shows no collection by gateway"
                f" {receipt.gateway} with the"
                f" receipt's Merkle root {to_hex(root)}",
                value=to_hex(root),
            )
        payer = int.from_bytes(address_bytes(receipt.payer))
        return [
            event
            for event in await self._events(
                self._payments, names, found[0].log.block_number, to, gateway
            )
            if any(entry >> 96 == payer for entry in event.fields["entries"])
        ]

    async def _collected_parts(
        self, event: DecodedEvent, tx_receipt: TransactionReceipt
    ) -> list[CollectedPart]:
        events = self._payments.decode_logs(tx_receipt.logs)
        parts = await self._payments.collected_parts(event, events)
        if parts is None:
            raise NotFound(
                f"cannot trace the payment: transaction {to_hex(event.log.tx_hash)} collected it"
                f" through another contract, so the vouchers cannot be read",
                value=to_hex(event.log.tx_hash),
            )
        return parts

    async def _work(self, receipt: PaidFor, works: Iterable[Work]) -> Work:
        """Pick the `Work` that matches the receipt's cluster and model. If there is none, return a
        `Work` without a model."""
        for work in sorted(works):
            if work.cluster_id == receipt.cluster_id and work.model_id != NO_MODEL:
                owner = await self._models.owner_of(work.model_id)
                if model_id_of(owner, receipt.model) == work.model_id:
                    return work
        return Work(receipt.cluster_id)

    async def _allocate(
        self,
        trace: TraceBuilder,
        paid: Fraction,
        *,
        collected: DecodedEvent,
        root: bytes,
        tx_receipt: TransactionReceipt,
        of: tuple[Work, int] | None = None,
    ) -> dict[LogPosition, Fraction]:
        """Divide `paid` into platform fee, royalty and income. Returns the income as `_pay` does.

        The proportions come from the events that come after `collected` and contain `root`. A
        voucher collection can cover several `Work`s. The argument `of` then holds the receipt's
        `Work` and the total collected for that `Work`. An x402 batch covers a single `Work`, so
        `of` is None.
        """
        cluster_id = trace.proven.receipt.cluster_id
        events = [
            event
            for event in self._payments.decode_logs(tx_receipt.logs)
            if event.fields.get("clusterId") == cluster_id
            and event.fields.get("receiptsRoot") == root
            and event.position > collected.position
        ]
        # Anyone can pay more income under the same root. The first event belongs to this call.
        allocated = _first(events, "IncomeAllocated")
        amount = allocated.fields["amountUsd6"]
        fee = allocated.fields["feeUsd6"]
        if paid > amount:
            raise Incoherent(
                f"cannot trace the payment: {small_dollars(paid)} was collected for the cluster,"
                f" but only {price(amount)} was allocated to it",
                value=str(paid),
                limit=amount,
            )
        kept = paid * Fraction(fee, amount)
        trace.add_part(Part(Place.PLATFORM, kept))
        royalties = [
            event
            for event in events
            if event.name == "RoyaltyAllocated" and event.position < allocated.position
        ]
        income = paid - kept
        for royalty in royalties:
            work = Work(cluster_id, Digest(royalty.fields["modelId"]))
            of_work, gross = of or (work, amount)
            if work == of_work:
                part = royalty.fields["amountUsd6"] * paid / gross
                trace.add_part(Part(Place.ROYALTY, part, who=royalty.fields["to"]))
                income -= part
        outcome = min(
            (
                event
                for event in (*events, *self._received(tx_receipt, cluster_id, root))
                if event.name in ("IncomeDeferred", "IncomeReceived")
                and event.position > allocated.position
            ),
            key=lambda event: event.position,
        )
        sent = amount - fee - sum(event.fields["amountUsd6"] for event in royalties)
        return await self._arrive(
            trace, income, outcome=outcome, sent=sent, root=root, collected=collected
        )

    async def _arrive(
        self,
        trace: TraceBuilder,
        income: Fraction,
        *,
        outcome: DecodedEvent,
        sent: int,
        root: bytes,
        collected: DecodedEvent,
    ) -> dict[LogPosition, Fraction]:
        """Follow `income`, a part of `sent`, into the waterfall. It may have been deferred."""
        cluster_id = trace.proven.receipt.cluster_id
        if outcome.name == "IncomeDeferred":
            forwarded = await self._events(
                self._payments,
                ("IncomeForwarded",),
                collected.log.block_number,
                trace.to.number,
                word(cluster_id),
                root,
            )
            later = [event for event in forwarded if event.position > collected.position]
            if not later:
                trace.add_part(Part(Place.DEFERRED, income))
                return {}
            received = self._received(await self._client.receipt_of(later[0].log), cluster_id, root)
            outcome = next(event for event in received if event.position > later[0].position)
            sent = later[0].fields["amountUsd6"]
        arrived = income * Fraction(outcome.fields["amountUsd6"], sent)
        trace.add_part(Part(Place.STABLECOIN, income - arrived))
        await self._add_step(trace, Event.RECEIVED, outcome, arrived, outcome.fields["amountUsd6"])
        return {outcome.position: arrived}

    def _received(
        self, tx_receipt: TransactionReceipt, cluster_id: ClusterId, root: bytes
    ) -> list[DecodedEvent]:
        """Return the waterfall's IncomeReceived events with this root, in order."""
        return [
            event
            for event in self._waterfall.decode_logs(tx_receipt.logs)
            if event.name == "IncomeReceived"
            and event.fields["clusterId"] == cluster_id
            and event.fields["payer"] == self._payments.address
            and event.fields["ref"] == root
        ]

    # -- through the waterfall --------------------------------------------------------------------

    async def _split(
        self, trace: TraceBuilder, incomes: dict[LogPosition, Fraction]
    ) -> dict[bytes, list[Fraction]]:
        """Trace the payment through the waterfall. Returns the payment's part in each payout to the
        holders' stream, grouped by transaction hash."""
        cluster_id = trace.proven.receipt.cluster_id
        to = trace.to.number
        waterfall = WaterfallAttribution()
        tranches: dict[Address, int] = {}
        fundings: dict[bytes, list[Fraction]] = defaultdict(list)
        for event in await self._events(
            self._waterfall, _IN_WATERFALL, self._block_of("Waterfall"), to, word(cluster_id)
        ):
            fields = event.fields
            if event.name == "IncomeReceived":
                waterfall.receive(fields["amountUsd6"], incomes.get(event.position, NOTHING))
            elif event.name == "TrancheAssigned":
                # This event precedes the IncomeDistributed of its distribution.
                tranches[fields["tranche"]] = fields["amountUsd6"]
            elif event.name == "IncomeDistributed":
                split = record_of(Split, fields, tranches_usd6=tranches)
                tranches = {}
                traced = waterfall.distribute(split) * split.total_usd6
                if traced:
                    await self._add_step(trace, Event.DISTRIBUTED, event, traced, split.total_usd6)
            elif event.name == "ReserveDrawn":
                waterfall.draw(fields["amountUsd6"])
            elif event.name == "InstalmentsScheduled":
                waterfall.hold(record_of(Schedule, fields).total_usd6)
            else:
                traced = waterfall.stream(fields["amountUsd6"])
                fundings[event.log.tx_hash].append(traced)
                if traced:
                    await self._add_step(trace, Event.STREAMED, event, traced, fields["amountUsd6"])
        final_cost, _ = await self._waterfall.operator_due_usd6(cluster_id, block=to)
        waterfall.settle(final_cost)
        trace.add_part(Part(Place.UNDISTRIBUTED, waterfall.undistributed.traced))
        trace.add_part(Part(Place.ESCROW, waterfall.escrow.traced))
        trace.add_part(Part(Place.OPERATOR, waterfall.operator))
        for tranche, amount in waterfall.tranches.items():
            trace.add_part(Part(Place.TRANCHE, amount, who=tranche))
        trace.add_part(Part(Place.RESERVE, waterfall.reserve.traced))
        trace.add_part(Part(Place.DRAWN, waterfall.drawn))
        trace.add_part(Part(Place.WAITING, waterfall.waiting.traced + waterfall.held.traced))
        return fundings if any(any(of_one) for of_one in fundings.values()) else {}

    # -- through the stream -----------------------------------------------------------------------

    async def _stream(self, trace: TraceBuilder, fundings: dict[bytes, list[Fraction]]) -> None:
        cluster = await self._registry.cluster(
            trace.proven.receipt.cluster_id, block=trace.to.number
        )
        assert cluster.share is not None
        share = ClusterShare(self._client, cluster.share)
        start = self._block_of("ClusterRegistry")
        income = StreamAttribution()
        payees: dict[Address, Address] = {}
        successors: dict[Address, Address] = {}
        for event in await self._events(share, _IN_SHARE, start, trace.to.number):
            fields = event.fields
            waiting = fundings.get(event.log.tx_hash) if event.name == "StreamFunded" else None
            traced = waiting.pop(0) if waiting else NOTHING
            is_last_burnt = event.name == "Transfer" and fields["to"] == NOBODY
            if traced or income.is_streaming or not income.supply or is_last_burnt:
                income.advance(await self._block_time(event.log.block_number))
            if event.name == "StreamFunded":
                income.fund(fields["endsAt"], traced)
            elif event.name == "Transfer":
                income.move(fields["from"], fields["to"], fields["value"])
            elif event.name == "IncomeAssigned":
                income.assign(fields["owner"], fields["taker"], fields["payee"], fields["assigned"])
            elif event.name == "HolderRecovered":
                income.recover(fields["lost"], fields["replacement"])
                successors[fields["lost"]] = fields["replacement"]
            else:
                payees[fields["owner"]] = fields["payee"]
        income.advance(trace.to.time)
        for funding in income.unstreamed():
            trace.add_part(Part(Place.STREAMING, funding.amount, until=funding.ends_at))
        for earner, amount in income.income().items():
            payee = earner.payee or payees.get(earner.owner, earner.owner)
            if earner.payee is not None:
                while payee in successors:
                    payee = successors[payee]
            trace.add_part(
                Part(
                    Place.HOLDER,
                    amount,
                    who=earner.owner,
                    payee=None if payee == earner.owner else payee,
                    is_assigned=earner.payee is not None,
                )
            )


def _first(events: Iterable[DecodedEvent], name: str) -> DecodedEvent:
    for event in events:
        if event.name == name:
            return event
    raise Incoherent(
        f"cannot trace the payment: the transaction that collected it has no {name} event",
        value=name,
    )


def _paid(
    due: Fraction, payer: Address, key: Address, collected: Sequence[CollectedPart], work: Work
) -> Fraction:
    """Return how much of `due` a collection paid. A collection may receive only a fraction of what
    it requested from `key` for `work`. The same fraction of `due` then counts as paid."""
    mine = [part for part in collected if part[:3] == (payer, key, work)]
    requested = sum(part.requested_usd6 for part in mine)
    received = sum(part.collected_usd6 for part in mine)
    return received * due / max(due, Fraction(requested)) if received else NOTHING
