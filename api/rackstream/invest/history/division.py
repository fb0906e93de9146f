"""Shows where the money of some periods went."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from rackstream.domain.formatting import CENT, UNIT, dollars, floor_cent, nearest_dollar
from rackstream.invest.history.reader import Period

_WHOLE_DOLLARS_FROM_USD6: Final = 1_000 * UNIT


class Part(StrEnum):
    """A line between the money received and the holders' part. The value is its label."""

    EARLIER = "Left from earlier"
    PROCEEDS = "From the sale"
    OPERATOR = "Running costs"
    LENDERS = "Lenders"
    RESERVE = "Reserve"
    UNDISTRIBUTED = "Not distributed yet"
    ROUNDING = "Rounding"
    HOLDERS = "Holders"

    @property
    def style(self) -> str:
        """The CSS class of its bars and of its swatch."""
        return self.name.lower()


def recipients_usd6(periods: Sequence[Period]) -> dict[Part, int]:
    return {
        Part.OPERATOR: sum(period.costs_usd6 for period in periods),
        Part.LENDERS: sum(period.lenders_usd6 for period in periods),
        Part.RESERVE: sum(period.reserve_usd6 for period in periods),
        Part.HOLDERS: sum(period.holders_usd6 for period in periods),
    }


def _left_usd6(periods: Sequence[Period]) -> int:
    arrived_usd6 = sum(period.income_usd6 + period.from_sale_usd6 for period in periods)
    return arrived_usd6 - sum(recipients_usd6(periods).values())


@dataclass(frozen=True)
class Division:
    """The parts add up to the money received. A part is negative if it added money, as the reserve
    does when it is paid out."""

    parts_usd6: dict[Part, int]

    @classmethod
    def of(cls, newest: Sequence[Period], life: Sequence[Period]) -> Division:
        """Divide the money of the `newest` periods. `life` covers the cluster's whole past."""
        undistributed_usd6 = _left_usd6(life)
        found = recipients_usd6(newest) | {
            Part.EARLIER: _left_usd6(newest) - undistributed_usd6,
            Part.PROCEEDS: -sum(period.from_sale_usd6 for period in newest),
            Part.UNDISTRIBUTED: undistributed_usd6,
        }
        return cls({part: found.get(part, 0) for part in Part})

    @property
    def received(self) -> str:
        return self.written(self._received_usd6)

    @property
    def holders(self) -> str:
        return self.written(self.parts_usd6[Part.HOLDERS])

    @property
    def steps(self) -> dict[Part, str]:
        """The signed amounts that lead from `received` to `holders`."""
        taken = {part: self._rounded(usd6) for part, usd6 in self.parts_usd6.items()}
        # Tables show the sale's part as a positive amount.
        taken[Part.PROCEEDS] = -self._rounded(-self.parts_usd6.get(Part.PROCEEDS, 0))
        taken[Part.ROUNDING] = self._received_usd6 - sum(taken.values())
        return {
            part: ("−" if usd6 > 0 else "+") + self.written(abs(usd6))
            for part, usd6 in taken.items()
            if usd6 and part is not Part.HOLDERS
        }

    def written(self, usd6: int) -> str:
        """Format an amount like all others."""
        return dollars(self._rounded(usd6), decimals=self._decimals)

    def rounding_of(self, amounts_usd6: Collection[int]) -> int:
        """Return what these amounts lack of their total, once they are `written`."""
        return self._rounded(sum(amounts_usd6)) - sum(map(self._rounded, amounts_usd6))

    @property
    def _received_usd6(self) -> int:
        return self._rounded(sum(self.parts_usd6.values()))

    @property
    def _decimals(self) -> int:
        total_usd6 = sum(usd6 for usd6 in self.parts_usd6.values() if usd6 > 0)
        if total_usd6 >= _WHOLE_DOLLARS_FROM_USD6:
            return 0
        return 2 if total_usd6 >= CENT else 6

    def _rounded(self, usd6: int) -> int:
        """Somebody receives each amount, so its cents are rounded down, as in a statement."""
        if self._decimals == 0:
            return nearest_dollar(usd6)
        return floor_cent(usd6) if self._decimals == 2 else usd6
