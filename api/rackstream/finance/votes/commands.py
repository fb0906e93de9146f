"""Defines the command `rackstream vote`, with which holders propose changes and vote on them."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.base.option_names import option
from rackstream.domain.errors import NotFound
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.loans.commands.consents import (
    listed_call,
    request_options,
    requested_calls,
)
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import DOCUMENT_HELP, Reference, Wallet, cluster_argument

if TYPE_CHECKING:
    from rackstream.chain.sending.plans import Sent
    from rackstream.kit.cli.run import Run

CHOICES: Final = ("for", "against", "abstain")

vote = Noun("vote", "Vote with your shares: replace the operator or sponsor, and approve changes.")

_proposal_argument = click.argument("proposal")


@vote.reads("list")
@cluster_argument
async def list_proposals(run: Run, cluster_id: int) -> None:
    """List a cluster's proposals and requests: what each does, its votes, and its next step."""
    from rackstream.finance.votes.messages import describe_waiting, listed_course
    from rackstream.finance.votes.reader import read_votes
    from rackstream.finance.votes.schemas import votes_answer

    votes, block = await read_votes(run.platform, cluster_id)
    lines = [line for course in votes.courses for line in listed_course(course)]
    lines += map(describe_waiting, votes.due_objections(block.time))
    run.show(
        votes_answer(block, cluster_id, votes),
        *(lines or [f"cluster {cluster_id}: nothing was proposed"]),
    )


@vote.reads("waiting", has_account=True)
@click.argument("owner", metavar="[ADDRESS]", type=Wallet(), required=False)
async def waiting(run: Run, owner: Address | None) -> None:
    """List the decisions that wait for an address, by default your own."""
    from rackstream.finance.votes.messages import describe_waiting
    from rackstream.finance.votes.reader import VoteReader
    from rackstream.finance.votes.schemas import due_votes_answer
    from rackstream.finance.votes.waiting import waiting_for

    platform = run.platform
    owner = owner or run.address
    block = await platform.client.scanned_head()
    ids = map(ClusterId, range(1, await platform.registry.cluster_count(block=block.number) + 1))
    found = await waiting_for(VoteReader(platform), owner, ids, block)
    lines = [describe_waiting(each) for each in found]
    run.show(due_votes_answer(block, found), *(lines or [f"No vote waits for {owner}."]))


@vote.idempotent("delegate", signer="the holder")
@cluster_argument
@click.option("--to", type=Wallet(), help="The account that votes with your shares. Default: you.")
async def delegate(run: Run, cluster_id: int, to: Address | None) -> None:
    """Delegate your votes, by default to yourself. Only shares that were delegated before voting on
    a proposal opens can vote on it."""
    from rackstream.finance.votes import plans

    plan = await plans.delegate(run.platform, run.address, cluster_id, to or run.address)
    _say_outcome(run, await run.send(plan))


@vote.idempotent("undelegate", signer="the holder")
@cluster_argument
async def undelegate(run: Run, cluster_id: int) -> None:
    """Stop delegating your votes, to make transfers cheaper. Open votes are not affected."""
    from rackstream.chain.contracts import ZERO_ADDRESS
    from rackstream.finance.votes import plans

    plan = await plans.delegate(run.platform, run.address, cluster_id, ZERO_ADDRESS)
    _say_outcome(run, await run.send(plan))


@vote.idempotent("propose", signer="a holder of 1 % of the shares, the sponsor or the trustee")
@cluster_argument
@request_options
@click.option("--agree", metavar="CALL", multiple=True, help="Agree to a call of `consent list`.")
@click.option("--object", "object_to", metavar="CALL", multiple=True, help="Object to such a call.")
@click.option("--trustee", type=Wallet(), help="Ask the registrar to appoint this trustee.")
@click.option("--document", type=Reference(), help=f"With --trustee. {DOCUMENT_HELP}")
@click.option("--text", default="", help="Your reasons. Voters see them below what the calls do.")
async def propose(
    run: Run,
    /,
    cluster_id: int,
    agree: Sequence[str],
    object_to: Sequence[str],
    trustee: Address | None,
    document: bytes | None,
    text: str,
    **changes: Any,
) -> None:
    """Put changes to the vote. All options together are one proposal.

    Holders alone can replace sponsor, operator and transfer agent, and cancel forced transfers. To
    replace the operator, give both --operator and --dismiss-operator. Other changes also need the
    consent of sponsor and trustee.
    """
    from rackstream.finance.votes import plans

    wanted: list[plans.HoldersAnswer | plans.TrusteeRequest] = [
        plans.HoldersAnswer(call) for call in await requested_calls(run, cluster_id, changes)
    ]
    for call_ids, agrees in ((agree, True), (object_to, False)):
        wanted += [
            plans.HoldersAnswer(await listed_call(run, cluster_id, id_), agrees) for id_ in call_ids
        ]
    if trustee is not None:
        wanted.append(plans.TrusteeRequest(trustee, document or bytes(32)))
    if not wanted:
        raise click.UsageError(
            f"give at least one change, such as {option('dismiss_operator')} or {option('agree')}"
        )
    planner = partial(plans.propose, run.platform, run.address, cluster_id, wanted, text)
    _say_outcome(run, await run.send(planner))


