"""Audits a cluster's revenue by the hour, using only data on the chain. The audit looks for GPU
time that was busy but not billed, and for income from related parties.

- GPU time comes from the oracle's final reports.
- Income is what customers paid, including fee and royalties. It counts in the hour in which it was
  collected. An x402 payment counts once it is settled and used. Proceeds from selling the GPUs are
  not income. `payers.py`, `rent_payers.py` and `prepaid_income.py` identify the payers.
- A payer counts as a related party only in the hours for which it was declared as one
  (`contracts/registry/interfaces/IRelatedParties.sol`).
"""

from collections import Counter
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import replace
from itertools import chain, count
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import (
    Contract,
    DecodedEvent,
    InferencePayments,
    RelatedParties,
)
from rackstream.chain.contracts.prepayments import Prepayments
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, IncomeKind
from rackstream.domain.errors import Oversized, UnknownCluster
from rackstream.domain.revenue.outside_income import (
    GRID_PAYMENT,
    REBATE,
    is_arrears,
    is_one_off,
    line_id,
    power_hours,
    unpack_booking,
    unpack_line,
)
from rackstream.domain.revenue.plausibility import HOURS
from rackstream.domain.revenue.revenue_audit import AuditedHour, Payment, Relation, Source, hours_of
from rackstream.domain.signing.eip712 import word
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Address, ClusterId, Epoch
from rackstream.oracle.audit.cross_checks import ClusterDoubt, CrossChecks
from rackstream.oracle.audit.payers import PayersReader
from rackstream.oracle.audit.prepaid_income import released_payment
from rackstream.oracle.audit.rent_payers import RentPayersReader
from rackstream.oracle.audit.sale_notes import NoteReader
from rackstream.oracle.audit.sellers import seller_of

PARALLEL: Final = 8
"""The number of payments that are examined at once. Each needs a few requests to the chain node."""

RELATION_EVENTS: Final = ("RelationDeclared", "RelationEnded")

_SOURCES: Final = {IncomeKind.INFERENCE: Source.INFERENCE, IncomeKind.OTHER: Source.OUTSIDE}


def relations_of(events: Iterable[DecodedEvent]) -> list[Relation]:
    """List the periods in which accounts were related parties. `events` must be oldest first."""
    ended: list[Relation] = []
    lasting: dict[Address, Relation] = {}
    for event in events:
        account = event.fields["account"]
        if event.name == "RelationDeclared":
            # Declaring an ongoing relation again moves its first epoch earlier.
            lasting[account] = Relation(account, Epoch(event.fields["fromEpoch"]), None)
        elif account in lasting:
            ended.append(replace(lasting.pop(account), last=Epoch(event.fields["toEpoch"])))
    return [*ended, *lasting.values()]


def measured_in(final: Iterable[DecodedEvent]) -> dict[Epoch, ClusterFigures]:
    """Decode the hourly metrics of FiguresFinal events."""
    return {
        Epoch(event.fields["epoch"]): ClusterFigures.unpack(event.fields["figures"])
        for event in final
    }


