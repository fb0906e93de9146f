"""Checks the stablecoin: whether it can be transferred, and the gateway's own balance."""

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.chain.contract_accounts import delegate_of
from rackstream.chain.contracts import InferencePayments, Stablecoin, Waterfall, X402Settler
from rackstream.chain.deployments import Deployment
from rackstream.domain.errors import ContractReverted, RackstreamError, UndecodableAnswer
from rackstream.domain.formatting import exact_dollars
from rackstream.domain.types import Address, ClusterId
from rackstream.kit.service.preflight.findings import Finding, bad, good, noted, unchecked

# Errors from a contract that lacks the function.
_UNSUPPORTED: Final = (ContractReverted, UndecodableAnswer)


class Dollars:
    """Checks that the stablecoin can be transferred, and that the gateway can pay refunds."""

    def __init__(self, client: ChainClient, deployment: Deployment, account: Address) -> None:
        self._client = client
        self._coin = Stablecoin(client, deployment.stablecoin_address())
        self._payments = InferencePayments(client, deployment.address_of("InferencePayments"))
        self._waterfall = Waterfall(client, deployment.address_of("Waterfall"))
        self._settler = X402Settler(client, deployment.address_of("X402Settler"))
        self._account = account

    async def examine(self, refund_day_usd6: int) -> AsyncIterator[Finding]:
        """Check that nothing is paused or blacklisted, and that the gateway's balance covers one
        day's refunds."""
        try:
            yield await self._transferable()
            async for finding in self._inflow():
                yield finding
            yield await self._refunds(refund_day_usd6)
        except RackstreamError as error:
            yield bad("stablecoin", error.message)

    async def exact(self, clusters: Sequence[ClusterId]) -> AsyncIterator[Finding]:
        """Check that the stablecoin supports x402, and that no cluster's address is blacklisted."""
        if not await self._takes_authorizations():
            yield noted(
                "x402",
                "not available: the stablecoin does not support EIP-3009 with signatures as bytes,"
                " which USDC has since version 2.2. Customers can pay by API key and voucher",
            )
            return
        for cluster_id in clusters:
            pay_to = await self._settler.pay_to(cluster_id, self._account)
            if await self._is_blacklisted(pay_to):
                yield bad(
                    "x402",
                    f"cluster {cluster_id} is paid at {pay_to}, which the stablecoin's issuer has"
                    " blacklisted: all x402 payments to it fail",
                )
            else:
                yield good("x402", f"cluster {cluster_id} is paid at {pay_to}")

    async def _takes_authorizations(self) -> bool:
        try:
            # Read the stablecoin's signing domain.
            await self._coin.name()
            await self._coin.version()
        except _UNSUPPORTED:
            return False
        return await self._coin.takes_authorizations()

    async def _transferable(self) -> Finding:
        try:
            if await self._coin.is_paused():
                return bad("stablecoin", f"{self._coin.address} is paused: no payment is possible")
            for name, address in self._accounts_used().items():
                if await self._coin.is_blacklisted(address):
                    return bad("stablecoin", f"its issuer has blacklisted {name}, {address}")
        except _UNSUPPORTED:
            return unchecked(
                "stablecoin", "it does not report whether it is paused or whom it has blacklisted"
            )
        return good(
            "stablecoin",
            f"{self._coin.address} is not paused, and no account used here is blacklisted",
        )

    def _accounts_used(self) -> Mapping[str, Address]:
        return {
            "InferencePayments": self._payments.address,
            "X402Settler": self._settler.address,
            "Waterfall": self._waterfall.address,
            "this gateway": self._account,
        }

    async def _is_blacklisted(self, address: Address) -> bool:
        try:
            return await self._coin.is_blacklisted(address)
        except _UNSUPPORTED:
            # `_transferable` reports that the stablecoin has no blacklist.
            return False

    async def _inflow(self) -> AsyncIterator[Finding]:
        now = (await self._client.block()).time
        paused_until = {
            "deposits and x402 payments are": await self._payments.inflow_paused_until(),
            "income is kept in InferencePayments because payments into clusters' waterfalls are": (
                await self._waterfall.inflow_paused_until()
            ),
        }
        for subject, until in paused_until.items():
            if now < until:
                yield noted("inflow", f"{subject} paused by the guardian until Unix second {until}")
        if all(now >= until for until in paused_until.values()):
            yield good("inflow", "deposits and income are not paused")

    async def _refunds(self, day_usd6: int) -> Finding:
        """Check that the gateway's balance covers a day's refunds. The gateway refunds the unused
        part of each x402 payment that somebody else settled."""
        balance_usd6 = await self._coin.balance_of(self._account)
        balance = exact_dollars(balance_usd6)
        limit = exact_dollars(day_usd6)
        text = f"the gateway has {balance} for refunds of at most {limit} a day"
        if (delegate := await delegate_of(self._client, self._account)) is not None:
            return noted(
                "refunds",
                f"{text}, but its account has delegated to {delegate} (EIP-7702): refunds fail"
                " unless that contract accepts the key's signatures. Remove the delegation",
            )
        if balance_usd6 < day_usd6:
            return noted(
                "refunds", f"{text}; send more to {self._account}, or refunds beyond it are delayed"
            )
        return good("refunds", text)
