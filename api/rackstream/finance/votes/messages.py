"""Builds the messages about proposals that the terminal and the web pages show."""

from collections.abc import Iterator, Sequence
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent
from rackstream.domain.formatting import UNIT, counted, dollars, one_line, share_count, shares, utc
from rackstream.domain.terms import grave_risk, prefixed
from rackstream.finance.loans.messages import calls
from rackstream.finance.loans.messages.governance import EXCLUSIONS
from rackstream.finance.votes.course import Actor, Course, Stage
from rackstream.finance.votes.decisions import Decision
from rackstream.finance.votes.proposal import Proposal, RelatedDelegation
from rackstream.finance.votes.reader import DueObjection
from rackstream.finance.votes.waiting import Waiting
from rackstream.own.clusters.governance import ProposalState

CHOICES: Final = ("against", "for", "abstain")
"""The choices of a vote, in the order of `GovernorCountingSimple.VoteType`."""

MAX_TEXT: Final = 2_000
"""The maximum length of a proposer's text that is accepted or shown."""

_ACTOR_NAMES: Final = {
    Actor.HOLDERS: "the holders",
    Actor.SPONSOR: "the sponsor",
    Actor.TRUSTEE: "the trustee",
    Actor.LENDERS: "the lenders’ agent",
}


def short_id(proposal_id: int) -> str:
    """Abbreviate a proposal's id to the eight hex digits that commands show."""
    return f"0x{proposal_id:064x}"[:10]


def proposers_text(proposal: Proposal) -> str:
    """The proposer's text on one line and without control characters, so that it cannot imitate the
    program's own output."""
    text = proposal.description.decode(errors="replace")
    text = " ".join(text.removesuffix(f"#proposer={proposal.proposer}").split())
    shown = one_line(text[:MAX_TEXT])
    if len(text) > MAX_TEXT:
        shown += "…"
    return shown


def describe_state(proposal: Proposal) -> str:
    match proposal.state:
        case ProposalState.PENDING:
            return f"Voting begins {utc(proposal.snapshot_at)}. Only shares delegated by then vote."
        case ProposalState.ACTIVE:
            return f"Voting ends {utc(proposal.ends_at)}."
        case ProposalState.SUCCEEDED:
            until = utc(proposal.execute_by)
            return f"Accepted. Nothing changes unless somebody executes it by {until}."
        case ProposalState.DEFEATED:
            verdict = "Rejected." if proposal.is_rejected else "Failed: it missed the quorum."
            return f"{verdict} A failed proposal changes nothing."
        case ProposalState.CANCELED:
            return "Withdrawn by its proposer."
        case ProposalState.EXPIRED:
            return "Accepted, but nobody executed it in time."
        case _:
            return "The holders’ decision is already recorded."


def title_of(decisions: Sequence[Decision]) -> str:
    """Name a decision in few words. Its calls have the details."""
    others = [each for each in decisions if not (each.appoints or each.dismisses)]
    appoints = any(each.appoints for each in decisions)
    dismisses = any(each.dismisses for each in decisions)
    if appoints:
        title = "Replace the operator" if dismisses else "Appoint an operator"
    elif dismisses:
        title = "Dismiss the operator"
    else:
        title = _short_title(others.pop(0))
    return f"{title}, and {counted(len(others), 'more change')}" if others else title


def _short_title(decision: Decision) -> str:
    if decision.call and not decision.objects:
        if decision.call.arguments("Vehicle", "changeSponsor"):
            return "Replace the sponsor"
        if decision.call.arguments("Vehicle", "replaceTransferAgent"):
            return "Replace the transfer agent"
        match decision.call.arguments("Vehicle", "windUp"):
            case (_, price_usd6, 0, _):
                return f"Sell the cluster, with a first bid of {dollars(price_usd6)}"
    return decision.title


def name_stage(course: Course) -> str:
    """Name a decision's stage. One that ended without a change is named after the reason."""
    proposal = course.proposal
    if proposal and proposal.state is ProposalState.DEFEATED:
        return "Rejected" if proposal.is_rejected else "No quorum"
    if proposal and proposal.state is ProposalState.CANCELED:
        return "Withdrawn"
    return course.stage.replace("notice-", "notice ").capitalize()


