"""Computes a holder's income from one cluster's shares at any past time, as the contract does.

`contracts/share/RevenueStream.sol` rounds in two places, and carries both remainders. This module
repeats the contract's integer arithmetic, so the results agree exactly. It needs no archive node,
only the events that change the stream or the holder's own shares.

The tests compare this module and the contract with exact fractions (`tests/model/stream.py`).
"""

from dataclasses import dataclass, field, replace
from typing import Final

from rackstream.domain.types import DAY_SECONDS

BOUNDARY_SECONDS: Final = 14_400
MAX_STREAM_DAYS: Final = 92

INDEX_BITS: Final = 72
"""The number of fractional bits in income, which is counted in units of 2⁻⁷² × 10⁻⁶ dollars."""

_RATE_BITS: Final = 52


def stream_end(start: int, day_count: int) -> int:
    """When a funding that starts at this Unix time has streamed: after its days, rounded up. One
    day is rounded to a multiple of four hours, and several days to midnight UTC."""
    grid = BOUNDARY_SECONDS if day_count == 1 else DAY_SECONDS
    return -(-(start + day_count * DAY_SECONDS) // grid) * grid


def is_stream_end(start: int, end: int) -> bool:
    """Whether a funding that starts at `start` can end at `end`, for some number of days."""
    day_count = (end - start) // DAY_SECONDS
    return 1 <= day_count <= MAX_STREAM_DAYS and end == stream_end(start, day_count)


@dataclass(slots=True)
class IncomeIndex:
    """Tracks the cumulative income per share unit. Times are Unix seconds and never decrease."""

    supply: int = 0
    index: int = 0
    index_remainder: int = 0
    rate: int = 0
    funding_remainder: int = 0
    # The stream's clock stands still while money waits for holders. `checkpoint` is a time on that
    # clock, and `behind` is the number of seconds by which it lags Unix time.
    checkpoint: int = 0
    behind: int = 0
    rates_by_end: dict[int, int] = field(default_factory=dict)

    def at(self, now: int) -> int:
        """Return the income that one share unit has earned up to `now`, rounded down."""
        if not self.supply:
            return self.index
        streamed, _ = self._streamed(now - self.behind)
        return self.index + self._total(streamed) // self.supply

    def unstreamed_down(self, now: int) -> int:
        """Return the funded amount that is still to stream at `now`, in 10⁻⁶ dollars."""
        time = now - self.behind if self.supply else self.checkpoint
        left = sum(rate * max(end - time, 0) for end, rate in self.rates_by_end.items())
        return left >> _RATE_BITS

    def fund(self, now: int, amount_usd6: int, end: int) -> None:
        """Stream an amount to the holders evenly, from `now` to `end` on the stream's clock."""
        self._advance(now)
        start = self.checkpoint
        total = (amount_usd6 << _RATE_BITS) + self.funding_remainder
        rate, self.funding_remainder = divmod(total, end - start)
        self.rate += rate
        self.rates_by_end[end] = self.rates_by_end.get(end, 0) + rate

    def change_supply(self, now: int, change: int) -> None:
        self._advance(now)
        if not self.supply:
            if self.rate:
                self.behind = now - self.checkpoint
            else:
                self.checkpoint = now - self.behind
        self.supply += change

    def copy(self) -> IncomeIndex:
        return replace(self, rates_by_end=dict(self.rates_by_end))

    def _streamed(self, time: int) -> tuple[int, int]:
        """Return two values: the amount paid out between the checkpoint and `time`, and the total
        payout rate of the deposits that are fully paid out by `time`."""
        streamed = self.rate * (time - self.checkpoint)
        ended = 0
        for end, rate in self.rates_by_end.items():
            if end <= time:
                streamed -= rate * (time - end)
                ended += rate
        return streamed, ended

    def _total(self, streamed: int) -> int:
        return (streamed << (INDEX_BITS - _RATE_BITS)) + self.index_remainder

    def _advance(self, now: int) -> None:
        if not self.supply:
            return
        time = now - self.behind
        streamed, ended = self._streamed(time)
        step, self.index_remainder = divmod(self._total(streamed), self.supply)
        self.index += step
        self.rate -= ended
        self.checkpoint = time
        self.rates_by_end = {end: rate for end, rate in self.rates_by_end.items() if end > time}


@dataclass(slots=True)
class EarnedIncome:
    """The income earned by a holding of shares. Amounts are in 2⁻⁷² × 10⁻⁶ dollars."""

    units: int = 0
    earned: int = 0
    index: int = 0

    def until(self, index: int) -> int:
        """Return the total income earned by the time the income index reached `index`."""
        return self.earned + self.units * (index - self.index)

    def change(self, index: int, units: int) -> None:
        """Accrue income up to `index`, then add `units` (negative to remove shares)."""
        self.earned = self.until(index)
        self.index = index
        self.units += units

    def move_to(self, other: EarnedIncome, index: int) -> None:
        """Transfer the income earned up to `index` to `other`. The share units do not move."""
        other.earned += self.until(index)
        self.earned = 0
        self.index = index
