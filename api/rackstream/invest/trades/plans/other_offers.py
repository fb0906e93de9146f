"""Adds to a trade's review what else is on offer: the account's own offers, and cheaper collateral.

Neither changes the trade: no offer is cancelled, and no collateral is bought.
"""

from collections.abc import Container, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.plan import Plan
from rackstream.chain.views import Block
from rackstream.domain.formatting import UNIT, counted, price, share_count
from rackstream.domain.terms import Risk, cost_risk, restatement
from rackstream.domain.types import Address
from rackstream.invest.trades.collateral import best_bargain
from rackstream.invest.trades.contract import ShareOffer
from rackstream.invest.trades.messages import describe_remainder
from rackstream.invest.trades.orders import Order, Take, units_of
from rackstream.invest.trades.reader import PostedShareOffer, ShareOfferReader, short_id

_OFFERS_NAMED: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Deal:
    """An account's side of a trade or a new offer. Its prices are per share. `lots` has the share
    units and the cost of each trade, if there are several prices."""

    account: Address
    cluster_id: int
    buys: bool
    units: int
    worst_usd6: int
    average_usd6: int
    lots: Sequence[tuple[int, int]] = ()

    @classmethod
    def at(cls, offer: ShareOffer, account: Address, units: int) -> Deal:
        """The deal of an offer's maker or taker."""
        return cls(
            account=account,
            cluster_id=offer.cluster_id,
            buys=offer.is_sale != (account == offer.maker),
            units=units,
            worst_usd6=offer.price_usd6,
            average_usd6=offer.price_usd6,
        )

    @classmethod
    def of(cls, taker: Address, takes: Sequence[Take]) -> Deal:
        """The deal of an order in one cluster."""
        offers = sorted((take.offer.terms for take in takes), key=lambda offer: offer.price_usd6)
        worst = offers[-1] if offers[0].is_sale else offers[0]
        units = units_of(takes)
        average_usd6 = sum(take.units * take.offer.terms.price_usd6 for take in takes) // units
        lots = [(take.units, take.cost_usd6) for take in takes]
        return replace(cls.at(worst, taker, units), average_usd6=average_usd6, lots=lots)

    def is_reversed_by(self, own: ShareOffer) -> bool:
        """Whether the account's own offer would undo this deal at a loss."""
        if self.buys:
            return own.is_sale and own.price_usd6 < self.worst_usd6
        return not own.is_sale and own.price_usd6 > self.worst_usd6


async def with_other_offers(
    plan: Plan,
    deal: Deal,
    reader: ShareOfferReader,
    block: Block,
    *,
    left_out: Container[bytes] = (),
) -> Plan:
    """Name the other offers in a plan's summary and terms. `left_out` has the ids of own offers
    that are cancelled before the deal, or belong to it."""
    assert plan.summary is not None, "every trade has a summary"
    offers = (await reader.history(block.number)).open_offers(block.time, deal.cluster_id)
    own = [
        offer for offer in offers if offer.terms.maker == deal.account and offer.id not in left_out
    ]
    own.sort(key=lambda offer: _urgency(offer.terms, deal))
    named = own[:_OFFERS_NAMED]
    facts = [("Stays open", f"Your offer to {describe_remainder(offer)}") for offer in named]
    terms = [_describe_own(offer, deal) for offer in named]
    if more := len(own) - len(named):
        facts.append(("Stays open", counted(more, "more offer")))
        terms.append(f"Your portfolio lists all {len(own):,} of your open offers in this cluster.")
    terms += await _warn_collateral(deal, reader, block)
    summary = replace(plan.summary, facts=[*plan.summary.facts, *facts])
    return replace(plan, summary=summary, terms=[*plan.terms, *terms])


def _urgency(own: ShareOffer, deal: Deal) -> tuple[bool, int]:
    """Sort offers that cost money first, then those that takers prefer."""
    return not deal.is_reversed_by(own), own.price_usd6 if own.is_sale else -own.price_usd6


def _describe_own(offer: PostedShareOffer, deal: Deal) -> str:
    text = f"Your offer to {describe_remainder(offer)} stays open."
    remedy = f"Cancel it in your portfolio, or with `rackstream trade cancel {short_id(offer.id)}`."
    if not deal.is_reversed_by(offer.terms):
        return restatement(f"{text} {remedy}")
    if deal.buys:
        loss = "It can sell these shares again for less than you pay."
    else:
        loss = "It can buy these shares back for more than you get."
    heading = "Your own offer can undo this trade"
    return cost_risk(f"{text} {loss} {remedy}", heading=heading, cluster_id=deal.cluster_id)


async def describe_collateral(
    order: Order, buyer: Address, reader: ShareOfferReader, block: Block
) -> str:
    """Name the cheapest collateral to a buyer who finds no offer. Empty if none is for sale."""
    for sale in await reader.collateral.for_sale(block, order.cluster_id):
        units = order.amount * UNIT // sale.price_usd6 if order.is_in_dollars else order.amount
        if units and sale.borrower != buyer:
            return (
                f"A loan’s collateral is for sale at {price(sale.price_usd6)} per share. Choose it"
                f" on the cluster’s market page, or run `{sale.command(units)}`."
            )
    return ""


async def _warn_collateral(deal: Deal, reader: ShareOfferReader, block: Block) -> list[Risk]:
    if not deal.buys:
        return []
    sales = await reader.collateral.for_sale(block, deal.cluster_id)
    sale = best_bargain(sales, deal.account, units=deal.units, price_usd6=deal.average_usd6)
    if sale is None:
        return []
    text = (
        f"You can buy {share_count(sale.units)} of a loan’s collateral at {price(sale.price_usd6)}"
        f" each, instead of {price(deal.average_usd6)}. See the cluster’s market page, or run"
        f" `{sale.command(deal.units)}`."
    )
    return [cost_risk(text, heading="Cheaper shares are for sale", cluster_id=deal.cluster_id)]
