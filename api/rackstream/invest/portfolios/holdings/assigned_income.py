"""Finds the income that holders have assigned to a payee, as part of a pledge."""

from dataclasses import dataclass
from itertools import chain
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import EARNED_SCALE
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.notices.reader import NoticeReader
from rackstream.kit.caches import cached
from rackstream.own.clusters.reader.blocks import MAX_CLUSTERS, BlockReader
from rackstream.own.shares.contract import WHOLE
from rackstream.own.shares.recoveries import Owner

_PARALLEL: Final = 32


@dataclass(frozen=True, slots=True, kw_only=True)
class AssignedIncome:
    """What `holder` has assigned to `payee`. It still grows, or has unclaimed money.

    Attributes:
        payee: The name in the pledge. It can be a lost wallet.
        is_frozen: Whether a legal order against the holder blocks the payment.
    """

    cluster_id: ClusterId
    holder: Address
    payee: Address
    usd6: int
    is_frozen: bool


class AssignedIncomeReader:
    """Its methods raise the errors of `ChainClient.request`."""

    def __init__(self, platform: Platform, notices: NoticeReader) -> None:
        self._platform = platform
        self._notices = notices

    async def read(self, reading: BlockReader, owner: Owner) -> list[AssignedIncome]:
        """List what is assigned to `owner`, and to the lost wallets that it has replaced."""
        block = reading.block
        # Only pledged shares can assign their income, and most platforms never allow a pledge.
        if not (await self._notices.roles.members(block)).was_used(roles.ENCUMBRANCER_ROLE):
            return []

        async def read_cluster(cluster_id: ClusterId) -> list[AssignedIncome]:
            names = owner.names_in(cluster_id)
            share = await self._platform.share(cluster_id)
            events = await (await self._assignments(cluster_id)).until(block.number)
            pairs = {(event.fields["owner"], event.fields["payee"]) for event in events}
            found = []
            for holder, payee in sorted(pair for pair in pairs if pair[1] in names):
                interest = await share.interest_state(holder, payee, block=block.number)
                usd6 = interest.earned // EARNED_SCALE
                if interest.units or usd6:
                    state = await share.account_state(holder, block=block.number)
                    income = AssignedIncome(
                        cluster_id=cluster_id,
                        holder=holder,
                        payee=payee,
                        usd6=usd6,
                        is_frozen=state.frozen == WHOLE,
                    )
                    found.append(income)
            return found

        count = await self._platform.registry.cluster_count(block=block.number)
        clusters = await reading.by_id(range(1, count + 1))
        with_shares = [cluster.id for cluster in clusters.values() if cluster.share is not None]
        return list(chain(*await map_concurrently(read_cluster, with_shares, _PARALLEL)))

    @cached(MAX_CLUSTERS)
    async def _assignments(self, cluster_id: ClusterId) -> FollowedEvents:
        share = await self._platform.share(cluster_id)
        return FollowedEvents(share, ["IncomeAssigned"], self._platform.block_of("ClusterRegistry"))
