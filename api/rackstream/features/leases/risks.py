"""Words the warnings of a lessee's orders: GPUs that are not free, and a fee that can be saved."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from rackstream.chain.leases.contract import LeaseOffer
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.delivery import assign_gpus
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.terms import Risk, grave_risk
from rackstream.features.leases.messages import hour_text
from rackstream.formatting import counted, price
from rackstream.types import BPS, EPOCH_SECONDS, Epoch

OUTAGE_HOURS: Final = 72
"""As in Leases.sol: after an outage this long, ending a lease costs no fee."""


def warn_shortage(
    calendar: GpuCalendar, offer: LeaseOffer, gpus: int, hours: range
) -> Iterator[Risk]:
    """Yield a warning if the cluster has fewer than `gpus` free GPUs in these hours."""
    free = calendar.free(hours)
    if free >= gpus:
        return
    text = f"the cluster has {counted(free, 'free GPU')} in these hours, not {gpus:,}."
    if later := calendar.first_free(gpus, hours):
        beyond = ", which needs another offer" if later.stop > offer.until_epoch else ""
        text += f" Enough are free from {hour_text(later.start)}{beyond}."
    rent_usd6 = gpus * len(hours) * offer.price_usd6_per_gpu_hour
    fee_up_usd6 = -(-rent_usd6 * offer.end_fee_bps // BPS)
    fee = f"up to {price(fee_up_usd6)}" if fee_up_usd6 else "nothing"
    yield grave_risk(f"{text} Missing GPUs are refunded day by day. Leaving early costs {fee}.")


def explain_waiver(leases: Sequence[GpuLease], lease: GpuLease, now: Epoch) -> Iterator[str]:
    """Say when waiting would waive the fee for ending a lease. `leases` are its cluster's."""
    since = _outage_since(leases, lease, now)
    if since is None:
        if len(lease.hours) > OUTAGE_HOURS:
            yield f"The fee is waived once most GPU time has been missing for {OUTAGE_HOURS} hours."
    elif since + OUTAGE_HOURS < lease.until_epoch:
        yield (
            grave_risk(
                f"waiting can save the fee. Most of your GPU time has been missing since"
                f" {hour_text(since)}. If the hours until {hour_text(since + OUTAGE_HOURS)}"
                " are settled like that, ending the lease is free, and the missing time is"
                " refunded."
            )
        )


def _outage_since(leases: Sequence[GpuLease], lease: GpuLease, now: Epoch) -> int | None:
    """Find the first hour of a lease's outage. Of the unsettled hours, the chain shows only which
    GPUs were assigned. So the outage of the last settlements is assumed to go on."""
    since = None
    for part in reversed(lease.settlements):
        rented_seconds = lease.gpus * (part.until_epoch - part.from_epoch) * EPOCH_SECONDS
        if 2 * part.missing_gpu_seconds <= rented_seconds:
            break
        since = part.from_epoch
    if since is not None:
        return since
    for epoch in map(Epoch, reversed(range(lease.settled_until_epoch, now + 1))):
        if 2 * len(assign_gpus(leases, epoch).get(lease.lease_id, ())) >= lease.gpus:
            break
        since = epoch
    return since
