"""JSON models of offers and trades, for the REST API and for `--json`."""

from __future__ import annotations

from pydantic import Field

from rackstream.domain.signing.codec import to_hex
from rackstream.features.trades.reader import CoveredOffer, ShareTrade
from rackstream.schemas import Account, AnswerBlock, BigInteger, Hash, Model


class ListedShareOffer(Model):
    """`maker` to `salt` are the fields of the offer that `ShareMarket.take` expects, in order."""

    offer_id: Hash
    maker: Account
    taker: Account = Field(description="The only account that may take it; zero for anyone.")
    cluster_id: int
    is_sale: bool = Field(description="Whether the maker sells.")
    offered_units: BigInteger
    min_units: BigInteger = Field(description="The smallest trade.")
    price_usd6: BigInteger = Field(description="Of a whole share.")
    expires_at: int
    salt: int
    left_units: BigInteger
    covered_units: BigInteger = Field(
        description="Of those left, what the maker's balance and allowance cover."
    )


class ShareOffersAnswer(Model):
    block: AnswerBlock
    total: int = Field(description="Number of the cluster's open offers.")
    next: int | None = Field(description="`after` of the next page; null on the last one.")
    offers: list[ListedShareOffer]


class ListedTrade(Model):
    number: int = Field(description="Counts the cluster's trades from 1.")
    offer_id: Hash
    seller: Account
    buyer: Account
    units: BigInteger
    price_usd6: BigInteger = Field(description="Of a whole share.")
    amount_usd6: BigInteger
    time: int
    transaction: Hash


class TradesAnswer(Model):
    block: AnswerBlock
    next: int | None = Field(description="`before` of the next page; null on the last one.")
    trades: list[ListedTrade]


def listed_offer(found: CoveredOffer) -> ListedShareOffer:
    terms = found.terms
    return ListedShareOffer(
        offer_id=to_hex(found.id),
        maker=terms.maker,
        taker=terms.taker,
        cluster_id=terms.cluster_id,
        is_sale=terms.is_sale,
        offered_units=str(terms.shares),
        min_units=str(terms.min_shares),
        price_usd6=str(terms.price_usd6),
        expires_at=terms.expires_at,
        salt=terms.salt,
        left_units=str(found.left),
        covered_units=str(found.covered),
    )


def listed_trade(found: ShareTrade) -> ListedTrade:
    return ListedTrade(
        number=found.number,
        offer_id=to_hex(found.offer_id),
        seller=found.seller,
        buyer=found.buyer,
        units=str(found.shares),
        price_usd6=str(found.price_usd6),
        amount_usd6=str(found.amount_usd6),
        time=found.time,
        transaction=to_hex(found.tx_hash),
    )
