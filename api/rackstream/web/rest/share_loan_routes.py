"""The REST routes of loans against shares."""

from __future__ import annotations

from typing import Final

from fastapi import APIRouter, Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.errors import NotFound
from rackstream.features.share_loans.contract import ShareLoanId
from rackstream.types import UINT32_MAX
from rackstream.web.rest import share_loan_responses as responses
from rackstream.web.rest import share_loan_schemas as schemas
from rackstream.web.rest.answers import answer
from rackstream.web.rest.documented import (
    AddressPath,
    AfterQuery,
    BeforeQuery,
    ClusterIdPath,
    LimitQuery,
    get,
    reader_of,
)
from rackstream.web.rest.responses import answer_block
from rackstream.web.share_loans.loan_readings import share_loans_of

share_loans = APIRouter(tags=["share loans"])

_ERRORS: Final = (422, 502, 503)


@get(
    share_loans,
    "/v1/clusters/{id}/share-loan-offers",
    schemas.ShareLoanOffersAnswer,
    "Open offers of loans against shares",
    404,
    *_ERRORS,
)
async def get_share_loan_offers(
    request: Request, cluster_id: ClusterIdPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> Response:
    """The lowest rate first. Reserved offers follow the public ones, and those that are not covered
    come last. Pages of different blocks can overlap or leave a gap.
    """
    reading = await reader_of(request).latest()
    offers = await share_loans_of(request).offers_in(reading.block, reading.known(cluster_id))
    found = schemas.ShareLoanOffersAnswer(
        block=answer_block(reading.block),
        total=len(offers),
        next=_next(after + limit, len(offers)),
        offers=[responses.offer(one) for one in offers[after : after + limit]],
    )
    return answer(request, found)


@get(
    share_loans,
    "/v1/clusters/{id}/share-loans",
    schemas.ShareLoansAnswer,
    "Loans against a cluster's shares",
    404,
    *_ERRORS,
)
async def get_share_loans(
    request: Request, cluster_id: ClusterIdPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> Response:
    """Auctions first, then called loans, other open ones, and repaid ones. Pages of different
    blocks can overlap or leave a gap. The cluster's own loans for hardware are at `loans`.
    """
    readings, reading = share_loans_of(request), await reader_of(request).latest()
    loans = await readings.loans_in(reading.block, reading.known(cluster_id))
    positions = await readings.positions(reading.block, loans[after : after + limit])
    found = schemas.ShareLoansAnswer(
        block=answer_block(reading.block),
        total=len(loans),
        next=_next(after + limit, len(loans)),
        share_loans=[responses.loan(one) for one in positions],
    )
    return answer(request, found)


@get(
    share_loans,
    "/v1/clusters/{id}/share-loans/{address}",
    schemas.ShareLoanAnswer,
    "One loan against shares",
    400,
    404,
    *_ERRORS,
)
async def get_share_loan(
    request: Request,
    cluster_id: ClusterIdPath,
    address: AddressPath,
    before: BeforeQuery = UINT32_MAX,
    limit: LimitQuery = 50,
) -> Response:
    """The newest loan of the borrower `address`, and a page of its events."""
    borrower, reading = parse_address(address, "address"), await reader_of(request).latest()
    loan = ShareLoanId(reading.known(cluster_id), borrower)
    position = await share_loans_of(request).position(reading.block, loan)
    if position is None:
        raise NotFound(f"{borrower} has no loan in cluster {cluster_id}", value=borrower)
    entries = position.history.entries
    numbers = range(min(before - 1, len(entries)), 0, -1)[:limit]
    found = schemas.ShareLoanAnswer(
        **dict(responses.loan(position)),
        block=answer_block(reading.block),
        next=numbers[-1] if numbers and numbers[-1] > 1 else None,
        events=[responses.event(number, entries[number - 1]) for number in numbers],
    )
    return answer(request, found)


@get(
    share_loans,
    "/v1/portfolio/{address}/share-loans",
    schemas.AccountShareLoansAnswer,
    "An account's loans against shares",
    400,
    *_ERRORS,
)
async def get_account_share_loans(
    request: Request, address: AddressPath, after: AfterQuery = 0, limit: LimitQuery = 50
) -> Response:
    """The loans taken by any wallet of this investor, then those given by this address. Both are
    sorted like a cluster's loans. Pages of different blocks can overlap or leave a gap.
    """
    account, block = parse_address(address, "address"), (await reader_of(request).latest()).block
    readings = share_loans_of(request)
    own = await readings.loans_of(block, account)
    loans = own.borrowed + own.lent
    positions = await readings.positions(block, loans[after : after + limit])
    found = schemas.AccountShareLoansAnswer(
        block=answer_block(block),
        deferred_usd6=str((await readings.book(block)).owed_usd6.get(account, 0)),
        total=len(loans),
        next=_next(after + limit, len(loans)),
        share_loans=[
            schemas.AccountShareLoan(
                **dict(responses.loan(one)),
                role="borrower" if place < len(own.borrowed) else "lender",
            )
            for place, one in enumerate(positions, after)
        ],
    )
    return answer(request, found)


def _next(end: int, total: int) -> int | None:
    return end if end < total else None
