"""Recognises money that was already paid under another reference, by its amount and day.

`pay`, `prepay` and `import` all use this check. An invoice, a bank and an operator often give one
wire three different references.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, Self

from rackstream.domain.formatting import price, utc
from rackstream.domain.revenue.prepayments import Prepayment
from rackstream.domain.types import DAY_SECONDS

_CLEARING_DAYS: Final = 5
"""Two dates of one wire can differ this much. Weekly instalments are further apart."""


@dataclass(frozen=True, slots=True)
class Wire:
    """One transfer of money. `dates` are the days since 1970 on which a statement may list it, and
    `period` has the days that it pays for."""

    usd6: int
    dates: frozenset[int]
    period: range
    is_prepayment: bool = False

    @classmethod
    def for_days(cls, usd6: int, days: range) -> Self:
        return cls(usd6, frozenset({days[0], days[-1]}), days)

    @classmethod
    def sent_at(cls, usd6: int, second: int, days: range | None = None) -> Self:
        """A single stated day is the wire's own date. A longer period is usually paid later."""
        day = second // DAY_SECONDS
        if days and len(days) > 1:
            return cls(usd6, frozenset({days[0], days[-1], day}), days)
        return cls.for_days(usd6, days or range(day, day + 1))

    @classmethod
    def of_prepayment(cls, prepayment: Prepayment) -> Self:
        dates = frozenset({prepayment.deposited_at // DAY_SECONDS, prepayment.days.start})
        return cls(prepayment.amount_usd6, dates, prepayment.days, is_prepayment=True)

    def is_for_another_period(self, other: Wire) -> bool:
        """Whether both state a period, and the two share at most one day."""
        periods = self.period, other.period
        shared = min(days.stop for days in periods) - max(days.start for days in periods)
        return min(map(len, periods)) > 1 and shared <= 1

    def describe(self) -> str:
        first, last = (utc(day * DAY_SECONDS)[:10] for day in (self.period[0], self.period[-1]))
        days = first if first == last else f"{first} to {last}"
        return f"{price(self.usd6)} was {'prepaid' if self.is_prepayment else 'paid'} for {days}"


class PastWires:
    """A cluster's past payments, indexed by amount and day."""

    def __init__(self, wires: Iterable[Wire]) -> None:
        self._wires = defaultdict[tuple[int, int], list[Wire]](list)
        for wire in wires:
            for day in wire.dates:
                self._wires[wire.usd6, day].append(wire)

    def repeated_by(self, new: Wire) -> Wire | None:
        """Find a payment that may be the same money as `new`, preferably one of the same day."""
        for offset in sorted(range(-_CLEARING_DAYS, _CLEARING_DAYS + 1), key=abs):
            for earlier in self._candidates(new, offset):
                is_prepaid = earlier.is_prepayment or new.is_prepayment
                if not offset or is_prepaid or not self._is_instalment(earlier):
                    return earlier
        return None

    def _is_instalment(self, wire: Wire) -> bool:
        """Whether the amount is paid more often than weekly, as a daily rent is."""
        day = wire.period[-1]
        return any(
            other.period[-1] != day
            for near in range(day - _CLEARING_DAYS, day + _CLEARING_DAYS + 1)
            for other in self._wires.get((wire.usd6, near), ())
        )

    def prepayment_of(self, new: Wire) -> Wire | None:
        """Find a prepayment with exactly the amount and day of `new`."""
        return next((wire for wire in self._candidates(new, 0) if wire.is_prepayment), None)

    def _candidates(self, new: Wire, offset_days: int) -> Iterable[Wire]:
        for day in sorted(new.dates):
            for earlier in self._wires.get((new.usd6, day + offset_days), ()):
                if not earlier.is_for_another_period(new):
                    yield earlier
