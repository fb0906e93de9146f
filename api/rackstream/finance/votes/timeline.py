"""Lays out a decision's past and coming steps for its card."""

from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

from rackstream.finance.votes.course import Course, Stage
from rackstream.finance.votes.proposal import NOTICE_SECONDS
from rackstream.kit.web.filters import deadline, short_day

_ORDER: Final = list(Stage)
_WITH_NOTICE: Final = (
    ("Vehicle", "changeSponsor"),
    ("Vehicle", "replaceTransferAgent"),
    ("Offering", "changePayee"),
)


class Milestone(NamedTuple):
    name: str
    when: str
    state: Literal["past", "now", "ahead"]


def timeline_of(course: Course, now: int) -> list[Milestone]:
    """The milestone that is `now` is the last one that the course has reached."""
    steps = list(_steps(course, now))
    reached = sum(_ORDER.index(stage) <= _ORDER.index(course.stage) for stage, _, _ in steps) - 1
    return [
        Milestone(name, when, "past" if index < reached else "ahead" if index > reached else "now")
        for index, (_, name, when) in enumerate(steps)
    ]


def _date(second: int, now: int) -> str:
    return deadline(second) if second > now else short_day(second)


def _steps(course: Course, now: int) -> Iterator[tuple[Stage, str, str]]:
    """Yield each milestone's first stage, name and date."""
    proposal = course.proposal
    if proposal:
        yield Stage.PROPOSED, "Proposed", short_day(proposal.proposed_at)
        yield Stage.VOTING, "Voting", _date(proposal.snapshot_at, now)
        yield Stage.WON, "Result", _date(proposal.ends_at, now)
    else:
        yield Stage.REQUESTED, "Requested", ""
        yield Stage.VOTING, "Voting", ""
    ready_at = max((call.ready_at or 0 for call in course.pending), default=0)
    if any(
        call.changes_operator_of() or any(call.arguments(*name) for name in _WITH_NOTICE)
        for call in course.calls
    ):
        yield Stage.NOTICE_PERIOD, "Notice", "14 days"
        if proposal and proposal.is_open:
            ready_at = max(proposal.ends_at, now) + NOTICE_SECONDS
    when = f"from {short_day(ready_at)}" if ready_at else ""
    if course.made_at:
        when = short_day(course.made_at)
    name = "Hand-over" if course.appoints_operator else "Auction" if course.buyer else "Change"
    yield Stage.READY, name, when
