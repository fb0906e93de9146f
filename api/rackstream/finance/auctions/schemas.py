"""Defines the JSON models of auctions, for the REST API and for `--json`."""

from typing import Literal

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Hash, Model, Row
from rackstream.chain.views import Block
from rackstream.finance.auctions.reader import Sale, Stage
from rackstream.kit.json_fields import UnixTime, Usd6Amount
from rackstream.sell.prepayments.schemas import PrepaidTotals


class ClusterBid(Row):
    bidder: Account
    amount_usd6: Usd6Amount
    at: UnixTime


class RunningAuction(Model):
    ends_at: int = Field(description="When bidding ends, in Unix seconds. A late bid extends it.")
    next_step: Literal["last-call", "close"] = Field(
        description="What the sale needs next. A forced sale closes only after a last call."
    )
    next_step_from: int = Field(description="When that step becomes possible, in Unix seconds.")
    next_step_until: int = Field(description="The deadline of that step, in Unix seconds.")
    min_bid_usd6: Usd6Amount
    enforced_loan: Account | None = Field(
        description="The defaulted loan whose lenders forced this sale. Null if the parties agreed"
        " to sell."
    )
    document: Hash = Field(description="SHA-256 of the terms of sale.")


class SaleParts(Model):
    """How the sale price was split. During the auction: how the leading bid would be split."""

    lenders_usd6: Usd6Amount
    operator_usd6: Usd6Amount
    holders_usd6: Usd6Amount


class SaleAppraisal(Model):
    book_usd6: BigInteger = Field(
        description="The hardware's book value, in 10⁻⁶ dollars: the price of the accepted GPUs"
        " less depreciation."
    )
    fair_usd6: BigInteger = Field(
        description="The lowest bid at which the sale is completed automatically, in 10⁻⁶ dollars."
        " This assumes that the platform's keeper service has its standard settings."
    )
    is_floor: bool = Field(
        description="Whether the contract itself refuses to sell for less than `fairUsd6`."
    )
    cure_usd6: BigInteger = Field(
        description="The payment that would keep all loans out of default for a day, in 10⁻⁶"
        " dollars."
    )
    waiting_usd6: BigInteger = Field(
        description="Income that a cluster in default has earned but not yet distributed, in 10⁻⁶"
        " dollars."
    )
    rest_usd6: BigInteger = Field(
        description="The amount still needed to end the default once the undistributed income"
        " (`waitingUsd6`) has gone to the lenders, in 10⁻⁶ dollars."
    )


class AuctionAnswer(Model):
    block: AnswerBlock
    cluster_id: int
    auction: Account | None = Field(
        None,
        description="The address of the auction contract. Null if the cluster cannot be auctioned.",
    )
    stage: Stage = Stage.NONE
    running: RunningAuction | None = Field(
        default=None, description="The auction in progress, if there is one."
    )
    bids: list[ClusterBid] = Field([], description="The newest auction's bids, the highest first.")
    division: SaleParts | None = Field(
        default=None,
        description="How the sale price is split between lenders, operator and holders.",
    )
    appraisal: SaleAppraisal | None = Field(
        None,
        description="Figures for judging a bid. Null unless the cluster is being auctioned or is"
        " in default.",
    )
    prepaid: PrepaidTotals | None = Field(
        None,
        description="The totals of the rent that customers have prepaid. Null unless the cluster"
        " is being auctioned or is in default.",
    )
    loans_in_default: list[Account] = Field(
        [], description="The addresses of the loans in default, the most senior first."
    )
    refundable_usd6: dict[str, BigInteger] = Field(
        {}, description="The money that each bidder can withdraw, in 10⁻⁶ dollars, by address."
    )


def auction_answer(block: Block, cluster_id: int, sale: Sale | None) -> AuctionAnswer:
    if sale is None:
        return AuctionAnswer.model_validate({"block": block, "clusterId": cluster_id})
    lot = sale.lot
    running = None
    if lot is not None:
        running = RunningAuction.from_record(
            lot,
            next_step="last-call" if sale.schedule.needs_call(block.time) else "close",
            next_step_from=sale.schedule.next_step_from(block.time),
            next_step_until=sale.schedule.next_step_until(block.time),
            min_bid_usd6=sale.min_bid_usd6,
            enforced_loan=lot.facility,
        )
    return AuctionAnswer.from_record(
        sale,
        block=block,
        auction=sale.auction.address,
        stage=sale.stage(block.time),
        running=running,
        prepaid=PrepaidTotals.from_record(sale.prepaid) if sale.appraisal else None,
        loans_in_default=list(sale.defaulted.values()),
    )
