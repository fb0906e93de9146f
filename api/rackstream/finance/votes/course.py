"""Works out how far each decision of the holders has come, and who must act next, by when.

A decision spans two contracts. The governor counts the vote, and executing its proposal only
records the holders' consent. The Vehicle makes the change later, once everybody has agreed and the
notice period is over. This module does no I/O.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from rackstream.domain.types import Address, ClusterId
from rackstream.finance.loans.messages.calls import short_id
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.offerings.contract import Office
from rackstream.finance.offerings.reader.pending_calls import PendingCall
from rackstream.finance.votes.decisions import Decision
from rackstream.finance.votes.proposal import CONSENT_SECONDS, Proposal
from rackstream.own.clusters.governance import ProposalState


class Stage(StrEnum):
    """The stages in their order. A decision skips those that it does not need."""

    REQUESTED = "requested"
    PROPOSED = "proposed"
    VOTING = "voting"
    WON = "won"
    APPROVED = "approved"
    NOTICE_PERIOD = "notice-period"
    READY = "ready"
    HAND_OVER = "hand-over"
    DONE = "done"
    LAPSED = "lapsed"


class Actor(StrEnum):
    HOLDERS = "holders"
    SPONSOR = "sponsor"
    TRUSTEE = "trustee"
    LENDERS = "lenders"
    BUYER = "buyer"
    SUCCESSOR = "successor"
    ANYBODY = "anybody"


_ACTORS: Final = {
    Office.SPONSOR: Actor.SPONSOR,
    Office.TRUSTEE: Actor.TRUSTEE,
    Office.LEAD_AGENT: Actor.LENDERS,
    Office.HOLDERS: Actor.HOLDERS,
}


@dataclass(frozen=True, kw_only=True)
class Course:
    """One decision. It has a `proposal`, unless the other parties have only requested it.

    Attributes:
        deadline: The Unix time at which the stage ends, if it has an end.
        actors: Who must act in this stage.
        pending: The decision's calls that the Vehicle has yet to make.
        made_at: The Unix time at which it made the last one.
        successor: The new operator, during the hand-over.
    """

    cluster_id: ClusterId
    decisions: Sequence[Decision]
    stage: Stage
    proposal: Proposal | None = None
    deadline: int | None = None
    actors: Sequence[Actor] = ()
    pending: Sequence[PendingCall] = ()
    made_at: int | None = None
    successor: Address | None = None

    @property
    def id(self) -> str:
        """The id of its proposal, or else of its call."""
        return self.proposal.hex_id if self.proposal else f"0x{self.pending[0].id.hex()}"

    @property
    def anchor(self) -> str:
        """The id of its card on the votes page."""
        return f"{'proposal' if self.proposal else 'call'}{self.id[2:18]}"

    @property
    def is_live(self) -> bool:
        return self.stage not in (Stage.DONE, Stage.LAPSED)

    @property
    def calls(self) -> list[VehicleCall]:
        """The Vehicle's calls that it approves."""
        return [each.call for each in self.decisions if each.call and not each.objects]

    @property
    def appoints_operator(self) -> bool:
        return any(each.appoints for each in self.decisions)

    @property
    def buyer(self) -> Address | None:
        """The account that pays, if the decision is a sale."""
        sales = (call.arguments("Vehicle", "windUp") for call in self.calls)
        return next((Address(sale[0]) for sale in sales if sale), None)

    @property
    def undecided(self) -> list[Actor]:
        """The officers that have not agreed to all calls. Their consent can shorten the notice."""
        return [
            _ACTORS[office]
            for office in (Office.SPONSOR, Office.TRUSTEE)
            if not all(call.is_agreed_by(office) for call in self.pending)
        ]

    @property
    def command(self) -> str | None:
        """The next order, for the first of `actors`."""
        cluster_id = self.cluster_id
        own_id = self.id[:10]
        match self.stage:
            case Stage.REQUESTED:
                words = f"vote propose {cluster_id} --agree {own_id}"
            case Stage.PROPOSED:
                words = f"vote delegate {cluster_id}"
            case Stage.VOTING:
                words = f"vote cast {cluster_id} {own_id} for|against|abstain"
            case Stage.WON:
                words = f"vote execute {cluster_id} {own_id}"
            case Stage.APPROVED:
                blocked = next(call for call in self.pending if call.ready_at is None)
                words = f"consent approve {cluster_id} {short_id(blocked.id)}"
            case Stage.READY:
                words = f"vote complete {cluster_id} {own_id}"
            case Stage.HAND_OVER:
                words = f"init --cluster {cluster_id} --account ALIAS --rpc-url URL --platform URL"
            case _:
                return None
        return f"rackstream {words}"


