"""Routes for a cluster's loans and consents: the page, wallet transactions and the REST API."""

from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Final

from fastapi import Request, Response
from starlette.exceptions import HTTPException

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import TransactionRefused
from rackstream.domain.formatting import cents, price
from rackstream.domain.revenue.debt_service import loan_to_value_up
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.messages.calls import CallPage
from rackstream.finance.loans.messages.loans import (
    LoanPage,
    describe_agent,
    loan_warnings,
    multiple,
)
from rackstream.finance.loans.messages.returns import back_usd6
from rackstream.finance.loans.plans import borrowing, consents
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.loans.plans.lending import fund, fund_once
from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.finance.loans.reader.vehicles import find_call, spare_of
from rackstream.finance.loans.schemas import LoansAnswer, loans_answer
from rackstream.finance.offerings.contract import Vehicle
from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.fields import parse_dollars, parse_rate, parse_whole
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import parse_id, since_block, site_of
from rackstream.kit.web.wallet import (
    can_plan,
    parse_clusters,
    simulated_plan,
    simulated_step,
    typed,
    wallet_answer,
)
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.clusters.reader.figures import cluster_page

_ANSWERS: Final = {
    "agree": "Agree to the change",
    "object": "Object to the change",
    "execute": "Execute the change",
}

routes: Final = Routes(
    Path(__file__).parent,
    "offerings",
    {
        "multiple": multiple,
        "loan_to_value": loan_to_value_up,
        "loan_warnings": loan_warnings,
        "loan_agent": describe_agent,
        "loan_back": back_usd6,
    },
)


@routes.page("/cluster/{cluster_id}/loans")
async def loans_page(request: Request, cluster_id: str) -> Response:
    """Show a cluster's loans, and the proposed contract calls that are waiting for consent."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    number = parse_id(cluster_id)
    now = reading.block.time
    found = await site.get(LoanCache).loans(reading, number)
    if found is None:
        raise HTTPException(404)
    calls = await site.get(LoanCache).pending_calls(reading, number)
    return site.page(
        "loans.html",
        reading=reading,
        cluster=await cluster_page(reading, number),
        found=found,
        notices=await site.notices.read_many(reading, [number]),
        protections=await site.notices.protections(reading, number, "lenders"),
        trouble=await site.notices.trouble(reading, number),
        loans=[LoanPage(loan, now) for loan in found.loans],
        calls=[CallPage(call, now, found.debts_usd6) for call in calls],
        refinanceable=await _refinanceable(site.platform, found, now),
    )


async def _refinanceable(platform: Platform, found: LoansReading, now: int) -> list[int]:
    """List the seniority ranks of the loans that a spare facility can refinance now."""
    vehicle = Vehicle(platform.client, found.vehicle)
    return [
        rank
        for rank, (loan, behind) in enumerate(pairwise(found.loans), start=1)
        if loan.debt_usd6
        and loan.state.starts_at <= now
        and behind.state.terms.lend_until <= now
        and await spare_of(vehicle, Facility(platform.client, loan.address))
    ]


@routes.order("/refinance", "Propose a new loan")
async def get_refinance(
    request: Request, clusters: str, rank: str, rate: str, periods: str, days: str, agent: str = ""
) -> Response:
    """Build the transaction that proposes refinancing. The new loan has equal instalments."""
    platform = site_of(request).platform
    cluster_id = parse_clusters(clusters)[0]
    with typed():
        number = parse_whole(rank, "The loan")
        rate_bps = parse_rate(rate)
        count = parse_whole(periods, "The periods")
        day_count = parse_whole(days, "The days", "day")
    if not (1 <= count <= 120 and 1 <= day_count <= 729):
        raise TransactionRefused(
            "A loan must have 1 to 120 repayment periods, and be open to lenders for 1 to 729 days."
        )
    call = await borrowing.refinancing(
        platform,
        cluster_id,
        number,
        rate_bps=rate_bps,
        periods=count,
        repayment="level",
        lend_until=(await platform.now() // DAY_SECONDS + day_count + 1) * DAY_SECONDS,
        agent=parse_address(agent.strip(), "agent") if agent.strip() else None,
    )
    return await simulated_step(request, consents.agree, cluster_id, call)


@routes.order("/consent", "Answer a proposed change")
async def get_consent(request: Request, clusters: str, call: str, answer: str) -> Response:
    """Build the transaction that agrees to a pending call, objects to it, or executes it."""
    cluster_id = parse_clusters(clusters)[0]
    if answer not in _ANSWERS:
        raise TransactionRefused(
            "Choose whether to agree to the change, object to it or execute it.", value=answer
        )

    async def planner(platform: Platform, sender: Address) -> Plan:
        if answer == "execute":
            plan = await consents.execute(platform, sender, cluster_id, call)
        else:
            found = await find_call(platform, cluster_id, call)
            respond = consents.agree if answer == "agree" else consents.object_to
            plan = await respond(
                platform, sender, cluster_id, VehicleCall(found.target, found.data)
            )
        return replace(plan, title=_ANSWERS[answer])

    return await simulated_step(request, planner)


@routes.order("/lend", "Lend to the cluster")
async def get_lend(request: Request, clusters: str, dollars: str, rank: str = "1") -> Response:
    """Build the transaction that lends to a cluster, or the token approval that must precede it."""
    with typed():
        usd6 = parse_dollars(dollars, "The amount")
        number = parse_whole(rank, "The loan")
    return await simulated_step(request, fund_once, parse_clusters(clusters)[0], number, usd6)


@routes.wallet("/loan-quote")
async def get_loan_quote(
    request: Request, clusters: str, dollars: str, rank: str = "1"
) -> Response:
    """Return what a loan would bring while the user types, unless its review would refuse it."""
    site = site_of(request)
    with typed():
        usd6 = parse_dollars(dollars, "The amount")
        number = parse_whole(rank, "The loan")
    cluster_id = parse_clusters(clusters)[0]
    is_planned = await can_plan(request, invests=True)
    if is_planned:
        await simulated_plan(request, fund, cluster_id, number, usd6)
    reading = await site.get(ChainReader).since(since_block(request))
    found = await site.get(LoanCache).loans(reading, cluster_id)
    loan = dict(enumerate(found.loans if found else (), start=1)).get(number)
    if loan is None or not loan.lendable_usd6:
        raise TransactionRefused("This loan is not accepting deposits now.", value=rank)
    if usd6 > loan.lendable_usd6 and not is_planned:
        text = f"At most {price(loan.lendable_usd6)} can be lent now."
        raise TransactionRefused(text, value=usd6, limit=loan.lendable_usd6)
    # A refinancing takes only the old debt.
    usd6 = min(usd6, loan.lendable_usd6)
    back = cents(back_usd6(loan, usd6))
    return wallet_answer(text=f"For {cents(usd6)}, you get about {back} if it is repaid.")


@routes.api("/v1/clusters/{id}/loans", "List a cluster's loans", 404)
async def get_loans(request: Request, cluster_id: ClusterIdPath) -> LoansAnswer:
    """Returns the loans' debt, schedule, loan-to-value ratio and debt service coverage, and the
    calls that wait for consent or execution."""
    cache = site_of(request).get(LoanCache)
    reading = await site_of(request).get(ChainReader).latest()
    loans = await cache.loans(reading, cluster_id)
    calls = await cache.pending_calls(reading, cluster_id)
    known = ClusterId(cluster_id)
    return loans_answer(reading.block, known, loans, calls)
