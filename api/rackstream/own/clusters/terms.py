"""The numeric terms of a cluster file, in everyday units: `tariff = "$0.0929/kWh"`.

A file may instead use the contract's field name with an integer in the contract's unit:
`tariffUsd6PerKwh = 92900`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from rackstream.domain.errors import Incoherent, Malformed, OutOfRange
from rackstream.domain.formatting import UNIT
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.types import BPS, UINT32_MAX, YEAR_SECONDS
from rackstream.kit.units import (
    DOLLARS,
    FACTOR,
    HOURS,
    PER_GPU_HOUR,
    PER_KWH,
    PERCENT,
    PERIODS,
    SECONDS,
    WATTS,
    Unit,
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
        unit = replace(self.unit, example=min(max(self.unit.example, minimum), maximum))
        if self.key in table:
            if self.field != self.key and self.field in table:
                raise Incoherent(
                    f"{self.key} and {self.field} are two names for one setting: keep only"
                    f" {self.key}"
                )
            value = unit.parse(table[self.key], self.key)
            show = self.unit.show
            if not minimum <= value <= maximum:
                raise Incoherent(
                    f"{self.key} is {show(value)}, but must be between {show(minimum)} and"
                    f" {show(maximum)}",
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
            example = unit.show(unit.example)
            raise Malformed(self.key, None, f'a value such as "{example}"')
        return default

    def warnings(self, value: int) -> Iterator[str]:
        if value and self.usual and not self.usual[0] <= value <= self.usual[1]:
            low, high = map(self.unit.show, self.usual)
            yield f"{self.key} is {self.unit.show(value)}; the usual range is {low} to {high}"


LIFE_YEARS: Final = 5
"""The usual life of new GPUs."""

LOAN_RATE_BPS: Final = 1_200
"""The usual interest of a loan against GPUs."""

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
