"""Converts sales of tokens to the rent of a busy GPU-hour, and a rent back to token prices.

Forecasts, outlooks and simulations all compute with a rent. This is the only conversion.
"""

from dataclasses import dataclass
from fractions import Fraction
from math import ceil, floor
from typing import Final, NamedTuple

from rackstream.domain.payments.prices import MILLION
from rackstream.domain.types import EPOCH_SECONDS

MAX_INPUT_PER_SECOND: Final = 300_000
MAX_OUTPUT_PER_SECOND: Final = 30_000
"""Rough ceilings for one busy GPU's tokens, which only a very small model could reach."""


class TokenFlow(NamedTuple):
    """One kind of token: its price for a million, and how many a busy GPU serves in a second."""

    price_usd6: int = 0
    per_second: Fraction = Fraction()


_NONE: Final = TokenFlow()


@dataclass(frozen=True, kw_only=True)
class TokenSales:
    """What one busy GPU sells. `input` leaves out the `cached` input tokens."""

    input: TokenFlow = _NONE
    cached: TokenFlow = _NONE
    output: TokenFlow = _NONE

    @property
    def flows(self) -> dict[str, TokenFlow]:
        """The kinds of token that are served, by name."""
        return {kind: flow for kind, flow in vars(self).items() if flow.per_second}

    @property
    def rent_down_usd6(self) -> int:
        """The income of a busy GPU-hour."""
        return floor(self._rent_usd6)

    def per_million_usd6(self, busy_hour_usd6: Fraction | int) -> Fraction:
        """Divide an amount for one busy GPU-hour among all its tokens."""
        per_hour = sum(flow.per_second for flow in self.flows.values()) * EPOCH_SECONDS
        return Fraction(busy_hour_usd6 * MILLION, per_hour)

    def prices_up_usd6(self, rent_usd6: int) -> dict[str, int]:
        """Scale all prices alike, so that a busy GPU-hour brings at least `rent_usd6`. If all
        tokens are free, they get the same price."""
        if not self._rent_usd6:
            return dict.fromkeys(self.flows, ceil(self.per_million_usd6(rent_usd6)))
        factor = Fraction(rent_usd6, self._rent_usd6)
        return {kind: ceil(flow.price_usd6 * factor) for kind, flow in self.flows.items()}

    @property
    def _rent_usd6(self) -> Fraction:
        per_second = sum(flow.price_usd6 * flow.per_second for flow in self.flows.values())
        return Fraction(per_second * EPOCH_SECONDS, MILLION)
