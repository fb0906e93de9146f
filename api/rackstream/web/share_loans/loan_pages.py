"""The HTML pages of loans against shares."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import Final

from fastapi import APIRouter, Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.features.share_loans.contract import START_MULTIPLE, ShareLoanId
from rackstream.features.trades.plans import DEFAULT_HOURS, MAX_HOURS
from rackstream.web.market.page_requests import ROWS, cluster_page, open_site, parse_number
from rackstream.web.share_loans.loan_readings import share_loans_of

router: Final = APIRouter(include_in_schema=False)
_get = partial(router.api_route, methods=["GET", "HEAD"])


@_get("/cluster/{cluster_id}/share-loans")
async def get_cluster_share_loans(request: Request, cluster_id: str) -> Response:
    """A cluster's offers of loans and its open loans, with the forms to borrow and lend."""
    site, reading = await open_site(request)
    readings, block = share_loans_of(request), reading.block
    known = reading.known(parse_number(cluster_id))
    loans = [one for one in await readings.loans_in(block, known) if one.is_open]
    return site.page(
        "cluster_share_loans.html",
        reading=reading,
        cluster=await cluster_page(reading, known),
        offers=await readings.offers_in(block, known),
        loans=await readings.positions(block, loans[:ROWS]),
        loan_count=len(loans),
        value=await readings.value(block, known),
        start_multiple=START_MULTIPLE,
        rows=ROWS,
        default_hours=DEFAULT_HOURS,
        max_hours=MAX_HOURS,
    )


@_get("/cluster/{cluster_id}/share-loans/{address}")
async def get_share_loan(request: Request, cluster_id: str, address: str) -> Response:
    """A borrower's newest loan in a cluster, and what each party can do now."""
    borrower = parse_address(address, "address")
    site, reading = await open_site(request)
    loan = ShareLoanId(reading.known(parse_number(cluster_id)), borrower)
    position = await share_loans_of(request).position(reading.block, loan)
    if position is None:
        return site.page("no_share_loan.html", status=HTTPStatus.NOT_FOUND, loan=loan)
    return site.page(
        "share_loan.html",
        reading=reading,
        cluster=await cluster_page(reading, loan.cluster_id),
        position=position,
        rows=ROWS,
        default_hours=DEFAULT_HOURS,
        max_hours=MAX_HOURS,
    )


@_get("/portfolio/{address}/share-loans")
async def get_account_share_loans(request: Request, address: str) -> Response:
    """What an account borrowed and lent, and its open offers of loans."""
    owner = parse_address(address, "address")
    site, reading = await open_site(request)
    readings, block = share_loans_of(request), reading.block
    loans = await readings.loans_of(block, owner)
    return site.page(
        "account_share_loans.html",
        reading=reading,
        owner=owner,
        borrowed=await readings.positions(block, loans.borrowed[:ROWS]),
        borrowed_count=len(loans.borrowed),
        lent=await readings.positions(block, loans.lent[:ROWS]),
        lent_count=len(loans.lent),
        offers=[one for one in await readings.offers(block) if one.offer.terms.maker == owner],
        owed_usd6=(await readings.book(block)).owed_usd6.get(owner, 0),
    )
