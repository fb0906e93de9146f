"""Plans delegations, proposals and votes. Also adds voting to older clusters that lack it."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import count
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Conflict, ContractReverted, InvalidInput
from rackstream.domain.formatting import share_count, shares, utc
from rackstream.domain.signing.codec import reference_of
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import Address
from rackstream.finance.loans.messages.governance import EXCLUSIONS
from rackstream.finance.loans.plans import consents
from rackstream.finance.loans.plans.calls import VehicleCall, require_appointable
from rackstream.finance.loans.reader.vehicles import pending_calls
from rackstream.finance.offerings.contract import Offering, OfferingState, Vehicle
from rackstream.finance.offerings.creation import find_created
from rackstream.finance.offerings.reader.call_limits import describe_late_vote
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.finance.votes.course import Stage
from rackstream.finance.votes.decisions import Decision
from rackstream.finance.votes.messages import (
    CHOICES,
    MAX_TEXT,
    describe_course,
    describe_delegation,
    describe_state,
    short_id,
    title_of,
)
from rackstream.finance.votes.proposal import Proposal
from rackstream.finance.votes.reader import Seat, VoteReader, Votes, read_votes
from rackstream.finance.votes.voter import is_officer
from rackstream.own.clusters.governance import (
    Exclusion,
    HolderGovernor,
    ProposalState,
    governance_of,
)

_DELEGATION_SECONDS: Final = 30
"""The maximum time to wait for the block in which a new delegation takes effect."""

_MAX_NAME: Final = 42
"""The most characters of a change's name in a title. A name with an address is longer."""

_PROCEDURE: Final = (
    "Holders have 3 days to delegate, then 7 days to vote. The proposal needs more votes for than"
    " against, and 20 % of all shares voting for it or abstaining."
)
_HAND_OVER: Final = (
    "The holders take the sponsor’s seat: they give its consents and objections by vote. The"
    " sponsor cannot take it back.",
    "Changes still need the trustee and the lenders’ agent. They proceed after 90 days if the"
    " holders do not answer. Sales stay without an auction.",
    "The sponsor becomes a declared related party, so its own shares have no vote.",
)


class VoteRefused(Conflict):
    code = "vote-refused"


@dataclass(frozen=True, slots=True)
class HoldersAnswer:
    """The holders' consent or objection to a call that the Vehicle would execute."""

    call: VehicleCall
    agrees: bool = True


@dataclass(frozen=True, slots=True)
class TrusteeRequest:
    trustee: Address
    document: bytes


async def delegate(platform: Platform, holder: Address, cluster_id: int, to: Address) -> Plan:
    """Plan to delegate the holder's votes to `to`. The zero address ends a delegation.

    Raises VoteRefused if `to` is not allowed to vote.
    """
    votes, _ = await read_votes(platform, cluster_id)
    seat = votes.seat
    if await seat.share.read("delegates", holder) == to:
        return Plan(note=f"These shares are already delegated to {_name(to, holder)}.")
    terms = ["Shares and income stay yours. Transfers cost more gas while you delegate."]
    if to != ZERO_ADDRESS:
        await _require_vote(seat, to)
        if (own := await seat.governor.exclusion_of(holder)) is not Exclusion.NONE:
            terms.append(f"You have no vote, since {EXCLUSIONS[own]}. Voters will see a warning.")
    now = await platform.now()
    for proposal in filter(lambda each: now <= each.ends_at and each.is_open, votes.proposals):
        name = short_id(proposal.id)
        at = utc(proposal.snapshot_at)
        if now <= proposal.snapshot_at:
            terms.append(f"This counts for proposal {name}, whose snapshot is {at}.")
        else:
            terms.append(f"This is too late for proposal {name}, whose snapshot was {at}.")
    return Plan.of(_delegation(seat, holder, to), terms=terms)


