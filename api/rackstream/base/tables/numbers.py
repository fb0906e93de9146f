"""Parses numbers as people and spreadsheets write them, with units, separators or empty cells."""

import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Final

from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.domain.amounts import MAX_DECIMALS, both_readings, parse_millionths
from rackstream.domain.errors import Malformed, TableRefused

_NO_READING: Final = frozenset(
    {
        "",
        "–",
        "—",
        "?",
        "na",
        "n/a",
        "nan",
        "null",
        "none",
        "nil",
        "inf",
        "infinity",
        "n/e",
        "n.a.",
        "<na>",
        "undefined",
        "not supported",
        "unknown error",
        "gpu is lost",
        "err!",
    }
)
_MESSAGE: Final = re.compile(r"\[[A-Za-z /]+\]")
"""Matches messages that nvidia-smi writes in place of a value, like `[GPU requires reset]`."""

_SPACES: Final = str.maketrans(dict.fromkeys("\u00a0\u2009\u202f\u3000", " "))
_WIDE: Final = {code + 0xFEE0: code for code in range(0x21, 0x7F)}
"""Maps the full-width digits and signs of East Asian keyboards to plain ones."""
_PLAIN_CHARACTERS: Final[dict[int, str | int]] = {**_SPACES, **_WIDE}

_PLAIN: Final = re.compile(r"[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d{1,6})?")
_COMMA: Final = re.compile(r"([+-]?\d+),(\d+(?:[eE][+-]?\d{1,6})?)")
_GROUPS: Final = re.compile(r"\d{1,3}([,. '])\d{3}(?:\1\d{3})+")

_ROUNDED: Final = re.compile(r"\d(?:[.,]\d{1,5})?[eE]\+?\d\d")
_ROUNDED_FROM: Final = 10**11

_LONG: Final = 20
_MILLIONTH: Final = Decimal("0.000001")
_FLOAT_ERROR: Final = Decimal("1e-15")
_LONG_FRACTION: Final = re.compile(r"\d{1,15}\.\d{7,40}")

# Patterns that reveal a column's notation. A mark that occurs twice separates thousands.
_DECIMAL_COMMA: Final = re.compile(
    r"\d+,(?:\d{1,2}|\d{4,})|\d{4,},\d+|0+,\d+|\d{1,3}(?:[. '’]\d{3})+,\d+"
    r"|\d{1,3}(?:\.\d{3}){2,}|\d,\d+[eE][+-]?\d+"
)
_DECIMAL_POINT: Final = re.compile(
    r"\d+\.(?:\d{1,2}|\d{4,})|\d{4,}\.\d+|0+\.\d+|\d{1,3}(?:[, '’]\d{3})+\.\d+"
    r"|\d{1,3}(?:,\d{3}){2,}|\d\.\d+[eE][+-]?\d+"
)
_AMBIGUOUS: Final = re.compile(r"[1-9]\d{0,2}([.,])\d{3}")
_GROUPED: Final = re.compile(r"[1-9]\d{0,2}([, '’])\d{3}(?:\1\d{3})*(?:\.\d+)?")
_SWAP: Final = str.maketrans(",.", ".,")


def plain_text(text: str) -> str:
    """Strip a text, and replace no-break spaces and full-width characters with ASCII."""
    return text.translate(_PLAIN_CHARACTERS).strip()


def has_no_reading(text: str) -> bool:
    """Whether a cell is empty or says that there is no value, as "n/a", "NaN" and "#DIV/0!" do."""
    return text.startswith("#") or is_placeholder(text)


def is_placeholder(text: str) -> bool:
    """Whether a cell for a name is empty or a placeholder like "n/a". A leading "#" alone does not
    make it a placeholder, because real names may start with one."""
    return text.strip("+- []#").casefold() in _NO_READING or bool(_MESSAGE.fullmatch(text.strip()))


def plain_number(text: str) -> Decimal | None:
    """Parse a number with a decimal point or comma; None for any other text.

    Use it only for columns whose values stay below 1,000, because "1,234" is read as 1.234.
    """
    spelled = plain_text(text)
    if _PLAIN.fullmatch(spelled):
        return Decimal(spelled)
    if found := _COMMA.fullmatch(spelled):
        return Decimal(f"{found[1]}.{found[2]}")
    if found := _GROUPS.fullmatch(spelled):
        return Decimal(spelled.replace(found[1], ""))
    return None


def ambiguous_mark(text: str) -> str | None:
    """Return the separator of a number like "1,234", if it could mark decimals or thousands."""
    found = _AMBIGUOUS.fullmatch(text.strip())
    return None if found is None else found[1]


def decimal_mark(text: str) -> str | None:
    """Return the decimal mark if the number is unambiguous, as 1234,5 and 0.250 are; else None."""
    spelled = plain_text(text)
    if _DECIMAL_POINT.fullmatch(spelled):
        return "."
    return "," if _DECIMAL_COMMA.fullmatch(spelled) else None


