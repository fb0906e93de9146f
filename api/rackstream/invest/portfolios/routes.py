"""Defines routes for an account's positions, claims and notices, and for multi-cluster buying."""

import asyncio
from dataclasses import replace
from http import HTTPStatus
from pathlib import Path
from typing import Annotated, Final
from uuid import NAMESPACE_URL, uuid5

from fastapi import Query, Request, Response
from starlette.exceptions import HTTPException

from rackstream.chain.simulation import simulate_plan
from rackstream.domain.errors import Conflict, InvalidInput, NotFound
from rackstream.domain.formatting import short
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.invest.notices.feeds import Feed
from rackstream.invest.notices.schemas import NoticesAnswer, notices_answer
from rackstream.invest.portfolios.claims import plan_wallet_claim
from rackstream.invest.portfolios.notices import POLL_SECONDS, NoticePolls
from rackstream.invest.portfolios.plans import MAX_PREMIUM_PERCENT, Purchase, PurchasePlanner
from rackstream.invest.portfolios.positions import rounding_of
from rackstream.invest.portfolios.rate_file import RateFiles
from rackstream.invest.portfolios.rates import DailyRates
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.invest.portfolios.returns.annual import read_annual_return
from rackstream.invest.portfolios.returns.reader import ReturnReader
from rackstream.invest.portfolios.schemas import (
    PositionsAnswer,
    PurchaseAnswer,
    ValuationAnswer,
    positions_answer,
    purchase_answer,
    valuation_answer,
)
from rackstream.invest.trades.messages import TradeRefused
from rackstream.invest.trades.routes import parse_takes
from rackstream.kit.caches import in_time
from rackstream.kit.service.web.problems import status_of
from rackstream.kit.web.api import AddressPath, LastEventId
from rackstream.kit.web.event_streams import EventStreams, FollowedState
from rackstream.kit.web.fields import parse_dollars, parse_whole
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, site_of
from rackstream.kit.web.wallet import is_batch, next_step, parse_clusters, typed
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader, news_of_holding
from rackstream.own.income.reader import portfolio_page
from rackstream.own.income.schemas import PortfolioAnswer, portfolio_answer

_TOTAL_PATIENCE_SECONDS: Final = 5

_FEEDS: Final = {
    "atom": (Feed.atom, "application/atom+xml"),
    "ics": (Feed.calendar, "text/calendar"),
}

routes: Final = Routes(Path(__file__).parent, "portfolios", {"rounding": rounding_of})


async def rates_of(site: Site, currency: str) -> DailyRates | None:
    """Look up a currency's exchange rates; None for dollars. Raises InvalidInput."""
    return await asyncio.to_thread(site.get(RateFiles).find, currency) if currency else None


@routes.page("/portfolio/{address}/buy")
async def get_purchase_page(
    request: Request,
    address: str,
    dollars: str = "",
    cap: str = "40",
    premium: str = "50",
    name: str = "",
) -> Response:
    """Show the form for a purchase across clusters and, once it is filled in, the trades."""
    site = site_of(request)
    owner = parse_address(address, "address")
    proposal = None
    problem = None
    status = 200
    try:
        if dollars:
            proposal = await _planner(site).propose(_purchase(owner, dollars, cap, premium, name))
    except (Conflict, InvalidInput, NotFound) as error:
        problem, status = error.message, status_of(error)
    planned = proposal.takes if proposal else {}
    reading = await site.get(ChainReader).since(proposal.block.number if proposal else 0)
    fields = {"dollars": dollars, "cap": cap, "premium": premium, "name": name}
    return site.page(
        "purchase.html",
        status=status,
        owner=owner,
        fields=fields,
        proposal=proposal,
        notices=await site.notices.read_many(reading, [cluster.id for cluster in planned]),
        problem=problem,
    )


