"""Tells whether money that is sent to a wallet could be lost.

No recovery takes a payment back, so whatever pays a wallet unasked checks here first. Any frozen
share counts: a freeze can be the first sign of a lost or stolen key, and unpaid money can wait.
"""

from collections.abc import Collection
from contextlib import suppress
from enum import StrEnum

from rackstream.chain.batches import read_each
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.types import Address
from rackstream.own.shares.reader import OpenOrderReader


class PaymentRisk(StrEnum):
    """The reason not to pay a wallet. The values continue a sentence about it."""

    LOST = "was reported lost"
    FROZEN = "is frozen"
    BLACKLISTED = "is blacklisted by the stablecoin"


class PaymentRisks:
    """Its methods raise Unavailable or ChainError."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._orders = OpenOrderReader(platform)

    async def is_lost(self, block: Block, wallet: Address) -> bool:
        """Whether any cluster has recovered the wallet, or is recovering it."""
        return wallet in await self._orders.lost_wallets(block)

    async def of(self, block: Block, cluster_id: int, wallet: Address) -> PaymentRisk | None:
        share = await self._platform.share(cluster_id)
        return (await self.of_each(block, share, [wallet])).get(wallet)

    async def of_each(
        self, block: Block, share: ClusterShare, wallets: Collection[Address]
    ) -> dict[Address, PaymentRisk]:
        """Find the wallets that are unsafe to pay. Unconfirmed freezes count too."""
        lost = await self._orders.lost_wallets(block)
        frozen = await read_each(share, "getFrozenTokens", of=wallets, block="latest")
        stablecoin = self._platform.stablecoin
        blocked = {}
        # Not every stablecoin has a blacklist.
        with suppress(ContractReverted, UndecodableAnswer):
            await stablecoin.is_blacklisted(share.address)
            blocked = await read_each(stablecoin, "isBlacklisted", of=wallets, block="latest")
        risks = {}
        for wallet in wallets:
            if wallet in lost:
                risks[wallet] = PaymentRisk.LOST
            elif frozen[wallet]:
                risks[wallet] = PaymentRisk.FROZEN
            elif blocked.get(wallet):
                risks[wallet] = PaymentRisk.BLACKLISTED
        return risks
