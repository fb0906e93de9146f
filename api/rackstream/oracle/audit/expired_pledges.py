"""Finds expired pledges of shares whose income still goes to somebody other than the owner.

A pledge does not end by itself when it expires. The income stays assigned until the pledge is
released, which anybody can do after the expiry.
"""

from dataclasses import dataclass
from typing import Final

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.platform import Platform
from rackstream.chain.views import RATE_SCALE
from rackstream.domain.types import DAY_SECONDS, Address

_MONTH: Final = 30 * DAY_SECONDS

_NEVER: Final = 2**40 - 1
"""The expiry time that marks a pledge as lasting until the pledgee releases it."""


@dataclass(frozen=True, slots=True)
class ExpiredPledge:
    """An expired pledge of `owner`'s shares to `taker`. `a_month_usd6` is the income that the owner
    misses in 30 days, at the present rate, if the pledge is not released."""

    share: Address
    owner: Address
    taker: Address
    expired_at: int
    a_month_usd6: int


class ExpiredPledgeFinder:
    """Finds expired pledges in all shares of a deployment. `follow` reads each block once."""

    def __init__(self, platform: Platform) -> None:
        self._client = platform.client
        self._registry = platform.registry
        self._start = platform.block_of("ClusterRegistry")
        self._next_blocks: dict[Address, int] = {}
        self._expiries: dict[tuple[Address, Address, Address], int] = {}

    async def follow(self, to_block: int) -> None:
        """Read the shares' events up to `to_block`, inclusive. Raises Unavailable or ChainError.
        After an error, the next call resumes from the saved progress."""
        for number in range(1, await self._registry.cluster_count() + 1):
            address = (await self._registry.cluster(number)).share
            if address is None:
                continue
            first = self._next_blocks.get(address, self._start)
            if first <= to_block:
                await self._read(ClusterShare(self._client, address), first, to_block)
                self._next_blocks[address] = to_block + 1

    async def _read(self, share: ClusterShare, first: int, last: int) -> None:
        for event in await share.events(["EncumbranceExtended"], from_block=first, to_block=last):
            if event.fields["expiresAt"] < _NEVER:
                pledge = share.address, event.fields["owner"], event.fields["taker"]
                self._expiries[pledge] = event.fields["expiresAt"]

    async def find(self, now: int) -> list[ExpiredPledge]:
        """List the pledges that have expired by Unix time `now`. Raises Unavailable or
        ChainError."""
        found = []
        for key, expiry in list(self._expiries.items()):
            if expiry > now:
                continue
            address, owner, taker = key
            share = ClusterShare(self._client, address)
            pledge = await share.encumbrance_of(owner, taker)
            if pledge.amount == 0:
                del self._expiries[key]
            elif pledge.assigned and pledge.expires_at <= now:
                rate = (await share.stream_state()).rate_per_second
                supply = await share.total_supply()
                income = rate * _MONTH * pledge.assigned // (supply * RATE_SCALE)
                found.append(ExpiredPledge(address, owner, taker, pledge.expires_at, income))
        return found
