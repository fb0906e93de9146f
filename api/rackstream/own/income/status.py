"""Describes a cluster's income status and the dates of its estimates, as text and as JSON."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Final

from pydantic import Field

from rackstream.base.schemas import Model, Row
from rackstream.domain.formatting import counted, short, whole_dollars
from rackstream.domain.revenue.ledger.status import IncomeStatus, LateCustomer, State
from rackstream.domain.types import EPOCH_SECONDS

_GAPS_NAMED: Final = 3


class UnpaidPeriod(Row):
    """A period that was worked but never paid, although later ones were."""

    start: int = Field(description="When the period begins, in Unix seconds.")
    end: int = Field(description="When the period ends, in Unix seconds; exclusive.")


class IncomeStatusAnswer(Model):
    """Whether the cluster's customers have paid. Times are Unix seconds."""

    state: State
    is_warning: bool = Field(
        description="Whether to show a warning: true if `state` is `overdue`, `low` or `no-income`."
    )
    title: str = Field(description="The status in a few words.")
    text: str = Field(description="The status in full sentences.")
    paid_until: int | None = Field(
        description="The end of the period that customers have paid for, in Unix seconds. Null if"
        " there is no income yet."
    )
    unpaid_days: int = Field(
        description="The number of days that customers have not fully paid for yet."
    )
    expected_by: int | None = Field(
        description="When the next payment becomes overdue, in Unix seconds. Null if no date is"
        " expected."
    )
    overdue_days: int = Field(
        description="How many days later than usual the overdue payment is. 0 if none is overdue."
    )
    unpaid_periods: list[UnpaidPeriod] = Field(
        description="The periods before `paidUntil` that were worked but never paid, oldest first."
    )
    is_rough: bool = Field(
        description="Whether payments lack their periods, so that dates and estimates are rough."
    )


def income_status_answer(status: IncomeStatus) -> IncomeStatusAnswer:
    gaps = [
        UnpaidPeriod(start=gap.start * EPOCH_SECONDS, end=gap.stop * EPOCH_SECONDS)
        for gap in status.gaps
    ]
    return IncomeStatusAnswer.from_record(
        status, title=status_title(status), text=describe_status(status), unpaid_periods=gaps
    )


def status_title(status: IncomeStatus) -> str:
    gaps = f", with {counted(len(status.gaps), 'gap')}" if status.gaps else ""
    income = "Little income" if status.is_tiny else "No income"
    match status.state:
        case State.STARTING:
            return "Little income so far" if status.is_tiny else "Waiting for the first payment"
        case State.NO_INCOME if status.unpaid_days:
            return f"{income} after {counted(status.unpaid_days, 'day')} with work"
        case State.NO_INCOME:
            return f"{income} and no work"
        case State.OVERDUE:
            return f"Payment {counted(status.overdue_days, 'day')} overdue"
        case State.LOW:
            return "Income is low for the work measured"
        case State.PREPAID:
            return f"Prepaid until {_last_paid_day(status)}{gaps}"
        case State.PAID:
            return f"Paid up to {_last_paid_day(status)}{gaps}"


def status_details(status: IncomeStatus) -> list[str]:
    """Return the sentences that follow the title."""
    if status.state is State.NO_INCOME:
        return ["The first invoice may still be open, or the operator may not have passed it on."]
    sentences: list[str] = []
    if status.late:
        sentences += _describe_late(status.late)
    elif status.is_warning:
        sentences.append(f"Paid up to {_last_paid_day(status)}.")
    if status.gaps:
        sentences.append(describe_gaps(status.gaps))
    if status.expected_by and status.state is not State.PREPAID:
        sentences.append(f"The next payment is expected by {describe_day(status.expected_by)}.")
    if (days := status.unpaid_days) and status.state is State.STARTING:
        sentences.append(f"The GPUs have worked on {counted(days, 'day')}.")
    elif days:
        sentences.append(f"{counted(days, 'day')} {'is' if days == 1 else 'are'} not fully paid.")
    if status.late and (days := status.late.unreported_days):
        sentences.append(f"Reports are missing for {counted(days, 'day')}, so less may be owed.")
    if status.is_rough:
        sentences.append("Some payments state no period, so these figures are rough.")
    return sentences


def _describe_late(late: LateCustomer) -> Iterator[str]:
    sender = f" from {short(late.sender)}" if late.sender else ""
    yield f"The late payer brings about {whole_dollars(late.per_day_usd6)} a day{sender}."
    yield (
        f"It has paid up to {describe_day(late.paid_until - 1)}, and was due to pay again on"
        f" {describe_day(late.due_at)}."
    )


def describe_gaps(gaps: Sequence[range]) -> str:
    named = [describe_hours(gap) for gap in gaps[-_GAPS_NAMED:]]
    if earlier := len(gaps) - len(named):
        named.append(counted(earlier, "earlier period"))
    return f"Rent is missing for {', and for '.join(named)}."


def describe_status(status: IncomeStatus) -> str:
    return " ".join([f"{status_title(status)}.", *status_details(status)])


def describe_day(time: int) -> str:
    day = datetime.fromtimestamp(time, UTC)
    return f"{day.day} {day:%b %Y}"


def describe_hours(hours: range) -> str:
    """Name the first and the last day of these epochs."""
    days = (describe_day(epoch * EPOCH_SECONDS) for epoch in (hours[0], hours[-1]))
    return " to ".join(dict.fromkeys(days))


def _last_paid_day(status: IncomeStatus) -> str:
    assert status.paid_until is not None
    return describe_day(status.paid_until - 1)
