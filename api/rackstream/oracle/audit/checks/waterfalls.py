"""Recomputes each distribution of a cluster's income, and compares every amount with the chain. The
inputs are the payments, reports and specifications on chain.

The amount due to a lender must be read from the loan's contract at the distribution's block, which
needs an archive node. Without one, the lenders' amounts are listed as unchecked. The other amounts
are still checked, on the assumption that the lenders received the right amounts.
"""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import record_of
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterSpec, ClusterStatus
from rackstream.domain.errors import ChainError
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.waterfall_replay import CostTerms, Distribution, WaterfallReplay
from rackstream.domain.signing.eip712 import word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Address, ClusterId, Epoch
from rackstream.oracle.audit.checks.cash import all_clusters, check_cash
from rackstream.oracle.audit.checks.event_stream import EventStream, TimedEvent
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Place, Section, Unit
from rackstream.oracle.audit.checks.instalments import InstalmentCheck

_WATERFALL_EVENTS: Final = (
    "IncomeReceived",
    "SpecApplied",
    "TrancheAssigned",
    "IncomeDistributed",
    "ReserveDrawn",
    "InstalmentsScheduled",
    "HoldersStreamed",
)

_PARALLEL: Final = 8

_SERVICE_DUE: Final = keccak256(b"serviceDueUsd6(uint256)")[:4]
"""The selector of `serviceDueUsd6` in `contracts/revenue/interfaces/ITranche.sol`."""


def cost_terms(spec: ClusterSpec, from_epoch: int) -> CostTerms:
    """Extract the cost terms of a specification that takes effect at `from_epoch`."""
    return CostTerms(
        from_epoch=Epoch(from_epoch),
        gpu_count=spec.gpu_count,
        gpu_max_power_watts=spec.gpu_max_power_watts,
        pue_bps=spec.pue_bps,
        tariff_usd6_per_kwh=spec.tariff_usd6_per_kwh,
        contracted_rate_usd6_per_gpu_hour=spec.contracted_rate_usd6_per_gpu_hour,
        reserve_share_bps=spec.reserve_share_bps,
        reserve_target_usd6=spec.reserve_target_usd6,
    )


@dataclass(slots=True)
class _Cluster:
    """A cluster's replayed waterfall. `tranches` has the amount that the chain's events assign to
    each loan in the distribution that is replayed next. `holders_usd6` is the holders' part of the
    last one."""

    replay: WaterfallReplay
    last_epoch: Epoch | None
    share: Address
    instalments: InstalmentCheck
    received_usd6: int = 0
    is_open: bool = False
    tranches: dict[Address, int] = field(default_factory=dict)
    holders_usd6: int = 0


