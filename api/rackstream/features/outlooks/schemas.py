"""Defines the JSON models of a cluster's outlook and of its payers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from rackstream.domain.revenue.outlook import Case
from rackstream.features.clusters.outlook import Basis, Outlook
from rackstream.features.income.check import IncomeCheckAnswer, income_check_answer
from rackstream.features.income.status import IncomeStatusAnswer, income_status_answer
from rackstream.formatting import UNIT
from rackstream.schemas import Account, AnswerBlock, BigInteger, Model, Row, SignedInteger
from rackstream.types import EPOCH_SECONDS

if TYPE_CHECKING:
    from rackstream.features.outlooks.reader import Prospects


class OutlookMonth(Row):
    """One month of the cluster's projected cash flow. The last month includes the hardware's resale
    and the payout of the reserve."""

    income_usd6: BigInteger
    operator_usd6: BigInteger
    lenders_usd6: BigInteger
    reserve_usd6: SignedInteger
    holders_usd6: BigInteger


class OutlookCase(Row):
    """The projected return if rents change by `rentChangeBps` a year. `paybackMonth` and
    `defaultMonth` count from 1, and are null if the event never happens."""

    rent_change_bps: int
    return_bps: int = Field(description="The internal rate of return a year.")
    return_without_outside_bps: int = Field(description="Without the income from outside.")
    back_per_share_usd6: BigInteger
    back_per_dollar_usd6: BigInteger
    payback_month: int | None
    lowest_dscr_bps: int | None = Field(description="Null without loans.")
    default_month: int | None
    break_even_rent_usd6: BigInteger | None = Field(description="Today's rent for a zero return.")
    break_even_token_prices: dict[str, BigInteger] | None = Field(
        description="The same in 10⁻⁶ dollars for a million tokens of each kind."
    )
    months: list[OutlookMonth]


class OutlookAnswer(Model):
    """A share's expected return. It is a calculation, not advice or a promise. If `cases` is empty,
    `missing` says why."""

    block: AnswerBlock | None = Field(description="Null for a cluster's file.")
    basis: Basis = Field(description="The source of the rent and the hours sold.")
    based_from: int | None = Field(description="The Unix time from which the rent was measured.")
    based_until: int | None = Field(description="The Unix time until which the rent was measured.")
    price_usd6: BigInteger = Field(description="Price of a share.")
    rent_usd6: BigInteger = Field(description="Today's rent for a sold GPU-hour.")
    outside_usd6: BigInteger = Field(description="The part of the rent that the operator reported.")
    index_usd6: BigInteger | None = Field(description="The lease price index of the GPU model.")
    rent_trend_bps: int | None = Field(
        description="The rent's measured annual change; null before four whole months."
    )
    utilisation_bps: int = Field(description="The part of all GPU-hours assumed to be sold.")
    resale_usd6: BigInteger = Field(description="Resale price of one GPU, after the last month.")
    income_per_million_tokens_usd6: BigInteger | None = Field(description="If tokens are given.")
    cost_per_million_tokens_usd6: BigInteger | None = Field(description="Their running cost.")
    notes: list[str]
    warning: str | None = Field(description="Set if too little is measured to rely on.")
    missing: str | None
    cases: list[OutlookCase]


class DeliveryAnswer(Model):
    """The issuer's forecast, next to what the cluster has delivered."""

    verdict: str
    revenue_bps: int = Field(description="The estimated revenue as a part of the forecast's.")
    forecast_rent_usd6: BigInteger
    rent_usd6: BigInteger = Field(description="The outlook's rent per busy GPU-hour.")
    forecast_utilisation_bps: int
    utilisation_bps: int = Field(description="The part of the GPU time that was busy.")
    forecast_per_share_usd6: BigInteger
    per_share_usd6: BigInteger = Field(description="The holders' income since the start.")


class PayersAnswer(Model):
    """A cluster's income by source, over the last `hours` hours (at most 720). The totals for
    inference, leases and outside income include payments from related parties."""

    block: AnswerBlock
    hours: int
    inference_usd6: BigInteger = Field(description="Through gateways, before fees and royalties.")
    leases_usd6: BigInteger
    outside_usd6: BigInteger = Field(description="Outside income, as the operator reports it.")
    payers: int
    largest_bps: int = Field(description="The largest payer's part of what the payers paid.")
    related_usd6: BigInteger
    unknown_usd6: BigInteger
    contracted_usd6: BigInteger = Field(description="Rent of unrelated lessees for later hours.")
    contracted_until: int | None
    busy_gpu_seconds: int
    unpaid_gpu_seconds: int | None = Field(description="Null if billed time is not reported.")
    per_busy_hour_usd6: BigInteger | None = Field(description="Without related parties and fees.")
    covered_usd6: BigInteger = Field(description="Income from outside that is for these hours.")
    covered_gpu_seconds: int = Field(description="The busy time in its periods.")
    offices: dict[str, list[Account]]
    one_off_usd6: BigInteger = Field(description="The income that came as one-off payments.")
    income_check: IncomeCheckAnswer
    income_status: IncomeStatusAnswer | None = Field(description="Null unless the cluster runs.")


def outlook_answer(
    outlook: Outlook, found: Prospects | None = None, rent_trend_bps: int | None = None
) -> OutlookAnswer:
    def answer_of(case: Case) -> OutlookCase:
        return OutlookCase.from_record(
            case.assumed,
            case,
            return_without_outside_bps=outlook.without_outside(case).return_bps,
            back_per_share_usd6=case.back_usd6(case.assumed.price_usd6),
            back_per_dollar_usd6=case.back_usd6(UNIT),
            break_even_token_prices=outlook.break_even_prices_usd6(case),
            months=case.months,
        )

    return OutlookAnswer.from_record(
        outlook.assumed,
        outlook,
        block=found.block if found else None,
        index_usd6=found.index_usd6 if found else None,
        rent_trend_bps=rent_trend_bps,
        based_from=outlook.based_on.start * EPOCH_SECONDS if outlook.based_on else None,
        based_until=outlook.based_on.stop * EPOCH_SECONDS if outlook.based_on else None,
        cases=[answer_of(case) for case in outlook.cases],
    )


def payers_answer(found: Prospects) -> PayersAnswer:
    return PayersAnswer.from_record(
        found.income,
        found,
        block=found.block,
        income_check=income_check_answer(found.income_check),
        income_status=found.income_status and income_status_answer(found.income_status),
    )
