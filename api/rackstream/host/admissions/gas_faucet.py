"""Decides how much ETH for gas a wallet gets on a test network.

A payment is stored with its amount before it is sent, so the daily budget survives a restart.
"""

from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.store.investors.applications import Application, ApplicationStore
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts.base import ZERO_ADDRESS
from rackstream.domain.errors import Conflict, ContractReverted, NodeRefused
from rackstream.domain.types import DAY_SECONDS, LOCAL_CHAIN_ID, Address

_PAYMENT_GAS: Final = 2_000_000
"""Enough for a few orders and claims."""

_RESERVED_GAS: Final = 10_000_000
"""Payments leave this much in the service's account: enough for more than 50 admissions."""

_MAX_TRANSFER_GAS: Final = 200_000
"""A smart wallet runs its own code when it receives ETH, at the service's cost."""

_MIN_PRICE_WEI: Final = 50_000_000
"""Gas on a rollup can be almost free, while its transactions still pay for their data."""


@dataclass(frozen=True, kw_only=True)
class GasFaucet:
    """Approves payments from `account`, up to `day_wei` within 24 hours."""

    client: ChainClient
    store: ApplicationStore
    account: Address
    day_wei: int

    async def approved(self, new: Application) -> Application:
        """Return the application with its amount. Raises Conflict."""
        if not self.day_wei:
            raise Conflict("this platform gives no test ETH")
        wei = _PAYMENT_GAS * await self._price()
        if await self.client.balance_of(new.wallet) >= wei // 2:
            raise Conflict("this wallet has enough ETH for gas, so the faucet sends no more")
        recent = await self.store.find(kind="gas", since=new.created_at - DAY_SECONDS)
        given = [payment for payment in recent if payment.state != "failed"]
        is_repeat = any(payment.wallet == new.wallet for payment in given)
        if is_repeat and self.client.chain_id != LOCAL_CHAIN_ID:
            raise Conflict("this wallet already got test ETH: try again tomorrow")
        if sum(payment.wei for payment in given) + wei > self.day_wei:
            raise Conflict("today's test ETH is used up: try again tomorrow")
        return replace(new, state="approved", gwei=wei // 10**9)

    async def refusal(self, payment: Application) -> str | None:
        """Return why a payment must not be sent now, or None. Raises the node's errors."""
        reserved_wei = _RESERVED_GAS * await self._price()
        if await self.client.balance_of(self.account) < payment.wei + reserved_wei:
            return "The platform has no test ETH to spare."
        if await self._is_accepted(payment):
            return None
        return "This wallet does not accept a plain transfer of ETH."

    async def _is_accepted(self, payment: Application) -> bool:
        """Whether the wallet takes a transfer. Raises NodeRefused if the node is at fault.

        Nodes report their own errors like code that runs out of gas. So the wallet is blamed only
        if it has code, and fails again after the node has estimated another transfer.
        """
        transfer = {"from": self.account, "to": payment.wallet, "value": hex(payment.wei)}
        for _ in range(2):
            try:
                return await self.client.estimate(transfer) <= _MAX_TRANSFER_GAS
            except ContractReverted:
                return False
            except NodeRefused:
                await self.client.estimate({**transfer, "to": ZERO_ADDRESS})
                if not await self.client.code_at(payment.wallet):
                    raise
        return False

    async def _price(self) -> int:
        return max((await self.client.fees()).max_fee, _MIN_PRICE_WEI)
