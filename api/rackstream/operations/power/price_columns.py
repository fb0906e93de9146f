"""Finds the columns, the unit and the time zone in the header of a supplier's price file."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Final
from zoneinfo import ZoneInfo

from rackstream.errors import Incoherent, Malformed, TableRefused
from rackstream.formatting import UNIT
from rackstream.tables.header import Header, shown

HOUR_ENDING: Final = "hour ending"
_STARTS: Final = (
    "datetime beginning utc", "hour utc", "start", "start time", "interval start", "delivery start",
    "from", "valid from", "mtu", "datum von", "von", "anfang", "timestamp", "datetime", "time",
    HOUR_ENDING,
)  # fmt: skip
"""What suppliers call the column of times. The first that a file has counts."""

_DATES: Final = ("delivery date", "date", "datum")

_PRICE: Final = re.compile(r"price|preis|prix|lmp|/\s*[km]wh", re.IGNORECASE)
_PRICE_UNIT: Final = re.compile(r"([^\s_(\[]{1,8})[\s_]?(?:/|per)[\s_]?([km])wh", re.IGNORECASE)
_DOLLARS: Final = frozenset({"$", "us$", "usd"})
_HUNDREDTHS: Final = frozenset(
    {"c", "ct", "cts", "gbx", "cent", "cents", "¢", "p", "öre", "øre", "ore", "rp"}
)
_CURRENCY: Final = re.compile(r"[A-Z]{3}|eur|[€£¥\udc80\udca3]")
"""Capitals only: GBp and USc are hundredths. The surrogates are € and £ in Windows' code page."""

_ZONES: Final = {"utc": "UTC", "cet/cest": "Europe/Brussels", "eet/eest": "Europe/Helsinki"}


@dataclass(frozen=True, slots=True)
class PriceFormat:
    """What the user says of a price file. It overrides the header.

    Attributes:
        usd_rate: 10⁻⁶ dollars for one of the file's currency.
        only: A column and a value: other rows are ignored.
    """

    time_column: str | None = None
    price_column: str | None = None
    unit: str | None = None
    zone: ZoneInfo | None = None
    usd_rate: int | None = None
    only: tuple[str, str] | None = None


@dataclass(frozen=True, slots=True)
class PriceColumns:
    """The columns by their names in the file. `date` is `time` unless dates have their own."""

    time: str
    date: str
    price: str
    is_hour_ending: bool
    zone: ZoneInfo | None
    dollars_a_kwh: Fraction
    """What a price of 1 is worth."""


def find_columns(start: Sequence[str], given: PriceFormat) -> PriceColumns:
    """The columns of a file that begins with these lines.

    Raises TableRefused, Malformed or Incoherent with the option that would help.
    """
    found = _first_of(start, [given.time_column] if given.time_column else [*_STARTS, *_DATES])
    if found is None:
        raise TableRefused(
            f"no column {given.time_column or 'of times'} was found: name the one with the start"
            " of each interval with --time-column"
            if any(map(str.strip, start))
            else "the file is empty"
        )
    header, time = found
    own_row = [start[header.row - 1]]
    _, date = _first_of(own_row, _DATES) or found
    price = _price_column(header, given.price_column)
    # The unit can be in a row below the header.
    units = Header.find(start, [time, price]).units
    stated = f"{time} {units[0]}".casefold()
    zones = [zone for word, zone in _ZONES.items() if re.search(rf"{word}(?!\s*[+-])", stated)]
    return PriceColumns(
        time,
        date,
        price,
        _first_of([time], [HOUR_ENDING]) is not None,
        given.zone or (ZoneInfo(zones[0]) if zones else None),
        _dollars_a_kwh(given.unit or f"{price} {units[1]}".strip(), given.usd_rate),
    )


def _first_of(lines: Sequence[str], names: Sequence[str]) -> tuple[Header, str] | None:
    for name in names:
        header = Header.find(lines, [name])
        if header.is_complete:
            return header, header.names[header.places[0][0]].strip()
    return None


def _price_column(header: Header, wanted: str | None) -> str:
    names = [name.strip() for name in header.names]
    if wanted in names:
        return str(wanted)
    pattern = re.compile(re.escape(wanted), re.IGNORECASE) if wanted else _PRICE
    found = [name for name in names if pattern.search(name)]
    if len(found) != 1:
        raise TableRefused(
            f"which column has the prices: {', '.join(map(shown, (found or names)[:8]))}? Give"
            " its name, or a part of it, with --price-column",
            row=header.row,
            value=len(found),
            limit=1,
        )
    return found[0]


def _dollars_a_kwh(unit: str, usd_rate: int | None) -> Fraction:
    found = _PRICE_UNIT.search(unit)
    money = found[1].casefold() if found else ""
    if not found or not (money in _DOLLARS | _HUNDREDTHS or _CURRENCY.fullmatch(found[1])):
        raise Malformed("the unit of the prices", unit, "one such as USD/MWh or ct/kWh (--unit)")
    if money in _DOLLARS and usd_rate is None:
        usd_rate = UNIT
    if not usd_rate or (money == "usd" and usd_rate != UNIT):
        raise Incoherent(
            f"the prices are in {shown(found[0])}: --usd-rate must say what their currency is"
            " worth, such as 1.08 for a euro or 1 for a dollar",
            value=usd_rate,
        )
    kwh = 1_000 if found[2] in "mM" else 1
    return Fraction(usd_rate, UNIT * kwh * (100 if money in _HUNDREDTHS else 1))
