"""Provides a typed wrapper for the ShareMarket contract."""

from dataclasses import dataclass

from rackstream.chain.contracts import ZERO_ADDRESS, Contract
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import Address, ClusterId


@dataclass(frozen=True, slots=True)
class ShareOffer:
    """An offer to buy or sell (IShareMarket.ShareOffer). `shares` is in millionths of a share."""

    maker: Address
    taker: Address
    cluster_id: ClusterId
    is_sale: bool
    shares: int
    min_shares: int
    price_usd6: int
    expires_at: int
    salt: int

    @property
    def reserved_for(self) -> Address | None:
        """The only account that may accept the offer; None if any account may."""
        return None if self.taker == ZERO_ADDRESS else self.taker

    def seller_and_buyer(self, taker: Address) -> tuple[Address, Address]:
        return (self.maker, taker) if self.is_sale else (taker, self.maker)

    def quote_usd6(self, shares: int) -> int:
        """The price of `shares`, rounded in the maker's favour."""
        scaled = shares * self.price_usd6
        return -(-scaled // UNIT) if self.is_sale else scaled // UNIT

    def shares_for(self, usd6: int) -> int:
        """Return how many shares, in millionths, `usd6` can buy at this offer's price."""
        return (usd6 * UNIT + (0 if self.is_sale else UNIT - 1)) // self.price_usd6


class ShareMarket(Contract):
    """Client for the contract on which holders trade shares (IShareMarket.sol)."""

    ABI = "ShareMarket"
