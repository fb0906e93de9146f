"""Assigns a cluster's revenue to the time in which it was earned."""

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from rackstream.domain.revenue.outside_income import (
    kept_back_line,
    unpack_booking,
    unpack_line,
)
from rackstream.domain.revenue.prepayments import Prepayment
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.invest.history.dated import Dated


class Earning(NamedTuple):
    """Revenue that was earned evenly over these Unix times. A credit is negative."""

    times: range
    usd6: int

    def before_down(self, time: int) -> int:
        elapsed = min(max(time - self.times.start, 0), len(self.times))
        return self.usd6 * elapsed // len(self.times)


def earnings_of(
    income: Iterable[Dated], prepayments: Iterable[Prepayment], officers: Collection[Address]
) -> Iterator[Earning]:
    """A payment counts for the days that it states, or else when it arrives. A credit counts for
    its own days, not for those of the payment that it lowers."""
    kept = {prepayment.ref: prepayment for prepayment in prepayments if prepayment.is_kept_back}
    for time, event in income:
        ref = event.fields["ref"]
        booking = unpack_booking(ref) if event.fields["payer"] in officers else None
        credit_usd6 = booking.credit_usd6 if booking else 0
        if ref not in kept:
            yield Earning(_times(ref, time), event.fields["amountUsd6"] - credit_usd6)
    for ref, part in kept.items():
        yield Earning(_times(kept_back_line(ref), part.deposited_at), part.amount_usd6)


def _times(ref: bytes, paid_at: int) -> range:
    _, days = unpack_line(ref) or (None, None)
    if days is None:
        return range(paid_at, paid_at + 1)
    return range(days.start * DAY_SECONDS, days.stop * DAY_SECONDS)
