"""Tells whether a refund to a wallet could be lost. No recovery redirects the refund of a lease or
of a prepayment, so the keeper asks before it sends one."""

from __future__ import annotations

from contextlib import suppress
from enum import StrEnum

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.errors import ContractReverted, UndecodableAnswer
from rackstream.features.shares.reader import OpenOrderReader
from rackstream.types import UINT64_MAX, Address


class RefundRisk(StrEnum):
    """The reason not to pay a wallet. The values continue a sentence about it."""

    LOST = "was reported lost"
    FROZEN = "is frozen"
    BLACKLISTED = "is blacklisted by the stablecoin"


class RefundRisks:
    """Its methods raise Unavailable or ChainError."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._orders = OpenOrderReader(platform)

    async def is_lost(self, block: Block, wallet: Address) -> bool:
        """Whether any cluster has recovered the wallet, or is recovering it."""
        return wallet in await self._orders.lost_wallets(block)

    async def of(self, block: Block, cluster_id: int, wallet: Address) -> RefundRisk | None:
        if await self.is_lost(block, wallet):
            return RefundRisk.LOST
        share = await self._platform.share(cluster_id)
        # Freezing the whole wallet is the first step of a recovery.
        if (await share.account_state(wallet, block=block.number)).frozen >= UINT64_MAX:
            return RefundRisk.FROZEN
        # Not every stablecoin has a blacklist.
        with suppress(ContractReverted, UndecodableAnswer):
            if await self._platform.stablecoin.is_blacklisted(wallet):
                return RefundRisk.BLACKLISTED
        return None
