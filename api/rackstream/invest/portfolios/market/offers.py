"""Lists an account's open offers to trade shares, or to lend against them."""

from dataclasses import dataclass
from enum import StrEnum

from rackstream.domain.formatting import cents, rough_price, rough_share_count
from rackstream.domain.types import ClusterId
from rackstream.invest.share_loans.reader.positions import FundedLoanOffer
from rackstream.invest.trades.reader import CoveredOffer, short_id


class OfferKind(StrEnum):
    SELL = "sell"
    BUY = "buy"
    LEND = "lend"


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenOffer:
    """The unfilled part of an offer. It locks nothing, so a portfolio's totals exclude it.

    Attributes:
        price_usd6: The price of a whole share, or the most that is lent against one.
        left_usd6: The dollars that change hands if all of it is taken.
        covered_usd6: The part of `left_usd6` for which the account has the funds now.
        left_units: The shares that remain; None for a loan offer.
        share_cover_usd6: A share's value as collateral; None for a trade, or if it is unknown.
        is_overlapping: See `CoveredOffer`.
    """

    offer_id: bytes
    kind: OfferKind
    cluster_id: ClusterId
    price_usd6: int
    left_usd6: int
    covered_usd6: int
    expires_at: int
    left_units: int | None = None
    share_cover_usd6: int | None = None
    is_overlapping: bool = False

    @classmethod
    def to_trade(cls, offer: CoveredOffer) -> OpenOffer:
        terms = offer.terms
        return cls(
            offer_id=offer.id,
            kind=OfferKind.SELL if terms.is_sale else OfferKind.BUY,
            cluster_id=terms.cluster_id,
            price_usd6=terms.price_usd6,
            left_usd6=terms.quote_usd6(offer.left),
            covered_usd6=terms.quote_usd6(offer.covered),
            expires_at=terms.expires_at,
            left_units=offer.left,
            is_overlapping=offer.is_overlapping,
        )

    @classmethod
    def to_lend(cls, funded: FundedLoanOffer) -> OpenOffer:
        terms = funded.offer.terms
        return cls(
            offer_id=funded.offer.id,
            kind=OfferKind.LEND,
            cluster_id=terms.cluster_id,
            price_usd6=terms.limit_usd6_per_share,
            left_usd6=funded.offer.left_usd6,
            covered_usd6=funded.covered_usd6,
            expires_at=terms.expires_at,
            share_cover_usd6=funded.share_cover_usd6,
        )

    @property
    def short_id(self) -> str:
        return short_id(self.offer_id)

    @property
    def text(self) -> str:
        """The offer in words, as in "buy 400 shares at $95.00"."""
        each = rough_price(self.price_usd6)
        if self.left_units is None:
            return f"lend {cents(self.left_usd6)} at up to {each} per share"
        return f"{self.kind} {rough_share_count(self.left_units)} at {each}"

    @property
    def cancel_command(self) -> str:
        noun = "share-loan" if self.kind is OfferKind.LEND else "trade"
        return f"rackstream {noun} cancel {self.short_id}"
