"""Formats amounts and times for people. Dollars and shares are integers with six decimals.

Each kind of figure has one rounding:

| kind | as a number | as a text |
|---|---|---|
| received or claimable | `floor_cent` | `cents_down`, `dollars` |
| paid or payable | `ceil_cent` | `at_least` |
| any other, such as a value or a gain | `nearest_cent` | `cents` |
| any kind in whole dollars, for a glance | `nearest_dollar` | `whole_dollars` |
"""

import re
from collections.abc import Collection, Sequence
from datetime import UTC, datetime
from decimal import Context, Decimal
from fractions import Fraction
from unicodedata import category

from rackstream.domain.types import DAY_SECONDS, NO_REGION

LAST_DATE = int(datetime.max.replace(tzinfo=UTC, microsecond=0).timestamp())
"""The latest Unix time that `datetime` supports. Timestamps on chain can be later."""


def parse_utc(text: str) -> int:
    """Convert a UTC date or time, such as 2027-03-31 or 2027-03-31T12:00, to Unix time.

    Raises ValueError for anything else, including other time zones and times before 1970.
    """
    moment = datetime.fromisoformat(text.removesuffix("Z"))
    if moment.tzinfo is not None:
        raise ValueError(f"{text!r} has a time zone: write it in UTC, without one")
    second = int(moment.replace(tzinfo=UTC).timestamp())
    if second < 0:
        raise ValueError(f"{text!r} is before 1970")
    return second


def month_starts(first: int, last: int) -> list[int]:
    """List the starts of the UTC months from the Unix time `first` to `last`, and of the next."""
    moments = (datetime.fromtimestamp(second, UTC) for second in (first, last))
    begin, end = (12 * moment.year + moment.month - 1 for moment in moments)
    months = (divmod(number, 12) for number in range(begin, end + 2))
    return [int(datetime(year, month + 1, 1, tzinfo=UTC).timestamp()) for year, month in months]


def utc(timestamp: int) -> str:
    """Format a Unix time as a UTC date with hour and minute."""
    if timestamp > LAST_DATE:
        return "after the year 9999"
    return datetime.fromtimestamp(timestamp, UTC).strftime("%Y-%m-%d %H:%M UTC")


UNIT = 10**6
CENT = UNIT // 100


