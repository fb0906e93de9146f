"""Builds payments that stream to the holders for the days that they cover."""

from dataclasses import dataclass, replace

from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import IncomeKind
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.domain.revenue.stream.stream_days import stream_days
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS
from rackstream.own.instalments.plans import release_terms


@dataclass(frozen=True)
class DirectPayments:
    """Builds the payments to one cluster. `age_days` is None if its contracts stream every
    payment for a day."""

    platform: Platform
    cluster_id: int
    age_days: int | None

    @classmethod
    async def to(cls, platform: Platform, cluster_id: int) -> DirectPayments:
        if platform.deployment.is_before_0_9:
            return cls(platform, cluster_id, None)
        first_epoch, _ = await platform.registry.epoch_range(cluster_id)
        age_seconds = await platform.now() - first_epoch * EPOCH_SECONDS if first_epoch else 0
        return cls(platform, cluster_id, age_seconds // DAY_SECONDS)

    def day_count(self, days: range | None, span: range | None = None) -> int:
        """Count the days for which a payment streams: see `stream_days`."""
        if self.age_days is None:
            return 1
        return stream_days(days, age_days=self.age_days, span=span)

    def step(
        self,
        usd6: int,
        kind: IncomeKind,
        reference: bytes,
        *,
        day_count: int,
        text: str,
        note: SaleNote | None = None,
    ) -> Step:
        arguments = self.cluster_id, usd6, int(kind), reference
        waterfall = self.platform.waterfall
        if day_count == 1:
            return with_note(waterfall.step("receiveIncome", *arguments, text=text), note)
        return with_note(
            waterfall.step("receiveIncomeOver", *arguments, day_count, text=text), note
        )


def with_note(payment: Step, note: SaleNote | None) -> Step:
    return replace(payment, data=payment.data + note.pack()) if note else payment


def stream_terms(platform: Platform, *day_counts: int) -> list[str]:
    """Say for how long payments stream, unless that is a day."""
    shortest, longest = min(day_counts, default=1), max(day_counts, default=1)
    if longest == 1:
        return []
    days = f"{longest}" if shortest == longest else f"{shortest} to {longest}"
    return [
        "It is distributed at once: running costs, lenders and the reserve first. The holders’"
        f" part then streams for {days} days.",
        *release_terms(platform),
    ]
