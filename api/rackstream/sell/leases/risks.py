"""Words the risks of a lessee's orders: GPUs that are taken or down, and what a holder loses."""

from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction
from typing import Final

from rackstream.chain.leases.book import PostedLeaseOffer
from rackstream.chain.leases.contract import LeaseOffer
from rackstream.domain.formatting import counted, percent, price, utc
from rackstream.domain.leases.calendar import GpuCalendar, stay_from
from rackstream.domain.leases.delivery import assign_gpus
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import BPS, EPOCH_SECONDS, Address, Epoch
from rackstream.sell.leases.messages import LeaseRefused, hour_text
from rackstream.sell.leases.reader.curtailments import Curtailment

IF_CURTAILED: Final = "If the GPUs are yours, your jobs end, and the missing time is refunded."

OUTAGE_HOURS: Final = 72
"""As in Leases.sol: after an outage this long, ending a lease costs no fee."""


def require_free(calendar: GpuCalendar, offer: LeaseOffer, gpus: int, hours: range) -> None:
    """Raise LeaseRefused if the cluster has fewer than `gpus` free GPUs in these hours."""
    free = calendar.free(hours)
    if free >= gpus:
        return
    text = f"the cluster has {counted(free, 'free GPU')} in these hours, not {gpus:,}."
    if later := calendar.first_free(gpus, hours):
        beyond = ", which needs another offer" if later.stop > offer.until_epoch else ""
        text += f" Enough are free from {hour_text(later.start)}{beyond}."
    raise LeaseRefused(f"{text} Choose other hours, or fewer GPUs", value=gpus, limit=free)


def warn_downtime(
    calendar: GpuCalendar, offer: LeaseOffer, gpus: int, hours: range, newest: ClusterFigures | None
) -> Iterator[Risk]:
    """Yield a warning if the order needs GPUs that were down in the cluster's `newest` hour."""
    if newest is None or not newest.contracted_gpu_seconds:
        return
    uptime = Fraction(newest.available_gpu_seconds, newest.contracted_gpu_seconds)
    down = round(calendar.size(hours) * (1 - uptime))
    working = max(calendar.free(hours) - down, 0)
    if down and working < gpus:
        yield grave_risk(
            f"the cluster's availability was {percent(uptime.numerator, uptime.denominator)} in its"
            " last measured hour. Unless that improves, you may get"
            f" {counted(working, 'working GPU')}, not {gpus:,}."
            f" {_describe_remedy(offer, gpus, hours)}"
        )


def describe_extension(
    offers: Iterable[PostedLeaseOffer], calendar: GpuCalendar, gpus: int, end: int
) -> str:
    """Say whether a new lease could be extended at the epoch `end`, from one of these offers."""
    expiries = [
        posted.offer.expires_at
        for posted in offers
        if calendar.free(range(end, end + posted.offer.min_hours)) >= gpus
    ]
    if not expiries:
        return "You cannot extend the lease unless the operator makes a new offer"
    until = min(max(expiries), end * EPOCH_SECONDS)
    return f"If GPUs are left, you can order an extension before {utc(until)}"


def warn_curtailments(curtailments: Iterable[Curtailment], hours: range) -> Iterator[Risk]:
    """Yield one warning if GPUs are switched off in these hours."""
    during = [found for found in curtailments if found.overlaps(hours)]
    if during:
        more = f" There are {len(during) - 1:,} more in your hours." if len(during) > 1 else ""
        yield grave_risk(f"the operator announced {during[0]}.{more} {IF_CURTAILED}")


def _describe_remedy(offer: LeaseOffer, gpus: int, hours: range) -> str:
    rent_usd6 = gpus * len(hours) * offer.price_usd6_per_gpu_hour
    fee_up_usd6 = -(-rent_usd6 * offer.end_fee_bps // BPS)
    fee = f"up to {price(fee_up_usd6)}" if fee_up_usd6 else "nothing"
    if fee_up_usd6:
        fee += ", even if the operator locks you out"
    return f"Missing GPUs are refunded day by day. Leaving early costs {fee}."


def explain_transfer(
    calendar: GpuCalendar, lease: GpuLease, to: Address, now: Epoch
) -> Iterator[str]:
    """Say what a transfer does to the rest of the stay, which stays with the holder."""
    if earlier := [part for part in calendar.before(lease) if part.until_epoch > now]:
        yield (
            f"You keep lease {earlier[-1].lease_id}. Your stay then ends at"
            f" {hour_text(lease.from_epoch)}, and the operator deletes your files."
        )
    else:
        yield "Your SSH key stops working, and the operator deletes your files."
    for renewal in stay_from(lease, calendar.renewals)[1:]:
        yield grave_risk(
            f"you keep lease {renewal.lease_id} from {hour_text(renewal.from_epoch)}, but without"
            " your files. To give it away too, run"
            f" `rackstream lease transfer {renewal.lease_id} --to {to}`."
        )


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
