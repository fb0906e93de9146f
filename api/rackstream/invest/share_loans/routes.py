"""Defines the pages, wallet routes and REST routes for loans against shares."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

from fastapi import Request, Response

from rackstream.chain.plan import Plan
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import price, rough_share_count
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import UINT32_MAX, ClusterId
from rackstream.finance.offerings.delivery_risks import refund_warnings
from rackstream.finance.offerings.reader.offerings import OfferingCache
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.share_loans.borrow_ticket import choose_offer, read_borrower
from rackstream.invest.share_loans.contract import START_MULTIPLE, ShareLoanId
from rackstream.invest.share_loans.loan_page import (
    falls_below_at,
    history_lines,
    possible_orders,
    shares_kept,
)
from rackstream.invest.share_loans.messages import (
    ShareLoanRefused,
    describe_phase,
)
from rackstream.invest.share_loans.plans import borrower_plans, buyer_plans, lender_plans
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.share_loans.reader.cache import ShareLoanCache
from rackstream.invest.share_loans.schemas import (
    AccountShareLoan,
    AccountShareLoansAnswer,
    ShareLoanAnswer,
    ShareLoanOffersAnswer,
    ShareLoansAnswer,
    listed_event,
    listed_loan,
    listed_offer,
)
from rackstream.invest.share_loans.sold_collateral import sold_collateral
from rackstream.invest.trades.plans.planner import DEFAULT_HOURS, MAX_HOURS
from rackstream.invest.trades.reader import TradeCache
from rackstream.kit.web.api import (
    AddressPath,
    AfterQuery,
    BeforeQuery,
    ClusterIdPath,
    LimitQuery,
)
from rackstream.kit.web.fields import (
    parse_dollars,
    parse_price,
    parse_rate,
    parse_shares,
    parse_whole,
)
from rackstream.kit.web.routes import FIRST_ROWS, ROWS, Routes
from rackstream.kit.web.site import parse_id, since_block, site_of, visitor_of
from rackstream.kit.web.wallet import (
    can_plan,
    chosen,
    next_step,
    parse_clusters,
    typed,
    wallet_answer,
)
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.own.clusters.reader.figures import cluster_page

_HISTORY_ROWS: Final = 4

_Planner = Callable[[ShareLoanContext, ShareLoanId], Awaitable[Plan]]

_WITHOUT_FIELDS: Final[Mapping[str, _Planner]] = {
    "collect": borrower_plans.plan_collection,
    "release": borrower_plans.plan_release,
    "withdraw-price": partial(borrower_plans.plan_price, price_usd6=0),
    "call": lender_plans.plan_call,
    "withdraw-call": lender_plans.plan_call_withdrawal,
    "lower": buyer_plans.plan_lowering,
}
"""The planner of each order that needs no input."""


routes: Final = Routes(
    Path(__file__).parent,
    "share loans",
    {"loan_phase": describe_phase, "shares_kept": shares_kept},
)


@routes.page("/cluster/{cluster_id}/share-loans")
async def loans_page(request: Request, cluster_id: str, offer: str = "") -> Response:
    """Show the loan offers and open loans against a cluster's shares, and a ticket to borrow from
    `offer`, or else from the cheapest one."""
    site = site_of(request)
    visitor = visitor_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    cache = site.get(ShareLoanCache)
    block = reading.block
    known = reading.known(parse_id(cluster_id))
    frame, offering, offers, value, per_day_usd6 = await asyncio.gather(
        _frame(request, reading, known),
        site.get(OfferingCache).offering(reading, known),
        cache.offers_in(block, known),
        cache.value(block, known),
        cache.reader.values.income_per_day_down(reading, known),
    )
    loans = await cache.open_loans_in(block, known)
    book = await cache.book(block)
    own_loans = [loan for loan in loans if visitor in (book.owner_of(loan.id), loan.lender)]
    borrower = await read_borrower(site.platform, cache, block, known, visitor) if visitor else None
    rows = ROWS if frame["shows_all"] else FIRST_ROWS
    return site.page(
        "cluster_share_loans.html",
        **frame,
        protections=await site.notices.protections(reading, known, "holders"),
        offers=offers,
        own_offers=[row for row in offers if row.offer.terms.maker == visitor][:ROWS],
        chosen=choose_offer(borrower, offers, offer),
        borrower=borrower,
        loans=await cache.positions(block, loans[:rows]),
        own_loans=await cache.positions(block, own_loans[:rows]),
        loan_count=len(loans),
        value=value,
        per_day_usd6=per_day_usd6,
        warnings=refund_warnings(offering),
        offering=offering,
        start_multiple=START_MULTIPLE,
        rows=rows,
    )


async def _frame(request: Request, reading: BlockReader, cluster_id: ClusterId) -> dict[str, Any]:
    """Read what both pages with a ticket show. Of the cluster's notices they show only warnings,
    because news of its own loans would read as news of these."""
    site = site_of(request)
    notices = site.get(NoticeReader)
    cluster, found, trouble = await asyncio.gather(
        cluster_page(reading, cluster_id),
        notices.read_many(reading, [cluster_id]),
        notices.trouble(reading, cluster_id),
    )
    return {
        "reading": reading,
        "cluster": cluster,
        "alerts": [notice for notice in found[cluster_id] if notice.severity],
        "trouble": trouble,
        "visitor": visitor_of(request),
        "shows_all": "all" in request.query_params,
        "default_hours": DEFAULT_HOURS,
        "max_hours": MAX_HOURS,
    }


@routes.page("/cluster/{cluster_id}/share-loans/{address}")
async def loan_page(request: Request, cluster_id: str, address: str) -> Response:
    """Show a borrower's newest loan in a cluster, and what the visitor can do with it."""
    borrower = parse_address(address, "address")
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    loan = ShareLoanId(reading.known(parse_id(cluster_id)), borrower)
    cache = site.get(ShareLoanCache)
    position = await cache.position(reading.block, loan)
    if position is None:
        return site.page("no_share_loan.html", status=HTTPStatus.NOT_FOUND, loan=loan)
    frame, quotes, per_day_usd6 = await asyncio.gather(
        _frame(request, reading, loan.cluster_id),
        site.get(TradeCache).quotes(reading.block, loan.cluster_id),
        cache.reader.values.income_per_day_down(reading, loan.cluster_id, position.shares),
    )
    is_borrower = frame["visitor"] in {borrower, position.holder} - {None}
    sales = sold_collateral(position, for_borrower=is_borrower, count=rough_share_count)
    return site.page(
        "share_loan.html",
        **frame,
        protections=[],
        position=position,
        orders=possible_orders(position, visitor_of(request), reading.block.time),
        underpriced_at=falls_below_at(position, position.share_cover_usd6 or 0),
        bid_usd6=quotes.bid_usd6,
        is_borrower=is_borrower,
        sold=next((sold.text for sold in sales if sold.is_newest), None),
        per_day_usd6=per_day_usd6,
        history=history_lines(position.history.entries),
        rows=ROWS if frame["shows_all"] else _HISTORY_ROWS,
    )


