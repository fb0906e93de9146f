"""JSON models of offers and trades, for the REST API and for `--json`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from rackstream.chain.views import Block
from rackstream.features.offerings.schemas import OfferingTerm
from rackstream.features.trades.reader import CoveredOffer, ShareTrade
from rackstream.schemas import Account, AnswerBlock, BigInteger, Hash, Model

if TYPE_CHECKING:
    from rackstream.features.trades.yields import PricedCluster


class ListedShareOffer(Model):
    """An offer to buy or sell shares. To accept it, call `ShareMarket.take` with the fields from
    `maker` to `salt`, in the order listed here."""

    offer_id: Hash
    maker: Account
    taker: Account = Field(description="The only account that may take it; zero for anyone.")
    cluster_id: int
    is_sale: bool = Field(description="Whether the maker sells.")
    offered_units: BigInteger
    min_units: BigInteger = Field(description="The smallest trade.")
    price_usd6: BigInteger = Field(description="Price of a whole share.")
    expires_at: int
    salt: int
    left_units: BigInteger
    covered_units: BigInteger = Field(
        description="The remaining shares that the maker's balance and allowance cover."
    )


class ShareOffersAnswer(Model):
    block: AnswerBlock
    total: int = Field(description="Number of the cluster's open offers.")
    next: int | None = Field(description="`after` of the next page; null on the last one.")
    offers: list[ListedShareOffer]
    promises: list[OfferingTerm] = Field(description="Show these promises to a buyer.")


class ListedTrade(Model):
    number: int = Field(description="Counts the cluster's trades from 1.")
    offer_id: Hash
    seller: Account
    buyer: Account
    units: BigInteger
    price_usd6: BigInteger = Field(description="Price of a whole share.")
    amount_usd6: BigInteger
    time: int
    transaction: Hash


class TradesAnswer(Model):
    block: AnswerBlock
    next: int | None = Field(description="`before` of the next page; null on the last one.")
    trades: list[ListedTrade]


class MeasuredYield(Model):
    """A share's yearly yield: `incomeUsd6` × 365 days ÷ (`until` − `since`) ÷ `valueUsd6`."""

    since: int
    until: int
    is_too_short: bool = Field(description="Whether the period is shorter than 30 days.")
    income_usd6: BigInteger = Field(description="Assigned to all holders in this period.")
    value_usd6: BigInteger = Field(description="All shares at `priceUsd6`.")
    yield_bps: BigInteger = Field(description="Yearly yield, rounded down.")
    write_off_bps: BigInteger | None = Field(
        description="Yearly write-off: a year ÷ the hardware's remaining life; null after it."
    )


class YieldAnswer(Model):
    block: AnswerBlock
    cluster_id: int
    ask_usd6: BigInteger | None = Field(description="The price at which anyone can buy $1,000.")
    bid_usd6: BigInteger | None = Field(description="The price at which anyone can sell $1,000.")
    price_usd6: BigInteger | None = Field(description="The price of the yield: `askUsd6`.")
    recent_yield_bps: BigInteger | None = Field(description="The yield that pages show.")
    income_per_day_usd6: BigInteger | None = Field(description="All holders' 30-day average.")
    last_paid_at: int | None = Field(
        description="The latest invoice or prepayment, if the income is accrued from those."
    )
    measured: MeasuredYield | None = Field(
        description="Null without a price, in the first hour, or if the cluster is not operating."
    )


def yield_answer(block: Block, priced: PricedCluster, *, is_lifetime: bool) -> YieldAnswer:
    found = priced.assigned_yield(is_lifetime=is_lifetime)
    return YieldAnswer.from_record(
        priced,
        priced.quotes,
        block=block,
        cluster_id=priced.cluster.reading.id,
        measured=found
        and MeasuredYield.from_record(
            found, since=found.until - found.seconds, yield_bps=found.bps
        ),
    )


def listed_offer(found: CoveredOffer) -> ListedShareOffer:
    return ListedShareOffer.from_record(
        found.terms,
        offer_id=found.id,
        offered_units=found.terms.shares,
        min_units=found.terms.min_shares,
        left_units=found.left,
        covered_units=found.covered,
    )


def listed_trade(found: ShareTrade) -> ListedTrade:
    return ListedTrade.from_record(found, units=found.shares, transaction=found.tx_hash)
