"""Builds the messages about proposals that the terminal and the web pages show."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent
from rackstream.domain.terms import grave_risk, prefixed
from rackstream.features.clusters.governance import ProposalState
from rackstream.features.loans.messages import calls
from rackstream.features.loans.messages.governance import EXCLUSIONS
from rackstream.features.votes.reader import (
    EXECUTION_SECONDS,
    DueObjection,
    Proposal,
    RelatedDelegation,
    Waiting,
)
from rackstream.formatting import shares, utc

CHOICES: Final = ("against", "for", "abstain")
"""The choices of a vote, in the order of `GovernorCountingSimple.VoteType`."""

MAX_TEXT: Final = 2_000
"""The maximum length of a proposer's text that is accepted or shown."""


def short_id(proposal_id: int) -> str:
    """Abbreviate a proposal's id to the eight hex digits that commands show."""
    return f"0x{proposal_id:064x}"[:10]


def proposers_text(proposal: Proposal) -> str:
    """The proposer's text on one line and without control characters, so that it cannot imitate the
    program's own output."""
    text = proposal.description.decode(errors="replace")
    text = " ".join(text.removesuffix(f"#proposer={proposal.proposer}").split())
    shown = "".join(letter if letter.isprintable() else "�" for letter in text[:MAX_TEXT])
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
            until = utc(proposal.ends_at + EXECUTION_SECONDS)
            return f"Accepted. Anybody can execute it until {until}."
        case ProposalState.DEFEATED:
            is_rejected = proposal.votes_against >= max(proposal.votes_for, 1)
            verdict = "Rejected." if is_rejected else "Failed: it missed the quorum."
            return f"{verdict} A failed proposal changes nothing."
        case ProposalState.CANCELED:
            return "Withdrawn by its proposer."
        case ProposalState.EXPIRED:
            return "Accepted, but nobody executed it in time."
        case _:
            return "Accepted and executed."


def describe_delegation(related: RelatedDelegation) -> str:
    return (
        f"{related.delegator} has no vote, since {EXCLUSIONS[related.exclusion]}. It has delegated"
        f" to {related.delegate}, who has {shares(related.votes)} votes in all."
    )


def describe_proposal(proposal: Proposal) -> Iterator[str]:
    yield f"{short_id(proposal.id)}: {describe_state(proposal)}"
    for decision in proposal.decisions:
        yield from (f"  {line}" for line in decision.lines())
    yield (
        f"  For {shares(proposal.votes_for)}, against {shares(proposal.votes_against)}, abstained"
        f" {shares(proposal.abstentions)}. The quorum is {shares(proposal.quorum)}."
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
    """Remind an account to delegate, vote or object, and name the command that does so."""
    if isinstance(vote, DueObjection):
        command = f"vote propose {vote.cluster_id} --object {calls.short_id(vote.call.id)}"
        return f"Cluster {vote.cluster_id}: {describe_objection(vote)} Run `rackstream {command}`"
    proposal = vote.proposal
    cluster_id = vote.cluster_id
    titles = "; ".join(decision.title for decision in proposal.decisions)
    if vote.must_delegate:
        return (
            f"Cluster {cluster_id} will vote on: {titles}. Delegate by {utc(proposal.snapshot_at)},"
            f" or your shares have no vote: `rackstream vote delegate {cluster_id}`"
        )
    return (
        f"Cluster {cluster_id} votes on: {titles}. Cast your {shares(vote.votes)} votes by"
        f" {utc(proposal.ends_at)}: `rackstream vote cast {cluster_id} {short_id(proposal.id)}"
        " for|against|abstain`"
    )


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
            return f"Your {shares(fields['weight'])} votes count: {CHOICES[fields['support']]}."
        case _:
            return "The proposal is executed."
