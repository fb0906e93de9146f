"""Pages of offerings and loans, and what `static/wallet.js` asks for to subscribe."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Final

import structlog
from fastapi import APIRouter, FastAPI, Request, Response
from starlette.exceptions import HTTPException

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.domain.signing.codec import parse_address, parse_digest
from rackstream.errors import ChainError, Unavailable, reason_of
from rackstream.types import Address, ClusterId
from rackstream.web.fields import bare_number
from rackstream.web.figures import ClusterPage
from rackstream.web.finance_desk import FinanceDesk
from rackstream.web.offering_figures import (
    CallPage,
    Investments,
    LentRow,
    LoanPage,
    OfferingPage,
    SubscriptionRow,
)
from rackstream.web.readings import BlockReader
from rackstream.web.subscription_actions import SubscriptionActions
from rackstream.web.wallet_actions import TransactionRefused
from rackstream.web.wallet_routes import ProblemRoute, followed, parse_clusters, prepared

if TYPE_CHECKING:
    from rackstream.web.pages import Site

_log = structlog.get_logger("rackstream.web")

OFFERINGS_A_PAGE: Final = 50

_MAX_DIGITS: Final = 12

_PATIENCE_SECONDS: Final = 2.0
"""The first look after a start reads all offerings' events, which can take minutes."""

_pages: Final = APIRouter(include_in_schema=False)
_get = partial(_pages.api_route, methods=["GET", "HEAD"])

_wallet: Final = APIRouter(
    prefix="/portfolio/{address}", route_class=ProblemRoute, include_in_schema=False
)


def install(app: FastAPI, client: ChainClient, deployment: Deployment) -> None:
    """Add these routes to the pages."""
    app.state.subscription_actions = SubscriptionActions(client, deployment)
    app.include_router(_pages)
    app.include_router(_wallet)


async def account_investments(
    finance: FinanceDesk, reading: BlockReader, owner: Address
) -> Investments:
    """What an account subscribed and lent. Raises Busy."""
    found, now = await finance.account(reading, owner), reading.block.time
    subscriptions = [
        SubscriptionRow(OfferingPage(offering, await _cluster(reading, one.cluster_id), now), one)
        for offering, one in found.subscriptions
    ]
    loans = [LentRow(await _cluster(reading, one.cluster_id), one) for one in found.loans]
    return Investments(tuple(subscriptions), tuple(loans))


async def investments_in_time(
    finance: FinanceDesk, reading: BlockReader, owner: Address
) -> Investments | None:
    """None if they cannot be read in time: holders see their income all the same."""
    try:
        async with asyncio.timeout(_PATIENCE_SECONDS):
            return await account_investments(finance, reading, owner)
    except (TimeoutError, Unavailable, ChainError) as error:
        _log.warning("investments not shown", reason=reason_of(error))
        return None


@_get("/offerings")
async def get_offerings(request: Request, before: str = "") -> Response:
    """The newest offerings, and the way to the others."""
    site: Site = request.app.state.site
    reading = await site.reader.latest()
    last = _cluster_id(before) if before else reading.cluster_count + 1
    offered = [one for one in await site.finance.offered(reading) if one < last]
    shown = offered[: -OFFERINGS_A_PAGE - 1 : -1]
    found = await site.finance.offerings(reading, shown)
    return site.page(
        "offerings.html",
        reading=reading,
        offerings=[
            OfferingPage(one, await _cluster(reading, one.cluster_id), reading.block.time)
            for one in found
        ],
        before=shown[-1] if len(offered) > len(shown) else None,
    )


@_get("/cluster/{cluster_id}/offering")
async def get_offering(request: Request, cluster_id: str, since: str = "0") -> Response:
    """An offering, with the form to subscribe. A page that has sent a transaction asks for the
    figures `since` its block.
    """
    site: Site = request.app.state.site
    is_block = since.isascii() and since.isdecimal() and len(since) <= 20
    reading = await site.reader.since(int(since) if is_block else 0)
    number = _cluster_id(cluster_id)
    found = await site.finance.offering(reading, number)
    if found is None:
        raise HTTPException(404)
    cluster = await _cluster(reading, number)
    offering = OfferingPage(found, cluster, reading.block.time)
    lock_up = await site.finance.lock_up(reading, number) if offering.is_open else []
    return site.page(
        "offering.html", reading=reading, cluster=cluster, offering=offering, lock_up=lock_up
    )


@_get("/cluster/{cluster_id}/loans")
async def get_loans(request: Request, cluster_id: str) -> Response:
    """A cluster's loans, and what waits for whose consent."""
    site: Site = request.app.state.site
    reading = await site.reader.latest()
    number, now = _cluster_id(cluster_id), reading.block.time
    found = await site.finance.loans(reading, number)
    if found is None:
        raise HTTPException(404)
    calls = await site.finance.pending_calls(reading, number)
    return site.page(
        "loans.html",
        reading=reading,
        cluster=await _cluster(reading, number),
        found=found,
        loans=[LoanPage(one, now) for one in found.loans],
        calls=[CallPage(one, now, found.debts_usd6) for one in calls],
    )


@_wallet.get("/subscribe")
async def get_subscribe(
    request: Request, address: str, clusters: str, shares: str = ""
) -> Response:
    """The transaction that subscribes shares, or the approval that it needs first."""
    count = bare_number(shares, "share")
    if not (count.isascii() and count.isdecimal() and len(count) <= _MAX_DIGITS and int(count)):
        raise TransactionRefused("Enter a whole number of shares, such as 100.", value=shares)
    investor = parse_address(address, "address")
    actions = _actions(request)
    return prepared(await actions.subscribe(investor, parse_clusters(clusters)[0], int(count)))


@_wallet.get("/withdraw")
async def get_withdraw(request: Request, address: str, clusters: str) -> Response:
    """The transaction that cancels a subscription."""
    investor = parse_address(address, "address")
    return prepared(await _actions(request).withdraw(investor, parse_clusters(clusters)[0]))


@_wallet.get("/refund")
async def get_refund(request: Request, address: str, clusters: str) -> Response:
    """The transaction that refunds an investor."""
    investor = parse_address(address, "address")
    return prepared(await _actions(request).refund(investor, parse_clusters(clusters)[0]))


@_wallet.get("/claim-loan")
async def get_claim_loan(request: Request, address: str, clusters: str, loan: str) -> Response:
    """The transaction that pays a lender."""
    lender, facility = parse_address(address, "address"), parse_address(loan, "loan")
    cluster_id = parse_clusters(clusters)[0]
    return prepared(await _actions(request).claim_loan(lender, cluster_id, facility))


@_wallet.get("/subscription/{tx_hash}")
async def get_subscription(request: Request, address: str, tx_hash: str) -> Response:
    """What such a transaction did; an empty object while it is not mined."""
    investor, digest = parse_address(address, "address"), parse_digest(tx_hash, "transaction")
    return followed(await _actions(request).outcome(investor, digest))


def _actions(request: Request) -> SubscriptionActions:
    actions: SubscriptionActions = request.app.state.subscription_actions
    return actions


async def _cluster(reading: BlockReader, cluster_id: int) -> ClusterPage:
    return ClusterPage(await reading.cluster(cluster_id), reading.block.time)


def _cluster_id(text: str) -> ClusterId:
    if not (text.isascii() and text.isdecimal() and len(text) <= 10):
        raise HTTPException(404)
    return ClusterId(int(text))
