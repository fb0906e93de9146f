"""Reads what one account can do in a cluster's votes, and what it has done."""

from collections.abc import Mapping
from dataclasses import dataclass

from rackstream.chain import roles
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.types import Address
from rackstream.finance.votes.messages import CHOICES
from rackstream.finance.votes.reader import Seat, VoteReader, Votes
from rackstream.own.clusters.governance import Exclusion, ProposalState


@dataclass(frozen=True, slots=True)
class Ballot:
    """An account's part in one vote, in 10⁻⁶ shares. `delegate` is the account that votes with its
    shares, and `choice` is None until the account has voted."""

    votes: int
    choice: str | None = None
    delegate: Address | None = None


@dataclass(frozen=True, kw_only=True)
class Voter:
    """`units` are its shares, and `votes` those delegated to it now, in 10⁻⁶ shares. `ballots` has
    the proposals that it has voted on, or that are being voted on, by id."""

    account: Address
    exclusion: Exclusion
    units: int
    votes: int
    delegate: Address | None
    can_propose: bool
    ballots: Mapping[int, Ballot]


async def is_officer(platform: Platform, seat: Seat, account: Address) -> bool:
    """Whether it is the sponsor or a trustee, who need no shares to propose."""
    trustee = roles.over(roles.TRUSTEE, seat.cluster_id)
    is_sponsor = await seat.vehicle.sponsor() == account
    return is_sponsor or await platform.authority.has_role(trustee, account)


async def read_voter(reader: VoteReader, votes: Votes, account: Address, block: Block) -> Voter:
    seat = votes.seat
    at = block.number
    exclusion = await seat.governor.exclusion_of(account, block=at)
    units = await seat.share.balance_of(account, block=at)
    delegate = await seat.share.read("delegates", account, block=at)
    delegated = 0 if exclusion else await seat.share.read("getVotes", account, block=at)
    undelegated = units if delegate == ZERO_ADDRESS and not exclusion else 0
    needed = await seat.governor.read("proposalThreshold", block=at)
    ballots = {
        event.fields["proposalId"]: Ballot(event.fields["weight"], CHOICES[event.fields["support"]])
        for event in await reader.followed(seat.governor, "VoteCast").until(at)
        if event.fields["voter"] == account
    }
    for proposal in votes.proposals:
        if proposal.state is ProposalState.ACTIVE and proposal.id not in ballots:
            weight = await seat.governor.read("getVotes", account, proposal.snapshot_at, block=at)
            delegates = await reader.delegates(seat, proposal.snapshot_at, block)
            ballots[proposal.id] = Ballot(weight, delegate=delegates.get(account))
    has_enough = delegated + undelegated >= max(needed, 1)
    return Voter(
        account=account,
        exclusion=exclusion,
        units=units,
        votes=delegated,
        delegate=None if delegate == ZERO_ADDRESS else delegate,
        can_propose=has_enough or await is_officer(reader.platform, seat, account),
        ballots=ballots,
    )
