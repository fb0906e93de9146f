"""An account's income in all clusters, computed from its holdings. Amounts are in 10⁻⁶ dollars."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import cached_property
from typing import Final

from rackstream.chain.views import (
    EARNED_SCALE,
    AccountState,
)
from rackstream.features.clusters.reader.blocks import HoldingReading, ShareReading
from rackstream.features.clusters.reader.figures import (
    ClusterPage,
    GrowingAmount,
    Rate,
    stream_rates,
)
from rackstream.types import Address

FROZEN_WHOLE: Final = 2**64 - 1
"""`AccountState.frozen` of an account that cannot claim."""


def total(amounts: Sequence[GrowingAmount]) -> GrowingAmount:
    """The sum of amounts that start at the same second."""
    seconds = sorted({rate.since for one in amounts for rate in one.rates})
    rates = (Rate(at, sum((one.rate_at(at) for one in amounts), Fraction())) for at in seconds)
    return GrowingAmount(sum(one.usd6 for one in amounts), tuple(rates))


def claimable(share: ShareReading, account: AccountState, now: int) -> GrowingAmount:
    """What a claim would pay, without the income that the account has assigned to others."""
    part = Fraction(account.balance - account.assigned, share.supply or 1)
    rates = (Rate(since, usd6 * part) for since, usd6 in stream_rates(share, now))
    return GrowingAmount(account.earned // EARNED_SCALE, tuple(rates))


@dataclass(frozen=True)
class HoldingRow:
    """An account's shares of one cluster."""

    cluster: ClusterPage
    share: ShareReading
    account: AccountState
    claimable: GrowingAmount

    @property
    def earned(self) -> int:
        return self.account.claimed_usd6 + self.claimable.usd6

    @property
    def is_frozen(self) -> bool:
        """Whether the account cannot claim."""
        return self.account.frozen >= FROZEN_WHOLE

    @property
    def ready(self) -> GrowingAmount:
        """What can be claimed now: nothing while the account is frozen."""
        if not self.is_frozen:
            return self.claimable
        return GrowingAmount(0, (Rate(self.claimable.rates[0].since, Fraction()),))


@dataclass(frozen=True)
class PortfolioPage:
    """An account's shares and income in all clusters."""

    owner: Address
    rows: tuple[HoldingRow, ...]

    @cached_property
    def claimable(self) -> GrowingAmount:
        """What can be claimed now, without income that is held by an order."""
        return total([row.ready for row in self.rows])

    @property
    def held(self) -> int:
        """Income that cannot be claimed while the account is frozen."""
        return sum(row.claimable.usd6 for row in self.rows if row.is_frozen)


def portfolio_page(owner: Address, holdings: Iterable[HoldingReading], now: int) -> PortfolioPage:
    """The figures of `owner` at the block of the holdings, whose time is `now`."""
    return PortfolioPage(
        owner,
        tuple(
            HoldingRow(
                ClusterPage(one.cluster, now),
                one.share,
                one.account,
                claimable(one.share, one.account, now),
            )
            for one in holdings
        ),
    )
