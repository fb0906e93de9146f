"""The price of a GPU-hour: the median of new leases, weighted by their GPU-hours.

1. Take the `Rented` events of the last 30 days. `OfferPosted` events give model and region.
2. Weight each lease by its GPUs times its hours, less any hours cut off by an early end.
3. Leave out a lease as self-dealing if its lessee or current holder posted the offer, or is a
   declared related party of the cluster.
4. The index is the lowest price at or below which half of the GPU-hours were rented. It needs at
   least 5 leases, from at least 3 lessees.
5. It also needs at least $100 of rent in total at or below that price, and at least $100 at or
   above that price. Otherwise there is no index.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from itertools import accumulate
from typing import Final

from rackstream.chain.contracts import RelatedParties
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.leases.book import LeaseBook
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.formatting import UNIT, whole_dollars
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.own.clusters.gpu_models import find_gpu_model

WINDOW_DAYS: Final = 30
MIN_LEASES: Final = 5
MIN_LESSEES: Final = 3
MIN_RENT_USD6: Final = 100 * UNIT

METHOD: Final = (
    f"The median of the leases rented in the last {WINDOW_DAYS} days, by GPU-hours, without related"
    f" parties. It needs {MIN_LEASES} leases by {MIN_LESSEES} lessees, and"
    f" {whole_dollars(MIN_RENT_USD6)} of rent on each side of the median."
)


@dataclass(frozen=True, slots=True)
class IndexedLease:
    """A lease that is included in the index. `block` is the block of its `Rented` event."""

    lease_id: int
    block: int
    gpu_model: str
    region: str
    lessee: Address
    gpu_hours: int
    price_usd6: int
    is_related: bool


@dataclass(frozen=True, slots=True)
class GpuPrice:
    """The price index of a GPU model. `region` is None for all regions. `leases` are its inputs,
    cheapest first."""

    gpu_model: str
    region: str | None
    leases: tuple[IndexedLease, ...]

    @property
    def counted(self) -> list[IndexedLease]:
        return [lease for lease in self.leases if lease.gpu_hours and not lease.is_related]

    @property
    def lessees(self) -> int:
        return len({lease.lessee for lease in self.counted})

    @property
    def gpu_hours(self) -> int:
        return sum(lease.gpu_hours for lease in self.counted)

    @property
    def median_usd6(self) -> int | None:
        """The median price; None if there are too few leases or lessees, or too little rent."""
        counted = self.counted
        total = self.gpu_hours
        if len(counted) < MIN_LEASES or self.lessees < MIN_LESSEES:
            return None
        sums = zip(counted, accumulate(lease.gpu_hours for lease in counted), strict=True)
        median = next(lease.price_usd6 for lease, so_far in sums if 2 * so_far >= total)
        rents = [(lease.price_usd6, lease.price_usd6 * lease.gpu_hours) for lease in counted]
        below = sum(usd6 for each, usd6 in rents if each <= median)
        above = sum(usd6 for each, usd6 in rents if each >= median)
        return median if min(below, above) >= MIN_RENT_USD6 else None


def gpu_prices(
    leases: Sequence[IndexedLease], model: str | None = None, region: str | None = None
) -> list[GpuPrice]:
    """Compute the price index of `model`, or of every model. Names match in any letter case.
    The region `eu` includes `eu-north-1`, unless leases name exactly `eu`."""
    model = model and split_name(model).base
    regions = {lease.region for lease in leases}
    wanted = {name for name in regions if _matches(name, region)} or {
        name for name in regions if name.casefold().startswith(f"{region}-".casefold())
    }
    by_model: dict[str, list[IndexedLease]] = {model.casefold(): []} if model else {}
    for lease in sorted(leases, key=lambda lease: (lease.price_usd6, lease.lease_id)):
        if _matches(lease.gpu_model, model) and lease.region in wanted:
            by_model.setdefault(lease.gpu_model.casefold(), []).append(lease)
    return [
        GpuPrice(found[0].gpu_model if found else str(model), region or None, tuple(found))
        for _, found in sorted(by_model.items())
    ]


def full_model_name(leases: Sequence[IndexedLease], typed: str | None) -> str | None:
    """Complete a short name such as `H100` as `create_cluster` does, unless leases have it."""
    if not typed or any(_matches(lease.gpu_model, split_name(typed).base) for lease in leases):
        return typed
    known = find_gpu_model(typed)
    # `A100-40GB` must not get the price of another A100.
    return known.name if known and _words(typed) <= _words(known.name) else typed


def _words(name: str) -> set[str]:
    return set(name.casefold().replace("-", " ").split())


def _matches(text: str, wanted: str | None) -> bool:
    return not wanted or text.casefold() == wanted.casefold()


class NewLeaseReader:
    """Finds the recent leases from which the GPU price index is computed."""

    def __init__(self, platform: Platform) -> None:
        self._client = platform.client
        self._relations: FollowedEvents | None = None
        if contract := platform.find(RelatedParties):
            self._relations = FollowedEvents(
                contract, ["RelationDeclared"], platform.block_of(contract.ABI)
            )

    async def read(self, book: LeaseBook, block: Block) -> list[IndexedLease]:
        """Read the leases rented in the WINDOW_DAYS before `block`. `book` is as of that block."""
        leases = await self._rented_after(book, block.time - WINDOW_DAYS * DAY_SECONDS)
        declared = await self._relations.until(block.number) if leases and self._relations else []
        related = {(event.fields["clusterId"], event.fields["account"]) for event in declared}
        return [_indexed(lease, book, related) for lease in leases]

    async def _rented_after(self, book: LeaseBook, second: int) -> list[GpuLease]:
        leases = list(book.leases.values())
        low = 0
        high = len(leases)
        while low < high:
            middle = (low + high) // 2
            if (await self._client.block(leases[middle].rented_block)).time > second:
                high = middle
            else:
                low = middle + 1
        return leases[low:]


def _indexed(
    lease: GpuLease, book: LeaseBook, related: Collection[tuple[ClusterId, Address]]
) -> IndexedLease:
    posted = book.offers[lease.offer_id]
    return IndexedLease(
        lease_id=lease.lease_id,
        block=lease.rented_block,
        gpu_model=split_name(posted.gpu_model).base,
        region=posted.region,
        lessee=lease.lessee,
        gpu_hours=lease.gpus * (lease.until_epoch - lease.from_epoch),
        price_usd6=lease.price_usd6_per_gpu_hour,
        is_related=any(
            account == posted.offer.maker or (lease.cluster_id, account) in related
            for account in (lease.lessee, lease.holder)
        ),
    )
