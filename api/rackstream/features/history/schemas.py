"""Defines the JSON models of a cluster's history."""

from __future__ import annotations

from pydantic import Field

from rackstream.features.history.reader import History
from rackstream.features.outlooks.schemas import DeliveryAnswer
from rackstream.schemas import AnswerBlock, BigInteger, Bps, Model, Row, SignedInteger


class MonthFields(Row):
    income_usd6: BigInteger = Field(description="Received in the month, after fees and royalties.")
    earned_usd6: BigInteger = Field(
        description="Paid for the month's work, whenever it arrived. Without related parties."
    )
    costs_usd6: SignedInteger = Field(description="Running costs, as assigned to the operator.")
    lenders_usd6: BigInteger
    reserve_usd6: SignedInteger
    holders_usd6: BigInteger
    per_share_usd6: BigInteger = Field(description="The holders' income per whole share.")
    debt_usd6: BigInteger = Field(description="Principal and interest at the month's end, or now.")
    availability_bps: Bps | None = Field(description="Null if no hour is final.")
    utilisation_bps: Bps | None
    rent_usd6: BigInteger | None = Field(
        description="Revenue per busy GPU-hour; null if none was busy, or is invoiced yet."
    )
    contracted_gpu_seconds: int
    available_gpu_seconds: int
    busy_gpu_seconds: int
    energy_wh: int


class ListedMonth(MonthFields):
    """A calendar month in UTC."""

    start: int = Field(description="Unix seconds.")


class ListedOutage(Row):
    """Consecutive hours in which GPUs were down. Times are Unix seconds."""

    start: int
    end: int
    lost_gpu_seconds: int


class HistoryFields(Model):
    block: AnswerBlock
    cluster_id: int
    outages: list[ListedOutage] = Field(description="Periods with less than 50 % availability.")
    disruptions: list[ListedOutage] = Field(description="Periods with less than 90 % availability.")
    rent_trend_bps: int | None = Field(
        description="The rent's measured annual change; null before four whole months."
    )
    forecast: DeliveryAnswer | None = Field(description="Null without one, or before 30 days.")


class HistoryAnswer(HistoryFields):
    rows: list[ListedMonth] = Field(description="Oldest first, up to the present month.")


def history_answer(history: History) -> HistoryAnswer:
    rows = [ListedMonth.from_record(month, month.gpu_time) for month in history.months]
    return HistoryAnswer.from_record(history, rows=rows)
