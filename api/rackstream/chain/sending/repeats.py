"""Tells a retry from a new order, for orders that have no reference on chain."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.domain.formatting import utc
from rackstream.domain.types import DAY_SECONDS

_RETRY_SECONDS: Final = 5 * DAY_SECONDS
"""A retry can follow a long weekend. Weekly payments are further apart."""


class PastOrder(NamedTuple):
    """The amount of an account's earlier order, in the order's own unit, and its event."""

    amount: int
    log: Log


async def describe_repeat(
    platform: Platform, earlier: Iterable[PastOrder], amount: int, done: str
) -> str | None:
    """Return a plan's `done_before` if a recent order had the same amount, or else None. `done` is
    a phrase such as "lent $500.00"."""
    blocks = [order.log.block_number for order in earlier if order.amount == amount]
    if not blocks:
        return None
    at = (await platform.client.block(max(blocks))).time
    is_recent = await platform.now() - at < _RETRY_SECONDS
    return f"You have already {done}, on {utc(at)}." if is_recent else None


def total_of(orders: Iterable[PastOrder]) -> int:
    return sum(order.amount for order in orders)
