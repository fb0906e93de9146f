"""Parses and names countries. The contracts store them as ISO 3166-1 numbers."""

import re
import unicodedata
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any, Final

from rackstream.domain.errors import Malformed

_EXPECTED: Final = "an ISO 3166-1 code or an English name, such as 528, NL, NLD or Netherlands"

_NUMBER: Final = re.compile(r"0*([1-9][0-9]{0,2})(?:[.,]0{1,2})?")
"""Spreadsheets may save a number with decimals."""

_FIRST_PRIVATE_NUMBER: Final = 900
"""ISO leaves the numbers from here on to its users, who need one for Kosovo, for example."""

_SPELLINGS: Final = ("alpha_2", "alpha_3", "name", "official_name", "common_name")

_EVERYDAY_NAMES: Final = {
    "Great Britain": "GB",
    "Ivory Coast": "CI",
    "Russia": "RU",
    "Turkey": "TR",
    "UAE": "AE",
    "UK": "GB",
}


def parse_country(value: object, field: str = "country") -> int:
    """Parse a country. Raises Malformed."""
    text = str(value).strip() if isinstance(value, str | int) else ""
    if found := _NUMBER.fullmatch(text):
        number = int(found[1])
        if number < _FIRST_PRIVATE_NUMBER and number not in _countries():
            raise Malformed(field, value, f"{_EXPECTED}, not a telephone code")
        return number
    if named := _numbers().get(_folded(text)):
        return named
    raise Malformed(field, value, _EXPECTED)


def country_name(number: int) -> str:
    """Name a country with its number, as in "Netherlands (528)"."""
    if (country := _countries().get(number)) is None:
        return f"country {number}"
    return f"{getattr(country, 'common_name', country.name)} ({number})"


def country_names(numbers: Iterable[int]) -> str:
    return ", ".join(map(country_name, numbers))


@cache
def _countries() -> Mapping[int, Any]:
    # Imported here because few commands name a country.
    import pycountry

    return {int(country.numeric): country for country in pycountry.countries}


@cache
def _numbers() -> Mapping[str, int]:
    numbers = {
        _folded(getattr(country, spelling)): number
        for number, country in _countries().items()
        for spelling in _SPELLINGS
        if hasattr(country, spelling)
    }
    everyday = {_folded(name): numbers[_folded(code)] for name, code in _EVERYDAY_NAMES.items()}
    return numbers | everyday


def _folded(name: str) -> str:
    """Drop case, accents, extra spaces and a leading "the"."""
    letters = unicodedata.normalize("NFKD", name.replace("’", "'").casefold())
    plain = "".join(letter for letter in letters if not unicodedata.combining(letter))
    return " ".join(plain.split()).removeprefix("the ")
