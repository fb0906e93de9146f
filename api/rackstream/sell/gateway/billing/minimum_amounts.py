"""The minimum amounts at which a collection or an x402 payment is worth its gas."""

from dataclasses import dataclass
from typing import Final

from rackstream.kit.service.transactions.gas_cost import GasCost

_COLLECTION_GAS: Final = 83_000
_VOUCHER_GAS: Final = 16_000
"""The gas that each voucher adds to a collection; see `tests/gas/ledger.json`."""

USUAL_VOUCHERS: Final = 10
"""The number of vouchers that a collection is assumed to have when its cost is estimated."""

_X402_GAS: Final = 244_000
"""The gas for a streamed x402 request: one transaction settles it, another reports its usage."""

_COLLECTION_BYTES: Final = 370
_VOUCHER_BYTES: Final = 93
_X402_BYTES: Final = 900
"""The total size, in bytes, of the two transactions for a streamed x402 request."""

_COLLECTION_MULTIPLE: Final = 20
"""A routine collection must bring in this many times its gas cost, so gas takes at most 5 %."""

_GAS_TOLERANCE: Final = 2
"""An x402 offer is still honoured if the gas price has since risen by up to this factor."""


def collection_gas(vouchers: int) -> int:
    return _COLLECTION_GAS + vouchers * _VOUCHER_GAS


def collection_bytes(vouchers: int) -> int:
    """Return the size in bytes of a signed collection transaction with this many vouchers."""
    return _COLLECTION_BYTES + vouchers * _VOUCHER_BYTES


def collection_cost_usd6(gas_cost: GasCost, vouchers: int) -> int:
    return gas_cost.usd6(collection_gas(vouchers), collection_bytes(vouchers))


def x402_cost_usd6(gas_cost: GasCost) -> int:
    return gas_cost.usd6(_X402_GAS, _X402_BYTES)


@dataclass(eq=False, repr=False)
class MinimumAmounts:
    """The smallest amounts that are worth their gas, in 10⁻⁶ dollars. Amounts that are not
    configured are computed from the gas price."""

    gas_cost: GasCost
    collect_least_usd6: int | None
    x402_least_usd6: int | None

    async def refresh(self) -> None:
        """Read the gas price. Raises Unavailable or ChainError."""
        await self.gas_cost.refresh()

    @property
    def voucher_usd6(self) -> int:
        """Return the minimum amount for which a voucher is included in a collection."""
        cost_usd6 = max(1, self.gas_cost.usd6(_VOUCHER_GAS, _VOUCHER_BYTES))
        if self.collect_least_usd6 is None:
            return cost_usd6
        return min(cost_usd6, self.collect_least_usd6)

    def collection_usd6(self, vouchers: int) -> int:
        """Return the minimum total for which this many vouchers are routinely collected."""
        if self.collect_least_usd6 is not None:
            return self.collect_least_usd6
        return max(1, _COLLECTION_MULTIPLE * collection_cost_usd6(self.gas_cost, vouchers))

    def late_collection_usd6(self, vouchers: int) -> int:
        """The minimum value of a collection that cannot wait. It only has to cover its own gas."""
        cost_usd6 = collection_cost_usd6(self.gas_cost, vouchers)
        return min(self.collection_usd6(vouchers), max(1, cost_usd6))

    @property
    def x402_usd6(self) -> int:
        """The smallest request that is worth an x402 payment. By default, it must cover the gas."""
        if self.x402_least_usd6 is not None:
            return self.x402_least_usd6
        return x402_cost_usd6(self.gas_cost)

    @property
    def accepted_x402_usd6(self) -> int:
        if self.x402_least_usd6 is not None:
            return self.x402_least_usd6
        return self.x402_usd6 // _GAS_TOLERANCE
