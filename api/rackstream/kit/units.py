"""Parses money, percentages and durations in configuration files: `tariff = "$0.0929/kWh"`.

Values are exact: one that would need rounding is refused. A number needs its unit wherever it could
be misread, as 0.5 could for a percentage.
"""

import logging
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Final

from rackstream.domain.amounts import parse_millionths
from rackstream.domain.errors import Malformed
from rackstream.domain.formatting import UNIT, counted, duration, price
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS, YEAR_SECONDS

_SECONDS_IN: Final = {
    "hour": EPOCH_SECONDS,
    "day": DAY_SECONDS,
    "week": 7 * DAY_SECONDS,
    "month": YEAR_SECONDS // 12,
    "year": YEAR_SECONDS,
}

_NUMBER_AND_UNIT: Final = re.compile(r"([-+$\d\s.,_]*+(?:[eE][-+\d_]+)?)(.*)", re.DOTALL)
_THOUSANDS: Final = re.compile(r"\$[1-9]\d{0,2},\d{3}")


@dataclass(frozen=True)
class Unit:
    """A unit of measure. `sizes` maps each lower-case spelling to the factor that converts it to
    the contract's unit. If "" is among the spellings, a number needs no unit."""

    sizes: Mapping[str, int | Fraction]
    show: Callable[[int], str]
    example: int

    @property
    def is_money(self) -> bool:
        return self.show(0).startswith("$")

    def parse(self, value: object, key: str) -> int:
        """Convert a value to the contract's unit. Raises Malformed if that would need rounding."""
        match = _NUMBER_AND_UNIT.fullmatch(str(value).strip())
        assert match is not None
        number = match[1].strip()
        spelling = "".join(match[2].lower().split())
        size = self.sizes.get(spelling, self.sizes.get(spelling.removesuffix("s")))
        if size is None or not number or ("$" in number and not self.is_money):
            raise Malformed(key, value, f'a value such as "{self.show(self.example)}"')
        if self.sizes is DOLLARS.sizes and _THOUSANDS.fullmatch(number):
            # A single comma is ambiguous in rates. In totals it separates thousands.
            number = number.replace(",", "")
        exact = Fraction(parse_millionths(number, key), UNIT) * size
        if exact.denominator != 1:
            is_whole = self.sizes.get("") == size == 1
            expected = "a whole number" if is_whole else f"a multiple of {self.show(1)}"
            raise Malformed(key, value, expected)
        if spelling == "s":
            logging.getLogger("rackstream").warning(
                'warning: %s is %r, which is read as %s. The "s" does not mean seconds: remove it',
                key,
                value,
                self.show(exact.numerator),
            )
        return exact.numerator


def _decimal(value: int, decimals: int) -> str:
    whole, part = divmod(value, 10**decimals)
    return f"{whole}.{part:0{decimals}d}".rstrip("0").removesuffix(".")


def _time(seconds: int) -> str:
    years, rest = divmod(seconds, YEAR_SECONDS)
    if years and not rest:
        return counted(years, "year")
    months, rest = divmod(seconds, _SECONDS_IN["month"])
    return counted(months, "month") if months and not rest else duration(seconds)


DOLLARS: Final = Unit({"": UNIT}, price, 300_000 * UNIT)
PER_MILLION_TOKENS: Final = Unit({"": UNIT}, price, 2 * UNIT)
PER_KWH: Final = Unit(
    {"": UNIT, "/kwh": UNIT, "/mwh": UNIT // 1_000}, lambda usd6: f"{price(usd6)}/kWh", 92_900
)
PER_GPU_HOUR: Final = Unit(
    dict.fromkeys(("", "/gpu-hour", "/gpuhour"), UNIT),
    lambda usd6: f"{price(usd6)}/GPU-hour",
    250_000,
)
PERCENT: Final = Unit({"%": BPS // 100}, lambda bps: f"{_decimal(bps, 2)}%", 1_000)
BARE_PERCENT: Final = replace(PERCENT, sizes=dict.fromkeys(("", "%"), BPS // 100))
"""For keys that name the unit themselves, such as `ratePercent = 12`."""
FACTOR: Final = Unit({"": BPS}, lambda bps: _decimal(bps, 4), 13_000)
WATTS: Final = Unit({"": 1, "w": 1, "kw": 1_000}, lambda watts: f"{watts} W", 700)
SECONDS: Final = Unit(_SECONDS_IN, _time, 5 * YEAR_SECONDS)
HOURS: Final = Unit(
    {name: Fraction(seconds, EPOCH_SECONDS) for name, seconds in _SECONDS_IN.items()},
    lambda hours: _time(hours * EPOCH_SECONDS),
    168,
)
MONTHS: Final = Unit({"": 1, "month": 1, "year": 12}, lambda months: counted(months, "month"), 36)
PERIODS: Final = Unit({"": 1, "period": 1}, lambda periods: counted(periods, "period"), 36)
COUNT: Final = Unit({"": 1}, str, 64)
