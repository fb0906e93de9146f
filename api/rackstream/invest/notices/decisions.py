"""Turns the holders' decisions into notices, and points from lasting trouble to their remedy."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from rackstream.domain.formatting import utc
from rackstream.domain.types import Address
from rackstream.finance.offerings.reader.call_limits import (
    LONGEST_VOTE_SECONDS,
    SHORTEST_VOTE_SECONDS,
    describe_late_vote,
)
from rackstream.finance.votes.course import Actor, Course, Stage
from rackstream.finance.votes.messages import describe_course, describe_objection, title_of
from rackstream.finance.votes.reader import Votes
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice

FOR_HOLDERS: Final = frozenset({Kind.REQUEST, Kind.DELEGATION, Kind.VOTE, Kind.OBJECTION})
"""The kinds that only holders can act on."""

_STAGES: Final = {
    Stage.WON: (Kind.WON_VOTE, WARNING, "Execute the result"),
    Stage.APPROVED: (Kind.RUNNING_NOTICE, INFO, "See the change"),
    Stage.NOTICE_PERIOD: (Kind.RUNNING_NOTICE, WARNING, "See the change"),
    Stage.READY: (Kind.RUNNING_NOTICE, WARNING, "Complete the change"),
    Stage.HAND_OVER: (Kind.HAND_OVER, INFO, "See the hand-over"),
}
"""The kind, the severity and the action's label in each stage, apart from request and vote."""


def _see(course: Course, label: str, command: str | None = None) -> Action:
    path = f"/cluster/{course.cluster_id}/votes#{course.anchor}"
    return Action(label, path, command or f"rackstream vote list {course.cluster_id}")


def warn_votes(votes: Votes, now: int, loans: Collection[Address]) -> Iterator[Notice]:
    """Yield notices about live decisions, and about changes that holders must object to in time."""
    cluster_id = votes.seat.cluster_id
    for course in votes.courses:
        if course.stage in (Stage.PROPOSED, Stage.VOTING):
            yield from _warn_vote(course)
        elif course.stage is Stage.REQUESTED:
            yield _warn_request(course, now)
        elif course.is_live:
            yield _warn_stage(course, loans)
    for due in votes.due_objections(now):
        key = due.call.id.hex()[:16]
        deadline = due.lapses_at or due.call.ready_at
        path = f"/cluster/{cluster_id}/votes#{'objection' if due.lapses_at else 'call'}{key}"
        action = Action("Object", path, f"rackstream vote list {cluster_id}")
        text = describe_objection(due)
        yield Notice(Kind.OBJECTION, ALERT, cluster_id, text, action, deadline=deadline, key=key)


def _subject(course: Course) -> str:
    titles = "; ".join(decision.title for decision in course.decisions)
    return " ".join([f"{titles}.", *(course.proposal.risks if course.proposal else ())])


def _warn_request(course: Course, now: int) -> Notice:
    """The deadline is the last time to start a vote that ends before the request lapses."""
    lapses_at = course.pending[0].lapses_at
    starts = (lapses_at - LONGEST_VOTE_SECONDS, lapses_at - SHORTEST_VOTE_SECONDS)
    deadline = next((start for start in starts if now < start), None)
    action = _see(course, "See the request")
    state = describe_late_vote(lapses_at, now)
    if deadline:
        action = _see(course, "Put it to a vote", course.command)._replace(is_proposal=True)
        state = f"{describe_course(course)} Start it by {utc(deadline)}."
    text = f"{_subject(course)} {state}"
    key = course.id[:10]
    return Notice(
        Kind.REQUEST, WARNING, course.cluster_id, text, action, deadline=deadline, key=key
    )


def _warn_vote(course: Course) -> Iterator[Notice]:
    """Most readers have nothing to do, so these notices ask for nothing. `for_voter` does."""
    if (proposal := course.proposal) is None:
        return
    cluster_id = course.cluster_id
    key = course.id[:10]
    begins = proposal.snapshot_at
    ends = proposal.ends_at
    action = _see(course, "See the proposal")
    if course.stage is Stage.PROPOSED:
        text = f"Only shares that are delegated by {utc(begins)} can vote on: {_subject(course)}"
        yield Notice(Kind.DELEGATION, WARNING, cluster_id, text, action, deadline=begins, key=key)
    text = f"Holders vote from {utc(begins)} to {utc(ends)} on: {_subject(course)}"
    yield Notice(Kind.VOTE, WARNING, cluster_id, text, action, deadline=ends, key=key)


def _warn_stage(course: Course, loans: Collection[Address]) -> Notice:
    kind, severity, label = _STAGES[course.stage]
    key = course.id[:10]
    if kind is Kind.RUNNING_NOTICE:
        key = course.pending[0].id.hex()[:16]
        if severity and any(call.target in loans for call in course.pending):
            kind = Kind.NEW_LOAN
    if course.stage is Stage.READY and course.buyer:
        label = "See the sale"
    is_for_reader = {Actor.HOLDERS, Actor.ANYBODY}.intersection(course.actors)
    action = _see(course, label, course.command if is_for_reader else None)
    text = f"{_subject(course)} {describe_course(course)}"
    return Notice(
        kind,
        severity,
        course.cluster_id,
        text,
        action,
        deadline=course.deadline,
        key=key,
        step="complete" if course.stage is Stage.READY else "",
    )


def with_remedies(
    notices: Iterable[Notice], votes: Votes, operators: Sequence[Address]
) -> Iterator[Notice]:
    """Lead from lasting trouble, or from a vacancy, to the replacement of the operator."""
    cluster_id = votes.seat.cluster_id
    if course := votes.replacement:
        remedy = f"{title_of(course.decisions)}: {describe_course(course)}"
        action = _see(course, "See the proposal")
    else:
        remedy = (
            "Holders can vote for a new operator, which takes at least 24 days. They cannot sell"
            " the cluster without the trustee."
        )
        dismissal = "".join(f" --dismiss-operator {account}" for account in operators[:1])
        action = Action(
            "Replace the operator" if operators else "Propose an operator",
            f"/cluster/{cluster_id}/votes#propose",
            f"rackstream vote propose {cluster_id} --operator SUCCESSOR{dismissal}",
            is_proposal=True,
        )
    for notice in notices:
        # Where holders have only the sponsor's seat, they cannot decide this alone.
        if notice.is_lasting and not votes.seat.is_sponsor:
            text = f"{notice.text} {remedy}"
            yield replace(notice, text=text, action=action, evidence=notice.action)
        else:
            yield notice