def describe_course(course: Course) -> str:
    """Say where a decision stands, and what has to happen next."""
    deadline = utc(course.deadline or 0)
    match course.stage:
        case Stage.REQUESTED:
            return (
                "This needs the holders’ approval. It lapses unless they approve it by"
                f" {deadline}, and a vote takes 10 to 12 days."
            )
        case Stage.APPROVED:
            others = " and ".join(_ACTOR_NAMES[actor] for actor in course.actors)
            return f"The holders have agreed. It lapses on {deadline} without consent of {others}."
        case Stage.NOTICE_PERIOD if course.undecided:
            others = " and ".join(_ACTOR_NAMES[actor] for actor in course.undecided)
            return (
                f"The holders have agreed. Nothing changes before {deadline}, unless {others}"
                f" {'agree' if course.undecided[1:] else 'agrees'} too."
            )
        case Stage.NOTICE_PERIOD:
            return f"The holders have agreed. Nothing changes before the notice ends on {deadline}."
        case Stage.READY if course.buyer:
            return f"The sale is agreed. It lapses unless the buyer pays by {deadline}."
        case Stage.READY:
            return f"The change is agreed. It lapses unless somebody completes it by {deadline}."
        case Stage.HAND_OVER:
            return (
                "The new operator is appointed. It must now set up the GPUs, and the trustee must"
                " register them."
            )
        case Stage.DONE:
            return f"{'The buyer paid' if course.buyer else 'Done'} on {utc(course.made_at or 0)}."
        case _ if course.proposal and course.proposal.executed_at is None:
            return describe_state(course.proposal)
        case _:
            return "Accepted, but the change was not made in time, or a later vote replaced it."


def describe_delegation(related: RelatedDelegation) -> str:
    return (
        f"{related.delegator} has no vote, since {EXCLUSIONS[related.exclusion]}. It has delegated"
        f" to {related.delegate}, who has {share_count(related.votes, 'vote')} in all."
    )


def listed_course(course: Course) -> Iterator[str]:
    """Yield a decision's lines in `vote list`."""
    yield f"{course.id[:10]}: {title_of(course.decisions)}. {describe_course(course)}"
    for decision in course.decisions:
        yield from (f"  {line}" for line in decision.lines())
    if course.proposal:
        yield from _listed_proposal(course.proposal)
    if course.command:
        yield f"  Next, for {' and '.join(course.actors)}: `{course.command}`"


def _listed_proposal(proposal: Proposal) -> Iterator[str]:
    yield from (prefixed("  ", grave_risk(risk)) for risk in proposal.risks)
    yield (
        f"  For {shares(proposal.votes_for)}, against {shares(proposal.votes_against)}, abstained"
        f" {shares(proposal.abstentions)}. The quorum is {shares(proposal.quorum)},"
        " without votes against."
    )
    for related in proposal.related_delegations:
        yield prefixed("  ", grave_risk(describe_delegation(related)))
    text = proposers_text(proposal)
    quotation = f", who writes: “{text}”" if text else ""
    yield f"  Proposed by {proposal.proposer}{quotation}"


def describe_objection(due: DueObjection) -> str:
    title = calls.describe_call(due.call.data).title
    ready_at = due.call.ready_at
    if due.lapses_at:
        return (
            f"{title}. The holders’ objection lapses on {utc(due.lapses_at)}, and the call may be"
            " made in that second. A vote to renew it takes 10 to 12 days."
        )
    since = f"from {utc(ready_at)}" if ready_at else "90 days after the trustee agrees"
    return f"{title}. This sale can open {since}. Only an objection stops it; voting no does not."


def describe_waiting(vote: Waiting) -> str:
    """Remind an account of what it has yet to do, and name the command that does so."""
    if isinstance(vote, DueObjection):
        command = f"vote propose {vote.cluster_id} --object {calls.short_id(vote.call.id)}"
        return f"Cluster {vote.cluster_id}: {describe_objection(vote)} Run `rackstream {command}`"
    course = vote if isinstance(vote, Course) else vote.course
    title = title_of(course.decisions)
    deadline = utc(course.deadline or 0)
    if isinstance(vote, Course):
        text = f": {title}. {describe_course(course)} Run"
    elif vote.must_delegate:
        text = f" will vote on: {title}. Delegate by {deadline}, or your shares have no vote:"
    else:
        votes = share_count(vote.votes, "vote")
        text = f" votes on: {title}. Cast your {votes} by {deadline}:"
    return f"Cluster {course.cluster_id}{text} `{course.command}`"


def describe_outcome(event: DecodedEvent) -> str:
    fields = event.fields
    match event.name:
        case "DelegateChanged" if fields["toDelegate"] == ZERO_ADDRESS:
            return "Your shares vote in no later snapshot."
        case "DelegateChanged" if fields["toDelegate"] == fields["delegator"]:
            return "You vote with your shares from the next snapshot on."
        case "DelegateChanged":
            return f"{fields['toDelegate']} votes with your shares from the next snapshot on."
        case "ProposalCreated":
            return (
                f"Proposal {short_id(fields['proposalId'])} is made. Holders must delegate by"
                f" {utc(fields['voteStart'])}, and can then vote until {utc(fields['voteEnd'])}."
            )
        case "VoteCast":
            votes = share_count(fields["weight"], "vote")
            verb = "counts" if fields["weight"] == UNIT else "count"
            return f"Your {votes} {verb}: {CHOICES[fields['support']]}."
        case "ProposalCanceled":
            return "The proposal is withdrawn."
        case _:
            return "The proposal is executed."
