"""Describes income that streams: an amount, its rates, and the times at which they change."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import accumulate, pairwise
from typing import NamedTuple

from rackstream.domain.types import DAY_SECONDS


class Rate(NamedTuple):
    """A rate of income in micro-dollars per second, and the Unix time at which it starts."""

    since: int
    usd6: Fraction


class HeldBack(NamedTuple):
    """Income that is not in the stream yet, but is expected to have streamed by `ends_at`.
    `lasting_rate` is the mean rate of all income in the next 24 hours."""

    usd6: int
    ends_at: int
    lasting_rate: Fraction


@dataclass(frozen=True, slots=True)
class GrowingAmount:
    """An amount that grows every second. `usd6` is its value when the first of `rates` starts. The
    last rate is 0."""

    usd6: int
    rates: tuple[Rate, ...]
    held_back: HeldBack | None = None

    @property
    def a_second(self) -> Fraction:
        return self.rates[0].usd6

    @property
    def lasting_rate(self) -> Fraction:
        """The rate to show."""
        return self.held_back.lasting_rate if self.held_back and self.a_second else self.a_second

    @property
    def a_day(self) -> int:
        """The growth in 24 hours at the lasting rate, rounded down."""
        return int(self.lasting_rate * DAY_SECONDS)

    @property
    def to_come(self) -> int:
        """The amount that will still be added, rounded down."""
        return int(self.added_until(self.rates[-1].since)) + self.held_usd6

    @property
    def held_usd6(self) -> int:
        return self.held_back.usd6 if self.held_back else 0

    @property
    def ends_at(self) -> int:
        """When all of `to_come` will have been added."""
        return max(self.rates[-1].since, self.held_back.ends_at if self.held_back else 0)

    def added_until(self, second: int) -> Fraction:
        """The amount that `rates` add until this Unix time."""
        periods = pairwise(self.rates)
        amounts = (max(min(end, second) - start, 0) * usd6 for (start, usd6), (end, _) in periods)
        return sum(amounts, Fraction())

    def rate_at(self, second: int) -> Fraction:
        return next(rate.usd6 for rate in reversed(self.rates) if rate.since <= second)

    def part(self, fraction: Fraction, usd6: int) -> GrowingAmount:
        """Return an amount of `usd6` that gets a fraction of this one's growth, rounded down."""
        rates = tuple(Rate(since, rate * fraction) for since, rate in self.rates)
        if not (self.held_back and fraction):
            return GrowingAmount(usd6, rates)
        held_usd6, ends_at, lasting_rate = self.held_back
        held_back = HeldBack(int(held_usd6 * fraction), ends_at, lasting_rate * fraction)
        return GrowingAmount(usd6, rates, held_back)


def grown(amount: GrowingAmount, now: int) -> GrowingAmount:
    """Extrapolate an amount to `now`, rounding down, since the last block may be long ago."""
    now = max(now, amount.rates[0].since)
    later = (rate for rate in amount.rates if rate.since > now)
    rates = (Rate(now, amount.rate_at(now)), *later)
    return replace(amount, usd6=amount.usd6 + int(amount.added_until(now)), rates=rates)


def total(amounts: Sequence[GrowingAmount]) -> GrowingAmount:
    """Add up growing amounts. All must start at the same second."""
    changes: dict[int, Fraction] = {}
    for amount in amounts:
        before = Fraction()
        for since, usd6 in amount.rates:
            changes[since] = changes.get(since, Fraction()) + usd6 - before
            before = usd6
    seconds = sorted(changes)
    sums = accumulate(changes[second] for second in seconds)
    rates = map(Rate, seconds, sums, strict=True)
    held_back = None
    if any(amount.held_back for amount in amounts):
        held_back = HeldBack(
            usd6=sum(amount.held_usd6 for amount in amounts),
            ends_at=max(amount.ends_at for amount in amounts),
            lasting_rate=sum((amount.lasting_rate for amount in amounts), Fraction()),
        )
    return GrowingAmount(sum(amount.usd6 for amount in amounts), tuple(rates), held_back)
