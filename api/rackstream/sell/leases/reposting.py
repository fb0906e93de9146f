"""Finds the hours that an operator should offer again, and writes the command that offers them.

A rented GPU never returns to its offer, so short leases use up a long offer.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from decimal import Decimal

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.leases.book import LeaseBook, PostedLeaseOffer
from rackstream.domain.formatting import price
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import ClusterId, Epoch


@dataclass(frozen=True, slots=True)
class FreedGpus:
    """GPUs of the offer `posted` whose leases have ended by the first of these `hours`."""

    posted: PostedLeaseOffer
    gpus: int
    hours: range

    @property
    def command(self) -> str:
        """The command that offers them on the same terms."""
        offer = self.posted.offer
        options = offer_options(self.gpus, offer.price_usd6_per_gpu_hour, self.hours)
        if offer.min_hours > 1:
            options += f" --min-hours {offer.min_hours}"
        if offer.end_fee_bps:
            options += f" --end-fee {Decimal(offer.end_fee_bps) / 100}"
        if any(offer.terms_hash):
            options += " --terms FILE"
        expires = time_option(offer.expires_at)
        return f"rackstream lease offer {offer.cluster_id} {options} --expires {expires}"


def time_option(second: int) -> str:
    return f"{datetime.fromtimestamp(second, UTC):%Y-%m-%dT%H:%M}"


def offer_options(gpus: int, price_usd6: int, hours: range) -> str:
    dollars = price(price_usd6).removeprefix("$").replace(",", "")
    start = time_option(epoch_start(Epoch(hours.start)))
    return f"--gpus {gpus} --price {dollars} --hours {len(hours)} --start {start}"


def freed_gpus(
    book: LeaseBook, calendar: GpuCalendar, cluster_id: ClusterId, now: int
) -> Iterator[FreedGpus]:
    """For each public offer that has not expired, yield the most GPU-hours to offer again."""
    public = [
        posted
        for posted in book.offers.values()
        if posted.offer.cluster_id == cluster_id and posted.offer.taker == ZERO_ADDRESS
    ]
    still_open = [
        posted.offer._replace(gpus=posted.gpus_left)
        for posted in book.open_offers(now)
        if posted.offer.cluster_id == cluster_id
    ]
    for position, posted in enumerate(public, start=1):
        if posted.offer.expires_at <= now:
            continue
        choices = _choices(posted, calendar.leases, public[position:], now)
        if best := max(choices, key=lambda freed: freed.gpus * len(freed.hours), default=None):
            unpromised = calendar.size(best.hours) - calendar.peak(best.hours, still_open)
            if (gpus := min(best.gpus, unpromised)) > 0:
                yield replace(best, gpus=gpus)


def _choices(
    posted: PostedLeaseOffer,
    leases: Iterable[GpuLease],
    newer: Sequence[PostedLeaseOffer],
    now: int,
) -> Iterator[FreedGpus]:
    """For each hour in which a lease of the offer ends, yield the GPUs that are free from then on.
    Those that a `newer` offer has for these hours count as offered again, until it has expired
    and its leases have ended."""
    offer = posted.offer
    # The command must still work in the next hour.
    earliest = posted.first_epoch(now) + 1
    ends = Counter[int]()
    rented_until: dict[bytes, int] = {}
    for lease in leases:
        rented_until[lease.offer_id] = max(rented_until.get(lease.offer_id, 0), lease.until_epoch)
        if lease.offer_id == posted.offer_id:
            ends[max(lease.until_epoch, earliest)] += lease.gpus
    is_cancelled = posted.gpus_left + ends.total() < offer.gpus
    if is_cancelled:
        return
    ended = 0
    for start, gpus in sorted(ends.items()):
        ended += gpus
        hours = range(start, offer.until_epoch)
        reposted = sum(
            other.offer.gpus
            for other in newer
            if other.offer.from_epoch < hours.stop and hours.start < other.offer.until_epoch
            if now < other.offer.expires_at or hours.start < rented_until.get(other.offer_id, 0)
        )
        if len(hours) >= offer.min_hours:
            yield FreedGpus(posted, ended - reposted, hours)
