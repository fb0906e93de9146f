"""Defines the JSON models of waterfalls and portfolios, for the REST API and for `--json`."""

from collections.abc import Iterable
from datetime import date
from typing import Literal

from pydantic import Field

from rackstream.base.schemas import (
    Account,
    AnswerBlock,
    BigInteger,
    Bps,
    Hash,
    Model,
    Row,
)
from rackstream.chain.views import Block, TrancheState
from rackstream.kit.json_fields import ShareAmount, Usd6Amount
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.clusters.schemas import IncomeRate, Streaming, income_rates
from rackstream.own.income.reader import HoldingRow, PortfolioPage


class OperatorLevel(Model):
    """The operator's part of the income, which pays for energy and other running costs."""

    assigned_usd6: BigInteger = Field(
        description="Total set aside for the operator so far, in 10⁻⁶ dollars."
    )
    earned_usd6: BigInteger = Field(
        description="The running costs due to the operator for hours whose metrics are final, in"
        " 10⁻⁶ dollars."
    )
    escrowed_usd6: BigInteger = Field(
        description="The operator's pay that is held in escrow, for hours whose metrics are not"
        " final yet, in 10⁻⁶ dollars."
    )
    paid_usd6: Usd6Amount
    shortfall_usd6: BigInteger = Field(
        description="Running costs that income has not covered yet, in 10⁻⁶ dollars. The next"
        " income pays them first."
    )


class TrancheLevel(Row):
    """The part of the income that goes to one loan."""

    tranche: Account = Field(description="The address of the loan's contract.")
    assigned_usd6: BigInteger = Field(
        description="Total set aside for this loan so far, in 10⁻⁶ dollars."
    )
    paid_usd6: Usd6Amount


class ReserveLevel(Model):
    """The part of the income that is saved to replace GPUs."""

    assigned_usd6: BigInteger = Field(
        description="Total set aside for the reserve so far, in 10⁻⁶ dollars."
    )
    drawn_usd6: Usd6Amount
    share_bps: Bps = Field(
        description="The reserve's part of income after costs and loans, in basis points."
    )
    target_usd6: BigInteger = Field(
        description="The balance at which the reserve stops filling, in 10⁻⁶ dollars."
    )


class HoldersLevel(Model):
    """The remaining income, which goes to the holders."""

    assigned_usd6: BigInteger = Field(
        description="Total set aside for holders so far, in 10⁻⁶ dollars."
    )
    funded_usd6: BigInteger = Field(
        description="Income sent to the share contract for gradual release to holders, including"
        " any part not released yet, in 10⁻⁶ dollars."
    )


class WaterfallAnswer(Model):
    """The split of a cluster's income. The levels are paid in this order: operator, tranches,
    reserve, holders. `receivedUsd6` = `undistributedUsd6` + all `assignedUsd6`."""

    block: AnswerBlock
    cluster_id: int
    received_usd6: Usd6Amount
    undistributed_usd6: BigInteger = Field(
        description="Income received since the last distribution, in 10⁻⁶ dollars."
    )
    operator: OperatorLevel
    tranches: list[TrancheLevel] = Field(
        description="The income that goes to each loan, the most senior first."
    )
    reserve: ReserveLevel
    holders: HoldersLevel


class PortfolioShare(Row):
    """The shares that an address holds in one cluster."""

    cluster_id: int
    name: str
    symbol: str
    share: Account = Field(description="The address of the cluster's share token.")
    units: BigInteger = Field(description="The shares that the address holds, in 10⁻⁶ shares.")
    supply_units: BigInteger = Field(
        description="The shares of all holders together, in 10⁻⁶ shares."
    )
    pledged_units: ShareAmount
    assigned_units: BigInteger = Field(
        description="Pledged shares whose income goes to somebody else, in 10⁻⁶ shares."
    )
    frozen_units: BigInteger = Field(
        description="The shares frozen by a legal order, in 10⁻⁶ shares. Can exceed `units`."
    )
    is_frozen: bool = Field(
        description="Whether a legal order has frozen the address's income as well as its shares."
    )
    claimable_usd6: BigInteger = Field(
        description="The income that can be claimed now, in 10⁻⁶ dollars. 0 while `isFrozen` is"
        " true."
    )
    held_usd6: BigInteger = Field(
        description="Income that cannot be claimed because a legal order has frozen it, in 10⁻⁶"
        " dollars."
    )
    claimed_usd6: Usd6Amount
    earned_usd6: BigInteger = Field(
        description="All income earned so far, whether claimed, claimable or frozen, in 10⁻⁶"
        " dollars."
    )
    payee: Account = Field(description="The address that receives the claimed income.")
    rates: list[IncomeRate] = Field(
        description="How fast `earnedUsd6` grows, now and later, even during a freeze. The last"
        " rate is 0."
    )
    streaming: Streaming = Field(description="This holding's part of the income that is to come.")


