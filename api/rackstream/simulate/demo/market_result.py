"""Reads the results of the demo's leases and share trade, and checks them against the trace."""

from dataclasses import dataclass
from typing import Any

from rackstream.chain.contracts import Stablecoin
from rackstream.domain.signing.codec import json_integer
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.simulate.demo.equation import Equation, equal
from rackstream.simulate.demo.expected_figures import missing_gpu_seconds
from rackstream.simulate.demo.market import TRADED_SHARES, DemoMarket


@dataclass(frozen=True)
class MarketResult:
    """The totals of the demo's leases, and of its share trade.

    Attributes:
        rent_usd6: The rent per GPU-hour.
        gaps: The downtime in GPU-seconds according to the trace, for each lease and hour.
        stated_gpu_seconds: The total downtime according to the reporters' settled statements.
        held_usd6: Stablecoin balance of the Leases contract.
        traded_usd6: The total price of the traded shares.
    """

    gpus: int
    hours: int
    rent_usd6: int
    gaps: tuple[int, ...]
    stated_gpu_seconds: int
    refunded_usd6: int
    held_usd6: int
    traded_usd6: int

    @property
    def prepaid_usd6(self) -> int:
        return self.gpus * self.hours * self.rent_usd6

    def equations(self, income_usd6: int, seller_usd6: int) -> list[Equation]:
        """Build the equations that check the market's accounts. `income_usd6` is the waterfall's
        income from leases. `seller_usd6` is the money that the seller got for the traded shares."""
        refunds = sum(gap * self.rent_usd6 // EPOCH_SECONDS for gap in self.gaps)
        return [
            equal(
                "missing GPU-seconds of the leases: trace = reporters' statements",
                sum(self.gaps),
                self.stated_gpu_seconds,
            ),
            equal("refunded to lessees = gaps of the trace × rent", refunds, self.refunded_usd6),
            equal(
                "income of leases = prepaid − refunded", self.prepaid_usd6 - refunds, income_usd6
            ),
            equal("stablecoin left in Leases", 0, self.held_usd6),
            equal("paid to the seller of shares = shares × price", self.traded_usd6, seller_usd6),
        ]

    def to_json(self) -> dict[str, Any]:
        return {
            "leasedGpus": self.gpus,
            "rentUsd6PerGpuHour": self.rent_usd6,
            "prepaidUsd6": json_integer(self.prepaid_usd6),
            "missingGpuSeconds": self.stated_gpu_seconds,
            "refundedUsd6": json_integer(self.refunded_usd6),
            "tradedUsd6": json_integer(self.traded_usd6),
        }


async def market_result_of(
    market: DemoMarket, stablecoin: Stablecoin, hours: int, share_price_usd6: int
) -> MarketResult:
    """Read the results of the leases and the trade. Raises Unavailable or ChainError."""
    leases = await market.leases()
    return MarketResult(
        gpus=sum(map(len, market.gpus)),
        hours=hours,
        rent_usd6=market.rent_usd6,
        gaps=tuple(
            gap for gpus in market.gpus for gap in missing_gpu_seconds(market.trace, gpus, hours)
        ),
        stated_gpu_seconds=sum(
            part.missing_gpu_seconds for lease in leases for part in lease.settlements
        ),
        refunded_usd6=sum(lease.refunded_usd6 for lease in leases),
        held_usd6=await stablecoin.balance_of(market.contract.address),
        traded_usd6=TRADED_SHARES * share_price_usd6,
    )
