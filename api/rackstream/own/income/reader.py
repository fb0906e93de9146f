"""Reads the income of clusters and of accounts. Amounts are in 10⁻⁶ dollars."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import cached_property
from typing import Final

from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.chain.views import EARNED_SCALE, AccountState
from rackstream.domain.formatting import CENT
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate, grown, total
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId, Epoch
from rackstream.oracle.audit.revenue_auditor import RevenueAuditor
from rackstream.own.clusters.outlook import cost_terms
from rackstream.own.clusters.reader.blocks import (
    BlockReader,
    ChainReader,
    HoldingReading,
    ShareReading,
)
from rackstream.own.clusters.reader.figures import ClusterPage, paid_to_holders

FROZEN_WHOLE: Final = 2**64 - 1
"""The value of `AccountState.frozen` when a whole account is frozen, including its income."""


async def newest_block(platform: Platform) -> BlockReader:
    """Return a reader of the newest block, even if that is not final, so that a command sees what
    the previous command did."""
    reader = ChainReader(platform, depth=0, cache_seconds=0)
    return await reader.latest()


async def holders_part(platform: Platform, cluster_id: int) -> int:
    """Compute what a distribution would assign to the holders now. Raises ContractReverted."""
    return int(await platform.waterfall.read("distribute", cluster_id, block=NEXT_BLOCK))


async def daily_cost(platform: Platform, cluster_id: int) -> int:
    """Compute the most that running a cluster can cost in a day, rounded up to a cent."""
    spec, _ = await platform.registry.spec_at(cluster_id, epoch_at(await platform.now()))
    return -(-cost_terms(spec).max_cost(DAY_SECONDS) // CENT) * CENT


async def final_hours(
    platform: Platform, cluster_id: int, count: int
) -> dict[Epoch, ClusterFigures]:
    """Read the metrics of a cluster's last `count` final hours, newest first."""
    block = await platform.client.block()
    first_epoch, _ = await platform.registry.epoch_range(cluster_id, block=block.number)
    last_epoch = (await platform.oracle.reading(cluster_id, block=block.number)).epoch
    # Asking for more hours than there are would search the whole chain.
    count = min(last_epoch - first_epoch + 1, count) if last_epoch else 0
    auditor = RevenueAuditor(platform, ClusterId(cluster_id))
    events = auditor.hours_newest_first(Epoch(last_epoch - count + 1), block, block.number)
    hours: dict[Epoch, ClusterFigures] = {}
    while len(hours) < count and (event := await anext(events, None)):
        hours[event.fields["epoch"]] = ClusterFigures.unpack(event.fields["figures"])
    return hours


async def waiting_hours(
    platform: Platform, cluster_id: int, count: int
) -> dict[Epoch, ClusterFigures]:
    """Read up to `count` hours that are reported but not final yet, newest first."""
    oracle = platform.oracle
    block = (await platform.client.block()).number
    last_epoch = await oracle.next_epoch(cluster_id, block=block) - 1
    hours = {}
    for epoch in range(last_epoch, max(last_epoch - count, 0), -1):
        word, *_ = await oracle.read("postedFigures", cluster_id, epoch, block=block)
        if not word:
            break
        hours[Epoch(epoch)] = ClusterFigures.unpack(word)
    return hours


def claimable(share: ShareReading, account: AccountState, now: int) -> GrowingAmount:
    """Compute an account's claimable income, excluding what it has assigned to others."""
    part = Fraction(account.balance - account.assigned, share.supply or 1)
    return paid_to_holders(share, now).part(part, account.earned // EARNED_SCALE)


@dataclass(frozen=True)
class HoldingRow:
    cluster: ClusterPage
    share: ShareReading
    account: AccountState
    claimable: GrowingAmount

    @property
    def earned(self) -> int:
        return self.account.claimed_usd6 + self.claimable.usd6

    @property
    def is_frozen(self) -> bool:
        """Whether the account is frozen, and so cannot claim its income."""
        return self.account.frozen >= FROZEN_WHOLE

    @property
    def ready(self) -> GrowingAmount:
        """The amount that can be claimed now: nothing while the account is frozen."""
        if not self.is_frozen:
            return self.claimable
        return GrowingAmount(0, (Rate(self.claimable.rates[0].since, Fraction()),))


@dataclass(frozen=True)
class PortfolioPage:
    owner: Address
    rows: tuple[HoldingRow, ...]

    @cached_property
    def claimable(self) -> GrowingAmount:
        """The amount that can be claimed now, excluding frozen income."""
        return total([row.ready for row in self.rows])

    def at(self, now: int) -> PortfolioPage:
        """Return a copy of the page, with its claimable income extrapolated to the time `now`."""
        rows = (replace(row, claimable=grown(row.claimable, now)) for row in self.rows)
        return PortfolioPage(self.owner, tuple(rows))

    @property
    def held(self) -> int:
        """The income that cannot be claimed while the account is frozen."""
        return sum(row.claimable.usd6 for row in self.rows if row.is_frozen)


def portfolio_page(owner: Address, holdings: Iterable[HoldingReading], now: int) -> PortfolioPage:
    """Build `owner`'s portfolio. `now` is the time of the block at which `holdings` were read."""
    return PortfolioPage(
        owner,
        tuple(
            HoldingRow(
                ClusterPage(holding.cluster, now),
                holding.share,
                holding.account,
                claimable(holding.share, holding.account, now),
            )
            for holding in holdings
        ),
    )
