"""Defines the JSON models of a cluster's outlook and of its payers."""

from typing import TYPE_CHECKING

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Model, Row, SignedInteger
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.outlook.case import Case
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.invest.outlooks.accounts import AccountsFields
from rackstream.kit.json_fields import Usd6Amount
from rackstream.own.clusters.outlook import Basis, Outlook
from rackstream.own.income.check import IncomeCheckAnswer, income_check_answer
from rackstream.own.income.status import IncomeStatusAnswer, income_status_answer

if TYPE_CHECKING:
    from rackstream.invest.outlooks.reader import Prospects


class _CashFields(Row):
    income_usd6: Usd6Amount
    operator_usd6: Usd6Amount
    lenders_usd6: Usd6Amount
    reserve_usd6: SignedInteger = Field(
        description="The change in the reserve's balance, in 10⁻⁶ dollars."
    )
    holders_usd6: Usd6Amount


class OutlookMonth(AccountsFields, _CashFields):
    """One month of the cluster's projected cash flow and accounts. The last month includes the
    hardware's resale and the payout of the reserve."""


class OutlookLender(Row):
    """The projected result of one loan."""

    lent_usd6: BigInteger = Field(
        description="The loan's debt when the outlook starts, in 10⁻⁶ dollars."
    )
    received_usd6: BigInteger = Field(
        description="The principal and interest that the lenders receive, in 10⁻⁶ dollars."
    )
    lost_usd6: BigInteger = Field(
        description="The principal and interest that are still unpaid after the hardware's resale,"
        " in 10⁻⁶ dollars."
    )
    return_bps: int = Field(description="The lenders' annual return, in basis points.")


class OutlookCase(Row):
    """The projected return if rents change by `rentChangeBps` a year. `paybackMonth` and
    `defaultMonth` count from 1, and are null if the event never happens."""

    rent_change_bps: int = Field(
        description="The assumed change of the rent per year, in basis points."
    )
    return_bps: int = Field(description="The annual internal rate of return, in basis points.")
    return_without_outside_bps: int = Field(
        description="The annual return, leaving out the operator's self-reported income from"
        " outside the platform, in basis points."
    )
    back_per_share_usd6: BigInteger = Field(
        description="The total payout per share over the hardware's life, in 10⁻⁶ dollars."
    )
    back_per_dollar_usd6: BigInteger = Field(
        description="The total payout per dollar invested over the hardware's life, in 10⁻⁶"
        " dollars."
    )
    payback_month: int | None = Field(
        description="The month in which holders have earned back the share's price, counted from"
        " 1. Null if never."
    )
    lowest_dscr_bps: int | None = Field(
        description="The lowest monthly debt service coverage ratio, in basis points. Null without"
        " loans."
    )
    default_month: int | None = Field(
        description="The month in which a loan defaults, counted from 1. Null if none does."
    )
    break_even_rent_usd6: BigInteger | None = Field(
        description="The lowest starting rent per GPU-hour at which holders earn back what a"
        " share costs, in 10⁻⁶ dollars. Null if no rent is enough."
    )
    break_even_token_prices: dict[str, BigInteger] | None = Field(
        description="The inference prices at which holders earn back the share price, in 10⁻⁶"
        " dollars per million tokens, by kind of token. Null if the request has no token prices,"
        " or if no price is high enough."
    )
    months: list[OutlookMonth]
    is_repaid_sooner: bool = Field(
        description="Whether `months` and the holders' figures assume faster repayment than agreed,"
        " because lenders would be left unpaid. Lenders' figures always follow the agreed payments."
    )
    lenders: list[OutlookLender] = Field(description="One entry per loan, the most senior first.")


class OutlookAnswer(Model):
    """A share's expected return. It is a calculation, not advice or a promise. If `cases` is empty,
    `missing` says why."""

    block: AnswerBlock | None = Field(
        description="The block at which the chain was read. Null if the outlook was computed from"
        " a cluster's file."
    )
    basis: Basis = Field(description="The source of the assumed rent and utilisation.")
    based_from: int | None = Field(
        description="The start of the period in which the rent was measured, in Unix seconds. Null"
        " if it was not measured."
    )
    based_until: int | None = Field(
        description="The end of the period in which the rent was measured, in Unix seconds. Null"
        " if it was not measured."
    )
    price_usd6: BigInteger = Field(description="Price of a share, in 10⁻⁶ dollars.")
    rent_usd6: BigInteger = Field(
        description="The assumed revenue per GPU-hour sold, at today's prices, in 10⁻⁶ dollars."
    )
    later_rents_usd6: list[BigInteger] = Field(
        description="The assumed rents of the second and later years, in 10⁻⁶ dollars. Empty unless"
        " yearly rents were given."
    )
    fees_bps: int = Field(
        description="The part of `rentUsd6` that marketplaces keep, in basis points. It is 0 on"
        " chain, where rents are after fees."
    )
    outside_usd6: BigInteger = Field(
        description="The part of `rentUsd6` that is earned outside the platform and self-reported"
        " by the operator, in 10⁻⁶ dollars per GPU-hour."
    )
    index_usd6: BigInteger | None = Field(
        description="The median price of recent leases of this GPU model, in 10⁻⁶ dollars per"
        " GPU-hour. Null if there are too few leases."
    )
    rent_trend_bps: int | None = Field(
        description="The measured change of the rent per year, in basis points. Null until four"
        " whole months are measured."
    )
    utilisation_bps: int = Field(
        description="The part of all GPU-hours assumed to be sold, in basis points."
    )
    resale_usd6: BigInteger = Field(
        description="The assumed resale price of one GPU at the end of the hardware's life, in"
        " 10⁻⁶ dollars."
    )
    income_per_million_tokens_usd6: BigInteger | None = Field(
        description="The income per million tokens sold, in 10⁻⁶ dollars. Null unless token prices"
        " are given."
    )
    cost_per_million_tokens_usd6: BigInteger | None = Field(
        description="The running cost per million tokens sold, in 10⁻⁶ dollars. Null unless token"
        " prices are given."
    )
    notes: list[str]
    labels: list[str] = Field(
        description="Short reasons to doubt the return, such as a capped rent or unusual terms."
    )
    uneven_returns_bps: list[int] = Field(
        description="The middle case's lowest and highest plausible annual return, in basis points."
        " Empty unless revenue is uneven."
    )
    warning: str | None = Field(
        description="A warning if the outlook is unreliable, as with too few measurements. Null"
        " otherwise."
    )
    missing: str | None = Field(description="Why no return could be computed, if `cases` is empty.")
    cases: list[OutlookCase]
    if_contracts_hold: OutlookCase | None = Field(
        description="The middle case, if refundable leases and prepayments run to their end, and"
        " the rent is fixed for as long as the issuer claims. Null without such contracts."
    )


