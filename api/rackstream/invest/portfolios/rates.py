"""Converts dollars to other currencies at daily exchange rates. All arithmetic is exact."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from fractions import Fraction
from typing import Final

from rackstream.domain.formatting import UNIT

DECIMALS: Final = 8
"""The number of decimal places in converted amounts. It is enough for one satoshi."""

MAX_AGE_DAYS: Final = 5
"""The maximum age of a rate that converts today's amounts. It allows for Easter, when the ECB
publishes no rates for four days."""

MISSING: Final = "missing"

_SATURDAY: Final = 5
_FIXED_HOLIDAYS: Final = {(1, 1), (5, 1), (12, 25), (12, 26)}


@dataclass(frozen=True, slots=True)
class DailyRate:
    """The value of a dollar in a currency, as published for `day`."""

    day: date
    per_dollar: Fraction

    def convert_down(self, usd6: int) -> Decimal:
        """Convert micro-dollars to the currency, rounding down to DECIMALS places."""
        return Decimal(f"{usd6 * self.per_dollar * 10**DECIMALS // UNIT}E-{DECIMALS}")


@dataclass(frozen=True, slots=True)
class DailyRates:
    """One currency's daily rates against the dollar. `source` describes the file they came from."""

    currency: str
    source: str
    per_dollar: Mapping[date, Fraction]
    is_ecb: bool

    def on(self, day: date) -> DailyRate | None:
        """Return the rate for `day`, or None. If the ECB was closed, its previous rate applies."""
        while self.is_ecb and day not in self.per_dollar and is_ecb_closed(day):
            day -= timedelta(days=1)
        return DailyRate(day, self.per_dollar[day]) if day in self.per_dollar else None

    def newest(self, today: date) -> DailyRate | None:
        """Return the newest rate, or None if it is older than MAX_AGE_DAYS."""
        days = (today - timedelta(days=age) for age in range(MAX_AGE_DAYS + 1))
        return next((self.on(day) for day in days if day in self.per_dollar), None)

    def total_down(self, amounts: Iterable[tuple[date, int]]) -> Decimal | None:
        """Convert each amount at its day's rate, and add them up. None if a rate is missing."""
        total = Decimal(f"0E-{DECIMALS}")
        for day, usd6 in amounts:
            if (rate := self.on(day)) is None:
                return None
            total += rate.convert_down(usd6)
        return total

    def format(self, amount: Decimal | None) -> str:
        """Format an amount for display. The ECB's currencies are rounded down to two decimals."""
        if amount is None:
            return MISSING
        decimals = DECIMALS
        if self.is_ecb:
            decimals = 2
            amount -= amount % Decimal("0.01")
        return f"{amount:,.{decimals}f} {self.currency}"


def is_ecb_closed(day: date) -> bool:
    """Whether the day is a weekend or a TARGET closing day, for which the ECB has no rates."""
    return (
        day.weekday() >= _SATURDAY
        or (day.month, day.day) in _FIXED_HOLIDAYS
        or (day - _easter(day.year)).days in (-2, 1)
    )


def _easter(year: int) -> date:
    """Compute the date of Easter Sunday with Lichtenberg's version of Gauss's algorithm."""
    century = year // 100
    golden = year % 19
    skipped = (3 * century + 3) // 4
    moon = (19 * golden + 15 + skipped - (8 * century + 13) // 25) % 30
    full_moon = 21 + moon - (moon + golden // 11) // 29
    first_sunday = 7 - (year + year // 4 + 2 - skipped) % 7
    return date(year, 3, 1) + timedelta(days=full_moon + 6 - (full_moon - first_sunday) % 7)
