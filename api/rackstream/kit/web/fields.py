"""Parses numbers in form fields. A field accepts what the pages print, such as "1,000 shares".

A comma before three digits is a thousands separator. Only `parse_price` rejects such a comma as
ambiguous. All parsers raise Malformed for invalid input.
"""

import re
from typing import Final

from rackstream.domain.amounts import parse_amount, parse_quantity, without_dollars
from rackstream.domain.errors import Malformed
from rackstream.domain.formatting import UNIT

_THOUSANDS: Final = re.compile(r"\$?[1-9]\d{0,2}(?:,\d{3})+")


def bare_number(text: str, *units: str) -> str:
    """Remove trailing `units` and thousands separators from a number."""
    number = _without_units(text, *units)
    return number.replace(",", "") if _THOUSANDS.fullmatch(number) else number


def _without_units(text: str, *units: str) -> str:
    number = text.strip()
    for unit in reversed(units):
        if number.endswith((unit, f"{unit}s")):
            number = number[: number.rindex(unit)].rstrip()
    return number


def _checked(amount: int, text: str, field: str, *, allows_zero: bool) -> int:
    if not (amount or allows_zero):
        raise Malformed(field, text, "more than 0")
    return amount


def parse_dollars(text: str, field: str, *, allows_zero: bool = False) -> int:
    """Parse an amount of dollars, and return it in 10⁻⁶ dollars."""
    usd6 = parse_amount(bare_number(without_dollars(text)), field)
    return _checked(usd6, text, field, allows_zero=allows_zero)


def parse_price(text: str, field: str) -> int:
    """Parse a share's price. "1,050" is refused: $1.05 and $1,050 are both plausible."""
    return parse_amount(_without_units(text, "a share", "each"), field, is_price=True)


def parse_shares(text: str, field: str, *, allows_zero: bool = False) -> int:
    """Parse a number of shares, and return it in 10⁻⁶ shares."""
    units = parse_quantity(bare_number(text, "share"), field)
    return _checked(units, text, field, allows_zero=allows_zero)


def parse_whole(text: str, field: str, *units: str) -> int:
    """Parse a whole number, which may be followed by one of `units`. "day" also accepts "days"."""
    whole, rest = divmod(parse_amount(bare_number(text, *units), field), UNIT)
    if rest:
        raise Malformed(field, text, "a whole number")
    return whole


def parse_rate(text: str) -> int:
    """Convert a yearly rate from per cent to basis points."""
    bps, rest = divmod(parse_amount(bare_number(text, "%", "a year"), "The rate"), UNIT // 100)
    if rest:
        raise Malformed("The rate", text, "at most two decimals")
    return bps
