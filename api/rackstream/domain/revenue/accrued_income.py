"""Estimates the income that a cluster's shares have earned, but that their holders have not got.
It goes to whoever holds the shares when it streams, so it belongs in their price.

1. *Streaming* income is distributed, and reaches the holders within about a day.
2. *Waiting* income is on chain, but not distributed.
3. *Uninvoiced* income is an estimate: each payer of outside income is assumed to owe its latest
   hourly rate for the time since its last invoice. A payer who is long overdue owes nothing.

Running costs, loan payments and the reserve are deducted from the last two.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.domain.revenue.income_sources import STATEMENT_LAG_HOURS, WINDOW_HOURS, spread
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.types import BPS, Address

MATERIAL_BPS: Final = 50
"""Accrued income is material from this part of a share's price on, unless income is steady."""

_STEADY_HOURS: Final = 7 * 24
"""Income is steady if no more than the income of this many hours is on its way to the holders."""

_STREAM_HOURS: Final = 28
_SHARE: Final = 10**6

_Dated = tuple[range, int]


@dataclass(frozen=True, slots=True, kw_only=True)
class Deductions:
    """What comes before the holders. `owed_usd6` is due to operator and lenders."""

    owed_usd6: int
    reserve_bps: int
    reserve_room_usd6: int

    def left_of(self, income_usd6: int) -> int:
        left_usd6 = max(income_usd6 - self.owed_usd6, 0)
        return left_usd6 - min(left_usd6 * self.reserve_bps // BPS, self.reserve_room_usd6)


@dataclass(frozen=True, slots=True, kw_only=True)
class AccruedIncome:
    """The holders' accrued income per share, rounded down. `invoiced_until` is the epoch up to
    which the payer with the most uninvoiced income has paid."""

    streaming_usd6: int
    waiting_usd6: int
    uninvoiced_usd6: int
    invoiced_until: int | None
    is_steady: bool

    @property
    def total_usd6(self) -> int:
        return self.streaming_usd6 + self.waiting_usd6 + self.uninvoiced_usd6

    def is_material(self, price_usd6: int) -> bool:
        return not self.is_steady and self.total_usd6 * BPS >= price_usd6 * MATERIAL_BPS


def accrued_income(
    payments: Sequence[Payment],
    life: range,
    *,
    supply: int,
    streaming_usd6: int,
    waiting_usd6: int,
    deductions: Deductions,
) -> AccruedIncome:
    """`payments` are the recent ones of unrelated payers. `life` has the epochs from the cluster's
    first until now. `waiting_usd6` is before deductions."""
    invoices = _invoices_by_payer(payments, life.start)
    estimates = [_uninvoiced(own, life.stop) for own in invoices]
    uninvoiced_usd6 = sum(usd6 for usd6, _ in estimates)
    for_holders_usd6 = deductions.left_of(waiting_usd6)
    expected_usd6 = deductions.left_of(waiting_usd6 + uninvoiced_usd6) - for_holders_usd6

    dated = [invoice for own in invoices for invoice in own]
    dated += [
        (paid.period or range(paid.epoch - 1, paid.epoch), paid.amount_usd6)
        for paid in payments
        if not _is_invoice(paid)
    ]
    just_paid_usd6 = sum(
        paid.amount_usd6 for paid in payments if paid.epoch >= life.stop - _STREAM_HOURS
    )
    # A payment that has just arrived is either waiting or streaming.
    on_its_way_usd6 = max(just_paid_usd6, streaming_usd6 + waiting_usd6) + uninvoiced_usd6
    return AccruedIncome(
        streaming_usd6=streaming_usd6 * _SHARE // supply,
        waiting_usd6=for_holders_usd6 * _SHARE // supply,
        uninvoiced_usd6=expected_usd6 * _SHARE // supply,
        invoiced_until=max(estimates)[1] if uninvoiced_usd6 else None,
        is_steady=on_its_way_usd6 <= _at_latest_rate(dated, life.stop, _STEADY_HOURS),
    )


def _is_invoice(payment: Payment) -> bool:
    return payment.source is Source.OUTSIDE and payment.prepaid_in is None


def _invoices_by_payer(payments: Sequence[Payment], first_epoch: int) -> list[list[_Dated]]:
    """Payers are kept apart, so that a stranger's small payment cannot hide a large invoice."""
    by_payer = defaultdict[Address | None, list[Payment]](list)
    for paid in filter(_is_invoice, payments):
        by_payer[paid.payer].append(paid)
    return [_with_periods(own, first_epoch) for own in by_payer.values()]


def _with_periods(payments: Sequence[Payment], first_epoch: int) -> list[_Dated]:
    """A payment without a period is for the time since the last one, but for at most 30 days."""
    dated = [(paid.period, paid.amount_usd6) for paid in payments if paid.period]
    undated = Counter[int]()
    for paid in payments:
        if not paid.period:
            undated[paid.epoch] += paid.amount_usd6
    previous = first_epoch
    for epoch, usd6 in sorted(undated.items()):
        # Before any hour has ended, a payment can only be for the future.
        period = range(max(previous, epoch - WINDOW_HOURS), epoch)
        dated.append((period or range(epoch, epoch + WINDOW_HOURS), usd6))
        previous = epoch
    return dated


def _uninvoiced(invoices: Sequence[_Dated], now: int) -> tuple[int, int]:
    """Return one payer's estimated debt, and the epoch up to which it has paid."""
    last = max((period for period, _ in invoices), key=lambda period: period.stop)
    hours = now - last.stop
    # An hour's or a day's income says nothing about a month.
    known_hours = last.stop - min(period.start for period, _ in invoices)
    patience = min(max(len(last), WINDOW_HOURS) + STATEMENT_LAG_HOURS, 3 * known_hours)
    is_expected = 0 < hours <= patience
    return _at_latest_rate(invoices, now, hours) if is_expected else 0, last.stop


def _at_latest_rate(dated: Sequence[_Dated], now: int, hours: int) -> int:
    """Return the income of `hours`, at the rate of the latest 30 days that were paid for."""
    start = min((period.start for period, _ in dated), default=now)
    stop = min(max((period.stop for period, _ in dated), default=now), now)
    latest = range(max(start, stop - WINDOW_HOURS), stop)
    return spread(dated, latest) * hours // len(latest) if latest else 0
