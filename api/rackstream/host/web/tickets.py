"""Answers a ticket while the user types: the order's total, and what it would earn at its price.

A ticket plans the order as its review does, and shows the same refusal. Without a wallet that is
ready (`can_plan`), it quotes what the market or the offering has for anybody.
"""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from fastapi import Request, Response

from rackstream.domain.errors import TransactionRefused
from rackstream.domain.formatting import UNIT, at_least, counted, share_count
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.offerings.plans import subscribe
from rackstream.finance.offerings.reader.offerings import OfferingCache
from rackstream.finance.offerings.routes import parse_whole_shares
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.notices.trouble import Step
from rackstream.invest.outlooks.reader import OutlookReader
from rackstream.invest.trades.book_value import read_book_value
from rackstream.invest.trades.messages import describe_quote, total
from rackstream.invest.trades.orders import Order, Take, average_of, cost_of, units_of
from rackstream.invest.trades.plans.planner import OfferDraft, near_market
from rackstream.invest.trades.reader import TradeCache
from rackstream.invest.trades.routes import parse_draft, parse_order, plan_ticket
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, since_block, site_of
from rackstream.kit.web.wallet import can_plan, parse_clusters, simulated_plan, wallet_answer
from rackstream.own.clusters.outlook import Outlook
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader

routes: Final = Routes(Path(__file__).parent)


@dataclass(frozen=True)
class Earnings:
    """What a purchase would earn in the middle case, and bring back in the lowest. `monthly_usd6`
    is the first year's average."""

    monthly_usd6: int
    payback_month: int | None
    back_usd6: int
    lowest_back_usd6: int

    @classmethod
    def of(cls, outlook: Outlook, cost_usd6: int) -> Earnings:
        middle = outlook.middle_case
        totals = middle.back_by_month(cost_usd6)
        # The last month also has the reserve and the resale.
        first_year = totals[:-1][:12] or totals
        return cls(
            monthly_usd6=first_year[-1] // len(first_year),
            payback_month=middle.payback_month,
            back_usd6=totals[-1],
            lowest_back_usd6=min(case.back_usd6(cost_usd6) for case in outlook.cases),
        )


@routes.wallet("/quote")
async def get_quote(request: Request, address: str, price: str = "") -> Response:
    """Quote an order on the market, which is an offer if it has a `price`."""
    site = site_of(request)
    order = parse_order(request)
    reading = await site.get(ChainReader).since(since_block(request))
    cluster_id = reading.known(order.cluster_id)
    takes = None
    if await can_plan(request, invests=order.is_purchase):
        _, takes = await plan_ticket(request)
    if price.strip():
        return await _quote_offer(site, reading, parse_draft(request))
    if takes is None:
        takes = await _best_takes(site, reading, order, parse_address(address, "address"))
    text = describe_quote(order, takes)
    if not (takes and order.is_purchase):
        return wallet_answer(text=text)
    cost_usd6 = cost_of(takes)
    price_usd6 = average_of(units_of(takes), cost_usd6)
    prospects = await _prospects(site, reading, cluster_id, price_usd6, cost_usd6)
    return wallet_answer(text=text, cost=at_least(cost_usd6), prospects=prospects)


async def _best_takes(site: Site, reading: BlockReader, order: Order, taker: Address) -> list[Take]:
    """Fill an order from the best offers, without asking who may hold the shares."""
    trades = site.get(TradeCache)
    quotes = await trades.quotes(reading.block, order.cluster_id)
    offers = await trades.best_offers(
        reading.block, order.cluster_id, is_sale=order.is_purchase, taker=taker
    )
    return await order.fill(near_market(offers, order, quotes))


async def _quote_offer(site: Site, reading: BlockReader, draft: OfferDraft) -> Response:
    usd6 = draft.shares * draft.price_usd6 // UNIT
    verb = "get" if draft.is_sale else "pay"
    amount = total(usd6, buys=not draft.is_sale)
    text = f"You {verb} {amount} for {share_count(draft.shares)}, if it is taken."
    if draft.is_sale or not usd6:
        return wallet_answer(text=text)
    cluster_id = reading.known(draft.cluster_id)
    prospects = await _prospects(site, reading, cluster_id, draft.price_usd6, usd6)
    return wallet_answer(text=text, cost=at_least(usd6), prospects=prospects)


@routes.wallet("/subscription-quote")
async def get_subscription_quote(request: Request, clusters: str, shares: str = "") -> Response:
    site = site_of(request)
    count = parse_whole_shares(shares)
    reading = await site.get(ChainReader).since(since_block(request))
    cluster_id = parse_clusters(clusters)[0]
    offering = await site.get(OfferingCache).offering(reading, cluster_id)
    if offering is None:
        raise TransactionRefused("This cluster has no offering.", value=clusters)
    left = offering.terms.hard_cap_shares - offering.totals.subscribed_shares
    if await can_plan(request, invests=True):
        await simulated_plan(request, subscribe, cluster_id, count)
    elif count > left:
        text = f"The offering has only {counted(left, 'share')} left."
        raise TransactionRefused(text, value=count, limit=left)
    price_usd6 = offering.terms.price_usd6
    cost_usd6 = count * price_usd6
    return wallet_answer(
        text=f"You pay {at_least(cost_usd6)} for {counted(count, 'share')}.",
        cost=at_least(cost_usd6),
        prospects=await _prospects(site, reading, cluster_id, price_usd6, cost_usd6),
    )


async def _prospects(
    site: Site, reading: BlockReader, cluster_id: ClusterId, price_usd6: int, cost_usd6: int
) -> str:
    """Render what a purchase would earn. A cluster in default or at auction has no estimate."""
    notices = site.get(NoticeReader)
    found = await site.get(OutlookReader).find(reading, cluster_id)
    book = await read_book_value(notices, reading, cluster_id)
    trouble = await notices.trouble(reading, cluster_id)
    outlook = None
    earnings = None
    if found:
        assumed = replace(found.outlook.assumed, price_usd6=price_usd6)
        outlook = replace(found.outlook, assumed=assumed)
        if outlook.cases and (trouble is None or trouble.step is Step.LATE):
            earnings = Earnings.of(outlook, cost_usd6)
    premium = None
    if book and book.is_bad_deal(price_usd6, buys=True):
        premium = book.describe_deal(price_usd6, cost_usd6, buys=True)
    return site.render("prospects.html", outlook=outlook, earnings=earnings, premium=premium)