@vote.idempotent("withdraw", signer="the proposer")
@cluster_argument
@_proposal_argument
async def withdraw(run: Run, cluster_id: int, proposal: str) -> None:
    """Withdraw your proposal. This is possible until voting begins."""
    from rackstream.finance.votes import plans

    plan = await plans.withdraw(run.platform, run.address, cluster_id, proposal)
    _say_outcome(run, await run.send(plan))


@vote.idempotent("cast", signer="a holder, or its delegate")
@cluster_argument
@_proposal_argument
@click.argument("choice", type=click.Choice(CHOICES))
async def cast(run: Run, cluster_id: int, proposal: str, choice: str) -> None:
    """Vote on a proposal. PROPOSAL is its id, as `vote list` shows it."""
    from rackstream.finance.votes import plans

    plan = await plans.cast(run.platform, run.address, cluster_id, proposal, choice)
    _say_outcome(run, await run.send(plan))


@vote.idempotent("execute", signer="anybody")
@cluster_argument
@_proposal_argument
async def execute(run: Run, cluster_id: int, proposal: str) -> None:
    """Execute an accepted proposal. Keepers do this too.

    This only records the holders' consent or objection. `vote complete` makes the change.
    """
    from rackstream.finance.votes import plans

    plan = await plans.execute(run.platform, run.address, cluster_id, proposal)
    _say_outcome(run, await run.send(plan))
    await _say_course(run, cluster_id, proposal)


@vote.idempotent("complete", signer="anybody, or in a sale the buyer")
@cluster_argument
@_proposal_argument
async def complete(run: Run, cluster_id: int, proposal: str) -> None:
    """Make the changes of an executed proposal, once its notice period is over. Keepers do this
    too, except for a sale."""
    from rackstream.finance.votes import plans

    if await run.send(partial(plans.complete, run.platform, run.address, cluster_id, proposal)):
        await _say_course(run, cluster_id, proposal)


@vote.idempotent("hand-over", signer="the sponsor, then trustee and lead agent", deploys=True)
@cluster_argument
async def hand_over(run: Run, cluster_id: int) -> None:
    """Make the holders' voting contract the cluster's sponsor.

    In contract releases 0.2.0 and 0.3.0, the holders can vote only after this step.
    """
    from rackstream.finance.loans.messages.calls import describe_state, short_id
    from rackstream.finance.loans.reader.vehicles import find_call
    from rackstream.finance.offerings.reader.vehicles import vehicle_of
    from rackstream.finance.votes import plans

    platform = run.platform
    sender = run.address
    await run.send(partial(plans.hand_over, platform, sender, cluster_id, run.deployer))
    vehicle = await vehicle_of(platform, cluster_id)
    if call := await plans.find_hand_over(platform, vehicle, cluster_id):
        pending = await find_call(platform, cluster_id, call.id.hex())
        state = describe_state(pending, cluster_id, await platform.now())
        run.say(f"call {short_id(call.id)}: {state}", callId=f"0x{call.id.hex()}")


async def _say_course(run: Run, cluster_id: int, prefix: str) -> None:
    from rackstream.finance.votes.messages import describe_course
    from rackstream.finance.votes.reader import read_votes

    votes, _ = await read_votes(run.platform, cluster_id)
    # A completed request is no longer listed.
    with suppress(NotFound):
        course = votes.find(prefix)
        run.say(describe_course(course), stage=course.stage.value)


def _say_outcome(run: Run, sent: Sent) -> None:
    from rackstream.finance.votes.messages import describe_outcome

    if not sent:
        return
    step, receipt = sent.mined[-1]
    for name in ("ClusterShare", "HolderGovernor"):
        for event in run.platform.contract(name, step.to).decode_logs(receipt.logs):
            if event.name == "DelegateChanged":
                run.say(describe_outcome(event), delegate=event.fields["toDelegate"])
            elif event.name in (
                "ProposalCreated",
                "ProposalCanceled",
                "VoteCast",
                "ProposalExecuted",
            ):
                run.say(describe_outcome(event), proposalId=f"0x{event.fields['proposalId']:064x}")
