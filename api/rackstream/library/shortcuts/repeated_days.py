"""Repeats each cluster's last simulated day while a shortcut waits for a deadline.

The day is read back from the chain, so any connection can repeat it, also after a restart.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.platform import Platform
from rackstream.domain.signing.eip712 import word
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.kit.local_node import move_clock
from rackstream.library.shortcuts.bulk_reports import HOURS_A_BLOCK
from rackstream.library.shortcuts.business_days import (
    REPORT_EVENTS,
    Business,
    Inference,
    PlannedDay,
    fund_payers,
    pass_day,
    reported_hours,
)
from rackstream.library.shortcuts.fast_forward import FastForward
from rackstream.library.shortcuts.hours import GpuHour
from rackstream.library.shortcuts.role_play import known_signer
from rackstream.oracle.audit.sale_notes import NoteReader


@dataclass(frozen=True)
class RepeatedDays:
    """`days` is keyed by cluster. A cluster that was never simulated is idle."""

    platform: Platform
    days: Mapping[int, PlannedDay]
    say: Callable[[str], None]

    @classmethod
    async def read(cls, platform: Platform, say: Callable[[str], None]) -> RepeatedDays:
        days = {}
        for cluster_id in range(1, await platform.registry.cluster_count() + 1):
            if day := await _last_simulated_day(platform, cluster_id):
                days[cluster_id] = day
        return cls(platform, days, say)

    async def wait_until(self, time: int) -> None:
        """Pass whole days until the chain's clock has reached this Unix time."""
        forward = await FastForward.start(self.platform, self.say)
        count = -((forward.epoch - epoch_at(time)) // HOURS_A_BLOCK)
        businesses = []
        for cluster_id, cluster in forward.clusters.items():
            idle = PlannedDay([GpuHour.idle(cluster.spec_at(forward.epoch))], 0)
            plan = [self.days.get(cluster_id, idle)] * count
            if forward.epoch + 1 in cluster.epochs:
                businesses.append(await Business.open(forward, cluster_id, plan, forward.epoch))
        await fund_payers(self.platform, businesses)
        for day in range(count):
            await pass_day(forward, businesses, day)
        await move_clock(self.platform, time)
        await forward.wait_until_indexed()


async def _last_simulated_day(platform: Platform, cluster_id: int) -> PlannedDay | None:
    """Only a simulated day has 24 reports and a distribution in one block."""
    waterfall = platform.waterfall
    own = [word(cluster_id)]
    start = platform.block_of("Waterfall")
    async for event in waterfall.newest_first(
        ["IncomeDistributed"], from_block=start, first_indexed=cluster_id
    ):
        block = event.log.block_number
        end = epoch_at((await platform.client.block(block)).time)
        reports = await platform.oracle.events(
            REPORT_EVENTS, from_block=block, to_block=block, first_indexed=own
        )
        hours = reported_hours(reports, cluster_id, range(end - HOURS_A_BLOCK, end))
        if len(hours) == HOURS_A_BLOCK:
            incomes = await waterfall.events(
                ["IncomeReceived"], from_block=block, to_block=block, first_indexed=own
            )
            # Payments by contracts, such as released prepayments, follow their own schedule.
            payment = next((paid for paid in incomes if known_signer(paid.fields["payer"])), None)
            return await _day_of(platform, hours, payment)
    return None


async def _day_of(
    platform: Platform, hours: Sequence[ClusterFigures], payment: DecodedEvent | None
) -> PlannedDay:
    gpu_hours = [
        GpuHour(
            uptime=Fraction(hour.available_gpu_seconds, hour.contracted_gpu_seconds),
            utilisation=Fraction(hour.busy_gpu_seconds, hour.contracted_gpu_seconds),
            watts=Fraction(hour.energy_wh * EPOCH_SECONDS, hour.contracted_gpu_seconds),
        )
        for hour in hours
    ]
    busy_seconds = sum(metrics.busy_gpu_seconds for metrics in hours)
    if payment is None or not busy_seconds:
        return PlannedDay(gpu_hours, 0, revenue_usd6=payment.fields["amountUsd6"] if payment else 0)
    inference = None
    if note := await NoteReader(platform, [payment.fields["payer"]], first_day=0).read(payment):
        counts = (note.input_tokens, note.output_tokens)
        rates = (None if count is None else Fraction(count, busy_seconds) for count in counts)
        inference = Inference(note.model, *rates)
    rent_usd6 = Fraction(payment.fields["amountUsd6"] * EPOCH_SECONDS, busy_seconds)
    return PlannedDay(gpu_hours, rent_usd6, inference)
