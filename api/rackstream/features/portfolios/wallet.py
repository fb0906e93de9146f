"""An account's stablecoin balance, and its open offers to buy or sell shares."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

from rich.console import RenderableType

from rackstream.chain.views import Block
from rackstream.features.portfolios.account import AccountReader
from rackstream.features.trades.reader import CoveredOffer
from rackstream.features.trades.schemas import listed_offer
from rackstream.features.trades.tables import offers_table
from rackstream.formatting import price
from rackstream.types import Address


@dataclass(frozen=True)
class WalletState:
    balance_usd6: int
    offers: Sequence[CoveredOffer]

    @classmethod
    async def read(cls, accounts: AccountReader, owner: Address, block: Block) -> WalletState:
        balance = await accounts.platform.stablecoin.balance_of(owner, block=block.number)
        return cls(balance, await accounts.trades.offers_by(block, owner))

    @property
    def document(self) -> dict[str, object]:
        return {"balanceUsd6": self.balance_usd6, "offers": list(map(listed_offer, self.offers))}

    @property
    def parts(self) -> list[RenderableType]:
        by_cluster = groupby(self.offers, lambda offer: offer.terms.cluster_id)
        tables = (offers_table(cluster_id, list(offers)) for cluster_id, offers in by_cluster)
        return [f"Wallet balance: {price(self.balance_usd6)}", *tables]