@routes.order("/claim", "Claim your money")
async def get_claim(request: Request, address: str, clusters: str) -> Response:
    """The next transaction that pays an account what it is owed in these clusters."""
    accounts = site_of(request).get(PortfolioReader).accounts
    owner = parse_address(address, "address")
    # Royalties belong to no cluster.
    cluster_ids = [] if clusters == "none" else parse_clusters(clusters)
    plan = await plan_wallet_claim(accounts, owner, cluster_ids, is_batch=is_batch(request))
    return await next_step(request, plan)


@routes.order("/purchase", "Buy shares across clusters")
async def get_purchase(
    request: Request,
    address: str,
    dollars: str,
    takes: str,
    made: Annotated[int, Query(ge=0)],
    name: str = "",
) -> Response:
    """The next transaction of a purchase across clusters, for the trades that the page showed."""
    site = site_of(request)
    buyer = parse_address(address, "address")
    with typed():
        purchase = Purchase(buyer, parse_dollars(dollars, "The amount"), name=name)
    shown = parse_takes(takes)
    if not shown:
        raise TradeRefused("Make a plan first. There is no planned purchase to carry out.")
    plan = await _planner(site).resume(purchase, shown, made)
    await simulate_plan(site.platform, plan, buyer)
    # A batch makes all trades at once.
    return await next_step(request, replace(plan, later=()) if is_batch(request) else plan)


@routes.api("/v1/portfolio/{address}", "Get an address's portfolio", 400)
async def get_portfolio(request: Request, address: AddressPath) -> PortfolioAnswer:
    """Returns an address's shares and income in each cluster, and the total that it can claim. The
    list may be empty."""
    site = site_of(request)
    owner = parse_address(address, "address")
    answer, _ = await _read_portfolio(site, await site.get(ChainReader).latest(), owner)
    return answer


@routes.events("/v1/portfolio/{address}/events", "Follow a portfolio", 400)
async def get_portfolio_events(
    request: Request, address: AddressPath, last_event_id: LastEventId = ""
) -> Response:
    """Streams server-sent events, each with the same data as `/v1/portfolio/{address}`. The first
    event is sent at once. Another follows each final block with new money to claim, a claim, a
    transfer, a pledge or a legal order. Income that merely accrues at its known rate triggers no
    event."""
    site = site_of(request)
    owner = parse_address(address, "address")

    async def read(reading: BlockReader) -> FollowedState:
        return FollowedState(*await _read_portfolio(site, reading, owner))

    return await site.get(EventStreams).follow(read, last_event_id)


async def _read_portfolio(
    site: Site, reading: BlockReader, owner: Address
) -> tuple[PortfolioAnswer, object]:
    """Return the answer, and the values whose change triggers an event. Only the total needs past
    events, so the rest is answered even if the node fails to give them."""
    accounts = site.get(PortfolioReader).accounts
    holdings, account = await asyncio.gather(
        reading.holdings(owner),
        in_time("claimable total", accounts.read(reading, owner), _TOTAL_PATIENCE_SECONDS),
    )
    page = portfolio_page(owner, holdings, reading.block.time)
    total_usd6 = account.claimable_usd6 if account else None
    news = [*map(news_of_holding, holdings), account.dues if account else None]
    return portfolio_answer(reading.block, page, total_usd6), news


@routes.api("/v1/portfolio/{address}/valuation", "Get a portfolio's value and concentration", 400)
async def get_valuation(
    request: Request,
    address: AddressPath,
    currency: Annotated[
        str, Query(max_length=10, description="Also convert to this currency, such as EUR or BTC.")
    ] = "",
) -> ValuationAnswer:
    """Returns the book value of an address's shares, in total and by operator, region and model."""
    site = site_of(request)
    owner = parse_address(address, "address")
    rates = await rates_of(site, currency)
    reading = await site.get(ChainReader).latest()
    reader = site.get(PortfolioReader)
    now = site.clock.now_ms() // 1_000
    account = await reader.accounts.read(reading, owner)
    valuation = await reader.valuation(reading, account, rates, now)
    return valuation_answer(reading.block, valuation)