@routes.page("/portfolio/{address}/share-loans")
async def account_page(request: Request, address: str) -> Response:
    """Show an account's loans as borrower and as lender, and its open loan offers."""
    owner = parse_address(address, "address")
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    cache = site.get(ShareLoanCache)
    block = reading.block
    loans = await cache.loans_of(block, owner)
    return site.page(
        "account_share_loans.html",
        reading=reading,
        owner=owner,
        borrowed=await cache.positions(block, loans.borrowed[:ROWS]),
        borrowed_count=len(loans.borrowed),
        lent=await cache.positions(block, loans.lent[:ROWS]),
        lent_count=len(loans.lent),
        offers=await cache.offers_by(block, owner),
        owed_usd6=(await cache.book(block)).owed_usd6.get(owner, 0),
    )


@routes.order("/share-loan/post-offer", "Offer a loan")
async def get_post_offer(
    request: Request,
    dollars: str = "",
    limit: str = "",
    rate: str = "",
    notice: str = "",
    hours: str = str(DEFAULT_HOURS),
    smallest: str = "",
    taker: str = "",
) -> Response:
    """The transaction that posts a loan offer. `rate` is in per cent, `notice` in days."""
    cluster_id = _cluster_id(request)
    with typed():
        draft = lender_plans.LoanOfferDraft(
            cluster_id=cluster_id,
            amount_usd6=parse_dollars(dollars, "The amount"),
            limit_usd6_per_share=parse_price(limit, "The limit per share"),
            rate_bps=parse_rate(rate),
            notice_days=parse_whole(notice, "The notice", "day"),
            hours=parse_whole(hours, "The number of hours"),
            min_usd6=parse_dollars(smallest.strip() or "0", "The smallest loan", allows_zero=True),
            taker=parse_address(taker.strip(), "The borrower") if taker.strip() else None,
        )
    return await next_step(request, await lender_plans.plan_offer(await _context(request), draft))


