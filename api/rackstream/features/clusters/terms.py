"""Parses the numbers in a cluster file, which have everyday units: `tariff = "$0.0929/kWh"`.

A file may instead use the contract's field name with an integer in the contract's unit:
`tariffUsd6PerKwh = 92900`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from fractions import Fraction
from typing import Any, Final

from rackstream.domain.amounts import parse_millionths
from rackstream.domain.signing.codec import parse_uint
from rackstream.errors import Incoherent, Malformed, OutOfRange
from rackstream.formatting import SECONDS_A_DAY, UNIT, counted, duration, price
from rackstream.types import BPS, EPOCH_SECONDS, UINT32_MAX

YEAR_SECONDS: Final = 365 * SECONDS_A_DAY

_NUMBER_AND_UNIT: Final = re.compile(r"([-+$\d\s.,]*+)(.*)", re.DOTALL)
_THOUSANDS: Final = re.compile(r"\$[1-9]\d{0,2},\d{3}")


@dataclass(frozen=True)
class Unit:
    """A unit of measure. `sizes` maps each lower-case spelling to the factor that converts it to
    the contract's unit. If "" is among the spellings, a number needs no unit."""

    sizes: Mapping[str, int | Fraction]
    show: Callable[[int], str]
    example: int

    def parse(self, value: object, key: str) -> int:
        """Convert a value to the contract's unit. Raises Malformed if that would need rounding."""
        match = _NUMBER_AND_UNIT.fullmatch(str(value).strip())
        assert match is not None
        number = match[1].strip()
        spelling = "".join(match[2].lower().split())
        size = self.sizes.get(spelling, self.sizes.get(spelling.removesuffix("s")))
        is_money = self.show(0).startswith("$")
        if size is None or not number or ("$" in number and not is_money):
            raise Malformed(key, value, f'a value such as "{self.show(self.example)}"')
        if self is DOLLARS and _THOUSANDS.fullmatch(number):
            # A single comma is ambiguous in rates. In totals it separates thousands.
            number = number.replace(",", "")
        exact = Fraction(parse_millionths(number, key), UNIT) * size
        if exact.denominator != 1:
            raise Malformed(key, value, f"a multiple of {self.show(1)}")
        return exact.numerator


def _decimal(value: int, decimals: int) -> str:
    whole, part = divmod(value, 10**decimals)
    return f"{whole}.{part:0{decimals}d}".rstrip("0").removesuffix(".")


def _time(seconds: int) -> str:
    years, rest = divmod(seconds, YEAR_SECONDS)
    return duration(seconds) if rest or not years else counted(years, "year")


