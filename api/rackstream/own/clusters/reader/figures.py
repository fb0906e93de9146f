"""Computes the figures that the cluster pages show. Amounts are in 10⁻⁶ dollars."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from fractions import Fraction
from functools import cached_property

from rackstream.chain.views import (
    EARNED_SCALE,
    RATE_SCALE,
    ClusterStatus,
    WaterfallState,
)
from rackstream.domain.revenue.revenue_audit import is_billing_known
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import Epoch
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading, ShareReading


def stream_rates(share: ShareReading, now: int) -> tuple[Rate, ...]:
    """Compute the holders' combined income rate from `now` on. It falls to 0 as the streams end."""
    if not share.ends or not share.supply:
        return (Rate(now, Fraction()),)
    # The ends are in stream time, which stops while nobody holds shares. The present stream time
    # follows from the amount still to stream: unstreamed = Σ rate × (end − now).
    rate = sum(stream_rate for _, stream_rate in share.ends)
    unstreamed = share.stream.unstreamed * RATE_SCALE // EARNED_SCALE
    stream_now = (sum(end * stream_rate for end, stream_rate in share.ends) - unstreamed) // rate
    rates = [Rate(now, Fraction(rate, RATE_SCALE))]
    for end, ending in share.ends:
        rate -= ending
        rates.append(Rate(now + end - stream_now, Fraction(rate, RATE_SCALE)))
    return tuple(rates)


def paid_to_holders(share: ShareReading, now: int) -> GrowingAmount:
    """Compute the total income streamed to a cluster's holders, and how it will grow."""
    stream = share.stream
    streamed = stream.funded_usd6 * EARNED_SCALE - stream.unstreamed - stream.funding_remainder
    paid = GrowingAmount(streamed // EARNED_SCALE, stream_rates(share, now))
    return share.instalments.added_to(paid)


@dataclass(frozen=True, slots=True)
class IncomeSplit:
    """A cluster's income by recipient, in the order of payment."""

    operator: int
    lenders: int
    reserve: int
    holders: int

    @property
    def parts(self) -> Mapping[str, int]:
        """Return the amounts by recipient. Lenders are left out if they got nothing."""
        lenders = {"lenders": self.lenders} if self.lenders else {}
        return {
            "operator": self.operator,
            **lenders,
            "reserve": self.reserve,
            "holders": self.holders,
        }

    @property
    def total(self) -> int:
        return sum(self.parts.values())

    @property
    def mills(self) -> Mapping[str, int]:
        """How each dollar of income is split, in tenths of a cent. The parts add up to 1,000."""
        return dict(zip(self.parts, apportion(1_000, self.parts.values()), strict=True))


def split_of(income: WaterfallState) -> IncomeSplit:
    """Return how the income distributed so far was split among its recipients."""
    return IncomeSplit(
        income.operator_assigned,
        income.tranches_assigned,
        income.reserve_assigned,
        income.holders_assigned,
    )


def apportion(whole: int, parts: Iterable[int]) -> list[int]:
    """Split `whole` into integers proportional to `parts`, by the largest remainder method. Returns
    zeros if all parts are zero."""
    parts = list(parts)
    everything = sum(parts)
    if not everything:
        return [0] * len(parts)
    shares = [whole * part // everything for part in parts]
    by_remainder = sorted(range(len(parts)), key=lambda i: -(whole * parts[i] % everything))
    for i in by_remainder[: whole - sum(shares)]:
        shares[i] += 1
    return shares


@dataclass(frozen=True)
class ClusterPage:
    """A cluster's reading, with the derived figures that pages show."""

    reading: ClusterReading
    now: int

    @property
    def name(self) -> str:
        share = self.reading.share
        return (share.name if share else "") or f"Cluster {self.reading.id}"

    @property
    def is_earning(self) -> bool:
        """Whether the cluster went live, and can therefore have income and reports."""
        return self.reading.registered.status >= ClusterStatus.LIVE

    @cached_property
    def paid(self) -> GrowingAmount | None:
        share = self.reading.share
        return None if share is None else paid_to_holders(share, self.now)

    @property
    def is_billing_known(self) -> bool:
        meters = self.reading.reports.meters
        return is_billing_known(
            meters.contracted_gpu_seconds, meters.billable_gpu_seconds, self.reading.income.received
        )

    @cached_property
    def split(self) -> IncomeSplit:
        return split_of(self.reading.income)

    @property
    def measured_until(self) -> int | None:
        """The end of the last final hour, or None if no hour is final yet."""
        epoch = self.reading.reports.meters.epoch
        return epoch_end(Epoch(epoch)) if epoch else None

    @property
    def waiting_hours(self) -> int:
        """The number of hours whose report is not final yet."""
        reports = self.reading.reports
        before = reports.meters.epoch or self.reading.registered.first_epoch - 1
        return max(0, reports.next_epoch - 1 - before)


async def cluster_page(reading: BlockReader, cluster_id: int) -> ClusterPage:
    return ClusterPage(await reading.cluster(cluster_id), reading.block.time)
