"""Computes the figures that the cluster pages show. Amounts are in 10⁻⁶ dollars."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

from rackstream.chain.views import (
    EARNED_SCALE,
    RATE_SCALE,
    ClusterStatus,
    InstalmentPlan,
    WaterfallState,
)
from rackstream.domain.revenue.earned_income import stream_end
from rackstream.domain.revenue.revenue_audit import is_billing_known
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.features.clusters.reader.blocks import BlockReader, ClusterReading, ShareReading
from rackstream.formatting import UNIT, add_up_in_cents
from rackstream.types import DAY_SECONDS, Epoch


class Rate(NamedTuple):
    """A rate of income in micro-dollars per second, and the Unix time at which it starts."""

    since: int
    usd6: Fraction


@dataclass(frozen=True, slots=True)
class GrowingAmount:
    """An amount that grows every second. `usd6` is its value when the first of `rates` starts.

    `rates` has only the income that is in the stream. `instalments` has this amount's part of what
    follows, for each cluster whose instalments are running.
    """

    usd6: int
    rates: tuple[Rate, ...]
    instalments: tuple[InstalmentPlan, ...] = ()

    @property
    def a_second(self) -> Fraction:
        return self.rates[0].usd6

    @property
    def lasting_rate(self) -> Fraction:
        """The rate to show. Each instalment overlaps the next by up to four hours, which doubles
        `a_second`. So while instalments run, this is the mean rate of the next 24 hours."""
        now = self.rates[0].since
        if not (self.instalments and self.a_second):
            return self.a_second
        until = min(now + DAY_SECONDS, self.ends_at)
        usd6 = self.added_until(until)
        for plan in self.instalments:
            starts_at = min(max(plan.releasable_at, now), until)
            usd6 += Fraction(
                plan.daily_usd6 * (until - starts_at), stream_end(starts_at) - starts_at
            )
        # A first instalment has no earlier one that fills its first hours.
        daily_usd6 = sum(plan.daily_usd6 for plan in self.instalments)
        return max(usd6 / (until - now), Fraction(daily_usd6, DAY_SECONDS))

    @property
    def a_day(self) -> int:
        """The growth in 24 hours at the lasting rate, rounded down."""
        return int(self.lasting_rate * DAY_SECONDS)

    @property
    def to_come(self) -> int:
        """The amount that will still be added, with all instalments, rounded down."""
        return int(self.added_until(self.rates[-1].since)) + self.held_usd6

    @property
    def held_usd6(self) -> int:
        return sum(plan.held_usd6 for plan in self.instalments)

    @property
    def ends_at(self) -> int:
        """When all of `to_come` will have been added, if instalments are released on time."""
        now = self.rates[0].since
        held = (plan for plan in self.instalments if plan.held_usd6)
        last_ends = (stream_end(max(plan.last_due_at, now)) for plan in held)
        return max([self.rates[-1].since, *last_ends])

    def added_until(self, second: int) -> Fraction:
        """The amount that `rates` add until this Unix time."""
        periods = pairwise(self.rates)
        amounts = (max(min(end, second) - start, 0) * usd6 for (start, usd6), (end, _) in periods)
        return sum(amounts, Fraction())

    def rate_at(self, second: int) -> Fraction:
        return next(rate.usd6 for rate in reversed(self.rates) if rate.since <= second)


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


def running_instalments(
    plan: InstalmentPlan, now: int, part: Fraction = Fraction(1)
) -> tuple[InstalmentPlan, ...]:
    """Return `part` of a cluster's instalments, rounded down; none once the last has streamed."""
    if not part or not (plan.held_usd6 or now < plan.due_at):
        return ()
    held_usd6 = int(plan.held_usd6 * part)
    return (replace(plan, held_usd6=held_usd6, daily_usd6=int(plan.daily_usd6 * part)),)


def paid_to_holders(share: ShareReading, now: int) -> GrowingAmount:
    """Compute the total income streamed to a cluster's holders, and how it will grow."""
    stream = share.stream
    streamed = stream.funded_usd6 * EARNED_SCALE - stream.unstreamed - stream.funding_remainder
    instalments = running_instalments(share.instalments, now)
    return GrowingAmount(streamed // EARNED_SCALE, stream_rates(share, now), instalments)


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
    def rounded(self) -> Mapping[str, int]:
        """Round the parts to cents, so that they add up to the total rounded down. The holders'
        part is always rounded down, to match other pages. A total below $1 is left unrounded."""
        if self.total < UNIT:
            return self.parts
        cents = add_up_in_cents([*self.parts.values()][::-1])
        return dict(zip(self.parts, reversed(cents), strict=True))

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