DOLLARS: Final = Unit({"": UNIT}, price, 300_000 * UNIT)
PER_KWH: Final = Unit(
    {"": UNIT, "/kwh": UNIT, "/mwh": UNIT // 1_000}, lambda usd6: f"{price(usd6)}/kWh", 92_900
)
PER_GPU_HOUR: Final = Unit(
    dict.fromkeys(("", "/gpu-hour", "/gpuhour"), UNIT),
    lambda usd6: f"{price(usd6)}/GPU-hour",
    250_000,
)
PERCENT: Final = Unit({"%": BPS // 100}, lambda bps: f"{_decimal(bps, 2)}%", 1_000)
FACTOR: Final = Unit({"": BPS}, lambda bps: _decimal(bps, 4), 13_000)
WATTS: Final = Unit({"": 1, "w": 1, "kw": 1_000}, lambda watts: f"{watts} W", 700)
SECONDS: Final = Unit(
    {"year": YEAR_SECONDS, "month": YEAR_SECONDS // 12, "day": SECONDS_A_DAY},
    _time,
    5 * YEAR_SECONDS,
)
PERIODS: Final = Unit({"": 1, "period": 1}, lambda periods: counted(periods, "period"), 36)
HOURS: Final = Unit(
    {"hour": 1, "day": 24, "week": 168}, lambda hours: _time(hours * EPOCH_SECONDS), 168
)


@dataclass(frozen=True)
class Term:
    """A numeric setting. `key` is its name in a cluster file, and `field` in the contract. The
    contract refuses values outside `limits`. Values outside `usual`, except 0, get a warning."""

    key: str
    field: str
    unit: Unit
    limits: tuple[int, int]
    usual: tuple[int, int] | None = None

    def read(
        self,
        table: Mapping[str, Any],
        default: int | None = None,
        limits: tuple[int, int] | None = None,
    ) -> int:
        """Read this setting from a TOML table, in the contract's unit. Raises InvalidInput."""
        minimum, maximum = limits or self.limits
        if self.key in table:
            if self.field != self.key and self.field in table:
                raise Incoherent(f"{self.key} and {self.field} are the same term: keep {self.key}")
            value = self.unit.parse(table[self.key], self.key)
            show = self.unit.show
            if not minimum <= value <= maximum:
                raise Incoherent(
                    f"{self.key} is {show(value)}, must be {show(minimum)} to {show(maximum)}",
                    value=value,
                    limit=[minimum, maximum],
                )
            return value
        if self.field in table:
            value = parse_uint(table[self.field], self.field)
            if not minimum <= value <= maximum:
                raise OutOfRange(self.field, value, minimum, maximum)
            return value
        if default is None:
            example = self.unit.show(self.unit.example)
            raise Malformed(self.key, None, f'a value such as "{example}"')
        return default

    def warnings(self, value: int) -> Iterator[str]:
        if value and self.usual and not self.usual[0] <= value <= self.usual[1]:
            low, high = map(self.unit.show, self.usual)
            yield f"{self.key} is {self.unit.show(value)}; usual is {low} to {high}"


_MAX_USD6: Final = 10**18

MAX_POWER: Final = Term("maxPower", "gpuMaxPowerWatts", WATTS, (1, 65_535), (30, 3_000))
IDLE_POWER: Final = Term("idlePower", "gpuIdlePowerWatts", WATTS, (0, 65_535))
TARIFF: Final = Term("tariff", "tariffUsd6PerKwh", PER_KWH, (0, 10 * UNIT), (10_000, 800_000))
CONTRACTED_RATE: Final = Term(
    "contractedRate",
    "contractedRateUsd6PerGpuHour",
    PER_GPU_HOUR,
    (0, 100 * UNIT),
    (5_000, 5 * UNIT),
)
SPEC_TERMS: Final = {
    term.field: term
    for term in (
        MAX_POWER,
        IDLE_POWER,
        Term("pue", "pueBps", FACTOR, (BPS, 3 * BPS), (BPS, 22_000)),
        TARIFF,
        CONTRACTED_RATE,
        Term("reserveShare", "reserveShareBps", PERCENT, (0, BPS), (100, 5_000)),
        Term(
            "life",
            "depreciationLifeSeconds",
            SECONDS,
            (YEAR_SECONDS, 15 * YEAR_SECONDS),
            (YEAR_SECONDS, 10 * YEAR_SECONDS),
        ),
        Term("pricePaid", "pricePaidUsd6", DOLLARS, (0, _MAX_USD6)),
        Term("reserveTarget", "reserveTargetUsd6", DOLLARS, (0, _MAX_USD6)),
    )
}
"""The specification's terms by field name. Their order and limits match ClusterSpecs.sol."""

ON_ORDER: Final = Term("onOrder", "onOrderBps", PERCENT, (0, BPS), (100, BPS))
ACCEPTANCE_TEST: Final = Term("acceptanceTest", "testEpochs", HOURS, (1, 8_760))
MAX_TARIFF: Final = Term("maxTariff", "maxTariffUsd6PerKwh", PER_KWH, (0, UINT32_MAX), TARIFF.usual)
MAX_CONTRACTED_RATE: Final = Term(
    "maxContractedRate",
    "maxContractedRateUsd6PerGpuHour",
    PER_GPU_HOUR,
    (0, UINT32_MAX),
    CONTRACTED_RATE.usual,
)
MAX_RATE: Final = Term("maxRate", "maxRateBps", PERCENT, (0, BPS), (100, 3_500))
SHORTEST_TERM: Final = Term("shortestTerm", "shortestTerm", PERIODS, (1, 120))


def keys_of(*terms: Term) -> frozenset[str]:
    """Return both names that a file can use for each term: its key and its contract field."""
    return frozenset(key for term in terms for key in (term.key, term.field))


def parse_flag(given: Mapping[str, Any], key: str) -> bool | None:
    """Parse `given[key]` as a boolean; None if absent. Also accepts the text that `--set` gives."""
    value = given.get(key)
    if value is None or isinstance(value, bool):
        return value
    if value not in ("true", "false"):
        raise Malformed(key, value, "true or false")
    return bool(value == "true")
