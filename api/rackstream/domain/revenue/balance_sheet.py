"""Computes the book value of a cluster's shares, and how far its hardware covers its loans."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from rackstream.formatting import UNIT


@dataclass(frozen=True, slots=True, kw_only=True)
class BalanceSheet:
    """A cluster's assets and debts at one moment.

    Attributes:
        hardware_usd6: The accepted GPUs' cost, less depreciation.
        debts_usd6: Each loan's principal and interest, the most senior first.
        undrawn_usd6: Agreed loans that the supplier is still owed.
        unpaid_costs_usd6: Running costs that the operator is still owed. An auction pays them
            after the loans and before the holders.
        supply: The units of all shares.
        forced_sale_usd6: The price to expect for the hardware. None unless a loan is in default.
    """

    hardware_usd6: int
    reserve_usd6: int = 0
    debts_usd6: Sequence[int] = ()
    undrawn_usd6: int = 0
    unpaid_costs_usd6: int = 0
    supply: int = 0
    forced_sale_usd6: int | None = None

    @property
    def is_in_default(self) -> bool:
        return self.forced_sale_usd6 is not None

    @property
    def equity_usd6(self) -> int:
        owed_usd6 = sum(self.debts_usd6) + self.undrawn_usd6 + self.unpaid_costs_usd6
        return max(self.hardware_usd6 + self.reserve_usd6 - owed_usd6, 0)

    @property
    def per_share_down(self) -> int:
        """The book value of a whole share."""
        return self.equity_usd6 * UNIT // self.supply if self.supply else 0

    def impaired(self) -> BalanceSheet:
        """In a default, write the hardware down to the price of a forced sale."""
        if self.forced_sale_usd6 is None:
            return self
        return replace(self, hardware_usd6=min(self.hardware_usd6, self.forced_sale_usd6))

    def covered_down(self, index: int, owed_usd6: int) -> int:
        """Value a part of the loan at `index`. In a default, it is worth what the hardware would
        repay after the more senior loans."""
        debt_usd6 = self.debts_usd6[index] if self.debts_usd6 else 0
        if not (self.is_in_default and debt_usd6):
            return owed_usd6
        left_usd6 = max(self.hardware_usd6 - sum(self.debts_usd6[:index]), 0)
        return owed_usd6 * min(left_usd6, debt_usd6) // debt_usd6