async def propose(
    platform: Platform,
    proposer: Address,
    cluster_id: int,
    wanted: Sequence[HoldersAnswer | TrusteeRequest],
    text: str,
) -> Plan:
    """Plan a proposal, unless the same one is open. The proposer's shares get a vote first.

    Raises InvalidInput if the text is too long, and VoteRefused if the proposer has too few votes.
    """
    if len(text) > MAX_TEXT:
        raise InvalidInput(
            f"the proposal's text has {len(text):,} characters; the limit is {MAX_TEXT:,}",
            value=len(text),
            limit=MAX_TEXT,
        )
    votes, block = await read_votes(platform, cluster_id)
    seat = votes.seat
    calls = [_call_of(seat, each) for each in wanted]
    targets = [call.target for call in calls]
    calldatas = [call.data for call in calls]
    equal = [each for each in votes.proposals if each.is_open and list(each.calldatas) == calldatas]
    for known in equal:
        if known.proposer == proposer:
            return Plan(note=f"You proposed this as {short_id(known.id)}. {describe_state(known)}")
    reader = VoteReader(platform)
    decisions = [await reader.decisions(seat, block).read(data) for data in calldatas]
    risks = await reader.risks(seat, decisions, block)
    if too_late := describe_late_vote(await reader.limit(decisions, block), block.time):
        risks.append(too_late)
    if (await platform.cluster(cluster_id)).status is ClusterStatus.RETIRED:
        risks.append("The cluster is retired. It needs no operator, and earns nothing more.")
    if equal:
        risks.append(
            f"Proposal {short_id(equal[0].id)} is open for the same change. A second one can split"
            " the votes."
        )
    terms = [*_terms(decisions, risks), _PROCEDURE]
    action = f"Put this to the vote of cluster {cluster_id}."
    title = _title("Propose", decisions)
    delegation = await _self_delegation(seat, proposer)
    if not await _can_propose_now(platform, seat, proposer, will_delegate=delegation is not None):
        return Plan.of(delegation, terms=terms, later=[action], title=title)
    arguments = targets, [0] * len(calls), calldatas
    # The id is the hash of calls and text, and can be used only once.
    for attempt in count(1):
        description = text if attempt == 1 else f"{text} (attempt {attempt})"
        # Only the proposer can submit this text, so nobody can copy the proposal and cancel it.
        description += f"#proposer={proposer}"
        digest = keccak256(description.encode())
        proposal_id = await seat.governor.read("hashProposal", *arguments, digest)
        if not await seat.governor.read("proposalSnapshot", proposal_id):
            break
    proposal = seat.governor.step("propose", *arguments, description, text=action)
    return Plan.of(delegation, proposal, terms=terms, title=title)


def _title(verb: str, decisions: Sequence[Decision]) -> str:
    """Title a plan by its change. A change without a short name is only in the plan's terms."""
    name = title_of(decisions)
    return f"{verb}: {name}" if len(name) <= _MAX_NAME else f"{verb} a change to the cluster"


async def withdraw(platform: Platform, proposer: Address, cluster_id: int, prefix: str) -> Plan:
    """Plan to withdraw a proposal before voting begins. Raises NotFound, VoteRefused."""
    votes, _ = await read_votes(platform, cluster_id)
    governor = votes.seat.governor
    proposal = _find(votes, prefix)
    if proposal.state is ProposalState.CANCELED:
        return Plan(note="This proposal is already withdrawn.")
    if proposer != proposal.proposer:
        raise VoteRefused(f"only its proposer {proposal.proposer} can withdraw it", value=proposer)
    await _require_state(governor, proposal, ProposalState.PENDING, "it is too late to withdraw it")
    text = f"Withdraw proposal {short_id(proposal.id)}."
    step = governor.step("cancel", *_contents(proposal), text=text)
    return Plan.of(step, terms=[decision.title for decision in proposal.decisions])


async def cast(
    platform: Platform, voter: Address, cluster_id: int, prefix: str, choice: str
) -> Plan:
    """Plan a vote on the proposal whose id begins with `prefix`. Raises NotFound, VoteRefused."""
    votes, _ = await read_votes(platform, cluster_id)
    governor = votes.seat.governor
    proposal = _find(votes, prefix)
    if await governor.read("hasVoted", proposal.id, voter):
        raise VoteRefused(
            f"{voter} has voted on this proposal already, and a vote is final", value=voter
        )
    await _require_state(governor, proposal, ProposalState.ACTIVE, "nobody can vote on it now")
    await _require_vote(votes.seat, voter)
    weight = await governor.read("getVotes", voter, proposal.snapshot_at, block=NEXT_BLOCK)
    if not weight:
        raise VoteRefused(f"{voter} has no vote: {EXCLUSIONS[Exclusion.NONE]}", value=voter)
    text = f"Cast {share_count(weight, 'vote')} on proposal {short_id(proposal.id)}: {choice}."
    return Plan.of(
        governor.step("castVote", proposal.id, CHOICES.index(choice), text=text),
        terms=[
            *_terms(proposal.decisions, proposal.risks),
            *(grave_risk(describe_delegation(each)) for each in proposal.related_delegations),
            "A vote is final.",
        ],
        title="Abstain from the vote" if choice == "abstain" else f"Vote {choice} the proposal",
    )


async def execute(platform: Platform, sender: Address, cluster_id: int, prefix: str) -> Plan:
    """Plan to execute a proposal that the holders have accepted. Raises NotFound, VoteRefused."""
    votes, _ = await read_votes(platform, cluster_id)
    governor = votes.seat.governor
    proposal = _find(votes, prefix)
    if proposal.state is ProposalState.EXECUTED:
        return Plan(note="This proposal is already executed.")
    await _require_state(governor, proposal, ProposalState.SUCCEEDED, "it cannot be executed now")
    return Plan.of(execution(governor, proposal), terms=_terms(proposal.decisions, proposal.risks))


