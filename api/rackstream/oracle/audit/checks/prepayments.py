"""Recomputes each release and refund of prepaid revenue from its schedule, and checks that the
contract holds the rest."""

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace

from rackstream.chain.contracts.prepayments import Prepayments, read_prepaid
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.prepayments import Prepaid, Prepayment, unpack_release
from rackstream.domain.types import EPOCH_SECONDS, ClusterId
from rackstream.oracle.audit.checks.cash import all_clusters, check_cash
from rackstream.oracle.audit.checks.event_stream import EventStream
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Place, Section


class PrepaymentCheck:
    """Checks the prepayments of `clusters` up to block `to`."""

    def __init__(self, platform: Platform, clusters: Sequence[ClusterId], to: Block) -> None:
        self._platform = platform
        self._clusters = clusters
        self._to = to

    async def findings(self) -> AsyncIterator[AuditFinding]:
        """Yield a finding for the balance, per release, and per prepayment. Raises Unavailable or
        ChainError."""
        platform = self._platform
        block = self._to.number
        books = {key: await read_prepaid(platform, key, self._to) for key in self._clusters}
        if not any(prepaid.prepayments for prepaid in books.values()):
            return
        contract = platform.get(Prepayments)
        owed_usd6 = 0
        for key in await all_clusters(platform, block):
            prepaid = books.get(key) or await read_prepaid(platform, key, self._to)
            owed_usd6 += sum(held.held_usd6 for held in prepaid.open)
        yield await check_cash(
            platform,
            Section.WATERFALL,
            "prepaid revenue",
            holder=contract.address,
            owed_usd6=owed_usd6,
            block=block,
        )

        received = Counter[tuple[int, int]]()
        start = platform.block_of(contract.ABI)
        income = EventStream(
            platform.client, {platform.waterfall: ("IncomeReceived",)}, start, block
        )
        async for event in income:
            fields = event.event.fields
            cluster_id = fields["clusterId"]
            if fields["payer"] != contract.address or cluster_id not in books:
                continue
            number, _ = unpack_release(fields["ref"])
            prepayment = books[cluster_id].prepayments[number - 1]
            received[cluster_id, number] += fields["amountUsd6"]
            line = _release(books[cluster_id], prepayment, event.time, received[cluster_id, number])
            subject = f"{_subject(cluster_id, prepayment)}, release at {utc(event.time)}"
            yield AuditFinding(Section.WATERFALL, subject, event.place, [line])

        for cluster_id, prepaid in books.items():
            for prepayment in prepaid.prepayments:
                lines = _totals(prepaid, prepayment, received[cluster_id, prepayment.number])
                subject = _subject(cluster_id, prepayment)
                yield AuditFinding(Section.WATERFALL, subject, Place(block), lines)


def _release(prepaid: Prepaid, prepayment: Prepayment, at: int, total_usd6: int) -> Line:
    """Compare the total after a release at the Unix time `at` with the schedule."""
    earned_usd6 = prepayment.earned_down_usd6(at)
    if stops_at := prepaid.stops_at:
        kept_usd6 = prepaid.earned_of(replace(prepayment, released_usd6=0))
        # A cluster is retired during its last hour, or before it if that is also its first.
        may_be_retired = at >= stops_at - 2 * EPOCH_SECONDS
        if at >= stops_at or (may_be_retired and total_usd6 == kept_usd6):
            earned_usd6 = kept_usd6
    return Line("released so far", earned_usd6, total_usd6)


def _totals(prepaid: Prepaid, prepayment: Prepayment, received_usd6: int) -> list[Line]:
    lines = [Line("released", received_usd6, prepayment.released_usd6)]
    if prepayment.refunded_usd6:
        rest_usd6 = prepayment.amount_usd6 - prepaid.earned_of(prepayment)
        lines.append(Line("refunded", rest_usd6, prepayment.refunded_usd6))
    return lines


def _subject(cluster_id: int, prepayment: Prepayment) -> str:
    return f"cluster {cluster_id}, prepayment {prepayment.number} by {prepayment.payer}"
