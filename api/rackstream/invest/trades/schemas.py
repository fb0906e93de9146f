"""JSON models of offers and trades, for the REST API and for `--json`."""

from typing import TYPE_CHECKING

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Hash, Model
from rackstream.chain.views import Block
from rackstream.finance.offerings.schemas import OfferingTerm
from rackstream.invest.trades.list_sales import Allocation, State
from rackstream.invest.trades.reader import CoveredOffer, ShareTrade
from rackstream.kit.json_fields import OfferSalt, ShareAmount, UnixTime, Usd6Amount

if TYPE_CHECKING:
    from rackstream.invest.trades.yields import PricedCluster


class ListedShareOffer(Model):
    """An offer to buy or sell shares. To accept it, call `ShareMarket.take` with the fields from
    `maker` to `salt`, in the order listed here."""

    offer_id: Hash
    maker: Account = Field(description="The account that made the offer.")
    taker: Account = Field(
        description="The only account that may accept the offer. The zero address means anyone."
    )
    cluster_id: int
    is_sale: bool = Field(
        description="True for an offer to sell shares, false for an offer to buy."
    )
    offered_units: ShareAmount
    min_units: BigInteger = Field(
        description="The smallest trade that the offer allows, in 10⁻⁶ shares."
    )
    price_usd6: BigInteger = Field(description="Price of a whole share, in 10⁻⁶ dollars.")
    expires_at: UnixTime
    salt: OfferSalt
    left_units: BigInteger = Field(
        description="The part of the offer that is not traded yet, in 10⁻⁶ shares."
    )
    covered_units: BigInteger = Field(
        description="The part of the offer that can be traded now, given its maker's balance and"
        " token allowance, in 10⁻⁶ shares."
    )
    is_overlapping: bool = Field(
        description="Whether the maker's offers in this cluster rest on the same shares or dollars,"
        " so that they cannot all be taken. `coveredUnits` counts those funds for each offer."
    )


class ListedCollateral(Model):
    """Collateral of a loan against shares that is for sale. Buy it with `ShareLoans.buy`."""

    cluster_id: int
    borrower: Account
    units: ShareAmount
    price_usd6: BigInteger = Field(description="Price of a whole share, in 10⁻⁶ dollars.")
    is_auction: bool = Field(
        description="True if the loan is being auctioned, false if only its borrower asks a price."
    )


class ShareOffersAnswer(Model):
    block: AnswerBlock
    total: int = Field(description="Number of the cluster's open offers.")
    next: int | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    offers: list[ListedShareOffer]
    collateral: list[ListedCollateral] = Field(
        description="All collateral that is for sale besides the offers, the cheapest first."
    )
    promises: list[OfferingTerm] = Field(
        description="What the cluster promises its holders, in words. Show this before somebody"
        " buys."
    )


class ListedAllocation(Model):
    """An investor of a list, and what it has bought from the seller's private offers."""

    row: int
    wallet: Account
    state: State
    units: ShareAmount
    bought_units: ShareAmount
    paid_usd6: Usd6Amount
    offer_id: Hash | None = Field(description="The investor's open offer, if it has one.")
    expires_at: UnixTime | None


class ListedTrade(Model):
    number: int = Field(description="The trade's sequence number in the cluster, starting at 1.")
    offer_id: Hash
    seller: Account
    buyer: Account
    units: ShareAmount
    price_usd6: BigInteger = Field(description="Price of a whole share, in 10⁻⁶ dollars.")
    amount_usd6: Usd6Amount
    time: UnixTime
    transaction: Hash


class TradesAnswer(Model):
    block: AnswerBlock
    next: int | None = Field(
        description="Pass this as `before` to get the next page. Null on the last page."
    )
    trades: list[ListedTrade]


class MeasuredYield(Model):
    """A share's yearly yield: `incomeUsd6` × 365 days ÷ (`until` − `since`) ÷ `valueUsd6`."""

    since: UnixTime
    until: UnixTime
    is_too_short: bool = Field(
        description="Whether the yield was measured over less than 30 days, which makes it"
        " unreliable."
    )
    income_usd6: BigInteger = Field(
        description="The income of all holders in this period, in 10⁻⁶ dollars."
    )
    value_usd6: BigInteger = Field(
        description="The value of all shares at the price `askUsd6`, in 10⁻⁶ dollars."
    )
    write_off_bps: BigInteger | None = Field(
        description="The hardware's annual loss of value, in basis points: one year divided by its"
        " remaining life. Null once that life has ended."
    )


class YieldAnswer(Model):
    block: AnswerBlock
    cluster_id: int
    ask_usd6: BigInteger | None = Field(
        description="The price per share at which anyone can buy $1,000 of shares, in 10⁻⁶"
        " dollars. Null without enough offers."
    )
    bid_usd6: BigInteger | None = Field(
        description="The price per share at which anyone can sell $1,000 of shares, in 10⁻⁶"
        " dollars. Null without enough bids."
    )
    recent_yield_bps: BigInteger | None = Field(
        description="The recent annual yield, as shown on the web pages, in basis points. Null if"
        " the price or the income is unknown."
    )
    income_per_day_usd6: BigInteger | None = Field(
        description="The expected daily income of all holders, in 10⁻⁶ dollars: a forecast from the"
        " last 30 paid days. Null if unknown, as on the cluster's first day."
    )
    last_paid_at: int | None = Field(
        description="When the latest invoice or prepayment was paid, in Unix seconds. Null unless"
        " the income is estimated from such payments."
    )
    is_rough: bool = Field(
        description="Whether income and yield are rough, because payments lack their periods."
    )
    measured: MeasuredYield | None = Field(
        description="The figures behind `recentYieldBps`. Null without a price, in the"
        " first hour, or if the cluster is not operating."
    )


def yield_answer(block: Block, priced: PricedCluster) -> YieldAnswer:
    found = priced.share_yield
    return YieldAnswer.from_record(
        priced,
        priced.quotes,
        block=block,
        cluster_id=priced.cluster.reading.id,
        measured=found and MeasuredYield.from_record(found, since=found.until - found.seconds),
    )


def listed_offer(found: CoveredOffer) -> ListedShareOffer:
    return ListedShareOffer.from_record(
        found.terms,
        offer_id=found.id,
        offered_units=found.terms.shares,
        min_units=found.terms.min_shares,
        left_units=found.left,
        covered_units=found.covered,
        is_overlapping=found.is_overlapping,
    )


def listed_allocation(found: Allocation) -> ListedAllocation:
    offer = found.newest_open
    return ListedAllocation.from_record(
        found,
        bought_units=found.bought,
        offer_id=offer and offer.id,
        expires_at=offer and offer.terms.expires_at,
    )


def listed_trade(found: ShareTrade) -> ListedTrade:
    return ListedTrade.from_record(found, units=found.shares, transaction=found.tx_hash)
