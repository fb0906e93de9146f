"""Reads the decisions of a cluster's holders."""

import asyncio
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.batches import read_each
from rackstream.chain.contracts import ZERO_ADDRESS, ClusterShare, Contract, DecodedEvent
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import LAST_DATE
from rackstream.domain.types import BPS, DAY_SECONDS, Address, ClusterId
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.offerings.contract import Office, Vehicle, first_block, offered_by
from rackstream.finance.offerings.creation import was_created_by
from rackstream.finance.offerings.reader.call_limits import describe_late_vote, read_limit
from rackstream.finance.offerings.reader.pending_calls import PendingCall, PendingCallReader
from rackstream.finance.votes import hand_over
from rackstream.finance.votes.course import Actor, Consents, Course, Stage
from rackstream.finance.votes.decisions import NO_OPERATOR_LEFT, Decision, DecisionReader
from rackstream.finance.votes.proposal import (
    EXECUTION_SECONDS,
    OPEN_STATES,
    Proposal,
    RelatedDelegation,
)
from rackstream.kit.caches import cached
from rackstream.own.clusters.governance import (
    Exclusion,
    HolderGovernor,
    ProposalState,
    governance_of,
)
from rackstream.own.platform.reader import RoleReader

QUORUM_BPS: Final = 2_000
"""The quorum: the fraction of all shares that must either vote yes or abstain. It mirrors
HolderGovernor.QUORUM_BPS."""

MAX_PAST: Final = 20
"""The maximum number of finished proposals to read. The newest are read."""

_OPEN_SECONDS: Final = EXECUTION_SECONDS + 2 * DAY_SECONDS
"""How long a proposal can stay open after voting was planned to end. This includes two days by
which voting is extended if the quorum is reached late."""

_CONFLICTED: Final = (Exclusion.SPONSOR, Exclusion.OPERATOR, Exclusion.RELATED)
_REMINDER_SECONDS: Final = 30 * DAY_SECONDS
_PARALLEL_CALLS: Final = 8


class NoVote(NotFound):
    """The cluster's holders cannot vote, because it has no voting contract."""

    def __init__(self, cluster_id: int) -> None:
        super().__init__(
            f"the holders of cluster {cluster_id} have no vote: it had no offering, or its"
            " contracts are older than release 0.4.0. For older contracts, the sponsor can enable"
            f" voting with `rackstream vote hand-over {cluster_id}`",
            value=cluster_id,
        )


@dataclass(frozen=True, slots=True)
class Seat:
    """The contracts through which a cluster's holders vote. `is_sponsor` means that the voting
    contract acts as the cluster's sponsor, as it does before release 0.4.0."""

    cluster_id: ClusterId
    vehicle: Vehicle
    governor: HolderGovernor
    share: ClusterShare
    is_sponsor: bool


@dataclass(frozen=True, slots=True)
class DueObjection:
    """A call to which the holders need to object. If they have objected before, `lapses_at` is when
    that objection expires."""

    cluster_id: ClusterId
    call: PendingCall
    lapses_at: int | None


@dataclass(frozen=True, slots=True)
class Votes:
    """The holders' decisions, newest first, and the contract calls that are waiting for consent."""

    seat: Seat
    courses: Sequence[Course]
    calls: Sequence[PendingCall]

    @property
    def proposals(self) -> list[Proposal]:
        return [course.proposal for course in self.courses if course.proposal]

    @property
    def replacement(self) -> Course | None:
        """The decision that is bringing a new operator, if any."""
        live = (course for course in self.courses if course.is_live)
        return next((course for course in live if course.appoints_operator), None)

    def due_objections(self, now: int) -> Iterator[DueObjection]:
        """Yield the objections that holders need to propose. Only release 0.4.0 needs any."""
        decisions = [each for vote in self.proposals if vote.is_open for each in vote.decisions]
        proposed = {each.call.id for each in decisions if each.call and each.objects}
        for call in self.calls:
            if call.keeps_promises or call.id in proposed:
                continue
            said = call.consents.get(Office.HOLDERS)
            if said and not said.agreed and said.lapses_at - now <= _REMINDER_SECONDS:
                yield DueObjection(self.seat.cluster_id, call, said.lapses_at)
            elif call.is_proposed_sale:
                yield DueObjection(self.seat.cluster_id, call, None)

    def find(self, prefix: str) -> Course:
        """Find the decision whose id begins with `prefix`. Raises NotFound."""
        digits = f"0x{prefix.lower().removeprefix('0x')}"
        found = [course for course in self.courses if course.id.startswith(digits)]
        if len(found) != 1:
            raise NotFound(
                f"{len(found) or 'no'} proposals have an id that begins with {prefix}:"
                f" `rackstream vote list {self.seat.cluster_id} --json` shows the whole ids",
                value=prefix,
            )
        return found[0]


