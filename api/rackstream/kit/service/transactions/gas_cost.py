"""Computes what transactions cost at current prices."""

from hashlib import shake_128
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.domain.formatting import UNIT

_WEI: Final = 10**18

EXAMPLE: Final = shake_128(b"").digest(1_000)
"""Sample data for pricing bytes on L1. It is random, so it compresses as badly as signatures."""


async def gas_price(client: ChainClient) -> int:
    """Return the current price of gas, in wei. Raises Unavailable or ChainError."""
    tip = (await client.fees()).max_priority_fee
    return (await client.block()).base_fee + tip


class GasCost:
    """Converts gas and calldata into dollars, at the prices that `refresh` last read."""

    def __init__(self, client: ChainClient, coin_usd: int) -> None:
        """`coin_usd` is the dollar price of the chain's native coin. With 0, gas counts as free."""
        self._client = client
        self._coin_usd = coin_usd
        self._wei_per_gas = 0
        self._wei_per_example = 0

    async def refresh(self) -> None:
        """Read the prices of gas and of data on L1. Raises Unavailable or ChainError."""
        if self._coin_usd:
            self._wei_per_gas = await gas_price(self._client)
            self._wei_per_example = await self._client.l1_fee(EXAMPLE)

    def usd6(self, gas: int, data_bytes: int) -> int:
        """Return a transaction's cost in 10⁻⁶ dollars, rounded up. `data_bytes` is the signed
        transaction's size. OP Stack chains charge for that size in addition to the gas."""
        wei_by_example = gas * self._wei_per_gas * len(EXAMPLE) + data_bytes * self._wei_per_example
        return -(-wei_by_example * self._coin_usd * UNIT // (_WEI * len(EXAMPLE)))
