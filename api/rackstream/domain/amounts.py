"""Parses amounts of dollars or shares into exact millionths.

`parse_amount` reads what a person types on a page, in a command, in the console or in the library.
It removes units and commas whose meaning is certain. `parse_millionths` then reads the number.
Files follow stricter rules (`kit/units.py`), because nobody is shown how their numbers were read.

"1,234" is rejected: it means 1234 in some countries and 1.234 in others.
"""

import re
from decimal import Decimal, InvalidOperation
from fractions import Fraction
from numbers import Integral, Real
from typing import Final

from rackstream.domain.errors import Malformed
from rackstream.domain.formatting import UNIT

MAX_DECIMALS: Final = "at most six decimals"
"""The `limit` of the error for a number that is finer than a millionth."""

_MAX_EXPONENT: Final = 77
_FLOAT_DIGITS: Final = 15

# Commas, and plain, no-break, thin and narrow no-break spaces.
_SEPARATOR: Final = re.compile("[, \u00a0\u2009\u202f]")
_GROUPED: Final = re.compile(rf"\d{{1,3}}({_SEPARATOR.pattern})\d{{3}}(?:\1\d{{3}})*(?:\.\d+)?")
_ONE_COMMA: Final = re.compile(r"\d*,\d+")
_LIKE_THOUSANDS: Final = re.compile(r"[1-9]\d{0,2}\.\d{3}")
_SWAP: Final = str.maketrans(",.", ".,")

_DOLLARS: Final = re.compile(r"(?:\$|usdc?|dollars?)\Z", re.IGNORECASE)
_SHARES: Final = re.compile(r"shares?\Z", re.IGNORECASE)
_TOTAL: Final = re.compile("dollars|amount|principal|deposit|withdraw|total|budget|expect|revenue")
_DECIMAL_COMMA: Final = re.compile(r"\$? ?(?:\d+,\d\d?|0,\d+)")
_DOLLAR_THOUSANDS: Final = re.compile(r"\$ ?[1-9]\d{0,2},\d{3}")


def parse_amount(value: object, field: str, *, is_price: bool = False) -> int:
    """Parse typed dollars, such as "12,50", "$1,000" or "200 USDC". Raises Malformed.

    As a price, "$1,050" is refused: $1.05 and $1,050 are both plausible.
    """
    if not isinstance(value, str):
        return parse_millionths(to_nearest_millionth(value), field)
    number = without_dollars(value)
    if _DECIMAL_COMMA.fullmatch(number):
        number = number.replace(",", ".")
    elif _DOLLAR_THOUSANDS.fullmatch(number) and not is_price:
        number = number.replace(",", "")
    return parse_millionths(number, field)


def to_nearest_millionth(value: object) -> object:
    """Round a computed number, such as `100 / 3`, to six decimals; a tie goes to the even digit.

    Every other value is returned as it is, and so is a float too large to have exact millionths.
    """
    is_computed = isinstance(value, Real) and not isinstance(value, Integral)
    if not is_computed:
        return value
    try:
        millionths = Fraction(str(value)) * UNIT
    except ValueError:  # NaN or infinity
        return value
    if abs(millionths) >= 10**_FLOAT_DIGITS:
        return value
    whole, part = divmod(round(abs(millionths)), UNIT)
    digits = f"{whole}.{part:06}".rstrip("0")
    return Decimal(f"-{digits}" if round(millionths) < 0 else digits)


def is_total(option: str) -> bool:
    """Whether an option's name shows that it takes a sum of money, and not a price."""
    return bool(_TOTAL.search(option))


def without_dollars(text: str) -> str:
    """Remove a trailing unit of dollars."""
    return _DOLLARS.sub("", text.strip()).rstrip() or text


def names_dollars(value: object) -> bool:
    return "$" in str(value) or bool(_DOLLARS.search(str(value).strip()))


def names_shares(text: str) -> bool:
    return bool(_SHARES.search(text.strip()))


def has_one_comma(text: str) -> bool:
    """Whether people could read a number differently, so that its reading should be shown."""
    return text.count(",") == 1 and "." not in text


def parse_millionths(value: object, field: str) -> int:
    """Parse a number or a text such as "$1,234.50" into an exact integer of millionths.

    Raises:
        Malformed: Ambiguous, not a number, negative, with more than six decimals, or at least 10^78
            (more than any token can represent).
    """
    text = str(value).strip().removeprefix("$").strip()
    if _GROUPED.fullmatch(text) and not _ONE_COMMA.fullmatch(text):
        text = _SEPARATOR.sub("", text)
    try:
        number = Decimal(text)
    except InvalidOperation:
        raise Malformed(field, value, _correction(text)) from None
    if not number.is_finite() or number < 0:
        raise Malformed(field, value, "a number of 0 or more")
    if number.adjusted() > _MAX_EXPONENT:
        raise Malformed(field, value, f"less than 10^{_MAX_EXPONENT + 1}")
    is_float = not isinstance(value, str | int | Decimal)
    if is_float and len(number.normalize().as_tuple().digits) > _FLOAT_DIGITS:
        raise Malformed(
            field,
            value,
            f"the number as a string, because a float is exact to {_FLOAT_DIGITS} digits only",
        )
    exponent = number.as_tuple().exponent
    if isinstance(exponent, int) and exponent < -_MAX_EXPONENT:
        raise Malformed(field, value, MAX_DECIMALS)
    # Decimal products are rounded to 28 digits, fractions are exact.
    millionths = Fraction(number) * UNIT
    if millionths.denominator != 1:
        raise Malformed(field, value, MAX_DECIMALS)
    return millionths.numerator


def parse_quantity(value: object, field: str) -> int:
    """Parse a quantity, such as shares, into millionths. Raises Malformed if the value is invalid
    or names dollars."""
    if names_dollars(value):
        raise Malformed(field, value, "a quantity, not dollars")
    if isinstance(value, str):
        value = _SHARES.sub("", value.strip())
    return parse_amount(value, field)


def both_readings(text: str) -> str:
    """Spell out both meanings of an ambiguous number: "1,000" gives "1 or 1000".

    A zero is appended if the result would itself be ambiguous: "1,234" gives "1.2340 or 1234".
    """
    whole, part = re.split("[.,]", text)
    decimal = f"{Decimal(f'{whole}.{part}'):f}".rstrip("0").removesuffix(".")
    if _LIKE_THOUSANDS.fullmatch(decimal):
        decimal += "0"
    return f"{decimal} or {Decimal(whole + part):f}"


def _correction(text: str) -> str:
    """Describe the expected format for the error message about a rejected amount."""
    if _ONE_COMMA.fullmatch(text):
        return f"{both_readings(text)}: the comma is ambiguous"
    swapped = text.translate(_SWAP)
    if _GROUPED.fullmatch(swapped):
        return f"{_SEPARATOR.sub('', swapped)}: the decimal point is a dot"
    return "a number such as 1234.50"
