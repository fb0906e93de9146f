"""Extends a lease. An extension is a new lease of as many GPUs, from the end of the old one."""

from collections.abc import Iterator
from dataclasses import replace

from rackstream.chain.leases.book import LeaseBook, PostedLeaseOffer, read_book
from rackstream.chain.plan import SENDING_SECONDS, Plan, unrepeated
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import counted, price
from rackstream.domain.leases.calendar import GpuCalendar, stay_from
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import Address, Epoch
from rackstream.sell.leases import plans
from rackstream.sell.leases.keys import ending_together
from rackstream.sell.leases.messages import LeaseRefused, hour_text
from rackstream.sell.leases.reposting import offer_options, time_option


def last_renewal(book: LeaseBook, lease_id: int) -> GpuLease:
    """Return the last lease of the stay that this lease belongs to."""
    lease = book.lease(lease_id)
    return stay_from(lease, GpuCalendar(book.leases_in(lease.cluster_id)).renewals)[-1]


def stranded_renewal(book: LeaseBook, lease: GpuLease) -> GpuLease | None:
    """Return the lease that would have continued this one, had it not been ended early."""
    if lease.early_end is None:
        return None
    paid_hours = lease.paid_usd6 // (lease.gpus * lease.price_usd6_per_gpu_hour)
    as_rented = replace(lease, until_epoch=Epoch(lease.from_epoch + paid_hours))
    others = (each for each in book.leases_in(lease.cluster_id) if each.lease_id != lease.lease_id)
    return GpuCalendar([as_rented, *others]).renewals.get(lease.lease_id)


def renewal_offers(
    book: LeaseBook, lease: GpuLease, now: int, hours: int | None = None
) -> Iterator[PostedLeaseOffer]:
    """Yield the offers that can extend a lease by `hours`, or else at all, cheapest first."""
    offers = book.open_offers(now)
    return plans.offers_from(
        offers, lease.cluster_id, lease.gpus, lease.until_epoch, lease.holder, now, hours
    )


def offer_command(lease: GpuLease, hours: int, now: int) -> str:
    """Return the operator's command that offers a lease's holder more hours at the same price."""
    ends_at = epoch_start(lease.until_epoch)
    added = range(lease.until_epoch, lease.until_epoch + hours)
    options = offer_options(lease.gpus, lease.price_usd6_per_gpu_hour, added)
    if ends_at <= now + plans.MAX_OFFER_SECONDS:
        options += f" --expires {time_option(ends_at)}"
    return f"rackstream lease offer {lease.cluster_id} --lessee {lease.holder} {options}"


@unrepeated
async def plan_extension(
    platform: Platform,
    sender: Address,
    lease_id: int,
    hours: int,
    offer_id: str | None = None,
    *,
    publishes_key: bool = True,
) -> Plan:
    """Plan to rent the hours after a lease and its renewals, by default from the cheapest offer.
    With `publishes_key`, the caller publishes the key afterwards, once the new lease has an id."""
    book = await read_book(platform)
    now = await platform.now()
    lease = last_renewal(book, lease_id)
    end = hour_text(lease.until_epoch)
    starts_at = epoch_start(lease.until_epoch)
    if lease.holder != sender:
        raise LeaseRefused(
            f"lease {lease_id} is held by {lease.holder}", value=sender, limit=lease.holder
        )
    if not lease.hours or starts_at < now + SENDING_SECONDS:
        raise LeaseRefused(f"it is too late to extend lease {lease_id}: its end is {end}")
    done = (
        None if lease.lease_id == lease_id else f"Lease {lease_id} is already extended until {end}."
    )
    try:
        posted = book.offer(offer_id) if offer_id else await _cheapest(platform, book, lease, hours)
        if posted.offer.cluster_id != lease.cluster_id:
            raise LeaseRefused(f"offer {posted.short_id} is not for cluster {lease.cluster_id}")
        plan = await plans.plan_lease(
            platform, sender, posted, lease.gpus, hours, starts_at=starts_at
        )
    except LeaseRefused as refusal:
        # An earlier run may have used up the offer. Its success must not look like a failure.
        if done:
            refusal.reword(f"{done} It cannot be extended further: {refusal.message}")
        raise
    terms = [
        f"Lease {lease.lease_id} costs {price(lease.price_usd6_per_gpu_hour)} per GPU-hour, and its"
        f" extension {price(posted.offer.price_usd6_per_gpu_hour)}. Your files stay. Your jobs keep"
        f" running if the operator assigns the same GPUs by {end}.",
        *plan.terms,
    ]
    calendar = GpuCalendar(book.leases_in(lease.cluster_id))
    held = calendar.holders(range(lease.until_epoch, lease.until_epoch + hours))
    if lost := held.keys() & calendar.last_assigned(lease).gpu_ids:
        terms.append(
            grave_risk(f"another lease gets {len(lost):,} of your GPUs, so your jobs may end.")
        )
    rivals = [
        part for part in ending_together(book, lease) if part.lease_id not in calendar.renewals
    ]
    if rivals and not (publishes_key and lease.valid_key):
        danger = (
            f"lease {rivals[0].lease_id} ends in the same hour, and only a published SSH key can"
            f" say which lease is extended. The files of lease {lease.lease_id} may be deleted."
        )
        if publishes_key:
            raise LeaseRefused(
                f"{danger} First run `rackstream lease set-key {lease.lease_id} --ssh-key FILE`"
            )
        remedy = f"Ask the operator to assign the GPUs of lease {lease.lease_id} to the new lease."
        terms.append(grave_risk(f"{danger} {remedy}"))
    return replace(plan, terms=terms, done_before=done)


async def _cheapest(
    platform: Platform, book: LeaseBook, lease: GpuLease, hours: int
) -> PostedLeaseOffer:
    now = await platform.now()
    for posted in renewal_offers(book, lease, now, hours):
        if await platform.authority.is_operator(posted.offer.maker, lease.cluster_id):
            return posted
    text = (
        f"no open offer has {counted(lease.gpus, 'GPU')} for {counted(hours, 'hour')} from"
        f" {hour_text(lease.until_epoch)}."
    )
    if other := next(renewal_offers(book, lease, now), None):
        max_hours = other.offer.until_epoch - lease.until_epoch
        allowed = f"{other.offer.min_hours:,} to {counted(max_hours, 'hour')}"
        text += f" Offer {other.short_id} allows {allowed}."
    command = offer_command(lease, hours, now)
    raise LeaseRefused(f"{text} Ask the operator to run `{command}`", value=hours)
