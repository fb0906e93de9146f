"""Reads a cluster's instalments, and adds them to the description of its stream."""

from dataclasses import dataclass, replace
from fractions import Fraction

from rackstream.chain.batches import read_each
from rackstream.chain.contracts import At
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.stream.earned_income import stream_end
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, HeldBack
from rackstream.domain.types import DAY_SECONDS


@dataclass(frozen=True, slots=True)
class InstalmentPlan:
    """The holders' income that the waterfall passes on day by day. Times are Unix seconds.

    Attributes:
        held_usd6: All instalments that are not released yet.
        daily_usd6: The next instalment.
        due_at: When it is due; after the last one, a day later.
        releasable_at: When the next release is possible. It follows `due_at` if releases are late.
        last_due_at: When the last instalment is due.
    """

    held_usd6: int = 0
    daily_usd6: int = 0
    due_at: int = 0
    releasable_at: int = 0
    last_due_at: int = 0

    def is_releasable(self, now: int) -> bool:
        return self.held_usd6 > 0 and now >= self.releasable_at

    def added_to(self, stream: GrowingAmount) -> GrowingAmount:
        """Add the instalments to all holders' stream, as if they were released on time.

        Each overlaps the next by up to four hours, which doubles the present rate. So the rate to
        show is the mean of the next 24 hours.
        """
        now = stream.rates[0].since
        if not (self.held_usd6 or now < self.due_at):
            return stream
        ends_at = stream_end(max(self.last_due_at, now), 1) if self.held_usd6 else stream.ends_at
        until = min(now + DAY_SECONDS, max(ends_at, stream.ends_at, now + 1))
        starts_at = min(max(self.releasable_at, now), until)
        next_rate = Fraction(self.daily_usd6, stream_end(starts_at, 1) - starts_at)
        mean = (stream.added_until(until) + next_rate * (until - starts_at)) / (until - now)
        # A first instalment has no earlier one that fills its first hours.
        lasting_rate = max(mean, Fraction(self.daily_usd6, DAY_SECONDS))
        return replace(stream, held_back=HeldBack(self.held_usd6, ends_at, lasting_rate))


async def read_instalments(
    platform: Platform, cluster_id: int, *, block: At = "latest"
) -> InstalmentPlan:
    """Return an empty plan on a platform without instalments."""
    if not platform.deployment.has_instalments:
        return InstalmentPlan()
    return InstalmentPlan(*await platform.waterfall.read("instalments", cluster_id, block=block))


async def release_times(platform: Platform) -> dict[int, int]:
    """Read when each cluster that holds instalments can release the next, in Unix seconds."""
    if not platform.deployment.has_instalments:
        return {}
    cluster_ids = range(1, await platform.registry.cluster_count() + 1)
    plans = await read_each(platform.waterfall, "instalments", of=cluster_ids, block="latest")
    return {cluster_id: plan.releasableAt for cluster_id, plan in plans.items() if plan.heldUsd6}