@dataclass(frozen=True, kw_only=True)
class Consents:
    """What the Vehicle knows at the Unix time `now`.

    Attributes:
        office: The office whose consent the holders' vote gives.
        made: The Unix times at which each call was made, by its id, oldest first.
    """

    cluster_id: ClusterId
    now: int
    office: Office
    pending: Sequence[PendingCall]
    made: Mapping[bytes, Sequence[int]]

    def course_of(self, proposal: Proposal) -> Course:
        ends_at = proposal.ends_at
        open_stages = {
            ProposalState.PENDING: (Stage.PROPOSED, proposal.snapshot_at, Actor.HOLDERS),
            ProposalState.ACTIVE: (Stage.VOTING, ends_at, Actor.HOLDERS),
            ProposalState.SUCCEEDED: (Stage.WON, proposal.execute_by, Actor.ANYBODY),
        }
        lapsed = Course(
            cluster_id=self.cluster_id,
            decisions=proposal.decisions,
            stage=Stage.LAPSED,
            proposal=proposal,
        )
        if proposal.is_open:
            stage, deadline, actor = open_stages[proposal.state]
            return replace(lapsed, stage=stage, deadline=deadline, actors=[actor])
        if proposal.executed_at is None:
            return lapsed
        made = {call.id: self._made_at(call.id, proposal.executed_at) for call in lapsed.calls}
        # A later vote on the same call replaces this one's consent.
        pending = [
            call
            for call in self.pending
            if call.id in made and self._approved_at(call) == proposal.executed_at
        ]
        if pending:
            return self._after_vote(replace(lapsed, pending=pending))
        if not all(made.values()):
            return lapsed
        made_at = max(filter(None, made.values()), default=proposal.executed_at)
        return replace(lapsed, stage=Stage.DONE, made_at=made_at)

    def unproposed(self, courses: Sequence[Course]) -> Iterator[PendingCall]:
        """Yield the calls that need the holders or have their consent, but are in no live course.
        A request that they have rejected does not count until a party renews it."""
        covered = {call.id for course in courses if course.is_live for call in course.calls}
        rejected_at = {
            call.id: course.proposal.ends_at
            for course in reversed(courses)
            if course.proposal and course.proposal.is_rejected
            for call in course.calls
        }
        for call in self.pending:
            if call.id in covered or call.lapses_at <= self.now:
                continue
            answers = call.consents.values()
            is_requested = (
                Office.HOLDERS in call.waits_for
                # Under older rules, silence can approve a call. Holders must then object.
                and call.ready_at is None
                and not call.is_proposed_sale
                and all(answer.agreed for answer in answers)
                and max(answer.given_at for answer in answers) > rejected_at.get(call.id, 0)
            )
            if is_requested or self._approved_at(call):
                yield call

    def course_of_call(self, call: PendingCall, decision: Decision) -> Course:
        requested = Course(
            cluster_id=self.cluster_id,
            decisions=[decision],
            stage=Stage.REQUESTED,
            deadline=call.lapses_at,
            actors=[Actor.HOLDERS],
            pending=[call],
        )
        return self._after_vote(requested) if self._approved_at(call) else requested

    def _after_vote(self, course: Course) -> Course:
        """A ready call decides the stage, because it can lapse while the others wait."""
        calls = course.pending
        deadline = min(call.lapses_at for call in calls)
        times = [call.ready_at for call in calls if call.ready_at is not None]
        if deadline <= self.now:
            return replace(course, stage=Stage.LAPSED, pending=())
        if times and min(times) <= self.now:
            actor = Actor.BUYER if course.buyer else Actor.ANYBODY
            return replace(course, stage=Stage.READY, deadline=deadline, actors=[actor])
        if len(times) == len(calls):
            return replace(course, stage=Stage.NOTICE_PERIOD, deadline=min(times), actors=())
        actors = {_ACTORS[office]: None for call in calls for office in call.waits_for}
        return replace(course, stage=Stage.APPROVED, deadline=deadline, actors=list(actors))

    def _approved_at(self, call: PendingCall) -> int | None:
        answer = call.consents.get(self.office)
        return answer.given_at if answer and answer.agreed else None

    def _made_at(self, call_id: bytes, approved_at: int) -> int | None:
        lapses_at = approved_at + CONSENT_SECONDS
        return next(
            (at for at in self.made.get(call_id, ()) if approved_at <= at < lapses_at), None
        )
