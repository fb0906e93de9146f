"""Formats lease offers and leases as lines of text for the terminal."""

from collections.abc import Iterator

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.leases.book import LeaseBook, PostedLeaseOffer
from rackstream.chain.leases.contract import LeaseOffer
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import counted, in_region, percent, price, utc
from rackstream.domain.leases.delivery import assign_gpus
from rackstream.domain.leases.gpu_lease import GpuLease, LeaseSettlement
from rackstream.domain.leases.ssh_key import parse_ssh_key
from rackstream.domain.types import BPS, Epoch
from rackstream.sell.leases.messages import hour_text


def period(from_epoch: int, until_epoch: int) -> str:
    start = hour_text(from_epoch).removesuffix(" UTC")
    return f"{start} to {hour_text(until_epoch)} ({until_epoch - from_epoch:,} h)"


def offer_lines(posted: PostedLeaseOffer, now: int) -> Iterator[str]:
    yield (
        f"offer {posted.short_id}: {posted.gpus_left:,} × {posted.gpu_model} of cluster"
        f" {posted.offer.cluster_id}{in_region(posted.region)}"
    )
    yield from terms_lines(posted.offer._replace(from_epoch=posted.first_epoch(now)))


def terms_lines(offer: LeaseOffer) -> Iterator[str]:
    yield f"  price      {price(offer.price_usd6_per_gpu_hour)} per GPU-hour"
    hours = period(offer.from_epoch, offer.until_epoch)
    yield f"  hours      {hours}, at least {offer.min_hours:,} h"
    yield f"  early end  costs {percent(offer.end_fee_bps, BPS)} of the remaining rent"
    yield f"  expires    {utc(offer.expires_at)}"
    if offer.taker != ZERO_ADDRESS:
        yield f"  only for   {offer.taker}"
    if any(offer.terms_hash):
        yield f"  terms      SHA-256 {offer.terms_hash.hex()}"


def describe_cost(lease: GpuLease, now: Epoch) -> str:
    """Describe in one sentence how much of a lease's rent is paid, refunded and in escrow."""
    return (
        f"Lease {lease.lease_id} of {counted(lease.gpus, 'GPU')} in cluster {lease.cluster_id},"
        f" {lease.phase_in(now)}: {price(lease.paid_usd6)} paid, {price(lease.refunded_usd6)}"
        f" refunded, {price(lease.held_usd6)} in escrow."
    )


def summary_lines(book: LeaseBook, lease: GpuLease, now: Epoch) -> Iterator[str]:
    yield (
        f"lease {lease.lease_id}: {counted(lease.gpus, 'GPU')} of cluster {lease.cluster_id} at"
        f" {price(lease.price_usd6_per_gpu_hour)} per GPU-hour, {lease.phase_in(now)}"
    )
    yield f"  hours      {period(lease.from_epoch, lease.until_epoch)}"
    yield f"  holder     {lease.holder}"
    first = max(now, lease.from_epoch)
    if lease.covers(first):
        placed = _placed(book, lease, first)
        following = Epoch(first + 1)
        yield f"  placed     {placed}"
        if lease.covers(following) and lease.placement_in(following) != lease.placement_in(first):
            yield f"             from {hour_text(following)}: {_placed(book, lease, following)}"


def detail_lines(book: LeaseBook, lease: GpuLease, now: Epoch) -> Iterator[str]:
    yield from summary_lines(book, lease, now)
    yield f"  SSH key    {_key(lease)}"
    yield (
        f"  paid       {price(lease.paid_usd6)} = {price(lease.earned_usd6)} to the cluster"
        f" + {price(lease.refunded_usd6)} refunded + {price(lease.held_usd6)} not settled"
    )
    for settlement in lease.settlements:
        yield f"  settled    {settlement_line(settlement)}"
    if end := lease.early_end:
        yield f"  early end  {price(end.refund_usd6)} refunded, fee {price(end.fee_usd6)}"
    if owed := book.owed_usd6.get(lease.holder):
        yield f"  waiting    {price(owed)} of the holder's refunds, which the stablecoin refused"


def settlement_line(settlement: LeaseSettlement) -> str:
    missing = f"{settlement.missing_gpu_seconds:,} GPU-seconds missing"
    return (
        f"{period(settlement.from_epoch, settlement.until_epoch)}:"
        f" {missing if settlement.is_stated else 'overdue'},"
        f" {price(settlement.refund_usd6)} refunded, {price(settlement.earned_usd6)} to the cluster"
    )


def _placed(book: LeaseBook, lease: GpuLease, epoch: Epoch) -> str:
    placement = lease.placement_in(epoch)
    if placement is None:
        return "no GPUs; hours without GPUs are refunded"
    gpus = assign_gpus(book.leases_in(lease.cluster_id), epoch)[lease.lease_id]
    return f"{len(gpus):,} of {counted(lease.gpus, 'GPU')} at {placement.host}"


def _key(lease: GpuLease) -> str:
    try:
        return parse_ssh_key(lease.ssh_key).fingerprint if lease.ssh_key else "none"
    except InvalidInput as error:
        return f"invalid: {error.message}"
