"""The routes that `static/wallet.js` calls to lend, borrow, repay and buy collateral.

Each route returns the transaction of the account in its path, or the approval that it needs first.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from fastapi import APIRouter, Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.errors import NotFound
from rackstream.features.share_loans.contract import ShareLoanId
from rackstream.features.share_loans.messages import (
    ShareLoanRefused,
    describe_outcome,
    describe_revert,
)
from rackstream.features.share_loans.plans import borrower_plans, buyer_plans, lender_plans
from rackstream.features.share_loans.plans.desk import ShareLoanDesk
from rackstream.features.trades.plans import DEFAULT_HOURS, TradePlan
from rackstream.formatting import price
from rackstream.web.fields import parse_dollars, parse_rate, parse_shares, parse_whole
from rackstream.web.market.wallet_steps import chosen, next_step, outcome_of, typed
from rackstream.web.share_loans.loan_readings import share_loans_of
from rackstream.web.wallet_routes import ProblemRoute, parse_clusters

_WITHOUT_FIELDS: Final[
    Mapping[str, Callable[[ShareLoanDesk, ShareLoanId], Awaitable[TradePlan]]]
] = {
    "collect": borrower_plans.plan_collection,
    "release": borrower_plans.plan_release,
    "withdraw-price": lambda desk, loan: borrower_plans.plan_price(desk, loan, 0),
    "call": lender_plans.plan_call,
    "withdraw-call": lender_plans.plan_call_withdrawal,
    "lower": buyer_plans.plan_lowering,
}

router: Final = APIRouter(
    prefix="/portfolio/{address}/share-loan", route_class=ProblemRoute, include_in_schema=False
)


@router.get("/post-offer")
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
    """`rate` is in per cent, `notice` in days."""
    cluster_id = _cluster_id(request)
    with typed():
        draft = lender_plans.LoanOfferDraft(
            cluster_id,
            parse_dollars(dollars, "The amount"),
            parse_dollars(limit, "The limit a share"),
            parse_rate(rate),
            parse_whole(notice, "The notice", "day"),
            parse_whole(hours, "The number of hours"),
            parse_dollars(smallest.strip() or "0", "The smallest loan"),
            parse_address(taker.strip(), "The borrower") if taker.strip() else None,
        )
    return next_step(await lender_plans.plan_offer(await _desk(request), draft))


@router.get("/cancel-offer")
async def get_cancel_offer(request: Request, offer: str = "") -> Response:
    return next_step(await lender_plans.plan_cancel(await _desk(request), chosen(offer)))


@router.get("/borrow")
async def get_borrow(
    request: Request, offer: str = "", dollars: str = "", shares: str = ""
) -> Response:
    """Without `shares`, the fewest that are needed move to the loan wallet."""
    with typed():
        amount = parse_dollars(dollars, "The amount")
        units = parse_shares(shares, "The number of shares") if shares.strip() else None
    desk = await _desk(request)
    return next_step(await borrower_plans.plan_borrowing(desk, chosen(offer), amount, units))


@router.get("/repay")
async def get_repay(request: Request, dollars: str = "") -> Response:
    """Without `dollars`, all."""
    with typed():
        amount = parse_dollars(dollars, "The amount") if dollars.strip() else None
    desk, loan = await _loan(request)
    return next_step(await borrower_plans.plan_repayment(desk, loan, amount))


@router.get("/set-price")
async def get_set_price(
    request: Request, dollars: str = "", hours: str = str(DEFAULT_HOURS)
) -> Response:
    with typed():
        terms = parse_dollars(dollars, "The price"), parse_whole(hours, "The number of hours")
    return next_step(await borrower_plans.plan_price(*await _loan(request), *terms))


@router.get("/buy")
async def get_buy(request: Request, shares: str = "", shown: str = "") -> Response:
    """`shown` is the price on the page, in 10⁻⁶ dollars. The borrower can raise it at any time."""
    with typed():
        units = parse_shares(shares, "The number of shares")
        shown_usd6 = parse_whole(shown, "The price on the page")
    desk, loan = await _loan(request)
    # The floor rises with the interest, so 0.1 % more passes.
    if (asked := (await desk.position(loan)).price_usd6) > shown_usd6 * 1_001 // 1_000 + 1:
        raise ShareLoanRefused(
            f"The price rose to {price(asked)}. Reload the page to buy at that price.",
            value=shown_usd6,
            limit=asked,
        )
    return next_step(await buyer_plans.plan_purchase(desk, loan, units))


@router.get("/transaction/{tx_hash}")
async def get_transaction(request: Request, tx_hash: str) -> Response:
    """What such a transaction did; an empty object while it is not mined."""
    contract = share_loans_of(request).contract()
    return await outcome_of(contract, tx_hash, describe_outcome, describe_revert)


@router.get("/{action}")
async def get_action(request: Request, action: str) -> Response:
    """A transaction that needs nothing but the loan."""
    if action not in _WITHOUT_FIELDS:
        raise NotFound("A loan has no such transaction.", value=action)
    return next_step(await _WITHOUT_FIELDS[action](*await _loan(request)))


async def _desk(request: Request) -> ShareLoanDesk:
    account = parse_address(request.path_params["address"], "address")
    return await share_loans_of(request).desk(account)


async def _loan(request: Request) -> tuple[ShareLoanDesk, ShareLoanId]:
    """The loan that the query names with `clusters` and `borrower`."""
    cluster_id = _cluster_id(request)
    borrower = parse_address(request.query_params.get("borrower", ""), "borrower")
    desk = await _desk(request)
    return desk, await desk.loan_id(cluster_id, borrower)


def _cluster_id(request: Request) -> int:
    with typed():
        return parse_clusters(request.query_params.get("clusters", ""))[0]
