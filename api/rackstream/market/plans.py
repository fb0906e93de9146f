"""What the planners of trades and of loans have in common."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Final, Protocol, TypeVar

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import IdentityRegistry
from rackstream.errors import Conflict
from rackstream.market.share_offers import ID_DIGITS
from rackstream.types import Address

DEFAULT_HOURS: Final = 24
MAX_HOURS: Final = 720

NEXT_BLOCK: Final = "pending"
"""On a quiet chain the newest block can be old, and attestations and lock-ups end with time."""

_OFFER_ID: Final = re.compile(rf"(?:0x)?([0-9a-f]{{{ID_DIGITS},64}})")


class _Identified(Protocol):
    @property
    def id(self) -> bytes: ...


_Offer = TypeVar("_Offer", bound=_Identified)


@dataclass(frozen=True, slots=True)
class TradeStep:
    """A transaction, and what it does in words."""

    to: Address
    data: bytes
    text: str


@dataclass(frozen=True, slots=True)
class TradePlan:
    """A transaction, and the approval that must come first. `done_before` says that the account has
    already done the same."""

    action: TradeStep
    approval: TradeStep | None = None
    done_before: str | None = None


async def next_block_time(client: ChainClient) -> int:
    """The Unix second that a transaction would see. On a quiet chain the newest block is old."""
    pending = await client.request("eth_getBlockByNumber", [NEXT_BLOCK, False])
    return int(pending["timestamp"], 16) if pending else (await client.block()).time


def find_offer(text: str, offers: Iterable[_Offer], refusal: type[Conflict]) -> _Offer:
    """The only offer whose id starts with these digits. Raises `refusal`."""
    digits = _OFFER_ID.fullmatch(text.strip().lower())
    if digits is None:
        raise refusal(f"An offer’s id has {ID_DIGITS} to 64 hex digits.", value=text)
    found = [one for one in offers if one.id.hex().startswith(digits[1])]
    if len(found) != 1:
        raise refusal(f"{len(found) or 'No'} offers have the id {digits[0]}.", value=text)
    return found[0]


def require_ranges(
    refusal: type[Conflict], *fields: tuple[str, int, int, int, Callable[[int], str]]
) -> None:
    """Each field is its name, value, least and most, and their format. Raises `refusal`."""
    for name, value, least, most, in_words in fields:
        if not least <= value <= most:
            raise refusal(
                f"The {name} is {in_words(value)}. It must be {in_words(least)} to"
                f" {in_words(most)}.",
                value=value,
                limit=[least, most],
            )


async def holding_bounds(
    rules: IdentityRegistry, share: Address, seller: Address, buyer: Address
) -> set[int]:
    """The quantities at which a sale starts or ceases to meet the holding limits."""
    least, most, *_ = await rules.read("limitsOf", share)
    sellers = await rules.read("investorHolding", share, seller)
    buyers = await rules.read("investorHolding", share, buyer)
    return {least - buyers, most - buyers, sellers - least, sellers}


async def nearest_passing(
    units: int, bounds: Iterable[int], obstacle: Callable[[int], Awaitable[str | None]]
) -> list[int]:
    """The next smaller and the next larger quantity that would pass, if there are any.

    Each rule allows one or two ranges, so these quantities are among the `bounds` of the ranges.
    """
    passing = [one for one in sorted(bounds) if one > 0 and not await obstacle(one)]
    smaller = [one for one in passing if one < units]
    return smaller[-1:] + passing[len(smaller) :][:1]