@dataclass(frozen=True, slots=True)
class Delegated:
    """The shares whose delegates may vote, and the quorum, in 10⁻⁶ shares."""

    votes: int
    quorum: int


class VoteReader:
    """Reads proposals and caches their events. Its methods raise Unavailable or ChainError."""

    def __init__(self, platform: Platform, role_reader: RoleReader | None = None) -> None:
        self.platform = platform
        self._events: dict[tuple[Address, str], FollowedEvents] = {}
        self._calls = PendingCallReader(platform)
        self._roles = role_reader or RoleReader(platform)
        self._is_genuine: dict[tuple[Address, Address], bool] = {}

    async def seat(self, cluster_id: ClusterId, block: int) -> Seat | None:
        """Find the contracts through which a cluster's holders vote; None if they cannot."""
        platform = self.platform
        vehicle = await offered_by(platform, cluster_id, block)
        if vehicle is None:
            return None
        governance, cluster = await asyncio.gather(
            governance_of(vehicle, block=block), platform.registry.cluster(cluster_id, block=block)
        )
        if governance:
            governor = governance.governor
        else:
            sponsor = await vehicle.sponsor(block=block)
            is_governor = await self.is_governor(sponsor, vehicle, cluster_id)
            governor = HolderGovernor(platform.client, sponsor) if is_governor else None
        if governor is None or cluster.share is None:
            return None
        share = ClusterShare(platform.client, cluster.share)
        return Seat(cluster_id, vehicle, governor, share, is_sponsor=governance is None)

    async def is_governor(self, account: Address, vehicle: Vehicle, cluster_id: int) -> bool:
        """Whether `account` is a genuine voting contract for this Vehicle. In old releases, the
        voting contract acts as the Vehicle's sponsor. The registrar does not verify a sponsor's
        code, so this method does."""
        platform = self.platform
        key = (account, vehicle.address)
        if key not in self._is_genuine:
            code = await platform.client.code_at(account)
            release = platform.releases.find_by_code(HolderGovernor.ABI, code)
            if release is None:
                return False
            arguments = HolderGovernor.ABI, vehicle.address, cluster_id
            creation = platform.creation(*arguments, text="", release=release)
            governor = HolderGovernor(platform.client, account)
            self._is_genuine[key] = await was_created_by(platform, governor, creation.data)
        return self._is_genuine[key]

    @cached()
    async def votes(self, cluster_id: ClusterId, block: Block) -> Votes | None:
        """Read a cluster's proposals and pending calls. Returns None if its holders cannot vote."""
        seat = await self.seat(cluster_id, block.number)
        if seat is None:
            return None
        created = await self.followed(seat.governor, "ProposalCreated").until(block.number)
        wanted = [
            event
            for age, event in enumerate(reversed(created))
            if age < MAX_PAST or block.time <= event.fields["voteEnd"] + _OPEN_SECONDS
        ]
        proposals = await map_concurrently(
            lambda event: self._read_proposal(seat, event, block), wanted, _PARALLEL_CALLS
        )
        calls = await self._calls.read(seat.vehicle, block.number)
        return Votes(seat, await self._courses(seat, proposals, calls, block), calls)

    def decisions(self, seat: Seat, block: Block) -> DecisionReader:
        return DecisionReader(self.platform, seat.cluster_id, seat.vehicle, block)

    async def operators(self, cluster_id: ClusterId, block: Block) -> list[Address]:
        return list((await self._roles.members(block)).of(roles.over(roles.OPERATOR, cluster_id)))

    async def risks(self, seat: Seat, decisions: Sequence[Decision], block: Block) -> list[str]:
        """Name the grave risks of these calls, if all of them are made."""
        if not (dismissed := {each.dismisses for each in decisions if each.dismisses}):
            return []
        appointed = {each.appoints for each in decisions if each.appoints}
        remaining = {*await self.operators(seat.cluster_id, block), *appointed} - dismissed
        return [] if remaining else [NO_OPERATOR_LEFT]

    @cached()
    async def delegated(self, seat: Seat, block: Block, second: int) -> Delegated:
        """Add up the votes that were delegated at a Unix time, such as a proposal's snapshot."""
        events = self.followed(seat.share, "DelegateVotesChanged")
        is_past = second < block.time
        votes = {
            event.fields["delegate"]: event.fields["newVotes"]
            for event in await events.until(block.number)
            if not is_past or await events.time_of(event) <= second
        }
        delegates = filter(votes.get, votes)
        found = await read_each(seat.governor, "exclusionOf", of=delegates, block=block.number)
        counted = sum(votes[delegate] for delegate in found if found[delegate] == Exclusion.NONE)
        return Delegated(counted, await _quorum(seat, second, block))

    async def _read_proposal(self, seat: Seat, created: DecodedEvent, block: Block) -> Proposal:
        governor = seat.governor
        fields = created.fields
        at = block.number
        proposal_id = fields["proposalId"]
        snapshot_at = fields["voteStart"]
        state, ends_at, (against, in_favour, abstentions) = await asyncio.gather(
            governor.state(proposal_id, block=at),
            governor.read("proposalDeadline", proposal_id, block=at),
            governor.read_all("proposalVotes", proposal_id, block=at),
        )
        words = self.decisions(seat, block)
        is_open = state in OPEN_STATES
        is_executed = state is ProposalState.EXECUTED
        decisions = [await words.read(data, is_open=is_open) for data in fields["calldatas"]]
        related = await self._related_delegations(seat, snapshot_at, block) if is_open else ()
        execute_by = ends_at + EXECUTION_SECONDS
        risks = []
        if is_open:
            risks = await self.risks(seat, decisions, block)
            limit = await self.limit(decisions, block)
            if too_late := describe_late_vote(limit, block.time, ends_at):
                risks.append(too_late)
            else:
                execute_by = min(execute_by, limit)
        return Proposal(
            id=proposal_id,
            proposer=fields["proposer"],
            description=fields["description"],
            targets=fields["targets"],
            calldatas=fields["calldatas"],
            proposed_at=await self.followed(governor, "ProposalCreated").time_of(created),
            snapshot_at=snapshot_at,
            ends_at=ends_at,
            execute_by=execute_by,
            executed_at=await self._executed_at(seat, proposal_id, block) if is_executed else None,
            state=state,
            votes_for=in_favour,
            votes_against=against,
            abstentions=abstentions,
            quorum=await _quorum(seat, snapshot_at, block),
            decisions=decisions,
            related_delegations=related,
            risks=risks,
        )

    async def _courses(
        self, seat: Seat, proposals: Sequence[Proposal], calls: Sequence[PendingCall], block: Block
    ) -> list[Course]:
        made = defaultdict[bytes, list[int]](list)
        if any(proposal.executed_at for proposal in proposals):
            events = self.followed(seat.vehicle, "CallMade")
            for event in await events.until(block.number):
                made[event.fields["callId"]].append(await events.time_of(event))
        consents = Consents(
            cluster_id=seat.cluster_id,
            now=block.time,
            office=Office.SPONSOR if seat.is_sponsor else Office.HOLDERS,
            pending=calls,
            made=made,
        )
        courses = [consents.course_of(proposal) for proposal in proposals]
        words = self.decisions(seat, block)
        requests = [
            consents.course_of_call(
                call, await words.read_call(VehicleCall(call.target, call.data))
            )
            for call in consents.unproposed(courses)
        ]
        for index, course in enumerate(courses):
            if course.made_at and course.appoints_operator:
                courses[index] = await self._handed_over(course, block)
                # Only the newest appointment can still be in its hand-over.
                break
        return [*reversed(requests), *courses]

    async def _handed_over(self, course: Course, block: Block) -> Course:
        cluster_id = course.cluster_id
        operators = await self.operators(cluster_id, block)
        successors = [each.appoints for each in course.decisions if each.appoints in operators]
        since = course.made_at or 0
        if successors and await hand_over.is_open(self.platform, cluster_id, block, since=since):
            actors = [Actor.SUCCESSOR, Actor.TRUSTEE]
            return replace(course, stage=Stage.HAND_OVER, actors=actors, successor=successors[0])
        return course

    async def limit(self, decisions: Sequence[Decision], block: Block) -> int:
        """Return the Unix time from which one of the approved calls fails."""
        calls = (each.call for each in decisions if each.call and not each.objects)
        limits = [await read_limit(self.platform, call.data, block.number) for call in calls]
        return min(limits, default=LAST_DATE)

    async def _executed_at(self, seat: Seat, proposal_id: int, block: Block) -> int | None:
        events = self.followed(seat.governor, "ProposalExecuted")
        for event in await events.until(block.number):
            if event.fields["proposalId"] == proposal_id:
                return await events.time_of(event)
        return None

    async def delegates(self, seat: Seat, second: int, block: Block) -> dict[Address, Address]:
        """Map each account that had delegated at a Unix time to its delegate."""
        events = self.followed(seat.share, "DelegateChanged")
        newest = {
            event.fields["delegator"]: event.fields["toDelegate"]
            for event in await events.until(block.number)
            if await events.time_of(event) <= second
        }
        return {account: to for account, to in newest.items() if to != ZERO_ADDRESS}

    async def _related_delegations(
        self, seat: Seat, snapshot_at: int, block: Block
    ) -> list[RelatedDelegation]:
        """Find the delegations by related parties that were in force at a proposal's snapshot."""
        at = block.number
        delegates = await self.delegates(seat, snapshot_at, block)

        async def check(pair: tuple[Address, Address]) -> RelatedDelegation | None:
            delegator, delegate = pair
            exclusion = await seat.governor.exclusion_of(delegator, block=at)
            if exclusion not in _CONFLICTED:
                return None
            second = min(snapshot_at, block.time - 1)
            votes = await seat.governor.read("getVotes", delegate, second, block=at)
            return RelatedDelegation(delegator, exclusion, delegate, votes) if votes else None

        lent = [pair for pair in delegates.items() if pair[1] != pair[0]]
        return list(filter(None, await map_concurrently(check, lent, _PARALLEL_CALLS)))

    def followed(self, contract: Contract, name: str) -> FollowedEvents:
        start = first_block(self.platform)
        key = contract.address, name
        return self._events.setdefault(key, FollowedEvents(contract, [name], start))


async def _quorum(seat: Seat, second: int, block: Block) -> int:
    if second < block.time:
        return int(await seat.governor.read("quorum", second, block=block.number))
    supply = await seat.share.read("totalSupply", block=block.number)
    # The quorum is rounded up.
    return -(-supply * QUORUM_BPS // BPS)


async def read_votes(platform: Platform, cluster_id: int) -> tuple[Votes, Block]:
    """Read a cluster's proposals at the newest block. Raises UnknownCluster or NoVote."""
    await platform.cluster(cluster_id)
    block = await platform.client.scanned_head()
    votes = await VoteReader(platform).votes(ClusterId(cluster_id), block)
    if votes is None:
        raise NoVote(cluster_id)
    return votes, block
