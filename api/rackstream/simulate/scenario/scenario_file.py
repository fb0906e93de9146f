"""Reads a scenario with a user's own numbers from a TOML file.

```toml
name = "Our first 64 GPUs"
months = 36

[gpus]
count = 64
price = 40000                     # dollars for one, installed
powerWatts = 700                  # what a rented GPU draws
idleWatts = 90                    # and one that nobody rents
pue = 1.3
energyPerKwh = 0.0929
otherCostPerHour = 0.25           # space, network, staff, for one GPU
reservePercent = 10               # of what operator and lenders leave, for replacements
reserveTarget = 512000
resalePrice = 16000               # optional: what a buyer pays for a GPU after a default
rivalBids = [9000, 13500]         # optional: lower bids for a GPU, lowest first

[shares]
count = 12800
price = 100
onOrderPercent = 50               # what the supplier gets before it delivers
returnedPercent = 60              # optional: the GPUs never come, and it returns this part

[[loans]]                         # the most senior first; none, if shares pay for everything
principal = 1280000
ratePercent = 12                  # interest a year
payments = 36                     # equal ones, a month apart

[rent]
perGpuHour = [{ fromMonth = 1, price = 2.20 }, { fromMonth = 13, price = 1.40 }]
utilisationPercent = 100          # optional: the part of the GPU-hours that is rented
monthsInAdvance = 0               # optional; 0: customers pay at the end of the month
prepaidMonths = 0                 # optional: months deposited at once, and released evenly
leastCoverage = 1.25              # optional: below it, all income repays the loans

[outage]                          # optional: no GPU runs until the holders replace the operator
fromMonth = 7
voteMonth = 8

[refinancing]                     # optional: a new loan repays the most senior one
month = 12
ratePercent = 7
payments = 24

[refusedSale]                     # optional: the parties want to sell, and the holders vote no
month = 6
```

Numbers may have units, as in a cluster file: "$40,000", "12%", "3 years".
"""

import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from rackstream.base.files.config import as_table, check_keys, read_table, text_in
from rackstream.domain.errors import InvalidInput, Malformed
from rackstream.kit.units import (
    BARE_PERCENT,
    COUNT,
    DOLLARS,
    FACTOR,
    MONTHS,
    PER_GPU_HOUR,
    PER_KWH,
    PERIODS,
    WATTS,
    Unit,
)
from rackstream.simulate.scenario.plan import LifePlan, LoanPlan, Outage, Refinancing, RentFrom

_MAX_BYTES: Final = 100_000


_KEYS: Final = {
    "": (
        "name",
        "months",
        "gpus",
        "shares",
        "loans",
        "rent",
        "outage",
        "refinancing",
        "refusedSale",
    ),
    "gpus": (
        "count",
        "price",
        "powerWatts",
        "idleWatts",
        "pue",
        "energyPerKwh",
        "otherCostPerHour",
        "reservePercent",
        "reserveTarget",
        "resalePrice",
        "rivalBids",
    ),
    "shares": ("count", "price", "onOrderPercent", "returnedPercent"),
    "loans": ("principal", "ratePercent", "payments"),
    "rent": (
        "perGpuHour",
        "utilisationPercent",
        "monthsInAdvance",
        "prepaidMonths",
        "leastCoverage",
    ),
    "outage": ("fromMonth", "voteMonth"),
    "refinancing": ("month", "ratePercent", "payments"),
    "refusedSale": ("month",),
    "rent.perGpuHour": ("fromMonth", "price"),
}


class _Table:
    def __init__(self, name: str, value: object) -> None:
        self._name = name
        self._fields = as_table(value, name or "file")
        check_keys(self._fields, _KEYS[name.partition("[")[0]], name or "the scenario")

    def _take(self, field: str, default: object = None) -> tuple[str, Any]:
        value = self._fields.get(field, default)
        name = f"{self._name}.{field}" if self._name else field
        if value is None:
            raise Malformed(name, None, "a value")
        return name, value

    def text(self, field: str) -> str:
        name, _ = self._take(field)
        return text_in(self._fields, field, name).strip()

    def number(self, field: str, unit: Unit, default: object = None) -> int:
        name, value = self._take(field, default)
        return _parse(value, name, unit)

    def numbers(self, field: str, unit: Unit) -> tuple[int, ...]:
        """Read an optional list of numbers."""
        name, value = self._take(field, [])
        if not isinstance(value, list):
            raise Malformed(name, value, "a list of numbers")
        return tuple(_parse(item, name, unit) for item in value)

    def optional_number(self, field: str, unit: Unit) -> int | None:
        return self.number(field, unit) if field in self._fields else None

    def table(self, field: str) -> _Table:
        return _Table(*self._take(field))

    def optional_table(self, field: str) -> _Table | None:
        return self.table(field) if field in self._fields else None

    def tables(self, field: str, default: object = None) -> list[_Table]:
        name, value = self._take(field, default)
        if not isinstance(value, list):
            raise Malformed(name, value, "a list of tables")
        return [_Table(f"{name}[{number}]", item) for number, item in enumerate(value, 1)]


