"""Computes what is due of a cluster's prepaid revenue, as `Prepayments.sol` does, and how much of
a payment is kept back there."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.domain.revenue.outside_income import is_kept_back, kept_back_line, unpack_line
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import DAY_HOURS, DAY_SECONDS, Address

MIN_USD6: Final = 100 * 10**6
MAX_DAYS: Final = 6 * 366

_MIN_WAIT_SECONDS: Final = 600

_MIN_REST_USD6: Final = 10**6
"""A dollar of each payment is never kept back, because its own transaction marks it as paid."""

UNNAMED: Final = "unnamed prepayment"
"""Starts the reference of a prepayment for which the payer gave none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Prepayment:
    """Revenue for the Unix seconds from `starts_at` until `ends_at`. If the cluster retires, the
    unearned rest goes to `refund_to`, or to the cluster if that is None."""

    number: int
    payer: Address
    ref: bytes
    amount_usd6: int
    starts_at: int
    ends_at: int
    deposited_at: int
    refund_to: Address | None
    released_usd6: int = 0
    refunded_usd6: int = 0

    @property
    def held_usd6(self) -> int:
        return self.amount_usd6 - self.released_usd6 - self.refunded_usd6

    @property
    def days(self) -> range:
        """The days since 1970 that the period touches."""
        return range(self.starts_at // DAY_SECONDS, -(-self.ends_at // DAY_SECONDS))

    @property
    def is_kept_back(self) -> bool:
        """Whether it is a part of an ordinary payment, and so no revenue of its own period."""
        return is_kept_back(self.ref) and self.refund_to is None

    def is_firm(self, *, is_offered: bool) -> bool:
        """Whether the payer cannot get the money back. An issuer without an offering can retire its
        cluster at will, which triggers the refunds."""
        return is_offered or self.refund_to is None

    def earned_down_usd6(self, second: int) -> int:
        elapsed = max(min(second, self.ends_at) - self.starts_at, 0)
        return self.amount_usd6 * elapsed // (self.ends_at - self.starts_at)

    def rest_from(self, second: int) -> Prepayment:
        """Return the prepayment without what it has earned by a Unix time within its period. The
        rest is never below the smallest prepayment."""
        usd6 = max(self.amount_usd6 - self.earned_down_usd6(second), MIN_USD6)
        if usd6 >= self.amount_usd6:
            return self
        return replace(self, amount_usd6=usd6, starts_at=second)

    def time_of(self, earned_usd6: int) -> int:
        """Return the first second at which this much is earned."""
        elapsed_up = -(-earned_usd6 * (self.ends_at - self.starts_at) // self.amount_usd6)
        return self.starts_at + elapsed_up

    def epochs_of(self, *, usd6: int, total_usd6: int, at: int) -> range:
        """Return the hours that a release at the Unix time `at` paid for: at least one, and none in
        the future. The release of `usd6` brought the prepayment's total to `total_usd6`."""
        first = epoch_at(min(self.time_of(total_usd6 - usd6), at))
        stop = epoch_at(min(self.time_of(total_usd6), at))
        return range(first, max(stop, first + 1))

    def as_payment(self, now: int) -> Payment:
        """Return the whole prepayment as one payment, dated at its latest hour up to `now`. A part
        that was kept back has the date and period of its payment instead."""
        if self.is_kept_back:
            return self._as_part_of_payment()
        first = epoch_at(self.starts_at)
        return Payment(
            epoch_at(max(min(now, self.ends_at), self.deposited_at)),
            self.payer,
            self.amount_usd6,
            source=Source.OUTSIDE,
            is_direct=True,
            period=range(first, max(epoch_at(self.ends_at), first + 1)),
            prepaid_in=epoch_at(self.deposited_at),
        )

    def _as_part_of_payment(self) -> Payment:
        line = kept_back_line(self.ref)
        _, days = unpack_line(line) or (None, range(0))
        return Payment(
            epoch_at(self.deposited_at),
            self.payer,
            self.amount_usd6,
            source=Source.OUTSIDE,
            is_direct=True,
            period=range(days.start * DAY_HOURS, days.stop * DAY_HOURS) or None,
            line=line if days else None,
        )


def unpack_release(ref: bytes) -> tuple[int, int]:
    """Decode a release's income reference into the prepayment's number and its released total."""
    return divmod(int.from_bytes(ref), 2**128)


@dataclass(frozen=True, slots=True)
class Prepaid:
    """A cluster's prepayments at the Unix time `now`, oldest first. `stops_at` is the end of a
    retired cluster's last hour."""

    prepayments: Sequence[Prepayment] = ()
    now: int = 0
    stops_at: int | None = None

    def earned_of(self, prepayment: Prepayment) -> int:
        """Return the part that belongs to the cluster, whether or not it is released."""
        if self.stops_at and prepayment.refund_to is None:
            return prepayment.amount_usd6
        earned_usd6 = prepayment.earned_down_usd6(self.stops_at or self.now)
        # The state can be a block newer than `now`.
        return max(earned_usd6, prepayment.released_usd6)

    def due_of(self, prepayment: Prepayment) -> int:
        return self.earned_of(prepayment) - prepayment.released_usd6

    def unearned_of(self, prepayment: Prepayment) -> int:
        return prepayment.held_usd6 - self.due_of(prepayment)

    @property
    def open(self) -> list[Prepayment]:
        """The prepayments that still hold money, the largest first."""
        held = (prepayment for prepayment in self.prepayments if prepayment.held_usd6)
        return sorted(held, key=lambda prepayment: -prepayment.held_usd6)

    @property
    def due(self) -> list[Prepayment]:
        """The prepayments with money to release, the largest amount first."""
        return sorted(filter(self.due_of, self.prepayments), key=self.due_of, reverse=True)

    def worth_releasing(self, min_usd6: int, wait_seconds: int = 0) -> list[Prepayment]:
        """Like `due`, but only last releases, and amounts that are large enough and have accrued
        for long enough. More is due every second, so a loop over `due` would never end."""
        latest = self.now - max(wait_seconds, _MIN_WAIT_SECONDS)

        def is_worthwhile(prepayment: Prepayment) -> bool:
            is_last = self.stops_at is not None or self.now >= prepayment.ends_at
            has_waited = prepayment.time_of(prepayment.released_usd6) <= latest
            return is_last or (has_waited and self.due_of(prepayment) >= min_usd6)

        return list(filter(is_worthwhile, self.due))

    @property
    def refunds(self) -> list[Prepayment]:
        """The prepayments whose refund can be paid now."""
        return list(filter(self.unearned_of, self.open)) if self.stops_at else []

    @property
    def due_usd6(self) -> int:
        return sum(map(self.due_of, self.prepayments))

    @property
    def unearned_usd6(self) -> int:
        return sum(map(self.unearned_of, self.prepayments))

    @property
    def refundable_usd6(self) -> int:
        return sum(self.unearned_of(held) for held in self.prepayments if held.refund_to)

    @property
    def ends_at(self) -> int | None:
        """When the prepayments that hold 99 % of the unearned money have ended. A small prepayment
        for the distant future cannot move this date."""
        left_usd6 = unearned_usd6 = self.unearned_usd6
        for prepayment in sorted(self.prepayments, key=lambda prepayment: prepayment.ends_at):
            left_usd6 -= self.unearned_of(prepayment)
            if 100 * left_usd6 < unearned_usd6:
                return prepayment.ends_at
        return None


def uncovered_need(
    daily_usd6: int, days: range, prepayments: Sequence[Prepayment]
) -> tuple[range, int]:
    """Return the days from the first one that the prepayments do not cover, and the amount that
    covers each of them if it is released evenly. One day's surplus goes to the holders, so it
    covers no other day."""
    lacks_usd6 = {day: daily_usd6 - _released_usd6(prepayments, day) for day in days}
    # Less than a hundredth is the drift of interest, and takes months to add up to a day.
    first = next((day for day in days if 100 * lacks_usd6[day] > daily_usd6), days.stop)
    period = range(first, days.stop)
    return period, len(period) * max(lacks_usd6.values())


def _released_usd6(prepayments: Sequence[Prepayment], day: int) -> int:
    start = day * DAY_SECONDS
    return sum(
        held.earned_down_usd6(start + DAY_SECONDS) - held.earned_down_usd6(start)
        for held in prepayments
    )


def divide_kept_down[Key](kept_usd6: int, payments_usd6: Mapping[Key, int]) -> dict[Key, int]:
    """Take an amount from payments, in proportion and in whole dollars. A payment gives nothing if
    its part would be less than the smallest prepayment."""
    giving = sorted(payments_usd6, key=payments_usd6.__getitem__, reverse=True)
    total_usd6 = sum(payments_usd6.values())

    def part_down(key: Key) -> int:
        usd6 = payments_usd6[key]
        part_usd6 = min(kept_usd6 * usd6 // total_usd6, usd6 - _MIN_REST_USD6)
        return part_usd6 - part_usd6 % 10**6

    while giving and part_down(giving[-1]) < MIN_USD6:
        total_usd6 -= payments_usd6[giving.pop()]
    return {key: part_down(key) for key in giving}
