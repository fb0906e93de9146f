"""Defines the page of a cluster's votes, the wallet routes for voters, and the REST routes."""

from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request, Response

from rackstream.chain import roles
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.platform import Platform
from rackstream.domain.errors import TransactionRefused
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.finance.loans.messages.calls import CallPage
from rackstream.finance.loans.messages.governance import EXCLUSIONS
from rackstream.finance.loans.plans import calls
from rackstream.finance.loans.reader.cache import LoanCache
from rackstream.finance.loans.reader.vehicles import find_call
from rackstream.finance.votes import messages, plans
from rackstream.finance.votes.reader import VoteReader
from rackstream.finance.votes.schemas import (
    DueVotesAnswer,
    VotesAnswer,
    due_votes_answer,
    votes_answer,
)
from rackstream.finance.votes.timeline import timeline_of
from rackstream.finance.votes.voter import read_voter
from rackstream.finance.votes.waiting import waiting_for
from rackstream.kit.web.api import AddressPath, ClusterIdPath
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import parse_id, since_block, site_of
from rackstream.kit.web.wallet import in_turn, parse_clusters, simulated_step
from rackstream.own.clusters.governance import ProposalState
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.clusters.reader.figures import cluster_page
from rackstream.own.income.reader import portfolio_page
from rackstream.own.platform.reader import members_of
from rackstream.own.shares.reader import OpenOrderReader

routes: Final = Routes(
    Path(__file__).parent,
    "owners",
    {
        "course_title": messages.title_of,
        "course_state": messages.describe_course,
        "stage_name": messages.name_stage,
        "timeline": timeline_of,
        "exclusion": EXCLUSIONS.__getitem__,
        "proposers_text": messages.proposers_text,
        "due_objection": messages.describe_objection,
        "related_delegation": messages.describe_delegation,
    },
)


