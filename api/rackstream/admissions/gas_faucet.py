"""Decides how many coins for gas a wallet gets on a test network.

A gift is stored with its amount before it is sent, so the daily budget survives a restart.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.errors import ChainError, Conflict
from rackstream.formatting import SECONDS_A_DAY
from rackstream.store.investors.applications import Application, ApplicationStore
from rackstream.types import LOCAL_CHAIN_ID, Address

_GIFT_GAS: Final = 2_000_000
"""Enough for a few orders and claims."""

_RESERVED_GAS: Final = 10_000_000
"""Gifts leave this much in the service's account: enough for more than 50 admissions."""

_MAX_TRANSFER_GAS: Final = 200_000
"""A smart wallet runs its own code when it receives coins, at the service's cost."""

_MIN_PRICE_WEI: Final = 50_000_000
"""Gas on a rollup can be almost free, while its transactions still pay for their data."""


@dataclass(frozen=True, kw_only=True)
class GasFaucet:
    """Approves gifts from `account`, up to `day_wei` within 24 hours."""

    client: ChainClient
    store: ApplicationStore
    account: Address
    day_wei: int

    async def approved(self, new: Application) -> Application:
        """Return the application with its amount. Raises Conflict."""
        if not self.day_wei:
            raise Conflict("this platform gives no test coins")
        wei = _GIFT_GAS * await self._price()
        if await self.client.balance_of(new.wallet) >= wei // 2:
            raise Conflict("this wallet has enough coins")
        recent = await self.store.find(kind="gas", since=new.created_at - SECONDS_A_DAY)
        given = [gift for gift in recent if gift.state != "failed"]
        is_repeat = any(gift.wallet == new.wallet for gift in given)
        if is_repeat and self.client.chain_id != LOCAL_CHAIN_ID:
            raise Conflict("this wallet already got test coins: try again tomorrow")
        if sum(gift.wei for gift in given) + wei > self.day_wei:
            raise Conflict("today's test coins are used up: try again tomorrow")
        return replace(new, state="approved", gwei=wei // 10**9)

    async def refusal(self, gift: Application) -> str | None:
        """Return why an approved gift must not be sent now, or None."""
        reserved_wei = _RESERVED_GAS * await self._price()
        if await self.client.balance_of(self.account) < gift.wei + reserved_wei:
            return "The platform has no test coins to spare."
        transfer = {"from": self.account, "to": gift.wallet, "value": hex(gift.wei)}
        try:
            is_accepted = await self.client.estimate(transfer) <= _MAX_TRANSFER_GAS
        except ChainError:
            is_accepted = False
        return None if is_accepted else "This wallet does not accept a plain transfer of coins."

    async def _price(self) -> int:
        return max((await self.client.fees()).max_fee, _MIN_PRICE_WEI)