def dollars(usd6: int, *, decimals: int = 2) -> str:
    """Format an amount in dollars, rounded towards zero to `decimals` places."""
    step = 10 ** (6 - decimals)
    sign = "-" if usd6 <= -step else ""
    whole, part = divmod(abs(usd6) // step, 10**decimals)
    if not decimals:
        return f"{sign}${whole:,}"
    return f"{sign}${whole:,}.{part:0{decimals}d}"


def nearest_cent(usd6: int) -> int:
    """Round to a whole cent. Half a cent rounds away from zero."""
    rounded = (abs(usd6) + CENT // 2) // CENT * CENT
    return rounded if usd6 > 0 else -rounded


def floor_cent(usd6: int) -> int:
    """Round down to a whole cent. A payment with a minus sign is thus rounded up."""
    return usd6 // CENT * CENT


def ceil_cent(usd6: int) -> int:
    return -floor_cent(-usd6)


def at_least(usd6: int) -> str:
    """Format a payment, a debt or a minimum. It is rounded up, so the amount shown is enough."""
    return dollars(ceil_cent(usd6))


def cents_down(usd6: int) -> str:
    """Format money that is received or claimable. An amount below a cent keeps all its digits."""
    return price(usd6) if abs(usd6) < CENT else dollars(usd6)


def nearest_dollar(usd6: int) -> int:
    """Round to a whole dollar. Half a dollar rounds away from zero."""
    rounded = (abs(usd6) + UNIT // 2) // UNIT * UNIT
    return rounded if usd6 > 0 else -rounded


def whole_dollars(usd6: int) -> str:
    """Format an amount of any kind for a glance, to the nearest dollar."""
    return dollars(nearest_dollar(usd6), decimals=0)


def limit_dollars(usd6: int) -> str:
    """Format the largest amount that is accepted, rounded down. Zero cents are left out."""
    return dollars(usd6).removesuffix(".00")


def cents(usd6: int) -> str:
    """Format dollars to the nearest cent. An amount below half a cent keeps all its digits."""
    rounded = nearest_cent(usd6)
    return dollars(rounded) if rounded else price(usd6)


def rounding_down(amounts_usd6: Collection[int]) -> int:
    """Return the line "Rounding" of a column whose amounts and total are all rounded down."""
    return floor_cent(sum(amounts_usd6)) - sum(map(floor_cent, amounts_usd6))


def exact_dollars(usd6: int) -> str:
    return dollars(usd6, decimals=6)


def price(usd6: int) -> str:
    """Dollars with cents, and with as many of the other four decimals as are needed."""
    text = exact_dollars(usd6)
    return text[:-4] + text[-4:].rstrip("0")


def signed_price(usd6: int) -> str:
    return f"-{price(-usd6)}" if usd6 < 0 else price(usd6)


def fine_dollars(usd6: Fraction, decimals: int = 15) -> str:
    """Format a non-negative Fraction of 10⁻⁶ dollars as dollars, rounded down to `decimals`."""
    whole, part = divmod(usd6 * 10**decimals // UNIT, 10**decimals)
    return f"${whole:,}.{part:0{decimals}d}"


def small_dollars(usd6: Fraction | int) -> str:
    """Format a part of a payment, rounded down to six decimals or to three significant digits,
    whichever is finer: $1.25, $0.0000939."""
    if 0 < usd6 < 1:
        return "less than $0.000001"
    return significant_dollars(usd6)


def significant_dollars(usd6: Fraction | int) -> str:
    """Like `small_dollars`, but keep the digits of any amount above zero."""
    decimals = 6
    while 0 < usd6 * 10**decimals < 100 * UNIT:
        decimals += 1
    whole, _, part = fine_dollars(Fraction(usd6), decimals).partition(".")
    return f"{whole}.{part.rstrip('0'):0<2}"


def units(amount: int) -> str:
    return f"{amount:,}"


def shares(amount: int) -> str:
    """Format a number of shares without trailing zeros."""
    whole, part = divmod(amount, UNIT)
    if not part:
        return f"{whole:,}"
    return f"{whole:,}.{part:06d}".rstrip("0")


def share_count(units: int, noun: str = "share") -> str:
    """Format a number of shares with its noun, as in "1 share" or "2.5 votes"."""
    return _with_noun(shares(units), noun)


def rough_shares(units: int) -> str:
    """Format shares for a glance, rounded down: whole ones from 100 on, else two decimals."""
    step = UNIT if units >= 100 * UNIT else UNIT // 100
    return shares(units // step * step or units)


def rough_share_count(units: int, noun: str = "share") -> str:
    return _with_noun(rough_shares(units), noun)


def rough_price(usd6: int) -> str:
    """Format a share's price as a broker does: in cents, or with four decimals below a dollar."""
    return cents(usd6) if usd6 >= UNIT else price(round(usd6, -2) or usd6)


def percent(part: int, whole: int, *, decimals: int = 2) -> str:
    """Format `part / whole` as a percentage, rounded down. Returns a dash if `whole` is zero."""
    if whole == 0:
        return "–"
    scaled = part * 100 * 10**decimals // whole
    number, fraction = divmod(scaled, 10**decimals)
    return f"{number}.{fraction:0{decimals}d} %"


def yearly(bps: int) -> str:
    """Format a yield or return as a percentage with one decimal, rounded down."""
    tenths = bps // 10
    sign = "−" if tenths < 0 else ""
    whole, decimal = divmod(abs(tenths), 10)
    return f"{sign}{whole:,}.{decimal}%"


def coins(wei: int) -> str:
    """Format an amount of the chain's coin with three significant digits."""
    return f"{Decimal(wei).scaleb(-18).normalize(Context(prec=3)):f}"


def duration(seconds: int) -> str:
    """A length of time in the largest unit that divides it, such as "14 days" or "90 minutes"."""
    for name, size in (("day", DAY_SECONDS), ("hour", 3_600), ("minute", 60)):
        if seconds and seconds % size == 0:
            return counted(seconds // size, name)
    return counted(seconds, "second")


def rough_duration(seconds: int) -> str:
    """A length of time, rounded down to the largest unit of which it has at least two."""
    unit = next((unit for unit in (DAY_SECONDS, 3_600, 60) if seconds >= 2 * unit), 1)
    return duration(max(seconds, 0) // unit * unit)


def in_region(region: str) -> str:
    """The words that follow a cluster's GPUs, with a leading space. A region is optional."""
    return "" if region == NO_REGION else f" in {region}"


def region_name(region: str) -> str:
    return "Not stated" if region == NO_REGION else region


def counted(number: int, noun: str) -> str:
    """Format a number with its noun in the singular or plural, as in "1 day" or "2 days"."""
    return _with_noun(f"{number:,}", noun)


def _with_noun(number: str, noun: str) -> str:
    return f"{number} {noun}" if number == "1" else f"{number} {noun}s"


def mid_sentence(text: str) -> str:
    """Lower a text's first letter, unless it begins an abbreviation such as "GPUs"."""
    return text if text[1:2].isupper() else text[:1].lower() + text[1:]


_JOINER_IN_WORD = re.compile("(?<=[^\x00-\u05ff\u200c\u200d])([\u200c\u200d])")
"""Persian, Indian scripts and emoji need joiners. After a European letter, one could only hide."""


def one_line(text: str) -> str:
    """Make users' text harmless for display: it cannot control a terminal, start a line, or hide
    characters. Hashes, signatures and JSON need the exact text instead."""
    if text.isprintable():
        return text
    pieces = _JOINER_IN_WORD.split(text)
    pieces[::2] = ("".join(map(_visible, piece)) for piece in pieces[::2])
    return "".join(pieces)


def _visible(char: str) -> str:
    return char if char.isprintable() or category(char) == "Zs" else "�"


def printable(text: str) -> str:
    """Like `one_line`, for a whole message of the program, which may have several lines."""
    return "\n".join(map(one_line, text.expandtabs().split("\n")))


def is_formula(text: str) -> bool:
    """Whether a spreadsheet would evaluate this CSV cell as a formula."""
    return text.lstrip().startswith(("=", "+", "-", "@", "\uff1d", "\uff0b", "\uff0d", "\uff20"))


def csv_text(text: str) -> str:
    """Put an apostrophe before text that looks like a formula, and replace control characters.
    Semicolons start a new text, because some spreadsheets split cells there."""
    parts = re.sub("[\x00-\x1f]", "\ufffd", text).split(";")
    return ";".join(f"'{part}" if is_formula(part.lstrip(' "')) else part for part in parts)


def short(address: str) -> str:
    return f"{address[:6]}…{address[-4:]}"


def abridged(items: Sequence[str], limit: int = 5) -> list[str]:
    """Return the first items, and the number of the others."""
    if len(items) <= limit:
        return list(items)
    return [*items[:limit], f"and {len(items) - limit:,} more"]