@routes.page("/cluster/{cluster_id}/votes")
async def votes_page(
    request: Request, cluster_id: str, voter: Annotated[str, Query(alias="for")] = ""
) -> Response:
    """Show the holders' decisions, each with what `voter` can do in it."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    number = reading.known(parse_id(cluster_id))
    loans = site.get(LoanCache)
    found = await loans.loans(reading, number)
    debts = found.debts_usd6 if found else {}
    pending = await loans.pending_calls(reading, number)
    votes = await site.get(VoteReader).votes(number, reading.block)
    own = None
    if votes and voter:
        own = await read_voter(
            site.get(VoteReader), votes, parse_address(voter, "for"), reading.block
        )
    delegated = {}
    if votes:
        active = (each for each in votes.proposals if each.state is ProposalState.ACTIVE)
        for second in (reading.block.time, *(proposal.snapshot_at for proposal in active)):
            delegated[second] = await site.get(VoteReader).delegated(
                votes.seat, reading.block, second
            )
    return site.page(
        "votes.html",
        reading=reading,
        cluster=await cluster_page(reading, number),
        votes=votes,
        own=own,
        delegated=delegated,
        calls=[CallPage(call, reading.block.time, debts) for call in pending],
        max_text=messages.MAX_TEXT,
    )


@routes.order("/delegate", "Choose who votes with your shares")
async def get_delegate(request: Request, address: str, clusters: str, to: str = "") -> Response:
    """Return the transaction that delegates votes. `to` is an address, `nobody`, or empty to
    delegate to the voter itself."""
    named = to.strip() or address
    delegate = ZERO_ADDRESS if named == "nobody" else parse_address(named, "delegate")
    return await simulated_step(request, plans.delegate, parse_clusters(clusters)[0], delegate)


@routes.order("/propose", "Make a proposal")
async def get_propose(
    request: Request, clusters: str, change: str, account: str = "", text: str = ""
) -> Response:
    """Returns the transaction that makes a proposal. If the proposer must delegate its votes first,
    returns the delegation instead."""
    cluster_id = parse_clusters(clusters)[0]
    wanted = await _wanted(site_of(request).platform, cluster_id, change, account.strip())
    return await simulated_step(request, in_turn(request, plans.propose), cluster_id, wanted, text)


async def _wanted(
    platform: Platform, cluster_id: int, change: str, account: str
) -> list[plans.HoldersAnswer | plans.TrusteeRequest]:
    """Turn the proposal form into contract calls. `change` is the option that the user chose."""

    def successor() -> Address:
        if not account:
            raise TransactionRefused(
                "Enter the address of the account that should take over the role."
            )
        return parse_address(account, "successor")

    match change.partition(":"):
        case ("agree" | "object" as verb, _, call_id):
            call = await find_call(platform, cluster_id, call_id)
            return [plans.HoldersAnswer(calls.VehicleCall(call.target, call.data), verb == "agree")]
        case ("sponsor", _, _):
            return [plans.HoldersAnswer(await calls.new_sponsor(platform, cluster_id, successor()))]
        case ("transfer-agent", _, _):
            return [
                plans.HoldersAnswer(
                    await calls.new_transfer_agent(platform, cluster_id, successor())
                )
            ]
        case ("cancel-transfers", _, _):
            block = await platform.client.block()
            if not (orders := await OpenOrderReader(platform).transfers(block, cluster_id)):
                raise TransactionRefused("This cluster has no pending forced transfer to cancel.")
            last = orders[-1].order_id
            return [
                plans.HoldersAnswer(await calls.transfer_cancellation(platform, cluster_id, last))
            ]
        case ("trustee", _, _):
            return [plans.TrusteeRequest(successor(), bytes(32))]
        case ("dismiss" | "replace" as verb, _, _):
            new = [successor()] if verb == "replace" else []
            old = await members_of(platform, roles.over(roles.OPERATOR, cluster_id))
            changes = [(calls.appointment, each) for each in new if each not in old]
            changes += [(calls.dismissal, each) for each in old if each not in new]
            if not changes:
                raise TransactionRefused("This would not change who operates the cluster.")
            return [
                plans.HoldersAnswer(await build(platform, cluster_id, each, roles.OPERATOR))
                for build, each in changes
            ]
    raise TransactionRefused("Choose what to propose.", value=change)


@routes.order("/vote", "Cast your vote")
async def get_vote(request: Request, clusters: str, proposal: str, choice: str) -> Response:
    if choice not in messages.CHOICES:
        raise TransactionRefused("Vote for, against, or abstain.", value=choice)
    return await simulated_step(request, plans.cast, parse_clusters(clusters)[0], proposal, choice)


@routes.order("/execute-proposal", "Execute the vote’s result")
async def get_execute(request: Request, clusters: str, proposal: str) -> Response:
    return await simulated_step(request, plans.execute, parse_clusters(clusters)[0], proposal)


@routes.order("/complete-proposal", "Complete the change")
async def get_complete(request: Request, clusters: str, proposal: str) -> Response:
    planner = in_turn(request, plans.complete)
    return await simulated_step(request, planner, parse_clusters(clusters)[0], proposal)


@routes.order("/withdraw-proposal", "Withdraw your proposal")
async def get_withdraw(request: Request, clusters: str, proposal: str) -> Response:
    return await simulated_step(request, plans.withdraw, parse_clusters(clusters)[0], proposal)


@routes.api("/v1/clusters/{id}/votes", "List a cluster's proposals", 404)
async def get_votes(request: Request, cluster_id: ClusterIdPath) -> VotesAnswer:
    """Returns the cluster's proposals, each with its calls, its votes and its next step."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    votes = await site.get(VoteReader).votes(reading.known(cluster_id), reading.block)
    return votes_answer(reading.block, cluster_id, votes)


@routes.api("/v1/portfolio/{address}/votes", "List a holder's open votes", 400)
async def get_due_votes(request: Request, address: AddressPath) -> DueVotesAnswer:
    """Returns the decisions in which an address has yet to act as a holder."""
    site = site_of(request)
    owner = parse_address(address, "address")
    reading = await site.get(ChainReader).latest()
    held = portfolio_page(owner, await reading.holdings(owner), reading.block.time)
    ids = [row.cluster.reading.id for row in held.rows]
    waiting = await waiting_for(site.get(VoteReader), owner, ids, reading.block)
    return due_votes_answer(reading.block, waiting)
