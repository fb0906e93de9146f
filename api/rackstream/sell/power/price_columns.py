"""Recognises the columns of an electricity price file, and the unit of its prices."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Final
from zoneinfo import ZoneInfo

from rackstream.base.tables.columns import Column
from rackstream.base.tables.header import shown
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.base.tables.rows import Rows
from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.formatting import UNIT

_STARTS: Final = (
    "datetime beginning utc",
    "hour utc",
    "start",
    "start time",
    "interval start",
    "delivery start",
    "from",
    "valid from",
    "mtu",
    "datum von",
    "von",
    "anfang",
    "interval start time gmt",
    "interval start utc",
    "start utc",
    "time utc",
    "period start",
    "beginn",
)
_TIMES: Final = ("timestamp", "datetime", "time")
_HOURS: Final = (
    "hour ending",
    "hour beginning",
    "delivery hour",
    "hour",
    "hours",
    "stunde",
    "uhrzeit",
)
PERIODS: Final = ("settlement period", "trading period")
_ENDS: Final = ("he", "interval end", "interval ending", "period end", "end time", "end")
_DATES: Final = (
    "delivery date",
    "date",
    "datum",
    "delivery day",
    "operating day",
    "day",
    "start date",
    "settlement date",
    "trading date",
)

COLUMNS: Final = (
    Column("time", (*_STARTS, *_TIMES, *_HOURS, *_ENDS, *PERIODS, "settlementdate", *_DATES)),
    Column("price", ("price",), pattern=re.compile(r"price|preis|prix|lmp|^rrp$|/\s*[km]wh", re.I)),
    Column("date", (*_DATES, ""), is_required=False),
    Column("interval", ("delivery interval",), is_required=False),
    Column("repeated", ("repeated hour flag", "dst flag"), is_required=False),
    Column("zone", ("time zone", "tz"), is_required=False),
    Column("currency", ("currency", "currency code"), is_required=False),
    Column("unit", ("price unit", "unit"), is_required=False),
)
"""The headings that suppliers use for each column. Some leave the date column unnamed."""

_PRICE_UNIT: Final = re.compile(r"([^\s_(\[\uff08]{1,8})[\s_]?(?:/|per)[\s_]?([km])wh", re.I)
_DOLLARS: Final = frozenset({"$", "us$", "usd"})
_HUNDREDTHS: Final = frozenset(
    {"c", "ct", "cts", "gbx", "cent", "cents", "¢", "p", "öre", "øre", "ore", "rp"}
)
_CURRENCY: Final = re.compile(r"[A-Z]{3}|[Ee]ur|[€£¥]")
"""Matches a currency. Codes must be in capitals, since GBp means pence and USc means cents."""

_SIGNS: Final = (("eur", "€"), ("gbp", "£"), ("usd", "us$", "$"))
_NO_DOLLARS: Final = (*_SIGNS[0], *_SIGNS[1], "chf", "czk", "dkk", "nok", "pln", "sek")

_CODES: Final = frozenset(
    {
        "aud",
        "bgn",
        "brl",
        "cad",
        "chf",
        "cny",
        "czk",
        "dkk",
        "eur",
        "gbp",
        "huf",
        "inr",
        "isk",
        "jpy",
        "krw",
        "mxn",
        "nok",
        "nzd",
        "pln",
        "ron",
        "sek",
        "sgd",
        "usd",
        "zar",
    }
)
_MONEY: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-zöø]+|[€£$¢]")
_ENERGY: Final = re.compile(r"([km])(?:wh|ilowatt|egawatt)", re.IGNORECASE)
_ENDING: Final = re.compile(
    r"(?<![a-z])end(?!e)|End(?!e)|END|[Ee]nding|\bHE\b"
    r"|^(?!.*(?i:from|von)).*(?:(?<![a-z])(?i:to|until|bis|ende)|To)$"
)


@dataclass(frozen=True, slots=True)
class PriceFormat:
    """The format of a price file, as the user gives it.

    Attributes:
        unit, zone: Defaults for a file that states none.
        usd_rate: The value of one unit of the file's currency, in micro-dollars.
    """

    layout: Layout = NO_LAYOUT
    unit: str | None = None
    zone: ZoneInfo | None = None
    usd_rate: int | None = None


@dataclass(frozen=True, slots=True)
class PriceUnit:
    """The unit of an electricity price, such as ct/kWh.

    Attributes:
        money: The currency or its subunit (such as ct), in lower case.
        scale: Divide a price by this to get whole currency units per kWh.
    """

    text: str
    money: str
    scale: int

    @classmethod
    def find(cls, text: str) -> PriceUnit | None:
        found = _PRICE_UNIT.search(text)
        if not found:
            return None
        currency, energy_prefix = found.groups()
        money = currency.casefold()
        if money not in _DOLLARS | _HUNDREDTHS and not _CURRENCY.fullmatch(currency):
            return None
        kwh = 1_000 if energy_prefix in "mM" else 1
        subunits = 100 if money in _HUNDREDTHS else 1
        return cls(found.group(), money, kwh * subunits)

    @property
    def signs(self) -> tuple[str, ...]:
        """The currency signs that may stand beside a price in this unit, in lower case."""
        return next((signs for signs in _SIGNS if self.money in signs), (self.money,))

    def contradicts(self, text: str) -> bool:
        """Whether `text` names a different unit or currency. A plain "$" agrees with any dollar
        currency, and "ct" with the cents of any currency."""
        stated = PriceUnit.find(text)
        named = _moneys(text)
        if stated and stated.scale != self.scale:
            return True
        if self.money in _HUNDREDTHS or named & _HUNDREDTHS:
            return self.money not in _HUNDREDTHS
        is_dollar = "$" in {self.money, *named} and not {self.money, *named} & {*_NO_DOLLARS}
        return bool(named) and not is_dollar and named.isdisjoint(self.signs)

    def dollars_a_kwh(self, usd_rate: int | None) -> Fraction:
        """The factor that converts prices to $/kWh. Raises Incoherent for a missing or bad rate."""
        if self.money in _DOLLARS and usd_rate is None:
            usd_rate = UNIT
        if not usd_rate or (self.money == "usd" and usd_rate != UNIT):
            raise Incoherent(
                f"the prices are in {shown(self.text)}: --usd-rate must say what their currency"
                f" is worth in US dollars, such as 1.08 for a euro or 1 for a dollar",
                value=usd_rate,
            )
        return Fraction(usd_rate, UNIT * self.scale)


def _moneys(text: str) -> set[str]:
    """Find the currencies in a text, such as `SpotPriceDKK`. If the text has a price unit, return
    only that unit's currency."""
    if unit := PriceUnit.find(text):
        return {unit.money}
    words = {word.casefold() for word in _MONEY.findall(text) if word != "CT"}  # Connecticut
    return words & _CODES or words & {"$", "¢", "ct", "cent", "cents", "öre", "øre", *_NO_DOLLARS}


