"""Describes whether a cluster's income matches its GPUs' work, as text and as JSON."""

from typing import Final

from pydantic import Field

from rackstream.base.schemas import BigInteger, Model
from rackstream.domain.formatting import utc, whole_dollars
from rackstream.domain.revenue.income_check import Basis, IncomeCheck, Result
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS

_TITLES: Final = {Result.MATCHES: "Matches", Result.LOW: "Low", Result.UNCHECKED: "Not checked"}

_YARDSTICKS: Final = {
    Basis.FORECAST: "the rent of the offering’s forecast, lowered by 20 % a year",
    Basis.INDEX: "the lease price index of other operators",
    Basis.HISTORY: "its own rent of the month before",
}

_BY_ARRIVAL: Final = "This check spreads each direct payment over the 30 days before it arrived."
_NO_YARDSTICK: Final = (
    "The income cannot be checked: the cluster has no published forecast, and other operators have"
    " leased too few GPUs of its model to give a price."
)


class IncomeCheckAnswer(Model):
    """Compares a period's income with the rent expected for its busy GPU-hours. If there was no day
    to compare, `startsAt` and `endsAt` are null, and the totals are 0."""

    result: Result = Field(
        description="The result of comparing the income with the GPUs' work. `low` means that the"
        " income is below 60 % of the expected amount. `unchecked` means that it could not be"
        " confirmed."
    )
    is_warning: bool = Field(
        description="Whether to warn investors: true if `result` is `low`, or if the GPUs are"
        " mostly idle and earn far less than forecast."
    )
    text: str
    yardstick: Basis | None = Field(
        description="The source of the expected rent. Null if there is nothing to compare the"
        " income with."
    )
    starts_at: int | None = Field(description="The start of the checked period, in Unix seconds.")
    ends_at: int | None = Field(description="The end of the checked period, in Unix seconds.")
    busy_gpu_seconds: int
    hidden_gpu_seconds: int = Field(
        description="GPU-seconds that were reported as idle, but count as busy because of their"
        " energy use."
    )
    expected_usd6: BigInteger = Field(
        description="The value of the busy GPU-hours at the expected rent, in 10⁻⁶ dollars."
    )
    forecast_usd6: BigInteger = Field(
        description="The income that the issuer forecast for the period, in 10⁻⁶ dollars. 0"
        " without a forecast."
    )
    received_usd6: BigInteger = Field(
        description="The income received for the period, in 10⁻⁶ dollars. Excludes fees, royalties"
        " and payments by related parties."
    )
    missing_usd6: BigInteger = Field(
        description="How far the income falls short of the expected amount, in 10⁻⁶ dollars."
    )


def income_check_answer(check: IncomeCheck) -> IncomeCheckAnswer:
    return IncomeCheckAnswer.from_record(
        check,
        text=describe_check(check),
        starts_at=check.days.start * DAY_SECONDS or None,
        ends_at=check.days.stop * DAY_SECONDS or None,
    )


def title_of(check: IncomeCheck) -> str:
    return _TITLES[check.result]


def describe_warning(check: IncomeCheck) -> str:
    """Describe the check for a notice. Figures that prove nothing are left out."""
    if check.result is Result.UNCHECKED and check.yardstick is Basis.HISTORY:
        return _NO_YARDSTICK
    return describe_check(check)


def describe_check(check: IncomeCheck) -> str:
    """Describe the check's result, figures and benchmark, and what it cannot know."""
    if check.yardstick is None:
        return _NO_YARDSTICK
    if not check.days:
        return "The income is not checked: no busy GPU-hours are measured whose income is due."
    first, last = (utc(day * DAY_SECONDS)[:10] for day in (check.days[0], check.days[-1]))
    text = (
        f"The cluster received {whole_dollars(check.received_usd6)} for"
        f" {check.busy_gpu_seconds // EPOCH_SECONDS:,} busy GPU-hours from {first} to {last}. At"
        f" {_YARDSTICKS[check.yardstick]}, they are worth"
        f" {whole_dollars(check.expected_usd6)}."
    )
    if hidden := check.hidden_gpu_seconds // EPOCH_SECONDS:
        text += f" {hidden:,} of these hours were reported as idle, but used the energy of work."
        text += " A wrong `idlePower` looks the same."
    if check.forecast_usd6:
        planned = whole_dollars(check.forecast_usd6)
        text += f" At this lowered rent, the forecast meant to sell hours for {planned}."
    if check.result is Result.LOW:
        return (
            f"About {whole_dollars(check.missing_usd6)} of income seems to be missing. {text}"
            " The operator may have kept it. Innocent causes are low prices, unsold work, late"
            " payments, and rent that was prepaid without stating its period."
        )
    if check.result is Result.MATCHES:
        return (
            f"{text} Income above that could be withheld unseen, as rented GPUs are often idle."
            f" {_BY_ARRIVAL}"
        )
    if check.yardstick is Basis.HISTORY:
        return f"{_NO_YARDSTICK} {text}"
    if check.is_plausible:
        return (
            "The payments are high enough for the days that they state. They arrive too late or too"
            " rarely to confirm those days."
        )
    return (
        f"The income is not confirmed. {text} {_BY_ARRIVAL} Few sales, late or rare payments, and"
        " income that was not passed on look alike."
    )
