"""Formats figures for the web pages. All times are in UTC."""

import re
from datetime import UTC, date, datetime
from fractions import Fraction
from functools import lru_cache
from html import escape
from typing import Final

from rackstream.domain import formatting
from rackstream.domain.formatting import LAST_DATE, price, short
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS

_TIME: Final = re.compile(
    r"(?P<start>\b(?:[Ff]rom|[Ss]ince|[Bb]etween) )?(?P<time>\d{4}-\d\d-\d\d \d\d:\d\d)"
    r"(?: UTC)?(?:(?P<range>(?= to \d{4}-))|(?<= UTC))"
)
_ADDRESS: Final = re.compile(r"\b0x[0-9a-fA-F]{40}\b")


def percent(part: int, whole: int) -> str:
    return formatting.percent(part, whole).replace(" ", "")


def span(seconds: int) -> str:
    """Format a duration in days or hours, rounded down. One decimal is shown if it is needed."""
    name, size = ("day", DAY_SECONDS) if seconds >= 2 * DAY_SECONDS else ("hour", EPOCH_SECONDS)
    whole, tenths = divmod(10 * seconds // size, 10)
    return f"{whole:,}.{tenths} {name}s" if tenths else formatting.counted(whole, name)


def mills(tenths_of_a_cent: int) -> str:
    """Format an amount given in tenths of a cent. For example, 627 becomes 62.7¢."""
    return f"{tenths_of_a_cent // 10}.{tenths_of_a_cent % 10}¢"


def hours(seconds: int) -> str:
    """Format seconds as hours with one decimal, rounded down."""
    tenths = seconds * 10 // EPOCH_SECONDS
    return f"{tenths // 10:,}.{tenths % 10}"


def kwh(wh: int) -> str:
    """Format energy in kWh with one decimal, rounded down."""
    return f"{wh // 1_000:,}.{wh // 100 % 10} kWh"


def thousandths(count: int) -> str:
    return f"{count // 1_000:,}.{count % 1_000:03d}"


def pue(bps: int) -> str:
    return f"{bps // 10_000}.{bps % 10_000:04d}".rstrip("0").removesuffix(".")


def day(second: int) -> str:
    return date_of(_utc(second))


def deadline(second: int) -> str:
    """Format the time at which something ends. Every deadline of a page or a review goes through
    here. It is never a day alone, and midnight is 24:00 of the last day that is still open."""
    if second > LAST_DATE:
        return formatting.utc(second)
    if clock(second) == "00:00":
        return f"{day(second - DAY_SECONDS)}, 24:00 UTC"
    return f"{day(second)}, {clock(second)} UTC"


def short_day(second: int) -> str:
    """Format a day without its year."""
    return f"{_utc(second).day} {_utc(second):%b}"


@lru_cache(maxsize=1_024)
def date_of(value: date) -> str:
    return f"{value.day} {value:%b %Y}"


def clock(second: int) -> str:
    hour, minute = divmod(min(second, LAST_DATE) % DAY_SECONDS // 60, 60)
    return f"{hour:02d}:{minute:02d}"


def clock_with_seconds(second: int) -> str:
    return f"{_utc(second):%H:%M:%S}"


def moment(second: int, now: int) -> str:
    """Format the time of an event, with the date unless it is today. An end is a `deadline`."""
    days = second // DAY_SECONDS - now // DAY_SECONDS
    named = {0: "", 1: " tomorrow", -1: " yesterday"}.get(days)
    return clock(second) + (f" on {day(second)}" if named is None else named)


def sentence(text: str) -> str:
    """Convert a command's message to escaped HTML, styling its times and addresses as pages do."""
    html = _TIME.sub(_written, escape(text))
    return _ADDRESS.sub(r'<code class="hash">\g<0></code>', html)


def _written(found: re.Match[str]) -> str:
    """Any time that does not start something counts as a deadline."""
    try:
        second = formatting.parse_utc(found["time"])
    except ValueError:
        # Names from the chain can look like a time.
        return found[0]
    if found["start"] is None and found["range"] is None:
        return deadline(second)
    zone = " UTC" if found["range"] is None else ""
    return f"{found['start'] or ''}{day(second)}, {clock(second)}{zone}"


def _utc(second: int) -> datetime:
    return datetime.fromtimestamp(min(second, LAST_DATE), UTC)


def _decimal(number: Fraction) -> str:
    """Format a number for programs, with nine decimals, rounded down."""
    whole, part = divmod(int(number * 10**9), 10**9)
    return f"{whole}.{part:09d}"


def rates(changes: tuple[tuple[int, Fraction], ...]) -> str:
    """Format income rates for the page's script, as space-separated `start_time:rate` pairs."""
    return " ".join(f"{since}:{_decimal(usd6)}" for since, usd6 in changes)


FILTERS = {
    "dollars": formatting.dollars,
    "shares": formatting.shares,
    "share_count": formatting.share_count,
    "counted": formatting.counted,
    "price": price,
    "money": formatting.cents_down,
    "whole_dollars": formatting.whole_dollars,
    "nearest_dollar": formatting.nearest_dollar,
    "limit": formatting.limit_dollars,
    "rough_shares": formatting.rough_shares,
    "rough_share_count": formatting.rough_share_count,
    "rough_price": formatting.rough_price,
    "at_least": formatting.at_least,
    "ceil_cent": formatting.ceil_cent,
    "rounding_down": formatting.rounding_down,
    "cents": formatting.cents,
    "percent": percent,
    "yearly": formatting.yearly,
    "span": span,
    "mills": mills,
    "hours": hours,
    "kwh": kwh,
    "thousandths": thousandths,
    "pue": pue,
    "sentence": sentence,
    "mid_sentence": formatting.mid_sentence,
    "in_region": formatting.in_region,
    "region_name": formatting.region_name,
    "short": short,
    "hex": bytes.hex,
    "day": day,
    "deadline": deadline,
    "short_day": short_day,
    "date": date_of,
    "clock": clock,
    "clock_with_seconds": clock_with_seconds,
    "moment": moment,
    "rates": rates,
}
