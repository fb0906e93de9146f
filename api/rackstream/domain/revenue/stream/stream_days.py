"""The days over which a direct payment reaches the holders.

Too many days only delay money. Too few make a lump, which a buyer can take by holding for a day.
"""

from collections.abc import Collection
from typing import Final

from rackstream.domain.formatting import month_starts
from rackstream.domain.revenue.stream.earned_income import MAX_STREAM_DAYS
from rackstream.domain.types import DAY_SECONDS

MONTH_DAYS: Final = 31
"""Every whole month streams this long, so that a short one lasts until the next payday."""


def stream_days(days: range | None, *, age_days: int, span: range | None = None) -> int:
    """Count the days for which a payment streams.

    Args:
        days: The days that it covers, since 1970. Without them, it counts as a month's income, or
            as all income of a younger cluster.
        span: The days of all payments that are sent together. Each streams at least that long, up
            to a month. Otherwise thirty daily lines would stream on one day.
    """
    if days is None:
        return min(max(age_days, 1), MONTH_DAYS)
    return max(_length(days), min(_length(span or days), MONTH_DAYS))


def span_of(periods: Collection[range]) -> range | None:
    if not periods:
        return None
    return range(min(days.start for days in periods), max(days.stop for days in periods))


def _length(days: range) -> int:
    start = days.start * DAY_SECONDS
    stop = days.stop * DAY_SECONDS
    *months, _ = month_starts(start, stop)
    is_whole = start - months[0] == stop - months[-1]
    return min((len(months) - 1) * MONTH_DAYS if is_whole else len(days), MAX_STREAM_DAYS)
