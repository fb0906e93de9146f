"""Explains a portfolio's gain in one line, such as "$9,980 earned − $4,277 depreciation = …"."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from rackstream.domain.formatting import (
    UNIT,
    dollars,
    floor_cent,
    nearest_cent,
    nearest_dollar,
)
from rackstream.invest.portfolios.positions import Position, PositionKind, total_of

_WHOLE_DOLLARS_USD6: Final = 100 * UNIT
"""Cents are shown if every cause is smaller than this."""


class Cause(StrEnum):
    EARNED = "earned"
    ACCRUED = "accrued income"
    DEPRECIATION = "depreciation"
    PREMIUM = "depreciation and premium"
    SALES = "on sales"
    DEFAULT = "written down in default"
    UNCOVERED = "debt above its cover"
    UNPAID = "not paid back"
    LOST = "capital lost"
    ADVANCE = "lost advance"
    INTEREST = "interest on your loans"
    SUPPORT = "paid to lenders"
    UNCOUNTED = "from holdings of unknown cost"
    ROUNDING = "rounding"


@dataclass(frozen=True)
class GainCauses:
    """The causes of a gain with their signed and rounded amounts, which add up to it.
    `lost_on` has the clusters behind the cause `LOST`."""

    causes: dict[Cause, int]
    decimals: int
    lost_on: list[int]

    @property
    def terms(self) -> list[tuple[str, str]]:
        """Each cause's amount with its operator, and its name. The last one is the sum."""
        terms = list[tuple[str, str]]()
        for cause, usd6 in self.causes.items():
            signs = ("+ ", "− ") if terms else ("", "−")
            terms.append((signs[usd6 < 0] + self._unsigned(usd6), cause))
        gain = sum(self.causes.values())
        sign = "−" if gain < 0 else "+" if gain else ""
        return [*terms, (f"= {sign}{self._unsigned(gain)}", "")]

    def __str__(self) -> str:
        return " ".join(f"{amount} {name}" for amount, name in self.terms).rstrip()

    def _unsigned(self, usd6: int) -> str:
        return dollars(abs(usd6), decimals=self.decimals)


def explain_gain(positions: Sequence[Position]) -> GainCauses | None:
    """Return None if there is nothing to explain."""
    if all(position.current_gain_usd6 is None for position in positions):
        return None
    exact = Counter[Cause]()
    for position in positions:
        exact.update(causes_of(position))
    if any(position.is_traded and position.depreciation_usd6 for position in positions):
        # The price paid above book value is written off together with the hardware.
        exact[Cause.PREMIUM] = exact.pop(Cause.DEPRECIATION, 0)
    is_large = any(abs(usd6) >= _WHOLE_DOLLARS_USD6 for usd6 in exact.values())
    rounded = nearest_dollar if is_large else nearest_cent
    causes = {cause: rounded(exact[cause]) for cause in Cause}
    if not is_large:
        causes[Cause.EARNED] = floor_cent(exact[Cause.EARNED])
    causes[Cause.ROUNDING] = rounded(total_of(positions).shown.gain_usd6) - sum(causes.values())
    shown = {cause: usd6 for cause, usd6 in causes.items() if usd6}
    lost_on = {position.cluster_id for position in positions if causes_of(position)[Cause.LOST]}
    return GainCauses(shown, 0 if is_large else 2, sorted(lost_on)) if shown else None


def causes_of(position: Position) -> Counter[Cause]:
    """Split a position's gain exactly. The causes of a holding of unknown cost add up to zero."""
    causes = Counter({Cause.EARNED: position.income_usd6})
    gain_usd6 = position.current_gain_usd6
    if gain_usd6 is None or position.excluded_usd6:
        causes[Cause.UNCOUNTED] = -position.income_usd6
        return causes
    causes.update(
        {
            Cause.ACCRUED: position.accrued_usd6,
            Cause.DEPRECIATION: -position.depreciation_usd6,
            Cause.LOST: position.lost_advance_usd6 - position.lost_usd6,
            Cause.ADVANCE: -position.lost_advance_usd6,
            Cause.DEFAULT: -position.written_down_usd6,
            Cause.UNCOVERED: -position.uncovered_usd6,
        }
    )
    rest_usd6 = gain_usd6 - causes.total()
    causes[_remaining_cause(position, is_loss=rest_usd6 < 0)] += rest_usd6
    return causes


def _remaining_cause(position: Position, *, is_loss: bool) -> Cause:
    match position.kind:
        case PositionKind.BORROWED:
            return Cause.INTEREST
        case PositionKind.SUPPORT:
            return Cause.SUPPORT
        case PositionKind.LOAN | PositionKind.LENT:
            # Interest that is owed is not earned until it is paid.
            return Cause.UNPAID if is_loss else Cause.ACCRUED
    return Cause.SALES
