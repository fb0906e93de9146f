"""Parses numbers as people and spreadsheets write them: with units, separators and gaps."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from typing import Final

from rackstream.domain.amounts import both_readings, parse_amount
from rackstream.errors import Malformed, TableRefused

_NO_READING: Final = frozenset({
    "", "–", "—", "?", "na", "n/a", "nan", "null", "none", "nil", "inf", "infinity",
})  # fmt: skip

# No-break spaces, also from files in Windows' code pages (see `table_lines`).
_SPACES: Final = str.maketrans(dict.fromkeys("\u00a0\u2009\u202f\udca0", " "))

_PLAIN: Final = re.compile(r"[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d{1,6})?")
_ONE_GROUP: Final = re.compile(r"\d{1,3},\d{3}")
_COMMA: Final = re.compile(r"([+-]?\d+),(\d+(?:[eE][+-]?\d{1,6})?)")
_GROUPS: Final = re.compile(r"\d{1,3}([,. '])\d{3}(?:\1\d{3})+")

_ROUNDED: Final = re.compile(r"\d(?:[.,]\d{1,5})?[eE]\+?\d\d")
_ROUNDED_FROM: Final = 10**11

_LONG: Final = 20

# What shows the notation of a column's amounts.
_DECIMAL_COMMA: Final = re.compile(
    r"\d+,(?:\d{1,2}|\d{4,})|\d{4,},\d+|0+,\d+|\d{1,3}(?:[. ]\d{3})+,\d+"
)
_DECIMAL_POINT: Final = re.compile(
    r"\d+\.(?:\d{1,2}|\d{4,})|\d{4,}\.\d+|0+\.\d+|\d{1,3}(?:[, ]\d{3})+\.\d+"
)
_AMBIGUOUS: Final = re.compile(r"[1-9]\d{0,2}([.,])\d{3}")
_BOTH_MARKS: Final = re.compile(r"\d{1,3}(?:,\d{3})+\.\d+")
_SWAP: Final = str.maketrans(",.", ".,")


def has_no_reading(text: str) -> bool:
    """Whether a cell is empty or says that there is no value, as "n/a", "NaN" and "#DIV/0!" do."""
    return text.startswith("#") or text.strip("+- ").casefold() in _NO_READING


def plain_number(text: str) -> Decimal | None:
    """A number with a decimal point or comma; None for any other text.

    Only for columns whose range excludes thousands: "1,234" is 1.234.
    """
    spelled = text.translate(_SPACES).strip()
    if _PLAIN.fullmatch(spelled):
        return Decimal(spelled)
    if found := _COMMA.fullmatch(spelled):
        return Decimal(f"{found[1]}.{found[2]}")
    if found := _GROUPS.fullmatch(spelled):
        return Decimal(spelled.replace(found[1], ""))
    return None


def ambiguous_mark(text: str) -> str | None:
    """The mark in a number such as 1,234 or 1.234, which is decimal or separates thousands."""
    found = _AMBIGUOUS.fullmatch(text.strip())
    return None if found is None else found[1]


def decimal_mark(text: str) -> str | None:
    """The mark that the number shows to be decimal, as 1234,5 and 0.250 do; None if it does not."""
    spelled = text.translate(_SPACES).strip()
    if _DECIMAL_POINT.fullmatch(spelled):
        return "."
    return "," if _DECIMAL_COMMA.fullmatch(spelled) else None


def is_rounded(text: str) -> bool:
    """Whether a spreadsheet has shortened the number: 1700000060000 is saved as 1.7E+12."""
    spelled = text.strip()
    return (
        _ROUNDED.fullmatch(spelled) is not None
        and Decimal(spelled.replace(",", ".")) >= _ROUNDED_FROM
    )


def parse_count(text: str, separator: str) -> int | None:
    """A whole number; None for any other text.

    Where commas separate the table's cells, a comma within one separates thousands. Elsewhere,
    2.000 is ambiguous.
    """
    spelled = text.strip()
    if spelled.isdecimal() and len(spelled) < _LONG:
        return int(spelled)
    spelled = spelled.translate(_SPACES)
    if separator == "," and _ONE_GROUP.fullmatch(spelled):
        spelled = spelled.replace(",", "")
    elif separator != "," and ambiguous_mark(spelled) == ".":
        return None
    try:
        count, rest = divmod(parse_amount(spelled, "count"), 10**6)
    except Malformed:
        return None
    return None if rest else count


def parse_amounts(cells: Sequence[tuple[int, str]], column: str, separator: str) -> list[int]:
    """The amounts of a column, given with their rows, in millionths (see `parse_amount`).

    Where commas separate the cells, decimals have a point. Otherwise the column decides: 1000,5
    shows that commas are decimal, 1.000,5 also that points separate thousands. Without such a
    number, 1,234 and 1.234 are ambiguous.

    Raises:
        Malformed: Names the row.
        TableRefused: The column has both decimal points and decimal commas.
    """
    cells = [(row, text.translate(_SPACES).strip()) for row, text in cells]
    commas = [row for row, text in cells if _DECIMAL_COMMA.fullmatch(text)]
    points = [row for row, text in cells if _DECIMAL_POINT.fullmatch(text)]
    is_comma = separator != "," and bool(commas)
    if is_comma and points:
        raise TableRefused(
            f"{column} has a decimal comma in row {commas[0]} and a decimal point in row"
            f" {points[0]}: use one of them",
            row=points[0],
        )
    texts = [text.translate(_SWAP) if is_comma else text for _, text in cells]
    has_thousands = any(map(_BOTH_MARKS.fullmatch, texts))
    amounts = []
    for (row, typed), text in zip(cells, texts, strict=True):
        field = f"{column} in row {row}"
        if is_rounded(text):
            raise Malformed(field, typed, "all digits: a spreadsheet has rounded the number")
        if _ONE_GROUP.fullmatch(text) and has_thousands:
            text = text.replace(",", "")
        elif separator != "," and not points and ambiguous_mark(typed) == ".":
            readings = both_readings(typed, "," if is_comma else ".")
            raise Malformed(field, typed, f"{readings}: the point is ambiguous")
        try:
            amounts.append(parse_amount(text, field))
        except Malformed:
            if is_comma:
                raise Malformed(field, typed, "a number such as 1234,50") from None
            raise
    return amounts
