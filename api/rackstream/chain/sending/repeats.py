"""Tells a retry from a new order, for orders that have no reference on chain.

| the order | it repeats an earlier one | its planner uses |
|---|---|---|
| spends | within five days | `once` |
| trades at the market's price | within an hour | `once` with `MARKET_SECONDS` |
| posts an offer | while that offer is open | `same_offer` |

The result is the plan's `done_before`, which commands, library, console and pages all show.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from copy import replace
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Contract, DecodedEvent
from rackstream.chain.plan import Plan
from rackstream.chain.platform import InsufficientFunds, Platform
from rackstream.chain.views import Log
from rackstream.domain.errors import Conflict, InvalidInput, NotFound
from rackstream.domain.formatting import utc
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS

SPENDING_SECONDS: Final = 5 * DAY_SECONDS
"""A retry can follow a long weekend. Weekly payments are further apart."""

MARKET_SECONDS: Final = EPOCH_SECONDS
"""A daily purchase is ordinary."""

_FIRST_SEARCH_BLOCKS: Final = 8_192

History = Callable[[int], Awaitable[str | None]]
"""Describes the same order if the account has made one after a Unix time."""


async def once(
    platform: Platform, planning: Awaitable[Plan], history: History, window: int = SPENDING_SECONDS
) -> Plan:
    """Await a plan that spends, and mark it if it repeats an order of the last `window` seconds.

    The plan is also not sent if another run of the account does the same first. A refusal names the
    earlier order, which may be its cause: otherwise the user would think that both had failed.
    """

    async def find_repeat() -> str | None:
        return await history(await platform.now() - window)

    try:
        plan = await planning
    except (Conflict, InvalidInput, NotFound) as refusal:
        if done_before := await find_repeat():
            refusal.reword(f"{refusal.message.removesuffix('.')}. {done_before}")
            if isinstance(refusal, InsufficientFunds):
                # More money would be advice to pay twice.
                refusal.hint = None
        raise
    if done_before := await find_repeat():
        return replace(plan, done_before=done_before)
    return replace(plan, find_repeat=find_repeat)


@dataclass(frozen=True)
class Logged:
    """A `History` that searches a contract's events.

    Attributes:
        done: A phrase for the order, such as "deposited $500.00".
        same: The fields that the same order's event has. It begins with the first indexed one.
        is_same: A further condition.
        ended_by: Events after which the same order is a new one.
    """

    done: str
    contract: Contract
    event: str
    same: Mapping[str, Any]
    is_same: Callable[[DecodedEvent], Awaitable[bool]] | None = None
    ended_by: Sequence[str] = ()

    async def __call__(self, since: int) -> str | None:
        return await _describe(self.contract.client, self.done, await self.newest(since), since)

    async def newest(self, since: int) -> Log | None:
        """Find the newest event of the same order. The search reaches back at least to `since`."""
        events = self.contract.newest_first(
            [self.event, *self.ended_by],
            from_block=await block_before(self.contract.client, since),
            first_indexed=next(iter(self.same.values())),
        )
        async for event in events:
            if event.name in self.ended_by:
                return None
            has_same_fields = self.same.items() <= event.fields.items()
            if has_same_fields and (self.is_same is None or await self.is_same(event)):
                return event.log
        return None


class PastOrder(NamedTuple):
    """The amount of an account's earlier order, in the order's own unit, and its event."""

    amount: int
    log: Log


def among(
    platform: Platform, read: Callable[[], Awaitable[Iterable[PastOrder]]], amount: int, done: str
) -> History:
    """Return a `History` of orders that `read` lists, oldest first. Prefer it to `Logged` where the
    events can be checked against a total."""

    async def history(since: int) -> str | None:
        logs = [order.log for order in await read() if order.amount == amount]
        return await _describe(platform.client, done, logs[-1] if logs else None, since)

    return history


def total_of(orders: Iterable[PastOrder]) -> int:
    return sum(order.amount for order in orders)


def same_offer(offer: Any, open_offers: Mapping[str, Any]) -> str | None:
    """Name the open offer that has these terms. `open_offers` is keyed by short ids."""
    for name, terms in open_offers.items():
        if replace(terms, expires_at=offer.expires_at, salt=offer.salt) == offer:
            return f"You have already posted this as offer {name}."
    return None


async def _describe(client: ChainClient, done: str, log: Log | None, since: int) -> str | None:
    if log is None:
        return None
    at = (await client.block(log.block_number)).time
    return f"You have already {done}, on {utc(at)}." if at > since else None


async def block_before(client: ChainClient, time: int) -> int:
    """Double a range of recent blocks until it reaches back to a Unix time. Return its start."""
    newest = (await client.block()).number
    blocks = _FIRST_SEARCH_BLOCKS
    while blocks < newest and (await client.block(newest - blocks)).time > time:
        blocks *= 2
    return max(newest - blocks, 0)
