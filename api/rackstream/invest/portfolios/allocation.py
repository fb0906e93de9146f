"""Divides a budget among clusters and their offers. No I/O.

1. Each round gives 1 % of the budget to the cluster whose operator has received the least so far.
   Ties go to the cluster that has received the least, then to the one whose region and GPU model
   have received the least, then to the lowest price-to-book ratio.
2. The money buys that cluster's cheapest offers. If it is too little for an order, more is added.
3. A cluster drops out when its offers run out, or when it reaches a holding limit or a cap.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

from rackstream.domain.formatting import CENT, UNIT
from rackstream.domain.types import Address
from rackstream.invest.portfolios.reader import ClusterProfile
from rackstream.invest.trades.orders import Take, cost_of
from rackstream.invest.trades.reader import CoveredOffer

MAX_CLUSTERS: Final = 12
"""The maximum number of clusters in one purchase. The user has to sign each trade."""

MIN_TRADE_USD6: Final = UNIT

_ROUNDS: Final = 100


@dataclass(frozen=True, slots=True)
class Seller:
    """A seller's shares. `funds` is the number that the selling wallet can deliver. `holding` is
    the number in all of the seller's wallets together."""

    funds: int
    holding: int
    investor: bytes


@dataclass(frozen=True, slots=True)
class ClusterSupply:
    """A cluster's sell offers, cheapest first, and its holding limits. `held` is the number of
    shares that the buyer already has."""

    cluster: ClusterProfile
    offers: Sequence[CoveredOffer]
    sellers: Mapping[Address, Seller]
    held: int = 0
    min_holding: int = 0
    max_holding: int = 0

    def fill(self, budget_usd6: int) -> list[Take]:
        """Return the trades that fit the budget. Each is valid even if the others are not made."""
        takes = []
        sold = Counter[Address | bytes]()
        bought = 0
        for offer in self.offers:
            terms = offer.terms
            seller = self.sellers[offer.terms.maker]
            units = min(
                offer.covered, seller.funds - sold[terms.maker], terms.shares_for(budget_usd6)
            )
            if self.max_holding:
                units = min(units, self.max_holding - self.held - bought)
            holding = seller.holding - sold[seller.investor]
            if 0 < holding - units < self.min_holding:
                units = holding - self.min_holding
            take = Take(offer, units)
            smallest = max(min(terms.min_shares, offer.left), self.min_holding - self.held)
            if units >= smallest and take.cost_usd6 >= MIN_TRADE_USD6:
                takes.append(take)
                sold.update({terms.maker: units, seller.investor: units})
                bought += units
                budget_usd6 -= take.cost_usd6
        return takes


def allocate(
    supplies: Sequence[ClusterSupply],
    budget_usd6: int,
    cap_usd6: int,
    spent: Mapping[ClusterProfile, int],
) -> dict[ClusterProfile, list[Take]]:
    """Choose the trades of a purchase, by cluster. No operator gets more than `cap_usd6`. The
    amounts in `spent` were paid earlier, and count towards both the budget and that cap."""
    totals = Counter[tuple[str, object]]()

    def count(cluster: ClusterProfile, usd6: int) -> None:
        groups = ("id", cluster.id), ("region", cluster.region), ("model", cluster.gpu_model)
        for group in (("all", None), *groups, *(("operator", name) for name in cluster.operators)):
            totals[group] += usd6

    def operators_total(cluster: ClusterProfile) -> int:
        return max(totals["operator", name] for name in cluster.operators)

    def rank(supply: ClusterSupply) -> tuple[int, int, int, Fraction]:
        cluster = supply.cluster
        similar = totals["region", cluster.region] + totals["model", cluster.gpu_model]
        price = Fraction(supply.offers[0].terms.price_usd6, cluster.book_usd6 or 1)
        return operators_total(cluster), totals["id", cluster.id], similar, price

    for cluster, usd6 in spent.items():
        count(cluster, usd6)
    chosen: dict[ClusterProfile, list[Take]] = {}
    step = max(budget_usd6 // _ROUNDS, MIN_TRADE_USD6)
    active = [supply for supply in supplies if supply.offers]
    while active:
        supply = min(active, key=rank)
        cluster, before = supply.cluster, cost_of(chosen.get(supply.cluster, ()))
        room = min(budget_usd6 - totals["all", None], cap_usd6 - operators_total(cluster))
        fills = (supply.fill(before + min(more, room)) for more in range(step, room + step, step))
        takes = next((takes for takes in fills if cost_of(takes) >= before + CENT), None)
        if takes is None:
            active.remove(supply)
            continue
        chosen[cluster] = takes
        count(cluster, cost_of(takes) - before)
        if len(chosen) == MAX_CLUSTERS:
            active = [other for other in active if other.cluster in chosen]
    return dict(sorted(chosen.items(), key=lambda item: item[0].id))
