"""Reads a cluster's proposals, and the votes that an account has yet to cast."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.batches import read_each
from rackstream.chain.contracts import ZERO_ADDRESS, ClusterShare, DecodedEvent
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.errors import NotFound
from rackstream.features.clusters.governance import (
    Exclusion,
    HolderGovernor,
    ProposalState,
    governance_of,
)
from rackstream.features.offerings.contract import Office, Vehicle, first_block, offered_by
from rackstream.features.offerings.creation import was_created_by
from rackstream.features.offerings.reader.offerings import unless_broken
from rackstream.features.offerings.reader.pending_calls import PendingCall, PendingCallReader
from rackstream.features.votes.decisions import Decision, DecisionReader
from rackstream.kit.caches import cached
from rackstream.types import BPS, DAY_SECONDS, Address, ClusterId

QUORUM_BPS: Final = 2_000
"""The quorum: the fraction of all shares that must either vote yes or abstain. It mirrors
HolderGovernor.QUORUM_BPS."""

EXECUTION_SECONDS: Final = 14 * DAY_SECONDS
"""The time allowed for executing an accepted proposal. Mirrors HolderGovernor.EXECUTION_SECONDS."""

MAX_PAST: Final = 20
"""The maximum number of finished proposals to read. The newest are read."""

_OPEN_SECONDS: Final = EXECUTION_SECONDS + 2 * DAY_SECONDS
"""How long a proposal can stay open after voting was planned to end. This includes two days by
which voting is extended if the quorum is reached late."""

_OPEN: Final = (ProposalState.PENDING, ProposalState.ACTIVE, ProposalState.SUCCEEDED)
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
class RelatedDelegation:
    """A delegation by a sponsor, operator or related party. These parties may not vote. `votes` is
    the delegate's total, including votes from other wallets."""

    delegator: Address
    exclusion: Exclusion
    delegate: Address
    votes: int


@dataclass(frozen=True, slots=True)
class Proposal:
    """A proposal. Votes are in 10⁻⁶ shares. `quorum` follows the share supply until `snapshot_at`.

    `description` is the proposer's untrusted text. It can be any bytes, and can misstate the calls.
    """

    id: int
    proposer: Address
    description: bytes
    targets: Sequence[Address]
    calldatas: Sequence[bytes]
    snapshot_at: int
    ends_at: int
    state: ProposalState
    votes_for: int
    votes_against: int
    abstentions: int
    quorum: int
    decisions: Sequence[Decision]
    related_delegations: Sequence[RelatedDelegation]

    @property
    def hex_id(self) -> str:
        return f"0x{self.id:064x}"

    @property
    def is_open(self) -> bool:
        return self.state in _OPEN


@dataclass(frozen=True, slots=True)
class DueObjection:
    """A call to which the holders need to object. If they have objected before, `lapses_at` is when
    that objection expires."""

    cluster_id: ClusterId
    call: PendingCall
    lapses_at: int | None


@dataclass(frozen=True, slots=True)
class Votes:
    """A cluster's proposals, newest first, and the contract calls that are waiting for consent."""

    seat: Seat
    proposals: Sequence[Proposal]
    calls: Sequence[PendingCall]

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

    def find(self, prefix: str) -> Proposal:
        """Find the proposal whose id begins with `prefix`. Raises NotFound."""
        digits = f"0x{prefix.lower().removeprefix('0x')}"
        found = [proposal for proposal in self.proposals if proposal.hex_id.startswith(digits)]
        if len(found) != 1:
            raise NotFound(
                f"{len(found) or 'no'} proposals have an id that begins with {prefix}:"
                f" `rackstream vote list {self.seat.cluster_id} --json` shows the whole ids",
                value=prefix,
            )
        return found[0]


@dataclass(frozen=True, slots=True)
class WaitingVote:
    """A proposal on which an account still has to act. If `votes` is above 0, the account must
    vote. If it is 0, the account must first delegate its shares, before the snapshot."""

    cluster_id: ClusterId
    proposal: Proposal
    votes: int

    @property
    def must_delegate(self) -> bool:
        return not self.votes


@dataclass(frozen=True, slots=True)
class Voter:
    """An account's delegate, and the ids of the active proposals on which it has voted."""

    account: Address
    delegate: Address | None
    voted: Sequence[int]


@dataclass(frozen=True, slots=True)
class Delegated:
    """The shares whose delegates may vote, and the quorum, in 10⁻⁶ shares."""

    votes: int
    quorum: int


Waiting = WaitingVote | DueObjection