def execution(governor: HolderGovernor, proposal: Proposal) -> Step:
    text = f"Execute proposal {short_id(proposal.id)}."
    return governor.step("execute", *_contents(proposal), text=text)


async def complete(platform: Platform, sender: Address, cluster_id: int, prefix: str) -> Plan:
    """Plan all calls of a decision that are ready. Raises NotFound, NotReady or VoteRefused."""
    votes, block = await read_votes(platform, cluster_id)
    course = votes.find(prefix)
    if course.made_at:
        return Plan(note=f"This change is already made. {describe_course(course)}")
    now = await platform.now()
    ready = {call.id for call in course.pending if call.ready_at and call.ready_at <= now}
    if not ready or course.stage is Stage.REQUESTED:
        reason = describe_course(course).removesuffix(".")
        raise VoteRefused(f"it cannot be completed now. {reason}", value=course.stage.value)
    decisions = [each for each in course.decisions if each.call and each.call.id in ready]
    # A dismissal comes last, so that an interruption never leaves the cluster without an operator.
    decisions.sort(key=lambda each: each.dismisses is not None)
    call_ids = dict.fromkeys(each.call.id.hex() for each in decisions if each.call)
    parts = [await consents.execute(platform, sender, cluster_id, id_) for id_ in call_ids]
    risks = await VoteReader(platform).risks(votes.seat, decisions, block)
    terms = [*_terms((), risks), *(term for part in parts for term in part.terms)]
    steps = {(step.to, step.data): step for part in parts for step in part.steps}
    title = _title("Complete", decisions)
    return Plan.of(*steps.values(), terms=list(dict.fromkeys(terms)), title=title)


async def hand_over(
    platform: Platform, sender: Address, cluster_id: int, deployer: Address | None = None
) -> Plan:
    """Plan the next steps that let the holders of an old Vehicle (before release 0.4.0) vote.

    1. The sponsor deploys a voting contract and declares itself a related party. It then proposes
       the voting contract as the new sponsor.
    2. The other parties agree. Their plan first checks the contract's code and the declaration.

    Raises Conflict if the offering is not settled, or if step 2 is tried before step 1.
    """
    vehicle = await vehicle_of(platform, cluster_id)
    reader = VoteReader(platform)
    sponsor = await vehicle.sponsor()
    if await governance_of(vehicle) or await reader.is_governor(sponsor, vehicle, cluster_id):
        return Plan(note=f"The holders of cluster {cluster_id} already have a vote.")
    state = await platform.get(Offering).state_of(cluster_id, block=NEXT_BLOCK)
    if state is not OfferingState.SETTLED:
        raise Conflict(
            f"the offering of cluster {cluster_id} is {state.name.lower()}, not settled. Holders"
            " can get voting rights only after it has settled",
            value=state.name.lower(),
        )
    related = platform.contract("RelatedParties")
    epoch = epoch_at(await platform.now())
    relation = await related.read("relationOf", cluster_id, sponsor)
    is_declared = relation.isDeclared and not relation.toEpoch
    call = await find_hand_over(platform, vehicle, cluster_id)
    if sender != sponsor and not (call and is_declared):
        raise Conflict(f"the sponsor {sponsor} must run this command first", value=sender)
    declaration = None
    if not is_declared:
        arguments = cluster_id, sponsor, epoch, reference_of("former sponsor")
        declaration = related.step("declare", *arguments, text="Declare yourself related.")
    if call is None:
        creation = _governor_creation(platform, vehicle, cluster_id)
        governor = await find_created(platform, HolderGovernor.ABI, creation, deployer or sender)
        if governor is None:
            later = [declaration.text] if declaration else []
            return Plan.of(creation, terms=_HAND_OVER, later=[*later, "Agree to the change."])
        call = VehicleCall.to(vehicle, "changeSponsor", governor)
    agreement = await consents.agree(platform, sender, cluster_id, call)
    return Plan.of(declaration, *agreement.steps, terms=_HAND_OVER)


async def find_hand_over(
    platform: Platform, vehicle: Vehicle, cluster_id: int
) -> VehicleCall | None:
    """Find the pending call that makes the holders' voting contract the sponsor, if any."""
    reader = VoteReader(platform)
    for pending in await pending_calls(platform, vehicle):
        call = VehicleCall(pending.target, pending.data)
        named = call.arguments("Vehicle", "changeSponsor")
        if named and await reader.is_governor(named[0], vehicle, cluster_id):
            return call
    return None


