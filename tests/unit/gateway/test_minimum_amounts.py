"""The amounts from which payments are worth their gas, at a given gas price."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest

from rackstream.chain.client import ChainClient
from rackstream.gateway.billing.minimum_amounts import MinimumAmounts
from rackstream.service.transactions.gas_cost import GasCost

GWEI = 10**9


class Prices:
    """A node's fees: a base fee of 0.9 gwei and a tip of 0.1, and for each byte of data on L1."""

    def __init__(self, l1_wei_per_byte: int) -> None:
        self.l1_wei_per_byte = l1_wei_per_byte

    async def l1_fee(self, transaction: bytes) -> int:
        return len(transaction) * self.l1_wei_per_byte

    async def fees(self) -> Any:
        return SimpleNamespace(max_fee=2 * GWEI, max_priority_fee=GWEI // 10)

    async def block(self) -> Any:
        return SimpleNamespace(base_fee=GWEI * 9 // 10)


async def amounts(
    coin_usd: int, collect: int | None, x402: int | None, l1_wei_per_byte: int = 0
) -> tuple[int, ...]:
    gas_cost = GasCost(cast(ChainClient, Prices(l1_wei_per_byte)), coin_usd)
    least = MinimumAmounts(gas_cost, collect, x402)
    await least.refresh()
    return (
        least.collection_usd6(10),
        least.late_collection_usd6(10),
        least.late_collection_usd6(100),
        least.voucher_usd6,
        least.x402_usd6,
        least.accepted_x402_usd6,
    )


@pytest.mark.parametrize(
    ("coin_usd", "collect", "x402", "expected"),
    [
        # At 1 gwei and $5,000, 200,000 gas cost a dollar: ten vouchers take 243,000, a hundred
        # 1,683,000, each of them 16,000, and x402 takes 244,000.
        (5_000, None, None, (24_300_000, 1_215_000, 8_415_000, 80_000, 1_220_000, 610_000)),
        (5_000, 1_000, 7, (1_000, 1_000, 1_000, 1_000, 7, 7)),
        (5_000, 5_000_000, 0, (5_000_000, 1_215_000, 5_000_000, 80_000, 0, 0)),
        (0, None, None, (1, 1, 1, 1, 0, 0)),
    ],
)
async def test_minimum_amounts__gas_price__is_covered_unless_configured(
    coin_usd, collect, x402, expected
):
    assert await amounts(coin_usd, collect, x402) == expected


async def test_minimum_amounts__data_is_paid_for_on_l1__is_covered_too():
    # A byte costs as much as 100 gas. Ten vouchers have 1,300 bytes, a hundred 9,670, x402 900.
    assert await amounts(coin_usd=5_000, collect=None, x402=None, l1_wei_per_byte=100 * GWEI) == (
        20 * (1_215_000 + 650_000),
        1_215_000 + 650_000,
        8_415_000 + 4_835_000,
        80_000 + 46_500,
        1_220_000 + 450_000,
        835_000,
    )
