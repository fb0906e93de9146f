"""An account's stablecoin balance, and its open offers to buy or sell shares."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

from rackstream.chain.views import Block
from rackstream.domain.formatting import price, short
from rackstream.domain.types import Address
from rackstream.invest.portfolios.account import AccountReader
from rackstream.invest.trades.reader import CoveredOffer
from rackstream.invest.trades.schemas import listed_offer
from rackstream.invest.trades.tables import offers_table
from rackstream.kit.cli.accounts import known_aliases
from rackstream.kit.cli.parts import Fact, Part


@dataclass(frozen=True)
class WalletState:
    owner: Address
    balance_usd6: int
    offers: Sequence[CoveredOffer]

    @classmethod
    async def read(cls, accounts: AccountReader, owner: Address, block: Block) -> WalletState:
        balance = await accounts.platform.stablecoin.balance_of(owner, block=block.number)
        return cls(owner, balance, await accounts.trades.offers_by(block, owner))

    @property
    def document(self) -> dict[str, object]:
        return {"balanceUsd6": self.balance_usd6, "offers": list(map(listed_offer, self.offers))}

    @property
    def fact(self) -> Fact:
        balance = price(self.balance_usd6)
        alias = known_aliases().get(self.owner)
        name = f"{alias} ({short(self.owner)})" if alias else self.owner
        return Fact("Wallet", f"{name} has {balance}", line=f"Wallet balance: {balance}")

    @property
    def offer_tables(self) -> list[Part]:
        by_cluster = groupby(self.offers, lambda offer: offer.terms.cluster_id)
        return [offers_table(cluster_id, list(offers)) for cluster_id, offers in by_cluster]
