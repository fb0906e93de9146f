"""Money that a cluster has earned, but that has not been distributed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitingMoney:
    """The amounts by where they wait. Anybody can move all but `recent_rent_usd6`.

    Attributes:
        rent_usd6: Rent that is settled but not passed on, or overdue for settlement.
        recent_rent_usd6: Rent of past hours whose settlement still needs the reporters.
        costs_usd6: The unpaid running cost, which this money pays first.
    """

    rent_usd6: int = 0
    recent_rent_usd6: int = 0
    prepaid_usd6: int = 0
    stuck_usd6: int = 0
    undistributed_usd6: int = 0
    costs_usd6: int = 0

    @property
    def movable_usd6(self) -> int:
        return self.rent_usd6 + self.prepaid_usd6 + self.stuck_usd6 + self.undistributed_usd6

    @property
    def total_usd6(self) -> int:
        return self.movable_usd6 + self.recent_rent_usd6

    def for_loans(self, arrears_usd6: Sequence[int], usd6: int) -> list[int]:
        """Divide `usd6` of this money among loans with these arrears, the most senior first."""
        left_usd6 = max(usd6 - self.costs_usd6, 0)
        parts = []
        for owed_usd6 in arrears_usd6:
            parts.append(min(left_usd6, owed_usd6))
            left_usd6 -= parts[-1]
        return parts