def is_rounded(text: str) -> bool:
    """Whether a spreadsheet has rounded the number, such as 1700000060000 to `1.7E+12`."""
    spelled = text.strip()
    return (
        _ROUNDED.fullmatch(spelled) is not None
        and Decimal(spelled.replace(",", ".")) >= _ROUNDED_FROM
    )


def parse_count(text: str, separator: str, mark: str | None = None) -> int | None:
    """Parse a whole number; None for any other text. `mark` is the user's decimal mark, if any.

    Without `mark`, a comma-separated file is assumed to use the decimal point. In other files,
    2.000 and 2,000 are ambiguous and give None.
    """
    spelled = text.strip()
    if spelled.isdecimal() and len(spelled) < _LONG:
        return int(spelled)
    spelled = plain_text(spelled)
    mark = mark or ("." if separator == "," else decimal_mark(spelled))
    if mark is None and ambiguous_mark(spelled):
        return None
    try:
        count, rest = divmod(parse_millionths(_with_point(spelled, mark), "count"), 10**6)
    except Malformed:
        return None
    return None if rest else count


def parse_amounts(
    cells: Sequence[tuple[int, str]],
    column: str,
    separator: str,
    layout: Layout = NO_LAYOUT,
    *,
    max_amount: int | None = None,
    is_rounded_to_nearest: bool = False,
    on_error: Callable[[int, Malformed], None] | None = None,
) -> list[int]:
    """Parse a column's cells, given as (row number, text), into millionths.

    The decimal mark comes from `layout`, or is inferred from the cells: 1000,5 and 1.500.000 both
    imply a decimal comma. If the mark is unknown, 1,234 is ambiguous. So is 1.234, unless the file
    is comma-separated.

    Args:
        max_amount: The largest plausible amount. If it is 1000, `8,512` can only mean 8.512.
        is_rounded_to_nearest: If true, round an amount to six decimals instead of refusing it.
        on_error: If given, it gets the row and the error of each invalid cell, which counts as 0.

    Raises:
        Malformed: A cell is invalid or ambiguous. The message names its row.
        TableRefused: The column has both decimal points and decimal commas.
    """
    cells = [(row, plain_text(text)) for row, text in cells]
    mark = layout.decimal_mark or _mark_of(cells, column, separator, max_amount)
    remedy = layout.remedy("decimal=point", "decimal=comma")

    def parse(row: int, typed: str) -> int:
        field = f"{column} in row {row}"
        if is_rounded(typed):
            raise Malformed(
                field,
                typed,
                "the number written in full: a spreadsheet has rounded it. Format the column as"
                " a plain number, and save the file again",
            )
        if mark is None and separator != "," and ambiguous_mark(typed) == ".":
            expected = f"{both_readings(typed)}: the point is ambiguous; {remedy}"
            raise Malformed(field, typed, expected)
        text = _with_point(typed, mark)
        if _LONG_FRACTION.fullmatch(text):
            text = _shortened(Decimal(text), is_rounded_to_nearest)
        try:
            return parse_millionths(text, field)
        except Malformed as error:
            expected = str(error.limit)
            if mark == "," and error.limit != MAX_DECIMALS:
                expected = "a number such as 1234,50"
            elif "," in typed and layout.decimal_mark is None:
                expected += f"; {remedy}"
            raise Malformed(field, typed, expected) from None

    amounts = []
    for row, typed in cells:
        try:
            amounts.append(parse(row, typed))
        except Malformed as error:
            if on_error is None:
                raise
            on_error(row, error)
            amounts.append(0)
    return amounts


def _shortened(number: Decimal, is_rounded_to_nearest: bool) -> str:
    """Remove floating-point noise, as in 61.199999999999996, or round to six decimals if asked."""
    nearest = number.quantize(_MILLIONTH)
    is_noise = abs(nearest - number) <= min(number * _FLOAT_ERROR, _MILLIONTH / 100)
    return f"{nearest if is_rounded_to_nearest or is_noise else number:f}"


def _mark_of(
    cells: Sequence[tuple[int, str]], column: str, separator: str, max_amount: int | None
) -> str | None:
    """Infer a column's decimal mark from its amounts; None if they do not reveal it."""
    rows: dict[str | None, int] = {}
    for row, text in cells:
        mark = ambiguous_mark(text)
        if mark is None or max_amount is None or int(text.replace(mark, "")) <= max_amount:
            mark = decimal_mark(text)
        rows.setdefault(mark, row)
    if "," in rows and "." in rows:
        raise TableRefused(
            f"{column} has a decimal comma in row {rows[',']} and a decimal point in row"
            f" {rows['.']}: use the same in all rows",
            row=rows["."],
        )
    # If commas separate the cells, a comma within a cell may be a typing error.
    if "," in rows and separator != ",":
        return ","
    return "." if "." in rows else None


def _with_point(text: str, mark: str | None) -> str:
    """Rewrite a number to use a decimal point, and drop its unambiguous thousands separators."""
    swapped = text.translate(_SWAP) if mark == "," else text
    found = _GROUPED.fullmatch(swapped)
    if found and (mark is not None or found[1] != ","):
        return swapped.replace(found[1], "")
    return swapped
