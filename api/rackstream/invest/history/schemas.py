"""Defines the JSON models of a cluster's history."""

from pydantic import Field

from rackstream.base.schemas import AnswerBlock, BigInteger, Bps, Model, Row, SignedInteger
from rackstream.invest.history.reader import History
from rackstream.invest.outlooks.accounts import AccountsFields
from rackstream.invest.outlooks.schemas import DeliveryAnswer
from rackstream.kit.json_fields import TotalGpuSeconds, UnixTime


class _MeasuredFields(Row):
    income_usd6: BigInteger = Field(
        description="Income received in the month, after fees and royalties, in 10⁻⁶ dollars."
    )
    earned_usd6: BigInteger = Field(
        description="Income earned in the month, regardless of when it was paid, in 10⁻⁶"
        " dollars. Excludes payments by related parties."
    )
    credits_usd6: BigInteger = Field(
        default=0,
        description="Refunds and credits to customers that were booked in the month, in 10⁻⁶"
        " dollars. They lower the income that is imported with them, or later.",
    )
    costs_usd6: SignedInteger = Field(
        description="The income set aside for the operator to cover running costs, in 10⁻⁶ dollars."
    )
    lenders_usd6: BigInteger = Field(
        description="The month's income that went to lenders, in 10⁻⁶ dollars."
    )
    reserve_usd6: SignedInteger = Field(
        description="The month's income that went to the hardware reserve, in 10⁻⁶ dollars."
        " Negative if the reserve was paid out."
    )
    holders_usd6: BigInteger = Field(
        description="The month's income that went to holders, in 10⁻⁶ dollars."
    )
    per_share_usd6: BigInteger = Field(
        description="The holders' income per whole share, in 10⁻⁶ dollars."
    )
    debt_usd6: BigInteger
    availability_bps: Bps | None = Field(
        description="Available GPU time divided by the total GPU time, in basis points. Null if"
        " the month has no final metrics."
    )
    utilisation_bps: Bps | None = Field(
        description="Busy GPU time divided by the total GPU time, in basis points. Null if the"
        " month has no final metrics."
    )
    rent_usd6: BigInteger | None = Field(
        description="Revenue per busy GPU-hour, in 10⁻⁶ dollars. Null if no GPU was busy, or no"
        " busy hour is invoiced yet."
    )
    contracted_gpu_seconds: TotalGpuSeconds
    available_gpu_seconds: int
    busy_gpu_seconds: int
    energy_wh: int = Field(description="The energy used in the month, in watt-hours.")


class MonthFields(AccountsFields, _MeasuredFields):
    """A month's cash, measurements and accounts."""


class ListedMonth(MonthFields):
    """A calendar month in UTC."""

    start: int = Field(description="The start of the month (UTC), in Unix seconds.")


class ListedOutage(Row):
    """Consecutive hours in which GPUs were down. Times are Unix seconds."""

    start: UnixTime
    end: UnixTime
    lost_gpu_seconds: int


class HistoryFields(Model):
    block: AnswerBlock
    cluster_id: int
    outages: list[ListedOutage] = Field(description="Periods with less than 50 % availability.")
    disruptions: list[ListedOutage] = Field(description="Periods with less than 90 % availability.")
    open_credit_usd6: BigInteger = Field(
        default=0,
        description="Credits that have yet to be deducted from imported income, in 10⁻⁶ dollars.",
    )
    rent_trend_bps: int | None = Field(
        description="The measured change of the rent per year, in basis points. Null until four"
        " whole months are measured."
    )
    forecast: DeliveryAnswer | None = Field(
        description="The issuer's forecast compared with actual results. Null without a forecast,"
        " or in the first 30 days."
    )


class HistoryAnswer(HistoryFields):
    rows: list[ListedMonth] = Field(
        description="One row per month, oldest first, up to the current month."
    )


def history_answer(history: History) -> HistoryAnswer:
    rows = [
        ListedMonth.from_record(month, month.gpu_time, accounts)
        for month, accounts in zip(history.months, history.accounts, strict=True)
    ]
    return HistoryAnswer.from_record(history, rows=rows)