class VoteReader:
    """Reads proposals and caches their events. Its methods raise Unavailable or ChainError."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._events: dict[tuple[Address, str], FollowedEvents] = {}
        self._calls = PendingCallReader(platform)
        self._is_genuine: dict[tuple[Address, Address], bool] = {}

    async def seat(self, cluster_id: ClusterId, block: int) -> Seat | None:
        """Find the contracts through which a cluster's holders vote; None if they cannot."""
        platform = self._platform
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
        platform = self._platform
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
        created = await self._followed(seat.governor, "ProposalCreated").until(block.number)
        wanted = [
            event
            for age, event in enumerate(reversed(created))
            if age < MAX_PAST or block.time <= event.fields["voteEnd"] + _OPEN_SECONDS
        ]
        proposals = await map_concurrently(
            lambda event: self._read_proposal(seat, event, block), wanted, _PARALLEL_CALLS
        )
        return Votes(seat, proposals, await self._calls.read(seat.vehicle, block.number))

    @cached()
    async def delegated(self, seat: Seat, block: Block, second: int) -> Delegated:
        """Add up the votes that were delegated at a Unix time, such as a proposal's snapshot."""
        events = self._followed(seat.share, "DelegateVotesChanged")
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

    async def waiting_for(
        self, account: Address, cluster_ids: Iterable[ClusterId], block: Block
    ) -> list[Waiting]:
        """List the votes and objections that `account` has yet to make, the most urgent first."""

        async def waiting_in(cluster_id: ClusterId) -> list[Waiting]:
            votes = await unless_broken(self.votes(cluster_id, block), cluster_id)
            return await _waiting_for(account, votes, block) if votes else []

        found = await map_concurrently(waiting_in, list(cluster_ids), _PARALLEL_CALLS)
        return sorted((vote for waiting in found for vote in waiting), key=_deadline)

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
        words = DecisionReader(self._platform, seat.cluster_id, seat.vehicle, block)
        is_open = state in _OPEN
        decisions = [await words.read(data, is_open=is_open) for data in fields["calldatas"]]
        related = await self._related_delegations(seat, snapshot_at, block) if is_open else ()
        return Proposal(
            id=proposal_id,
            proposer=fields["proposer"],
            description=fields["description"],
            targets=fields["targets"],
            calldatas=fields["calldatas"],
            snapshot_at=snapshot_at,
            ends_at=ends_at,
            state=state,
            votes_for=in_favour,
            votes_against=against,
            abstentions=abstentions,
            quorum=await _quorum(seat, snapshot_at, block),
            decisions=decisions,
            related_delegations=related,
        )

    async def _related_delegations(
        self, seat: Seat, snapshot_at: int, block: Block
    ) -> list[RelatedDelegation]:
        """Find the delegations by related parties that were in force at a proposal's snapshot."""
        events = self._followed(seat.share, "DelegateChanged")
        at = block.number
        delegates = {
            event.fields["delegator"]: event.fields["toDelegate"]
            for event in await events.until(at)
            if await events.time_of(event) <= snapshot_at
        }

        async def check(pair: tuple[Address, Address]) -> RelatedDelegation | None:
            delegator, delegate = pair
            exclusion = await seat.governor.exclusion_of(delegator, block=at)
            if exclusion not in _CONFLICTED:
                return None
            second = min(snapshot_at, block.time - 1)
            votes = await seat.governor.read("getVotes", delegate, second, block=at)
            return RelatedDelegation(delegator, exclusion, delegate, votes) if votes else None

        lent = [pair for pair in delegates.items() if pair[1] not in (pair[0], ZERO_ADDRESS)]
        return list(filter(None, await map_concurrently(check, lent, _PARALLEL_CALLS)))

    def _followed(self, contract: HolderGovernor | ClusterShare, name: str) -> FollowedEvents:
        start = first_block(self._platform)
        key = contract.address, name
        return self._events.setdefault(key, FollowedEvents(contract, [name], start))


async def _quorum(seat: Seat, second: int, block: Block) -> int:
    if second < block.time:
        return int(await seat.governor.read("quorum", second, block=block.number))
    supply = await seat.share.read("totalSupply", block=block.number)
    # The quorum is rounded up.
    return -(-supply * QUORUM_BPS // BPS)


def _deadline(due: Waiting) -> int:
    if isinstance(due, DueObjection):
        return 0
    return due.proposal.ends_at if due.votes else due.proposal.snapshot_at


async def _waiting_for(account: Address, votes: Votes, block: Block) -> list[Waiting]:
    seat = votes.seat
    at = block.number
    due = list(votes.due_objections(block.time))
    governor = seat.governor
    share = seat.share
    waiting: list[Waiting] = [*due] if due and await share.balance_of(account, block=at) else []
    pending = [each for each in votes.proposals if each.state is ProposalState.PENDING]
    if (
        pending
        and await share.read("delegates", account, block=at) == ZERO_ADDRESS
        and await share.read("balanceOf", account, block=at)
        and await governor.exclusion_of(account, block=at) is Exclusion.NONE
    ):
        waiting += [WaitingVote(seat.cluster_id, proposal, 0) for proposal in pending]
    for proposal in votes.proposals:
        if proposal.state is ProposalState.ACTIVE:
            weight = await governor.read("getVotes", account, proposal.snapshot_at, block=at)
            if weight and not await governor.read("hasVoted", proposal.id, account, block=at):
                waiting.append(WaitingVote(seat.cluster_id, proposal, weight))
    return waiting


async def read_voter(votes: Votes, account: Address, block: int) -> Voter:
    seat = votes.seat
    delegate = await seat.share.read("delegates", account, block=block)
    voted = [
        proposal.id
        for proposal in votes.proposals
        if proposal.state is ProposalState.ACTIVE
        and await seat.governor.read("hasVoted", proposal.id, account, block=block)
    ]
    return Voter(account, None if delegate == ZERO_ADDRESS else delegate, voted)


async def read_votes(platform: Platform, cluster_id: int) -> tuple[Votes, Block]:
    """Read a cluster's proposals at the newest block. Raises UnknownCluster or NoVote."""
    await platform.cluster(cluster_id)
    block = await platform.client.scanned_head()
    votes = await VoteReader(platform).votes(ClusterId(cluster_id), block)
    if votes is None:
        raise NoVote(cluster_id)
    return votes, block
