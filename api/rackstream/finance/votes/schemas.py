"""JSON models of proposals, for the REST API and for `--json`."""

from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Hash, Model, Row
from rackstream.chain.views import Block
from rackstream.finance.votes.course import Actor, Course, Stage
from rackstream.finance.votes.messages import (
    describe_course,
    describe_objection,
    proposers_text,
    title_of,
)
from rackstream.finance.votes.proposal import Proposal
from rackstream.finance.votes.reader import DueObjection, Votes
from rackstream.finance.votes.waiting import Waiting, WaitingVote
from rackstream.kit.json_fields import UnixTime


class ProposedCall(Row):
    """One call of a proposal. The description is generated from the calldata, so the proposer
    cannot misdescribe the call."""

    target: Account
    data: str = Field(description="The calldata that the proposal executes, in hexadecimal.")
    call_id: Hash | None = Field(
        description="If this call approves or objects to a proposed change, the id of that change."
        " Otherwise null."
    )
    title: str
    details: dict[str, str]
    effect: str = Field(
        description="The call's financial effect, in words. Empty once the proposal is over."
    )
    rule: str = Field(
        description="Who must agree besides the holders, in words. Empty once the proposal is over."
    )


class ConflictedDelegation(Row):
    """Votes delegated by a sponsor, operator or related party. These parties may not vote."""

    delegator: Account
    reason: Literal["sponsor", "operator", "related"]
    delegate: Account
    delegate_votes_units: BigInteger = Field(
        description="The delegate's total votes from all delegators, in 10⁻⁶ shares."
    )


class DecisionCourse(Row):
    """How far a decision has come, from its request to the change."""

    id: Hash = Field(description="The id of its proposal, or else of the requested call.")
    cluster_id: int
    title: str
    stage: Stage
    deadline: int | None = Field(
        description="When the stage ends, in Unix seconds. Null if it has no end."
    )
    actors: list[Actor] = Field(description="Who must act in this stage.")
    text: str = Field(description="The stage and the next step, in words.")
    command: str | None = Field(description="The next command. Null if nobody can act now.")


class HolderProposal(Model):
    id: Hash = Field(description="The proposal's id in the voting contract, in hexadecimal.")
    proposer: Account
    text: str = Field(
        description="The proposer's own description, on one line. Nobody checks that it is true."
    )
    calls: list[ProposedCall]
    state: Literal[
        "pending", "active", "canceled", "defeated", "succeeded", "expired", "executed"
    ] = Field(
        description="The state in the voting contract. `executed` means that the holders' decision"
        " is recorded. `course` says whether the change is made."
    )
    course: DecisionCourse
    risks: list[str] = Field(description="The grave risks of an open proposal, in words.")
    snapshot_at: int = Field(
        description="When voting power is recorded, in Unix seconds. Only shares delegated by then"
        " can vote."
    )
    ends_at: UnixTime
    for_units: BigInteger = Field(description="The votes in favour, in 10⁻⁶ shares.")
    against_units: BigInteger = Field(description="The votes against, in 10⁻⁶ shares.")
    abstain_units: BigInteger = Field(description="The abstentions, in 10⁻⁶ shares.")
    quorum_units: BigInteger = Field(
        description="The quorum, in 10⁻⁶ shares. Votes in favour and abstentions count towards it."
    )
    related_delegations: list[ConflictedDelegation]


class VotesAnswer(Model):
    block: AnswerBlock
    cluster_id: int
    governor: Account | None = Field(
        description="The address of the contract through which holders vote. Null if they have no"
        " vote."
    )
    proposals: list[HolderProposal] = Field(
        description="All open proposals and at least the 20 newest, the newest first."
    )
    requests: list[DecisionCourse] = Field(
        description="The changes that need the holders' approval, but have no proposal yet."
    )


class DueVote(Model):
    cluster_id: int
    action: Literal["delegate", "vote"]
    votes_units: BigInteger = Field(
        description="The account's voting power on this proposal, in 10⁻⁶ shares. 0 before the"
        " proposal's snapshot."
    )
    proposal: HolderProposal


class NeededObjection(Model):
    cluster_id: int
    call_id: Hash = Field(description="The id of the proposed change to object to.")
    lapses_at: int | None = Field(
        description="When the holders' current objection expires, in Unix seconds. Null if the"
        " change is a sale of the cluster and they have not objected yet."
    )
    text: str


class DueVotesAnswer(Model):
    block: AnswerBlock
    votes: list[DueVote] = Field(
        description="The proposals that need the account's action, the most urgent first."
    )
    objections: list[NeededObjection] = Field(
        description="Proposed changes that can go ahead unless holders object. Also lists changes"
        " whose current objection expires within 30 days."
    )
    lapsing: list[DecisionCourse] = Field(
        description="Decisions that lapse unless somebody proposes, executes or completes them."
    )


def votes_answer(block: Block, cluster_id: int, votes: Votes | None) -> VotesAnswer:
    courses = votes.courses if votes else ()
    return VotesAnswer(
        block=block,
        cluster_id=cluster_id,
        governor=votes.seat.governor.address if votes else None,
        proposals=[_proposal(each.proposal, each) for each in courses if each.proposal],
        requests=[_course(each) for each in courses if not each.proposal],
    )


def due_votes_answer(block: Block, waiting: Sequence[Waiting]) -> DueVotesAnswer:
    votes = [
        DueVote(
            cluster_id=vote.course.cluster_id,
            action="delegate" if vote.must_delegate else "vote",
            votes_units=vote.votes,
            proposal=_proposal(vote.course.proposal, vote.course),
        )
        for vote in waiting
        if isinstance(vote, WaitingVote) and vote.course.proposal
    ]
    objections = [
        NeededObjection.from_record(due, call_id=due.call.id, text=describe_objection(due))
        for due in waiting
        if isinstance(due, DueObjection)
    ]
    lapsing = [_course(due) for due in waiting if isinstance(due, Course)]
    return DueVotesAnswer(block=block, votes=votes, objections=objections, lapsing=lapsing)


def _course(course: Course) -> DecisionCourse:
    return DecisionCourse.from_record(
        course, title=title_of(course.decisions), text=describe_course(course)
    )


def _proposal(proposal: Proposal, course: Course) -> HolderProposal:
    calls = zip(proposal.targets, proposal.calldatas, proposal.decisions, strict=True)
    return HolderProposal.from_record(
        proposal,
        id=proposal.hex_id,
        text=proposers_text(proposal),
        calls=[
            ProposedCall.from_record(
                decision,
                target=target,
                data=data,
                call_id=decision.call.id if decision.call else None,
                details=dict(decision.details),
            )
            for target, data, decision in calls
        ],
        state=proposal.state.name.lower(),
        course=_course(course),
        for_units=proposal.votes_for,
        against_units=proposal.votes_against,
        abstain_units=proposal.abstentions,
        quorum_units=proposal.quorum,
        related_delegations=[
            ConflictedDelegation.from_record(
                related, reason=related.exclusion.name.lower(), delegate_votes_units=related.votes
            )
            for related in proposal.related_delegations
        ],
    )
