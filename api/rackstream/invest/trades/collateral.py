"""Finds the collateral of loans against shares that is for sale. It competes with sell offers."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.formatting import CENT, UNIT, shares
from rackstream.domain.types import Address, ClusterId

_CONTRACT: Final = "ShareLoans"
_EVENTS: Final = ("Called", "CallWithdrawn", "PriceAsked", "Repaid")
_PARALLEL: Final = 8


@dataclass(frozen=True, slots=True)
class CollateralSale:
    """The `units` of a loan's collateral that anybody can buy now, at `price_usd6` per share."""

    cluster_id: ClusterId
    borrower: Address
    units: int
    price_usd6: int
    is_auction: bool

    @property
    def path(self) -> str:
        """The loan's page, where the shares can be bought."""
        return f"/cluster/{self.cluster_id}/share-loans/{self.borrower}"

    def command(self, units: int) -> str:
        """The command that buys up to `units` of this collateral."""
        quantity = shares(min(units, self.units)).replace(",", "")
        loan = f"{self.cluster_id} --borrower {self.borrower}"
        return f"rackstream share-loan buy {loan} --shares {quantity}"


def best_bargain(
    sales: Iterable[CollateralSale],
    buyer: Address,
    *,
    units: int,
    price_usd6: int,
    min_saving_usd6: int = CENT,
) -> CollateralSale | None:
    """Choose the sale that saves the most on a purchase of `units` at this price. A tiny sale at a
    lower price thus cannot hide a large one."""

    def saving_usd6(sale: CollateralSale) -> int:
        return (price_usd6 - sale.price_usd6) * min(units, sale.units) // UNIT

    bargains = (
        sale
        for sale in sales
        if sale.borrower != buyer and saving_usd6(sale) >= min_saving_usd6
        if price_usd6 * min(units, sale.units) // UNIT >= CENT
    )
    return max(bargains, key=lambda sale: (saving_usd6(sale), sale.units), default=None)


@dataclass(frozen=True, slots=True)
class _SaleTimes:
    """When a loan's auction starts, and when its borrower's price expires; 0 without one."""

    auction_at: int = 0
    asked_until: int = 0

    def is_auction(self, now: int) -> bool:
        return 0 < self.auction_at <= now


_Listed = Mapping[tuple[ClusterId, Address], _SaleTimes]


class CollateralReader:
    """Reads sales of collateral. Finds none if the platform has no ShareLoans contract."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._listed: FollowedBook[_Listed] | None = None
        if platform.deployment.find(_CONTRACT):
            contract = platform.contract(_CONTRACT)
            events = FollowedEvents(contract, _EVENTS, platform.block_of(_CONTRACT))
            self._listed = FollowedBook(events, {}, _after)

    async def for_sale(self, block: Block, cluster_id: int) -> list[CollateralSale]:
        """List a cluster's collateral for sale, the cheapest first."""
        listed = await self._listed.at(block.number) if self._listed else {}

        async def sale(loan: tuple[ClusterId, Address]) -> CollateralSale:
            read = self._platform.contract(_CONTRACT).read
            price_usd6, units = await read("saleOf", *loan, block=block.number)
            return CollateralSale(*loan, units, price_usd6, listed[loan].is_auction(block.time))

        loans = [
            loan
            for loan, times in listed.items()
            if loan[0] == cluster_id
            if times.is_auction(block.time) or block.time < times.asked_until
        ]
        sales = await map_concurrently(sale, loans, _PARALLEL)
        return sorted((sale for sale in sales if sale.units), key=lambda sale: sale.price_usd6)


async def _after(before: _Listed, events: Sequence[DecodedEvent]) -> _Listed:
    listed = dict(before)
    for event in events:
        fields = event.fields
        loan = fields["clusterId"], fields["borrower"]
        times = listed.get(loan, _SaleTimes())
        if event.name == "PriceAsked":
            listed[loan] = replace(times, asked_until=fields["untilAt"])
        elif event.name != "Repaid":
            listed[loan] = replace(times, auction_at=fields.get("noticeEndsAt", 0))
        elif not fields["debtUsd6"]:
            listed.pop(loan, None)
    return listed
