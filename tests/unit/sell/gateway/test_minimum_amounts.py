"""The amounts from which payments are worth their gas, at a given gas price."""

from types import SimpleNamespace
from typing import Any, cast

import pytest

from rackstream.chain.client import ChainClient
from rackstream.kit.service.transactions.gas_cost import GasCost
from rackstream.sell.gateway.billing.minimum_amounts import MinimumAmounts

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


async def minimums_at_one_gwei(
    coin_usd: int, collect: int | None = None, x402: int | None = None, l1_wei_per_byte: int = 0
) -> MinimumAmounts:
    gas_cost = GasCost(cast(ChainClient, Prices(l1_wei_per_byte)), coin_usd)
    minimums = MinimumAmounts(gas_cost, collect, x402)
    await minimums.refresh()
    return minimums


@pytest.mark.parametrize("l1_gwei_per_byte", [0, 100])
async def test_minimum_amounts__not_configured__cover_gas_and_l1_data(l1_gwei_per_byte):
    """A batch of 10 or 100 vouchers must be worth 20 times its fee, or just its fee when late."""

    def fee_usd6(gas, data_bytes):
        return 5 * (gas + data_bytes * l1_gwei_per_byte)  # At $5,000, a gwei is 5 millionths.

    minimums = await minimums_at_one_gwei(coin_usd=5_000, l1_wei_per_byte=l1_gwei_per_byte * GWEI)

    base_fee = fee_usd6(gas=83_000, data_bytes=370)
    voucher_fee = fee_usd6(gas=16_000, data_bytes=93)
    x402_fee = fee_usd6(gas=244_000, data_bytes=900)
    assert minimums.collection_usd6(10) == 20 * (base_fee + 10 * voucher_fee)
    assert minimums.late_collection_usd6(10) == base_fee + 10 * voucher_fee
    assert minimums.late_collection_usd6(100) == base_fee + 100 * voucher_fee
    assert minimums.voucher_usd6 == voucher_fee
    assert minimums.x402_usd6 == x402_fee
    assert minimums.accepted_x402_usd6 == x402_fee // 2


@pytest.mark.parametrize(
    ("settings", "voucher_usd6", "x402_usd6"),
    [
        pytest.param({"coin_usd": 5_000, "collect": 1_000, "x402": 7}, 1_000, 7, id="configured"),
        pytest.param({"coin_usd": 0}, 1, 0, id="free gas"),
    ],
)
async def test_minimum_amounts__configured_low_or_gas_is_free__ignore_the_gas(
    settings, voucher_usd6, x402_usd6
):
    minimums = await minimums_at_one_gwei(**settings)

    assert minimums.collection_usd6(10) == minimums.voucher_usd6 == voucher_usd6
    assert minimums.late_collection_usd6(10) == minimums.late_collection_usd6(100) == voucher_usd6
    assert minimums.x402_usd6 == minimums.accepted_x402_usd6 == x402_usd6


async def test_minimum_amounts__five_dollars_configured__caps_only_the_higher_amounts():
    """Gas costs $0.08 per voucher, $1.215 for a batch of 10, and $8.415 for a batch of 100."""
    minimums = await minimums_at_one_gwei(coin_usd=5_000, collect=5_000_000, x402=0)

    assert minimums.collection_usd6(10) == minimums.late_collection_usd6(100) == 5_000_000
    assert minimums.late_collection_usd6(10) == 1_215_000
    assert minimums.voucher_usd6 == 80_000
    assert minimums.x402_usd6 == minimums.accepted_x402_usd6 == 0
