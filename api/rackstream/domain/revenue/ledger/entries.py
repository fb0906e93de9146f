"""Gives each payment the hours that earned it, and sums what any period earned."""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import accumulate

from rackstream.domain.revenue.ledger.cash import Cash, totals
from rackstream.domain.revenue.ledger.thresholds import CYCLE_HOURS, DAILY_HOURS, WINDOW_HOURS
from rackstream.domain.revenue.ledger.work import Work, overlap
from rackstream.domain.revenue.outside_income import is_sales_line, payment_id
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.types import DAY_HOURS


@dataclass(frozen=True, slots=True, kw_only=True)
class Entry:
    """Money that arrived in the epoch `paid_in`, and was earned in `hours`. If those are a rough
    guess, it `is_undated`. The cap on direct revenue applies if it `is_capped`."""

    hours: range
    usd6: int
    paid_in: int
    is_automatic: bool
    is_undated: bool
    is_outside: bool
    is_prepaid: bool
    is_capped: bool

    @property
    def wait_hours(self) -> int:
        """How long the first of its hours stayed unpaid."""
        return max(self.paid_in - self.hours.start, 0)

    @property
    def is_advance(self) -> bool:
        return len(self.hours) > DAY_HOURS and 2 * self.wait_hours < len(self.hours)

    @property
    def is_invoice(self) -> bool:
        """Whether it belongs to the direct cash whose slope says something about the rent."""
        return self.is_capped and not (self.is_advance and len(self.hours) > CYCLE_HOURS)


def entries_of(payments: Sequence[Payment], life: range) -> list[Entry]:
    """Date the payments, and add up those that arrived together for the same hours."""
    sums = totals((_empty_entry(paid, life), paid.net_usd6) for paid in payments)
    entries = [replace(entry, usd6=usd6) for entry, usd6 in sums.items()]
    undated = [entry for entry in entries if entry.is_undated]
    cash = Cash(((entry.hours.stop, entry.usd6) for entry in undated), life.start)
    dated = [entry for entry in entries if not entry.is_undated]
    # Recent cash that arrives daily dates itself.
    is_daily = (cash.lump_hours if cash.has_rhythm else len(life)) <= DAILY_HOURS
    for entry in undated:
        end = entry.hours.stop
        hours = overlap(cash.covered(end), range(life.start, end)) or entry.hours
        is_rough = not is_daily or end < cash.last - CYCLE_HOURS
        paid_in = min(entry.paid_in, end) if is_rough else entry.paid_in
        dated.append(replace(entry, hours=hours, paid_in=paid_in, is_undated=is_rough))
    return dated


def _empty_entry(payment: Payment, life: range) -> Entry:
    paid_in = payment.prepaid_in or payment.epoch
    period = payment.period
    if payment.is_automatic:
        # A gateway collects within the hour.
        start = max(paid_in, life.start)
        period = payment.lease_hours or range(start, start + 1)
    elif not period and paid_in <= life.start:
        # Before any hour has ended, a payment can only be for the future.
        period = range(life.start, life.start + WINDOW_HOURS)
    return Entry(
        hours=period or range(paid_in - 1, paid_in),
        usd6=0,
        paid_in=paid_in,
        is_automatic=payment.is_automatic,
        is_undated=not period or _is_booking_date(payment, period),
        is_outside=payment.source is Source.OUTSIDE,
        is_prepaid=payment.prepaid_in is not None,
        is_capped=not payment.is_automatic and not payment.is_firm,
    )


def _is_booking_date(payment: Payment, period: range) -> bool:
    """A bank statement's line names one day, even if it pays for a month. A day's sales do not."""
    is_sales = payment.line is not None and is_sales_line(payment_id(payment.line))
    is_past_day = len(period) == DAY_HOURS and period.start <= payment.epoch
    return is_past_day and not (is_sales or payment.is_automatic) and payment.prepaid_in is None


class Earnings:
    """Sums entries over any hours. With `work`, an invoice in arrears is divided among its hours by
    their busy time. Everything else is earned evenly."""

    def __init__(self, entries: Iterable[Entry], work: Work | None = None) -> None:
        self.entries = sorted(entries, key=lambda entry: entry.hours.stop)
        self._work = work or Work({})
        self._totals = [0, *accumulate(entry.usd6 for entry in self.entries)]
        self._long = [entry for entry in self.entries if len(entry.hours) > 1]

    def only(self, keeps: Callable[[Entry], bool]) -> Earnings:
        return Earnings(filter(keeps, self.entries), self._work)

    def usd6(self, hours: range) -> int:
        """Return what the hours earned. Adjacent periods add up exactly."""
        return self._before_down(hours.stop) - self._before_down(hours.start) if hours else 0

    def rate(self, hours: range) -> Fraction:
        """Return what the hours earned on average."""
        return Fraction(self.usd6(hours), len(hours) or 1)

    def _before_down(self, epoch: int) -> int:
        ended = bisect_right(self.entries, epoch, key=lambda entry: entry.hours.stop)
        running = (entry for entry in self._long if epoch in entry.hours)
        return self._totals[ended] + sum(self._part_down(entry, epoch) for entry in running)

    def _part_down(self, entry: Entry, epoch: int) -> int:
        """Return the part of an entry that was earned before one of its epochs."""
        work = self._work
        measured = overlap(entry.hours, work.span)
        busy = work.busy_gpu_seconds(measured)
        if entry.is_advance or entry.is_automatic or not busy or epoch not in measured:
            return entry.usd6 * (epoch - entry.hours.start) // len(entry.hours)
        done = work.busy_gpu_seconds(range(measured.start, epoch))
        weight = (measured.start - entry.hours.start) * busy + len(measured) * done
        return entry.usd6 * weight // (len(entry.hours) * busy)
