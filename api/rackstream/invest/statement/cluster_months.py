"""Follows a cluster's money from its revenue to one holder, between any two moments.

All figures are differences of running totals, so each month closes as the next one opens:

    holders  = revenue + from sale − costs − lenders − reserve + opening − closing undistributed
    streamed = holders + direct + opening − closing still to stream
    earned   = streamed × average shares ÷ average supply
    closing unclaimed = opening unclaimed + earned − claimed
"""

from dataclasses import dataclass
from operator import sub
from typing import NamedTuple, Self

from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.invest.portfolios.earnings import HolderPosition, StreamPosition


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterTotals:
    """A cluster's totals from its start until one moment.

    Attributes:
        received_usd6: All that the waterfall received, including `from_sale_usd6`.
        revenue_earned_usd6: The revenue for the time until then, whenever it was paid in.
        from_sale_usd6: The part of the GPUs' sale price that paid the operator's arrears.
        passed_on_usd6: The part of `holders_usd6` that the waterfall has put into the stream.
    """

    final_hours: int
    gpu_time: GpuTime
    received_usd6: int
    revenue_earned_usd6: int
    from_sale_usd6: int
    costs_usd6: int
    lenders_usd6: int
    reserve_usd6: int
    holders_usd6: int
    passed_on_usd6: int
    stream: StreamPosition

    @property
    def revenue_usd6(self) -> int:
        return self.received_usd6 - self.from_sale_usd6

    @property
    def undistributed_usd6(self) -> int:
        senior_usd6 = self.costs_usd6 + self.lenders_usd6 + self.reserve_usd6
        return self.received_usd6 - senior_usd6 - self.holders_usd6

    @property
    def direct_usd6(self) -> int:
        """The money that others have put into the stream, past the waterfall."""
        return self.stream.funded_usd6 - self.passed_on_usd6

    @property
    def to_stream_usd6(self) -> int:
        return self.holders_usd6 - self.passed_on_usd6 + self.stream.unstreamed_usd6

    @property
    def streamed_usd6(self) -> int:
        return self.stream.funded_usd6 - self.stream.unstreamed_usd6


class Moment(NamedTuple):
    """The running totals of a cluster and of one holder."""

    cluster: ClusterTotals
    holder: HolderPosition
    claimed_usd6: int

    @property
    def unclaimed_usd6(self) -> int:
        return self.holder.earned_usd6 - self.claimed_usd6

    @property
    def own_to_stream_down_usd6(self) -> int:
        supply = self.cluster.stream.supply
        return self.cluster.to_stream_usd6 * self.holder.units // supply if supply else 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """A cluster's month, or its whole period, for one holder. docs/statement.md defines the fields.

    The averages are weighted by the income that streamed, and are None if nothing did. Uptime and
    utilisation are None if no hour is final.
    """

    final_hours: int
    uptime_bps: int | None
    utilisation_bps: int | None
    revenue_usd6: int
    from_sale_usd6: int
    opening_undistributed_usd6: int
    costs_usd6: int
    lenders_usd6: int
    reserve_usd6: int
    closing_undistributed_usd6: int
    holders_usd6: int
    direct_usd6: int
    opening_to_stream_usd6: int
    closing_to_stream_usd6: int
    streamed_usd6: int
    average_total_units: int | None
    average_units: int | None
    earned_usd6: int
    opening_unclaimed_usd6: int
    claimed_usd6: int
    closing_unclaimed_usd6: int
    closing_total_units: int
    closing_units: int
    own_to_stream_usd6: int
    revenue_earned_usd6: int

    @classmethod
    def between(cls, opening: Moment, closing: Moment) -> Self:
        before = opening.cluster
        after = closing.cluster
        gpu_time = GpuTime(*map(sub, after.gpu_time, before.gpu_time, strict=True))
        per_unit = after.stream.per_unit - before.stream.per_unit

        def average_down(earned: int) -> int | None:
            return earned // per_unit if per_unit else None

        return cls(
            final_hours=after.final_hours - before.final_hours,
            uptime_bps=gpu_time.availability_bps,
            utilisation_bps=gpu_time.utilisation_bps,
            revenue_usd6=after.revenue_usd6 - before.revenue_usd6,
            from_sale_usd6=after.from_sale_usd6 - before.from_sale_usd6,
            opening_undistributed_usd6=before.undistributed_usd6,
            costs_usd6=after.costs_usd6 - before.costs_usd6,
            lenders_usd6=after.lenders_usd6 - before.lenders_usd6,
            reserve_usd6=after.reserve_usd6 - before.reserve_usd6,
            closing_undistributed_usd6=after.undistributed_usd6,
            holders_usd6=after.holders_usd6 - before.holders_usd6,
            direct_usd6=after.direct_usd6 - before.direct_usd6,
            opening_to_stream_usd6=before.to_stream_usd6,
            closing_to_stream_usd6=after.to_stream_usd6,
            streamed_usd6=after.streamed_usd6 - before.streamed_usd6,
            average_total_units=average_down(after.stream.earned - before.stream.earned),
            average_units=average_down(closing.holder.earned - opening.holder.earned),
            earned_usd6=closing.holder.earned_usd6 - opening.holder.earned_usd6,
            opening_unclaimed_usd6=opening.unclaimed_usd6,
            claimed_usd6=closing.claimed_usd6 - opening.claimed_usd6,
            closing_unclaimed_usd6=closing.unclaimed_usd6,
            closing_total_units=after.stream.supply,
            closing_units=closing.holder.units,
            own_to_stream_usd6=closing.own_to_stream_down_usd6,
            revenue_earned_usd6=after.revenue_earned_usd6 - before.revenue_earned_usd6,
        )
