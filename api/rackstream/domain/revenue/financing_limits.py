"""The limits that the financing contracts enforce."""

from typing import Final

from rackstream.domain.formatting import UNIT
from rackstream.domain.types import BPS

MAX_LOANS: Final = 4

MAX_LTV_BPS: Final = 6_500
"""Mirrors `Collateral.MAX_LTV_BPS`: the most that all loans can be of the hardware's book value."""

MIN_RAISE_BPS: Final = 200
"""Mirrors `Auction.MIN_RAISE_BPS`."""


def next_bid_up(leading_usd6: int) -> int:
    """Return the lowest bid that beats the leading one. The raise is at least $1."""
    return leading_usd6 + max(-(-leading_usd6 * MIN_RAISE_BPS // BPS), UNIT)