def _governor_creation(platform: Platform, vehicle: Vehicle, cluster_id: int) -> Step:
    release = platform.releases.for_new()
    if HolderGovernor.ABI not in release.contracts:
        raise Conflict(
            f"contract release {release.name} has no voting contract, so holders cannot get voting"
            " rights on this chain",
            value=release.name,
        )
    text = "Deploy the governor, through which the holders vote."
    arguments = HolderGovernor.ABI, vehicle.address, cluster_id
    return platform.creation(*arguments, text=text, release=release)


def _call_of(seat: Seat, wanted: HoldersAnswer | TrusteeRequest) -> VehicleCall:
    if isinstance(wanted, TrusteeRequest):
        require_appointable(wanted.trustee)
        return VehicleCall.to(seat.governor, "requestTrustee", wanted.trustee, wanted.document)
    call = wanted.call
    return VehicleCall.to(seat.vehicle, "consent", call.target, call.data, wanted.agrees)


def _find(votes: Votes, prefix: str) -> Proposal:
    course = votes.find(prefix)
    if course.proposal is None:
        raise VoteRefused(f"{prefix} is no proposal. {describe_course(course)[:-1]}", value=prefix)
    return course.proposal


def _contents(proposal: Proposal) -> tuple[object, ...]:
    """The arguments by which the governor recognises a proposal."""
    values = [0] * len(proposal.targets)
    return list(proposal.targets), values, list(proposal.calldatas), keccak256(proposal.description)


async def _self_delegation(seat: Seat, holder: Address) -> Step | None:
    """Return the step that gives a holder's shares a vote, if they can have one and lack it."""
    is_needed = (
        await seat.share.read("delegates", holder) == ZERO_ADDRESS
        and await seat.share.balance_of(holder)
        and await seat.governor.exclusion_of(holder, block=NEXT_BLOCK) is Exclusion.NONE
    )
    return _delegation(seat, holder, holder) if is_needed else None


async def _can_propose_now(
    platform: Platform, seat: Seat, proposer: Address, *, will_delegate: bool
) -> bool:
    """Return True for an officer, or a holder with enough votes. Return False for a holder who will
    have enough after delegating to itself. Raises VoteRefused for anybody else."""
    if await is_officer(platform, seat, proposer):
        return True
    if await platform.get(Offering).state_of(seat.cluster_id) < OfferingState.SOLD:
        raise ContractReverted("HolderGovernor_SharesNotAllotted", {"clusterId": seat.cluster_id})
    await _require_vote(seat, proposer)
    share = seat.share
    needed = await seat.governor.read("proposalThreshold", block=NEXT_BLOCK)
    if (votes := await share.read("getVotes", proposer)) >= needed:
        await _wait_until_counted(seat, proposer, needed)
        return True
    if will_delegate:
        votes += await share.balance_of(proposer)
    if votes < needed:
        raise VoteRefused(
            f"{proposer} has {share_count(votes, 'vote')}, and a proposal needs"
            f" {shares(needed)}: 1 % of all shares. Other holders can delegate to you, or the"
            " trustee can propose",
            value=votes,
            limit=needed,
        )
    return False


async def _wait_until_counted(seat: Seat, proposer: Address, needed: int) -> None:
    """Wait until a new delegation counts. The voting contract uses the votes as they were one
    second earlier, so a delegation counts only in a later block. Raises VoteRefused on timeout."""
    for _ in range(2 * _DELEGATION_SECONDS):
        second = await seat.governor.read("clock", block=NEXT_BLOCK) - 1
        if await seat.share.read("getPastVotes", proposer, second, block=NEXT_BLOCK) >= needed:
            return
        await asyncio.sleep(0.5)
    raise VoteRefused(
        "the votes that you have just delegated count only from the next block: try again then",
        value=proposer,
    )


async def _require_vote(seat: Seat, account: Address) -> None:
    exclusion = await seat.governor.exclusion_of(account, block=NEXT_BLOCK)
    if exclusion is not Exclusion.NONE:
        raise VoteRefused(f"{account} has no vote: {EXCLUSIONS[exclusion]}", value=account)


async def _require_state(
    governor: HolderGovernor, proposal: Proposal, wanted: ProposalState, refusal: str
) -> None:
    if (state := await governor.state(proposal.id, block=NEXT_BLOCK)) is not wanted:
        reason = describe_state(replace(proposal, state=state)).removesuffix(".")
        raise VoteRefused(f"{refusal}. {reason}", value=state.name.lower())


def _delegation(seat: Seat, holder: Address, to: Address) -> Step:
    text = f"Delegate your votes in cluster {seat.cluster_id} to {_name(to, holder)}."
    return seat.share.step("delegate", to, text=text)


def _name(account: Address, holder: Address) -> str:
    return {ZERO_ADDRESS: "nobody", holder: "yourself"}.get(account, account)


def _terms(decisions: Sequence[Decision], risks: Sequence[str]) -> list[str]:
    lines = [line for decision in decisions for line in decision.lines()]
    return [*map(grave_risk, risks), *lines]
