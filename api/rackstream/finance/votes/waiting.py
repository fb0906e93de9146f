"""Lists what an account has yet to do in the decisions of its clusters."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.views import Block
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.offerings.reader.offerings import unless_broken
from rackstream.finance.votes.course import Course, Stage
from rackstream.finance.votes.reader import DueObjection, VoteReader, Votes
from rackstream.own.clusters.governance import Exclusion

_LAPSING: Final = (Stage.REQUESTED, Stage.WON, Stage.READY)
_PARALLEL_CALLS: Final = 8


@dataclass(frozen=True, slots=True)
class WaitingVote:
    """A proposal on which an account still has to act. If `votes` is above 0, the account must
    vote. If it is 0, the account must first delegate its shares, before the snapshot."""

    course: Course
    votes: int

    @property
    def must_delegate(self) -> bool:
        return not self.votes


Waiting = WaitingVote | DueObjection | Course
"""A course waits if it lapses unless a holder, or anybody, acts."""


async def waiting_for(
    reader: VoteReader, account: Address, cluster_ids: Iterable[ClusterId], block: Block
) -> list[Waiting]:
    """List what `account` has yet to do as a holder, the most urgent first."""

    async def waiting_in(cluster_id: ClusterId) -> list[Waiting]:
        votes = await unless_broken(reader.votes(cluster_id, block), cluster_id)
        return await _waiting_for(account, votes, block) if votes else []

    found = await map_concurrently(waiting_in, list(cluster_ids), _PARALLEL_CALLS)
    return sorted((vote for waiting in found for vote in waiting), key=_deadline)


def _deadline(due: Waiting) -> int:
    if isinstance(due, DueObjection):
        return 0
    return (due if isinstance(due, Course) else due.course).deadline or 0


async def _waiting_for(account: Address, votes: Votes, block: Block) -> list[Waiting]:
    seat = votes.seat
    at = block.number
    governor = seat.governor
    live = [course for course in votes.courses if course.is_live]
    objections = list(votes.due_objections(block.time))
    if not (live or objections):
        return []
    waiting: list[Waiting] = []
    if await seat.share.balance_of(account, block=at):
        waiting += objections
        waiting += [course for course in live if course.stage in _LAPSING]
        proposed = [course for course in live if course.stage is Stage.PROPOSED]
        if (
            proposed
            and await seat.share.read("delegates", account, block=at) == ZERO_ADDRESS
            and await governor.exclusion_of(account, block=at) is Exclusion.NONE
        ):
            waiting += [WaitingVote(course, 0) for course in proposed]
    for course in live:
        if course.stage is Stage.VOTING and (proposal := course.proposal):
            weight = await governor.read("getVotes", account, proposal.snapshot_at, block=at)
            if weight and not await governor.read("hasVoted", proposal.id, account, block=at):
                waiting.append(WaitingVote(course, weight))
    return waiting