class RevenueAuditor(EventReader):
    """Compares a cluster's busy GPU time with its income, hour by hour, from chain events.

    If `finds_payers` is true, the auditor also identifies who paid for inference. This needs extra
    requests to the chain node for each batch of payments that a gateway collected.
    """

    def __init__(
        self,
        platform: Platform,
        cluster_id: ClusterId,
        finds_payers: bool = True,
        *,
        notes: NoteReader | None = None,
    ) -> None:
        super().__init__(platform.client)
        self._finds_payers = finds_payers
        self._notes = notes
        self._platform = platform
        self._cluster_id = cluster_id
        self._registry = platform.registry
        self._oracle = platform.oracle
        self._waterfall = platform.waterfall
        self._payments = platform.get(InferencePayments)
        self._related = platform.get(RelatedParties)
        self._cross_checks = CrossChecks(platform)
        self._payers = PayersReader(platform, self._payments, cluster_id)
        leases = platform.deployment.find("Leases")
        self._rent = (
            None if leases is None else RentPayersReader(platform.client, leases, cluster_id)
        )
        # Income from these contracts is attributed to its real payers.
        self._forwarders = {self._payments.address, *([leases.address] if leases else [])}
        self._blocks = {
            name: record.block for name, record in platform.deployment.contracts.items()
        }

    async def hours(
        self, count: int, *, most_payments: int | None = None, most_relations: int | None = None
    ) -> list[AuditedHour]:
        """Audit the last `count` hours, starting with the current one.

        Hours before the cluster's first epoch are included only if something was paid in them.

        Raises:
            UnknownCluster: There is no such cluster.
            Oversized: These hours have more than `most_payments` payments, or the cluster has more
                than `most_relations` events on related parties.
            Unavailable, ChainError: A request to the node failed.
        """
        to = await self._platform.client.block()
        if not 1 <= self._cluster_id <= await self._registry.cluster_count(block=to.number):
            raise UnknownCluster(self._cluster_id)
        first, _ = await self._registry.epoch_range(self._cluster_id, block=to.number)
        newest = epoch_at(to.time)
        oldest = Epoch(max(newest - count + 1, 0))
        since = await self.first_block(oldest, to)
        blocks = since, to.number
        final = await self._list_cluster_events(self._oracle, ("FiguresFinal",), *blocks)
        income = await self._list_cluster_events(self._waterfall, ("IncomeReceived",), *blocks)
        return hours_of(
            [Epoch(epoch) for epoch in range(newest, oldest - 1, -1)],
            min(Epoch(first) if first else newest, newest),
            measured_in(final),
            await self.paid(income, *blocks, most=most_payments),
            await self.relations(to.number, most_relations),
        )

    async def doubts(self, count: int) -> list[ClusterDoubt]:
        """Return warnings where energy use and work disagree, for the last `count` + 24 hours."""
        to = await self._platform.client.block()
        since = await self.first_block(Epoch(max(epoch_at(to.time) - count - HOURS, 0)), to)
        return await self._cross_checks.doubts(self._cluster_id, to, since=since)

    async def relations(self, to: int, most: int | None = None) -> list[Relation]:
        """List every related party that was declared up to block `to`, with its period in epochs.

        Raises Oversized if there are more than `most` events. May raise Unavailable or ChainError.
        """
        events = []
        # From the first block on: a current relation may have been declared at any time.
        async for event in self._cluster_events(self._related, RELATION_EVENTS, 0, to):
            events.append(event)
            if most is not None and len(events) > most:
                raise Oversized("related-party declarations to audit", len(events), most)
        return relations_of(events)

    async def hours_newest_first(
        self, wanted_from: Epoch, to: Block, last_block: int
    ) -> AsyncIterator[DecodedEvent]:
        """Yield the cluster's FiguresFinal events up to `last_block`, newest first.

        An hour is reported after it ends. So the blocks before the epoch `wanted_from` have only
        earlier hours, and are requested only if the caller goes on.
        """
        start = self._blocks[self._oracle.ABI]
        middle = max(await self.first_block(wanted_from, to), start)
        for first, last in (middle, last_block), (start, min(middle - 1, last_block)):
            async for event in self._events_newest_first(
                self._oracle, ("FiguresFinal",), first, last, word(self._cluster_id)
            ):
                yield event

    async def paid(
        self, income: Sequence[DecodedEvent], since: int, to: int, *, most: int | None = None
    ) -> list[Payment]:
        """List the cluster's inference income and rent in blocks `since` to `to`. Then add the
        other payments among the IncomeReceived events in `income`."""
        allocated = await self._list_cluster_events(self._payments, ("IncomeAllocated",), since, to)
        received = [event for event in income if event.fields["payer"] not in self._forwarders]
        if received:
            received = await self._without_proceeds(received, to)
        earnings = await self._rent.earnings(since, to) if self._rent else []
        count = len(allocated) + len(earnings) + len(received)
        if most is not None and count > most:
            raise Oversized(
                "payments in the requested period", count, most, advice="Ask for fewer hours"
            )
        royalties = await self._royalties(allocated)
        inference = await map_concurrently(
            lambda event: self._allocated(event, royalties[_collection(event)], to),
            allocated,
            PARALLEL,
        )
        rent = await self._rent.payments(earnings) if self._rent else []
        others = await self._others(received, to)
        return [*chain.from_iterable(inference), *rent, *others]

    async def _others(self, received: Sequence[DecodedEvent], to: int) -> list[Payment]:
        """Convert direct payments, and releases of prepaid revenue."""
        contract = self._platform.find(Prepayments)
        if contract is None or all(event.fields["payer"] != contract.address for event in received):
            return await map_concurrently(self._received, received, PARALLEL)
        prepayments = await contract.of_cluster(self._cluster_id, block=to)

        async def convert(event: DecodedEvent) -> Payment:
            if event.fields["payer"] != contract.address:
                return await self._received(event)
            return released_payment(event, await self._time_of(event), prepayments)

        return await map_concurrently(convert, received, PARALLEL)

    async def _without_proceeds(self, received: list[DecodedEvent], to: int) -> list[DecodedEvent]:
        """Leave out the part of the GPUs' price that paid the operator's arrears."""
        _, last_epoch = await self._registry.epoch_range(self._cluster_id, block=to)
        if not last_epoch:
            return received
        seller = await seller_of(self._platform, self._cluster_id, to)
        payer = seller.payer if seller else None
        return [
            event
            for event in received
            if event.fields["payer"] != payer and not is_arrears(event.fields["ref"])
        ]

    async def _royalties(self, allocated: Sequence[DecodedEvent]) -> Counter[bytes]:
        royalties: Counter[bytes] = Counter()
        if allocated:
            blocks = allocated[0].log.block_number, allocated[-1].log.block_number
            for event in await self._events(
                self._payments, ("RoyaltyAllocated",), *blocks, None, word(self._cluster_id)
            ):
                royalties[_collection(event)] += event.fields["amountUsd6"]
        return royalties

    async def _allocated(self, event: DecodedEvent, royalty: int, to: int) -> list[Payment]:
        epoch = await self._epoch(event)
        amount = event.fields["amountUsd6"]
        paid = await self._payers.of(event, to) if self._finds_payers else {}
        fees = min(event.fields["feeUsd6"] + royalty, amount)
        return [
            Payment(
                epoch,
                payer,
                part,
                source=Source.INFERENCE,
                fees_usd6=-(-fees * part // amount),
                gateway=event.fields["gateway"],
                royalties_usd6=min(royalty, fees) * part // amount,
            )
            for payer, part in (*paid.items(), (None, amount - sum(paid.values())))
            if part
        ]

    async def _received(self, event: DecodedEvent) -> Payment:
        fields = event.fields
        epoch = await self._epoch(event)
        note = await self._notes.read(event) if self._notes else None
        payment = Payment(epoch, fields["payer"], fields["amountUsd6"], is_direct=True, note=note)
        if power_hours(REBATE, fields["ref"]):
            return replace(payment, source=Source.OUTSIDE, is_one_off=True, is_power_refund=True)
        if is_one_off(fields["ref"]) or power_hours(GRID_PAYMENT, fields["ref"]):
            return replace(payment, source=Source.OUTSIDE, is_one_off=True)
        if stated := unpack_line(fields["ref"]):
            key, days = stated
            period = range(24 * days.start, 24 * days.stop)
            line = None if key == line_id("") else fields["ref"]
            booking = unpack_booking(fields["ref"])
            payment = replace(payment, credit_usd6=booking.credit_usd6 if booking else 0)
            return replace(payment, source=Source.OUTSIDE, period=period, line=line)
        return replace(payment, source=_SOURCES.get(fields["kind"], Source.LEASES))

    async def _epoch(self, event: DecodedEvent) -> Epoch:
        return epoch_at(await self._time_of(event))

    async def _list_cluster_events(
        self, contract: Contract, names: Sequence[str], since: int, to: int
    ) -> list[DecodedEvent]:
        return [event async for event in self._cluster_events(contract, names, since, to)]

    def _cluster_events(
        self, contract: Contract, names: Sequence[str], since: int, to: int
    ) -> AsyncIterator[DecodedEvent]:
        """Yield a contract's events for this cluster. The cluster id must be each event's first
        indexed argument."""
        start = max(since, self._blocks[contract.ABI])
        return self._events_oldest_first(contract, names, start, to, word(self._cluster_id))

    async def first_block(self, epoch: Epoch, to: Block) -> int:
        """Find an epoch's first block, or the registry's deployment block if that is later."""
        low = self._blocks[self._registry.ABI]
        high = to.number
        begins = epoch_start(epoch)
        if await self._block_time(low) >= begins:
            return low
        if to.time < begins:
            return high
        # Blocks come regularly, so a guess by time is usually right. Every third step halves the
        # range, in case it is not.
        self._times[high] = to.time
        for step in count(1):
            if high - low == 1:
                break
            first = self._times[low]
            last = self._times[high]
            guess = (high - low) * (begins - first) // (last - first)
            middle = low + min(max(guess if step % 3 else (high - low) // 2, 1), high - low - 1)
            if await self._block_time(middle) < begins:
                low = middle
            else:
                high = middle
        return high


def _collection(event: DecodedEvent) -> bytes:
    return event.log.tx_hash + bytes(event.fields["receiptsRoot"])