class WaterfallCheck:
    """Recomputes every distribution of income for `clusters`, up to block `to`."""

    def __init__(self, platform: Platform, clusters: Sequence[ClusterId], to: Block) -> None:
        self._platform = platform
        self._client = platform.client
        self._clusters = clusters
        self._to = to
        self._registry = platform.registry
        self._oracle = platform.oracle
        self._waterfall = platform.waterfall
        self._start = platform.block_of("ClusterRegistry")

    async def findings(self) -> AsyncIterator[AuditFinding]:
        """One finding for each distribution, then for each cluster's totals, and for the balance.

        Raises Unavailable or ChainError.
        """
        found: dict[ClusterId, _Cluster] = {}
        for cluster_id in self._clusters:
            cluster = await self._cluster(cluster_id)
            if cluster is not None:
                found[cluster_id] = cluster
        events = EventStream(
            self._client,
            {
                self._registry: ("ClusterStatusChanged",),
                self._oracle: ("FiguresPosted", "FiguresFinal"),
                self._waterfall: _WATERFALL_EVENTS,
            },
            self._start,
            self._to.number,
            [word(cluster_id) for cluster_id in found],
        )
        if found:
            async for event in events:
                cluster_id = ClusterId(event.event.fields["clusterId"])
                if event.name == "IncomeDistributed":
                    async for finding in self._distributed(cluster_id, found[cluster_id], event):
                        yield finding
                else:
                    for finding in _apply(cluster_id, found[cluster_id], event):
                        yield finding
        for cluster_id, cluster in found.items():
            yield await self._totals(cluster_id, cluster)
        block = self._to.number
        everyone = await all_clusters(self._platform, block)
        if owed_usd6 := sum(await map_concurrently(self._owed_usd6, everyone, _PARALLEL)):
            yield await check_cash(
                self._platform,
                Section.WATERFALL,
                "income of all clusters that is not paid out yet",
                holder=self._waterfall.address,
                owed_usd6=owed_usd6,
                block=block,
            )

    async def _owed_usd6(self, cluster_id: ClusterId) -> int:
        state = await self._waterfall.state(cluster_id, block=self._to.number)
        paid_usd6 = state.operator_paid + state.tranches_paid + state.reserve_drawn
        return state.received - paid_usd6 - state.holders_streamed

    async def _cluster(self, cluster_id: ClusterId) -> _Cluster | None:
        """Set up a cluster's replay with all its specifications; None if it never went live."""
        block = self._to.number
        cluster = await self._registry.cluster(cluster_id, block=block)
        if not cluster.first_epoch or cluster.share is None:
            return None
        terms: list[CostTerms] = []
        epoch = max(epoch_at(self._to.time), cluster.first_epoch)
        while True:
            spec, from_epoch = await self._registry.spec_at(cluster_id, epoch, block=block)
            terms.insert(0, cost_terms(spec, from_epoch))
            if from_epoch <= cluster.first_epoch:
                break
            epoch = Epoch(from_epoch - 1)
        tranches = await self._waterfall.tranches(cluster_id, block=block)
        available_only = await self._waterfall.pays_available_only(cluster_id, block=block)
        replay = WaterfallReplay(
            Epoch(cluster.first_epoch),
            terms,
            tranches_usd6={tranche.address: 0 for tranche in tranches},
            pays_available_only=bool(available_only),
        )
        last = Epoch(cluster.last_epoch) if cluster.last_epoch else None
        return _Cluster(replay, last, cluster.share, InstalmentCheck(cluster_id))

    async def _distributed(
        self, cluster_id: ClusterId, cluster: _Cluster, event: TimedEvent
    ) -> AsyncIterator[AuditFinding]:
        fields = event.event.fields
        replay = cluster.replay
        subject = f"cluster {cluster_id}, distribution of {utc(event.time)}"
        made = record_of(Distribution, fields, tranches_usd6=cluster.tranches)
        dues, missing = await self._dues(cluster, event)
        expected = replay.expected(event.time, dues)
        for tranche in replay.tranches_usd6:
            if expected.tranches_usd6.get(tranche, 0) == made.tranches_usd6.get(tranche, 0):
                continue
            # A lender's due may have changed later in the same block.
            try:
                before = await self._due(tranche, event, event.event.log.block_number - 1)
            except ChainError:
                continue
            other = replay.expected(event.time, {**dues, tranche: before})
            if other.tranches_usd6.get(tranche, 0) == made.tranches_usd6.get(tranche, 0):
                dues = {**dues, tranche: before}
                expected = other
        yield AuditFinding(
            Section.WATERFALL, subject, event.place, _lines(expected, made, fields["tranchesUsd6"])
        )
        if missing:
            yield AuditFinding(
                Section.WATERFALL,
                f"{subject}, what was due to lenders",
                event.place,
                reason=f"the node does not have the state of that block ({missing})",
                remedy="use an archive node as RACKSTREAM_RPC_URL",
            )
        replay.apply(event.time, made)
        cluster.tranches = {}
        cluster.holders_usd6 = made.holders_usd6

    async def _dues(
        self, cluster: _Cluster, event: TimedEvent
    ) -> tuple[Mapping[Address, int], str]:
        """Query the total due to each lender. If a query fails, assume that this lender received
        exactly what was due. Also return the last failed query's error code, or ""."""
        dues: dict[Address, int] = {}
        missing = ""
        for tranche, assigned in cluster.replay.tranches_usd6.items():
            try:
                dues[tranche] = await self._due(tranche, event, event.event.log.block_number)
            except ChainError as error:
                dues[tranche] = assigned + cluster.tranches.get(tranche, 0)
                missing = error.code
        return dues, missing

    async def _due(self, tranche: Address, event: TimedEvent, block: int) -> int:
        """Query the total due to a lender at the time of `event`, using the state after `block`."""
        answer = await self._client.call(tranche, _SERVICE_DUE + word(event.time), block=block)
        return int.from_bytes(answer[:32])

    async def _totals(self, cluster_id: ClusterId, cluster: _Cluster) -> AuditFinding:
        """Compare the sums of all events with the contracts' present totals."""
        block = self._to.number
        replay = cluster.replay
        state = await self._waterfall.state(cluster_id, block=block)
        stream = await ClusterShare(self._client, cluster.share).stream_state(block=block)
        final_cost, _ = replay.operator_due(self._to.time)
        return AuditFinding(
            Section.WATERFALL,
            f"cluster {cluster_id}, totals",
            Place(block),
            [
                Line("received", cluster.received_usd6, state.received),
                Line("undistributed", replay.undistributed_usd6, state.undistributed),
                Line("operator", replay.operator_usd6, state.operator_assigned),
                Line(
                    "operator, final cost",
                    min(final_cost, replay.operator_usd6),
                    state.operator_earned,
                ),
                Line("lenders", sum(replay.tranches_usd6.values()), state.tranches_assigned),
                Line("reserve", replay.reserve_usd6, state.reserve_assigned - state.reserve_drawn),
                Line("holders", replay.holders_usd6, state.holders_assigned),
                *await cluster.instalments.total_lines(self._platform, block),
                Line("streamed to holders", state.holders_streamed, stream.funded_usd6),
            ],
        )