def unit_of(rows: Rows, given: str | None, cells: Iterable[str]) -> PriceUnit:
    """Determine the prices' unit. `cells` are the values in the unit and currency columns.

    Raises Malformed, or Incoherent if the header, a cell or a title states a different unit.
    """
    place = rows.place("price")
    texts = [place.label]
    if not place.is_unit_given:
        texts += cells
        if not any(map(PriceUnit.find, texts)):
            texts += filter(_states_unit, rows.titles)
    sources = [given] if given else texts
    unit = next(filter(None, map(PriceUnit.find, sources)), None)
    if unit is None:
        expected = "a unit such as USD/MWh or ct/kWh: set it with --unit"
        raise Malformed("the unit of the prices", given or place.label, expected)
    energies = set(_ENERGY.findall(f"{place.label} {unit.text}".casefold()))
    if given and len(energies) > 1:
        conflicts = [place.label]
    else:
        conflicts = [text for text in texts if unit.contradicts(text)]
    if conflicts:
        stated = PriceUnit.find(conflicts[0])
        in_file = stated.text if stated else conflicts[0]
        subject = "--unit" if given else "the unit"
        raise Incoherent(
            f"{subject} is {unit.text}, but the file says {shown(in_file)}. If the file is wrong,"
            f" {rows.layout.remedy(place.setting('price', unit.text))}",
            value=unit.text,
            limit=conflicts[0],
        )
    # A $ sign stands for whichever dollar the file names.
    codes = _CODES.intersection(money for text in texts for money in _moneys(text)) - {"usd"}
    if unit.money == "$" and codes:
        code = min(codes)
        return replace(unit, text=unit.text.replace("$", code.upper()), money=code)
    return unit


def _states_unit(title: str) -> bool:
    # A title with a number before its unit states an amount, such as a fee.
    return PriceUnit.find(title) is not None and not re.search(r"\d ?\S+/.Wh", title)


def stated_stamps(rows: Rows) -> str | None:
    """Tell from the headings whether times mark the "start" or "end" of intervals, or None."""
    place = rows.place("time")
    if place.is_named(_STARTS) or re.search("start|begin", place.name, re.IGNORECASE):
        return "start"
    is_in_title = any(re.search(r"hours?[ -]ending", title, re.IGNORECASE) for title in rows.titles)
    is_end = _ENDING.search(place.name) or place.is_named((*_ENDS, "settlementdate"))
    return "end" if is_end or is_in_title else None
