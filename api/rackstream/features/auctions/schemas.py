"""Defines the JSON models of auctions, for the REST API and for `--json`."""

from __future__ import annotations

from pydantic import Field

from rackstream.chain.views import Block
from rackstream.features.auctions.reader import Sale, Stage
from rackstream.features.prepayments.schemas import PrepaidTotals
from rackstream.schemas import Account, AnswerBlock, BigInteger, Hash, Model, Row


class ClusterBid(Row):
    bidder: Account
    amount_usd6: BigInteger
    at: int


class RunningAuction(Model):
    ends_at: int = Field(description="End of bidding. A late bid extends it.")
    min_bid_usd6: BigInteger
    enforced_loan: Account | None = Field(description="Null for a sale by consent.")
    document: Hash = Field(description="SHA-256 of the terms of sale.")


class SaleParts(Model):
    """How the sale price was split. During the auction: how the leading bid would be split."""

    lenders_usd6: BigInteger
    operator_usd6: BigInteger
    holders_usd6: BigInteger


class SaleAppraisal(Model):
    book_usd6: BigInteger = Field(description="Price of the accepted GPUs less depreciation.")
    fair_usd6: BigInteger = Field(description="The lowest bid at which keepers close the auction.")
    is_floor: bool = Field(description="Whether the contract closes none below `fairUsd6` either.")
    cure_usd6: BigInteger = Field(description="The payment that ends all defaults for a day.")
    waiting_usd6: BigInteger = Field(description="In a default: earned, but not distributed.")
    rest_usd6: BigInteger = Field(description="`cureUsd6` after distributing what can be moved.")


class AuctionAnswer(Model):
    block: AnswerBlock
    cluster_id: int
    auction: Account | None = Field(None, description="Null if the cluster cannot be auctioned.")
    stage: Stage = Stage.NONE
    running: RunningAuction | None = None
    bids: list[ClusterBid] = Field([], description="The newest auction's bids, the highest first.")
    division: SaleParts | None = None
    appraisal: SaleAppraisal | None = Field(None, description="Null unless in auction or default.")
    prepaid: PrepaidTotals | None = Field(None, description="Null if `appraisal` is.")
    loans_in_default: list[Account] = Field([], description="The most senior first.")
    refundable_usd6: dict[str, BigInteger] = Field({}, description="Withdrawable money, by bidder.")


def auction_answer(block: Block, cluster_id: int, sale: Sale | None) -> AuctionAnswer:
    if sale is None:
        return AuctionAnswer.model_validate({"block": block, "clusterId": cluster_id})
    lot = sale.lot
    running = None
    if lot is not None:
        running = RunningAuction.from_record(
            lot, min_bid_usd6=sale.min_bid_usd6, enforced_loan=lot.facility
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