def _apply(cluster_id: ClusterId, cluster: _Cluster, event: TimedEvent) -> Iterator[AuditFinding]:
    """Replay an event other than a distribution. Yields a finding for a new specification, and
    for each step of instalments."""
    fields = event.event.fields
    replay = cluster.replay
    match event.name:
        case "ClusterStatusChanged":
            if fields["status"] == ClusterStatus.RETIRED:
                replay.last_epoch = cluster.last_epoch
        case "FiguresPosted":
            replay.post(Epoch(fields["epoch"]), event.time)
        case "FiguresFinal":
            figures = ClusterFigures.unpack(fields["figures"])
            replay.finalize(
                Epoch(fields["epoch"]), figures.energy_wh, figures.available_gpu_seconds
            )
        case "IncomeReceived":
            replay.receive(fields["amountUsd6"])
            cluster.received_usd6 += fields["amountUsd6"]
        case "ReserveDrawn":
            replay.draw(fields["amountUsd6"])
        case "TrancheAssigned":
            cluster.tranches[fields["tranche"]] = fields["amountUsd6"]
        case "InstalmentsScheduled":
            yield cluster.instalments.schedule(event, cluster.holders_usd6)
        case "HoldersStreamed":
            if cluster.instalments.held_usd6:
                is_retired = replay.last_epoch is not None
                yield cluster.instalments.release(event, replay.holders_usd6, is_retired=is_retired)
        case _:
            # The first such event must use the specification of the cluster's first epoch.
            expected = replay.next_reserve_epoch(event.time) if cluster.is_open else None
            cluster.is_open = True
            terms = replay.terms_at(replay.first_epoch if expected is None else expected)
            if fields["specEpoch"] <= epoch_at(event.time) < terms.from_epoch:
                # Only release 0.1.0 applies a specification before its epoch has begun.
                terms = replay.terms_at(epoch_at(event.time))
            yield AuditFinding(
                Section.WATERFALL,
                f"cluster {cluster_id}, specification applied at {utc(event.time)}",
                event.place,
                [Line("from epoch", terms.from_epoch, fields["specEpoch"], Unit.NUMBER)],
            )
            replay.use_reserve_terms(Epoch(fields["specEpoch"]))


def _lines(expected: Distribution, made: Distribution, tranches_usd6: int) -> list[Line]:
    lenders = sorted({*expected.tranches_usd6, *made.tranches_usd6})
    return [
        Line("operator", expected.operator_usd6, made.operator_usd6),
        *(
            Line(
                f"lender {lender}",
                expected.tranches_usd6.get(lender, 0),
                made.tranches_usd6.get(lender, 0),
            )
            for lender in lenders
        ),
        Line("lenders", sum(made.tranches_usd6.values()), tranches_usd6),
        Line("reserve", expected.reserve_usd6, made.reserve_usd6),
        Line("holders", expected.holders_usd6, made.holders_usd6),
        Line("shortfall", expected.shortfall_usd6, made.shortfall_usd6),
        Line("final operating cost", expected.final_cost_usd6, made.final_cost_usd6),
    ]
