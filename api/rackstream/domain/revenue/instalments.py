"""The days over which a direct payment reaches the holders, and a replay of its instalments.

Too many days only delay money. Too few make a lump, which a buyer can take by holding for a day.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from rackstream.formatting import month_starts
from rackstream.types import DAY_SECONDS, EPOCH_SECONDS

MONTH_DAYS: Final = 31
"""Every whole month streams this long, so that a short one lasts until the next payday."""

MAX_STREAM_DAYS: Final = 92

_CATCH_UP_COUNT: Final = 2
_MAX_LATE_SECONDS: Final = 31 * DAY_SECONDS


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


@dataclass(frozen=True, slots=True)
class Schedule:
    """One payment's instalments that are held back. They are a day apart."""

    daily_usd6: int
    first_due_at: int
    last_due_at: int

    @property
    def due_times(self) -> range:
        return range(self.first_due_at, self.last_due_at + 1, DAY_SECONDS)

    @property
    def total_usd6(self) -> int:
        return self.daily_usd6 * len(self.due_times)


@dataclass(slots=True)
class InstalmentReplay:
    """Recomputes a cluster's instalments by the rules of `IWaterfall.sol`. Unlike the contract, it
    lists every due time."""

    _held_usd6: Counter[int] = field(default_factory=Counter)
    _last_due_at: int = 0
    _releasable_at: int = 0

    @property
    def held_usd6(self) -> int:
        return self._held_usd6.total()

    def expected(self, now: int, holders_usd6: int, day_count: int) -> Schedule:
        """The schedule of a payment whose holders' part is `holders_usd6`."""
        hour = now - now % EPOCH_SECONDS
        is_running = bool(self._held_usd6) or now < self._last_due_at + DAY_SECONDS
        first = hour + (self._last_due_at - hour) % DAY_SECONDS if is_running else hour
        last = first + (day_count - 1) * DAY_SECONDS
        # This hour's instalment is passed on at once.
        first_held = first + DAY_SECONDS if first == hour else first
        return Schedule(holders_usd6 // day_count, first_held, last)

    def day_count_of(self, now: int, schedule: Schedule) -> int:
        """The days that the payer of a schedule must have stated."""
        is_first_passed_on = schedule.first_due_at == now - now % EPOCH_SECONDS + DAY_SECONDS
        return len(schedule.due_times) + is_first_passed_on

    def add(self, schedule: Schedule) -> None:
        if not self._held_usd6:
            self._releasable_at = schedule.first_due_at
        self._held_usd6.update(dict.fromkeys(schedule.due_times, schedule.daily_usd6))
        self._last_due_at = max(self._last_due_at, schedule.last_due_at)

    def release(self, now: int) -> None:
        """Release two instalments that are due, and all that are very late, once a day."""
        if now < self._releasable_at:
            return
        due = sorted(due_at for due_at in self._held_usd6 if due_at <= now)
        for place, due_at in enumerate(due):
            if place < _CATCH_UP_COUNT or now - due_at >= _MAX_LATE_SECONDS:
                del self._held_usd6[due_at]
        self._releasable_at = now + DAY_SECONDS - (now - self._last_due_at) % DAY_SECONDS

    def release_all(self) -> None:
        self._held_usd6.clear()