@routes.api("/v1/portfolio/{address}/positions", "List positions", 400)
async def get_positions(request: Request, address: AddressPath) -> PositionsAnswer:
    """Returns the cost, worth and gain of each holding, their total, and the address's open
    offers and trades."""
    site = site_of(request)
    owner = parse_address(address, "address")
    reader = site.get(PortfolioReader)
    reading = await site.get(ChainReader).latest()
    account = await reader.accounts.read(reading, owner)
    positions = await reader.positions(reading, account)
    annual_return = await read_annual_return(site.get(ReturnReader), reading, account, positions)
    return positions_answer(account, positions, annual_return)


@routes.api("/v1/portfolio/{address}/notices", "List an address's notices", 400)
async def get_notices(request: Request, address: AddressPath) -> NoticesAnswer:
    """Returns the warnings and deadlines for an address and its clusters.

    The answer can be up to a minute old. The same notices are available as a feed at
    `/portfolio/{address}/notices.atom`, and as a calendar at `/portfolio/{address}/notices.ics`.
    """
    polls = site_of(request).get(NoticePolls)
    account, notices = await polls.get(parse_address(address, "address"))
    return notices_answer(account.block, notices)


@routes.page("/portfolio/{address}/notices.{kind}")
async def get_feed(request: Request, address: str, kind: str) -> Response:
    site = site_of(request)
    owner = parse_address(address, "address")
    if kind not in _FEEDS:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    account, notices = await site.get(NoticePolls).get(owner)
    name = f"eip155:{site.platform.chain_id}:{site.platform.registry.address}/{owner}"
    feed = Feed(
        id=uuid5(NAMESPACE_URL, name),
        title=f"Rackstream notices of {short(owner)}",
        origin=str(request.base_url).rstrip("/"),
        path=f"/portfolio/{owner}",
        now=account.block.time,
        notices=notices,
    )
    write, media_type = _FEEDS[kind]
    headers = {"Cache-Control": f"private, max-age={POLL_SECONDS}"}
    return Response(write(feed), headers=headers, media_type=media_type)


@routes.api(
    "/v1/portfolio/{address}/purchase-plan", "Plan a purchase across clusters", 400, 404, 409
)
async def get_purchase_plan(
    request: Request,
    address: AddressPath,
    dollars: Annotated[
        str, Query(max_length=30, description="The most to spend, in dollars.", examples=["10000"])
    ],
    cap: Annotated[
        int,
        Query(
            ge=1,
            le=100,
            description="The most to invest with one operator, in percent of the budget.",
        ),
    ] = 40,
    premium: Annotated[
        int,
        Query(
            ge=0,
            le=MAX_PREMIUM_PERCENT,
            description="The most to pay above a share's book value, in percent.",
        ),
    ] = 50,
    name: Annotated[
        str,
        Query(
            max_length=200,
            description="A label that identifies this purchase. To repeat an earlier purchase,"
            " give it a new label.",
        ),
    ] = "",
) -> PurchaseAnswer:
    """Returns the trades that `rackstream portfolio buy` would make. They are computed at the
    newest block, even if that block is not final."""
    buyer = parse_address(address, "address")
    budget = parse_dollars(dollars, "dollars", allows_zero=True)
    purchase = Purchase(buyer, budget, cap, premium, name)
    return purchase_answer(await _planner(site_of(request)).propose(purchase))


def _purchase(buyer: Address, dollars: str, cap: str, premium: str, name: str) -> Purchase:
    return Purchase(
        buyer,
        parse_dollars(dollars, "The amount"),
        parse_whole(cap, "The cap", "%"),
        parse_whole(premium, "The premium", "%"),
        name,
    )


def _planner(site: Site) -> PurchasePlanner:
    return PurchasePlanner(site.get(PortfolioReader))