class PortfolioAnswer(Model):
    """An address's shares and income. Income that others have assigned to it is not included."""

    block: AnswerBlock
    owner: Account
    total_claimable_usd6: BigInteger | None = Field(
        description="All that a claim pays now, in 10⁻⁶ dollars: the income of shares, loan"
        " payments, proceeds and refunds. Null if the chain's events could not be read in time."
    )
    claimable_usd6: Usd6Amount
    held_usd6: BigInteger = Field(
        description="Income that a legal order has frozen, in 10⁻⁶ dollars."
    )
    claimed_usd6: Usd6Amount
    earned_usd6: BigInteger = Field(
        description="All income earned so far, whether claimed, claimable or frozen, in 10⁻⁶"
        " dollars."
    )
    rates: list[IncomeRate] = Field(
        description="The current and future rates at which `claimableUsd6` grows. Excludes frozen"
        " income."
    )
    streaming: Streaming | None = Field(
        description="The income that is to come, without frozen holdings. Null without a holding."
    )
    holdings: list[PortfolioShare] = Field(
        description="The clusters in which the address has shares or has earned income, sorted by"
        " id."
    )


class PaidIncome(Model):
    cluster_id: int
    kind: Literal["income", "assigned", "capital", "sale"] = Field(
        description="The kind of payment. `income`: from the address's own shares. `assigned`:"
        " income that others assigned to it. `capital`: from a retired cluster. `sale`: the price"
        " of sold shares, unless you pass `sales=false`."
    )
    amount_usd6: Usd6Amount
    account: Account = Field(
        description="The wallet that earned the payment. This is `owner`, unless it was earned by"
        " an earlier wallet that the owner has lost."
    )
    paid_to: Account
    paid_at: int = Field(description="When the payment was made, in Unix seconds.")
    transaction: Hash


class PaymentsAnswer(Model):
    block: AnswerBlock
    owner: Account
    next: str | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    payments: list[PaidIncome] = Field(description="The payments, newest first.")


class IncomeDay(Model):
    day: date = Field(description="The day on which the income was earned (UTC).")
    cluster_id: int
    shares_usd6: BigInteger = Field(
        description="Income earned by the address's own shares, in 10⁻⁶ dollars."
    )
    assigned_usd6: BigInteger = Field(
        description="Income that others have assigned to the address, in 10⁻⁶ dollars."
    )


class IncomeAnswer(Model):
    block: AnswerBlock
    owner: Account
    days: list[IncomeDay] = Field(
        description="The income by day and cluster. Days without income are left out."
    )


def waterfall_answer(
    block: Block, reading: ClusterReading, tranches: Iterable[TrancheState]
) -> WaterfallAnswer:
    income = reading.income
    spec = reading.spec
    return WaterfallAnswer(
        block=block,
        cluster_id=reading.id,
        received_usd6=income.received,
        undistributed_usd6=income.undistributed,
        operator=OperatorLevel(
            assigned_usd6=income.operator_assigned,
            earned_usd6=income.operator_earned,
            escrowed_usd6=income.escrowed,
            paid_usd6=income.operator_paid,
            shortfall_usd6=income.operator_shortfall,
        ),
        tranches=[TrancheLevel.from_record(loan, tranche=loan.address) for loan in tranches],
        reserve=ReserveLevel(
            assigned_usd6=income.reserve_assigned,
            drawn_usd6=income.reserve_drawn,
            share_bps=spec.reserve_share_bps,
            target_usd6=spec.reserve_target_usd6,
        ),
        holders=HoldersLevel(
            assigned_usd6=income.holders_assigned,
            funded_usd6=income.holders_streamed,
        ),
    )


def portfolio_answer(block: Block, page: PortfolioPage, total_usd6: int | None) -> PortfolioAnswer:
    return PortfolioAnswer(
        block=block,
        owner=page.owner,
        total_claimable_usd6=total_usd6,
        claimable_usd6=page.claimable.usd6,
        held_usd6=page.held,
        claimed_usd6=sum(row.account.claimed_usd6 for row in page.rows),
        earned_usd6=sum(row.earned for row in page.rows),
        rates=income_rates(page.claimable.rates),
        streaming=Streaming.of(page.claimable) if page.rows else None,
        holdings=[_holding(row) for row in page.rows],
    )


def _holding(row: HoldingRow) -> PortfolioShare:
    account = row.account
    share = row.share
    return PortfolioShare.from_record(
        share,
        account,
        cluster_id=row.cluster.reading.id,
        share=share.address,
        units=account.balance,
        supply_units=share.supply,
        pledged_units=account.encumbered,
        assigned_units=account.assigned,
        frozen_units=account.frozen,
        is_frozen=row.is_frozen,
        claimable_usd6=row.ready.usd6,
        held_usd6=row.claimable.usd6 - row.ready.usd6,
        earned_usd6=row.earned,
        rates=income_rates(row.claimable.rates),
        streaming=Streaming.of(row.claimable),
    )