def _parse(value: object, name: str, unit: Unit) -> int:
    if not unit.is_money and isinstance(value, str):
        # Released scenario files may have a dollar sign before any number.
        value = value.strip().removeprefix("$")
    return unit.parse(value, name)


def read_plan(path: Path) -> LifePlan:
    """Read a scenario. Raises InvalidInput with the field, its value and the limit."""
    # As text, prices keep the decimals that were typed.
    document = read_table(path, _MAX_BYTES, parse_float=str)
    if "spec" in document or "symbol" in document:
        file = shlex.quote(str(path))
        raise InvalidInput(
            f"{path} is a cluster file, not a scenario. `rackstream cluster outlook --file {file}`"
            f" shows its return, and `rackstream local {file}` runs it on the contracts",
            value=str(path),
        )
    return parse_plan(document)


def parse_plan(document: Mapping[str, object]) -> LifePlan:
    """Build a scenario from the parsed content of its file. Raises InvalidInput."""
    top = _Table("", document)
    gpus = top.table("gpus")
    shares = top.table("shares")
    rent = top.table("rent")
    loans = top.tables("loans", [])
    prices = rent.tables("perGpuHour")
    outage = top.optional_table("outage")
    new_loan = top.optional_table("refinancing")
    sale = top.optional_table("refusedSale")
    return LifePlan(
        name=top.text("name"),
        months=top.number("months", MONTHS),
        gpus=gpus.number("count", COUNT),
        gpu_price_usd6=gpus.number("price", DOLLARS),
        watts=gpus.number("powerWatts", WATTS),
        idle_watts=gpus.number("idleWatts", WATTS),
        pue_bps=gpus.number("pue", FACTOR),
        tariff_usd6=gpus.number("energyPerKwh", PER_KWH),
        other_cost_usd6=gpus.number("otherCostPerHour", PER_GPU_HOUR),
        reserve_bps=gpus.number("reservePercent", BARE_PERCENT),
        reserve_target_usd6=gpus.number("reserveTarget", DOLLARS),
        resale_usd6=gpus.number("resalePrice", DOLLARS, 0),
        shares=shares.number("count", COUNT),
        share_price_usd6=shares.number("price", DOLLARS),
        on_order_bps=shares.number("onOrderPercent", BARE_PERCENT),
        returned_bps=shares.optional_number("returnedPercent", BARE_PERCENT),
        loans=tuple(
            LoanPlan(
                loan.number("principal", DOLLARS),
                loan.number("ratePercent", BARE_PERCENT),
                loan.number("payments", PERIODS),
            )
            for loan in loans
        ),
        rents=tuple(
            RentFrom(price.number("fromMonth", COUNT), price.number("price", PER_GPU_HOUR))
            for price in prices
        ),
        utilisation_bps=rent.number("utilisationPercent", BARE_PERCENT, 100),
        months_in_advance=rent.number("monthsInAdvance", MONTHS, 0),
        prepaid_months=rent.number("prepaidMonths", MONTHS, 0),
        coverage_bps=rent.number("leastCoverage", FACTOR, 0),
        rivals_usd6=gpus.numbers("rivalBids", DOLLARS),
        outage=_outage(outage) if outage else None,
        refinancing=_refinancing(new_loan) if new_loan else None,
        refused_sale_month=sale.number("month", COUNT) if sale else None,
    )


def _outage(table: _Table) -> Outage:
    return Outage(table.number("fromMonth", COUNT), table.number("voteMonth", COUNT))


def _refinancing(table: _Table) -> Refinancing:
    return Refinancing(
        table.number("month", COUNT),
        table.number("ratePercent", BARE_PERCENT),
        table.number("payments", PERIODS),
    )
