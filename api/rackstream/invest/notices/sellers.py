"""Tells investors if the supplier of an offered cluster is also one of its officers."""

from collections.abc import Mapping, Sequence

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.formatting import UNIT, percent
from rackstream.domain.types import Address
from rackstream.finance.offerings.contract import Offering
from rackstream.finance.offerings.reader.offerings import OfferingReading
from rackstream.invest.notices.protections import Protection, Standing
from rackstream.kit.caches import cached
from rackstream.own.clusters.reader.blocks import ClusterReading


class SellerReader:
    def __init__(self, platform: Platform) -> None:
        self._platform = platform

    async def assess(
        self,
        block: Block,
        cluster: ClusterReading,
        offering: OfferingReading,
        offices: Mapping[str, Sequence[Address]],
    ) -> Protection | None:
        """Return None if the supplier holds none of the cluster's `offices`."""
        supplier = offering.terms.payee
        own = [office for office, holders in offices.items() if supplier in holders]
        if not own or cluster.share is None:
            return None
        *others, last = own
        held = f"{', '.join(others)} and {last}" if others else last
        if supply := cluster.share.supply:
            units = await self._balance(block, cluster.share.address, supplier)
        else:
            supply = offering.terms.hard_cap_shares * UNIT
            units = await self._subscribed(block, cluster.id, supplier)
        can_borrow = offering.max_debt_usd6 > 0
        loans = ", and receives any loan, which the cluster must repay" if can_borrow else ""
        text = (
            "It set the GPUs’ price and life itself, and nobody has checked them. Its wallet holds"
            f" {percent(units, supply)} of the shares{loans}."
        )
        return Protection("seller", Standing.CAUTION, f"The seller is also the {held}", text)

    @cached()
    async def _balance(self, block: Block, share: Address, holder: Address) -> int:
        token = ClusterShare(self._platform.client, share)
        return await token.balance_of(holder, block=block.number)

    @cached()
    async def _subscribed(self, block: Block, cluster_id: int, investor: Address) -> int:
        contract = self._platform.get(Offering)
        found = await contract.subscription_of(cluster_id, investor, block=block.number)
        return found.shares * UNIT