@routes.order("/share-loan/cancel-offer", "Cancel your offer to lend")
async def get_cancel_offer(request: Request, offer: str = "") -> Response:
    return await next_step(
        request, await lender_plans.plan_cancel(await _context(request), chosen(offer))
    )


@routes.order("/share-loan/borrow", "Borrow against shares")
async def get_borrow(
    request: Request, offer: str = "", dollars: str = "", shares: str = ""
) -> Response:
    """Plan to borrow from an offer. `shares` is the collateral, by default the minimum required."""
    amount, units = _parse_loan(dollars, shares)
    context = await _context(request)
    return await next_step(
        request, await borrower_plans.plan_borrowing(context, chosen(offer), amount, units)
    )


@routes.wallet("/share-loan/quote")
async def get_quote(
    request: Request, offer: str = "", dollars: str = "", shares: str = ""
) -> Response:
    """Describe a loan while it is typed, unless its review would refuse it."""
    amount, units = _parse_loan(dollars, shares)
    if not await can_plan(request, invests=False):
        return wallet_answer(text="Connect your wallet to see what you would pledge and pay.")
    context = await _context(request)
    text = await borrower_plans.quote_borrowing(context, chosen(offer), amount, units)
    return wallet_answer(text=text)


def _parse_loan(dollars: str, shares: str) -> tuple[int, int | None]:
    with typed():
        amount = parse_dollars(dollars, "The amount")
        if not shares.strip():
            return amount, None
        return amount, parse_shares(shares, "The number of shares", allows_zero=True)


@routes.order("/share-loan/repay", "Repay the loan")
async def get_repay(request: Request, dollars: str = "") -> Response:
    """Plan to repay `dollars` of a loan, or the whole debt if `dollars` is empty."""
    with typed():
        amount = parse_dollars(dollars, "The amount") if dollars.strip() else None
    context, loan = await _loan(request)
    return await next_step(request, await borrower_plans.plan_repayment(context, loan, amount))


@routes.order("/share-loan/set-price", "Offer the collateral for sale")
async def get_set_price(
    request: Request, dollars: str = "", hours: str = str(DEFAULT_HOURS)
) -> Response:
    with typed():
        terms = parse_price(dollars, "The price"), parse_whole(hours, "The number of hours")
    return await next_step(request, await borrower_plans.plan_price(*await _loan(request), *terms))


@routes.order("/share-loan/buy", "Buy collateral")
async def get_buy(request: Request, shares: str = "", shown: str = "") -> Response:
    """Buy collateral. Refuses if the price is now more than 0.1 % above the page's (`shown`)."""
    with typed():
        units = parse_shares(shares, "The number of shares")
        shown_usd6 = parse_whole(shown, "The price on the page")
    context, loan = await _loan(request)
    # The floor rises with the interest, so a price 0.1 % higher is accepted.
    if (asked := (await context.position(loan)).price_usd6) > shown_usd6 * 1_001 // 1_000 + 1:
        raise ShareLoanRefused(
            f"The price rose to {price(asked)}. Reload the page to buy at that price.",
            value=shown_usd6,
            limit=asked,
        )
    return await next_step(request, await buyer_plans.plan_purchase(context, loan, units))


@routes.order("/share-loan/{action}", "Manage the loan")
async def get_action(request: Request, action: str) -> Response:
    """Plan a transaction on a loan that needs no further input, such as collect or release."""
    if action not in _WITHOUT_FIELDS:
        raise NotFound("This action does not exist for a loan against shares.", value=action)
    return await next_step(request, await _WITHOUT_FIELDS[action](*await _loan(request)))


async def _context(request: Request) -> ShareLoanContext:
    account = parse_address(request.path_params["address"], "address")
    site = site_of(request)
    return await ShareLoanContext.open(site.platform, account, site.get(ShareLoanCache).reader)


async def _loan(request: Request) -> tuple[ShareLoanContext, ShareLoanId]:
    """Return a context for planning transactions, and the loan that the query string names."""
    cluster_id = _cluster_id(request)
    borrower = parse_address(request.query_params.get("borrower", ""), "borrower")
    context = await _context(request)
    return context, await context.loan_id(cluster_id, borrower)