class DeliveryAnswer(Model):
    """The issuer's forecast, next to what the cluster has delivered."""

    verdict: str = Field(description="How the revenue compares with the forecast, in words.")
    revenue_bps: int = Field(
        description="Estimated revenue divided by forecast revenue, in basis points. 10000 means"
        " that the forecast is met."
    )
    forecast_rent_usd6: BigInteger = Field(
        description="The forecast rent per busy GPU-hour, in 10⁻⁶ dollars."
    )
    rent_usd6: BigInteger = Field(
        description="The rent per busy GPU-hour that the current outlook uses, in 10⁻⁶ dollars."
    )
    forecast_utilisation_bps: int = Field(
        description="The part of the GPU time that was forecast to be sold, in basis points."
    )
    utilisation_bps: int = Field(
        description="The part of the GPU time that was busy, in basis points."
    )
    forecast_per_share_usd6: BigInteger = Field(
        description="The income per share that was forecast up to now, in 10⁻⁶ dollars."
    )
    per_share_usd6: BigInteger = Field(
        description="The holders' income per share since the start, in 10⁻⁶ dollars."
    )


class PayersAnswer(Model):
    """A cluster's income by source, over the last `hours` hours (at most 720). The totals for
    inference, leases and outside income include payments from related parties."""

    block: AnswerBlock
    hours: int = Field(description="The length of the period, in hours.")
    inference_usd6: BigInteger = Field(
        description="Income from inference sold through gateways, before fees and royalties, in"
        " 10⁻⁶ dollars."
    )
    leases_usd6: Usd6Amount
    outside_usd6: BigInteger = Field(
        description="Income from outside the platform, as the operator reports it, in 10⁻⁶ dollars."
    )
    payers: int = Field(description="The number of different payers.")
    largest_bps: int = Field(
        description="The largest payer's part of all customer payments, in basis points."
    )
    related_usd6: BigInteger = Field(description="Income paid by related parties, in 10⁻⁶ dollars.")
    unknown_usd6: BigInteger = Field(
        description="Income whose payer is unknown because it was paid through a contract, in 10⁻⁶"
        " dollars."
    )
    contracted_usd6: BigInteger = Field(
        description="The rent for future hours that unrelated customers have already leased, in"
        " 10⁻⁶ dollars."
    )
    contracted_until: int | None = Field(
        description="When the last lease of an unrelated customer ends, in Unix seconds. Null if"
        " there is none."
    )
    busy_gpu_seconds: int
    unpaid_gpu_seconds: int | None = Field(
        description="Busy GPU-seconds that earned no income. Null if unknown, because agents do"
        " not report billable time."
    )
    per_busy_hour_usd6: BigInteger | None = Field(
        description="Revenue per busy GPU-hour, without fees and payments by related parties, in"
        " 10⁻⁶ dollars. Null if it cannot be estimated."
    )
    covered_usd6: BigInteger = Field(
        description="Income from outside the platform that was earned in the measured hours, even"
        " if it was paid earlier or later, in 10⁻⁶ dollars."
    )
    covered_gpu_seconds: int = Field(
        description="The busy GPU-seconds of the hours for which the operator reported income from"
        " outside the platform."
    )
    offices: dict[str, list[Account]] = Field(
        description="The accounts that hold each of the cluster's roles."
    )
    one_off_usd6: BigInteger = Field(
        description="The income that came as one-off payments, in 10⁻⁶ dollars."
    )
    income_check: IncomeCheckAnswer
    income_status: IncomeStatusAnswer | None = Field(
        description="Whether customers' payments are up to date. Null unless the cluster is"
        " operating."
    )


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
            months=[
                OutlookMonth.from_record(*month)
                for month in zip(case.months, case.accounts(), strict=True)
            ],
        )

    held = outlook.contract_case
    return OutlookAnswer.from_record(
        outlook.assumed,
        outlook,
        block=found.block if found else None,
        index_usd6=found.index_usd6 if found else None,
        notes=outlook.remarks,
        rent_trend_bps=rent_trend_bps,
        based_from=outlook.based_on.start * EPOCH_SECONDS if outlook.based_on else None,
        based_until=outlook.based_on.stop * EPOCH_SECONDS if outlook.based_on else None,
        cases=[answer_of(case) for case in outlook.cases],
        if_contracts_hold=held and answer_of(held),
    )


def payers_answer(found: Prospects) -> PayersAnswer:
    return PayersAnswer.from_record(
        found.income,
        found,
        block=found.block,
        income_check=income_check_answer(found.income_check),
        income_status=found.income_status and income_status_answer(found.income_status),
    )