def _cluster_id(request: Request) -> int:
    with typed():
        return parse_clusters(request.query_params.get("clusters", ""))[0]


@routes.api("/v1/clusters/{id}/share-loan-offers", "List offers of share loans", 404)
async def get_share_loan_offers(
    request: Request, cluster_id: ClusterIdPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> ShareLoanOffersAnswer:
    """Returns the open offers to lend against a cluster's shares.

    Public offers come first, then offers reserved for one borrower, then offers whose lender cannot
    pay now. Each group is sorted by interest rate. If the list changes between two requests,
    paging can repeat or skip an offer.
    """
    reading = await site_of(request).get(ChainReader).latest()
    cache = site_of(request).get(ShareLoanCache)
    offers = await cache.offers_in(reading.block, reading.known(cluster_id))
    return ShareLoanOffersAnswer(
        block=reading.block,
        total=len(offers),
        next=_next(after + limit, len(offers)),
        offers=[listed_offer(offer) for offer in offers[after : after + limit]],
    )


@routes.api("/v1/clusters/{id}/share-loans", "List a cluster's share loans", 404)
async def get_share_loans(
    request: Request, cluster_id: ClusterIdPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> ShareLoansAnswer:
    """Returns the loans against a cluster's shares. For the cluster's own debt, see `/loans`.

    Loans are sorted by state: in auction, called, running, repaid. If the list changes between two
    requests, paging can repeat or skip a loan.
    """
    cache = site_of(request).get(ShareLoanCache)
    reading = await site_of(request).get(ChainReader).latest()
    loans = await cache.loans_in(reading.block, reading.known(cluster_id))
    positions = await cache.positions(reading.block, loans[after : after + limit])
    return ShareLoansAnswer(
        block=reading.block,
        total=len(loans),
        next=_next(after + limit, len(loans)),
        share_loans=[listed_loan(position) for position in positions],
    )


@routes.api("/v1/clusters/{id}/share-loans/{address}", "Get a share loan", 400, 404)
async def get_share_loan(
    request: Request,
    cluster_id: ClusterIdPath,
    address: AddressPath,
    before: BeforeQuery = UINT32_MAX,
    limit: LimitQuery = 50,
) -> ShareLoanAnswer:
    """Returns the newest loan of the borrower `address`, and a page of the loan's events."""
    borrower = parse_address(address, "address")
    reading = await site_of(request).get(ChainReader).latest()
    loan = ShareLoanId(reading.known(cluster_id), borrower)
    position = await site_of(request).get(ShareLoanCache).position(reading.block, loan)
    if position is None:
        raise NotFound(f"{borrower} has no loan in cluster {cluster_id}", value=borrower)
    entries = position.history.entries
    numbers = range(min(before - 1, len(entries)), 0, -1)[:limit]
    return ShareLoanAnswer(
        **dict(listed_loan(position)),
        block=reading.block,
        next=numbers[-1] if numbers and numbers[-1] > 1 else None,
        events=[listed_event(number, entries[number - 1]) for number in numbers],
    )


@routes.api("/v1/portfolio/{address}/share-loans", "List an account's share loans", 400)
async def get_account_share_loans(
    request: Request, address: AddressPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> AccountShareLoansAnswer:
    """Returns an account's loans against shares, first as borrower and then as lender.

    The borrowed loans cover all wallets of the same investor. Each group is sorted like a cluster's
    loans. If the list changes between two requests, paging can repeat or skip a loan.
    """
    account = parse_address(address, "address")
    block = (await site_of(request).get(ChainReader).latest()).block
    cache = site_of(request).get(ShareLoanCache)
    own = await cache.loans_of(block, account)
    loans = own.borrowed + own.lent
    positions = await cache.positions(block, loans[after : after + limit])
    return AccountShareLoansAnswer(
        block=block,
        deferred_usd6=str((await cache.book(block)).owed_usd6.get(account, 0)),
        total=len(loans),
        next=_next(after + limit, len(loans)),
        share_loans=[
            AccountShareLoan(
                **dict(listed_loan(position)),
                role="borrower" if place < len(own.borrowed) else "lender",
            )
            for place, position in enumerate(positions, after)
        ],
    )


def _next(end: int, total: int) -> int | None:
    return end if end < total else None
