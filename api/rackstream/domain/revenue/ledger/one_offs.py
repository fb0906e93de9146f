"""Recognises a payment that is no rent, although its payer did not say so."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rackstream.domain.revenue.ledger.awaited import MAX_WAIT_HOURS
from rackstream.domain.revenue.ledger.entries import MAX_CYCLE_HOURS, SIMILAR, WINDOW_HOURS
from rackstream.domain.revenue.revenue_audit import Payment
from rackstream.types import DAY_HOURS

_FAR_ABOVE: Final = 2


def is_large(usd6: int, usual_usd6: int, hours: int = WINDOW_HOURS) -> bool:
    """Whether an amount is far above an hourly rent of `usual_usd6` for this many hours."""
    return usd6 > _FAR_ABOVE * usual_usd6 * hours


def is_windfall(payment: Payment, payments: Sequence[Payment], first: int, usual_usd6: int) -> bool:
    """Whether a direct payment stands alone among `payments`, and is far above both the cluster's
    other income and its usual rent.

    The cluster went live in the epoch `first`. Its GPUs usually earn `usual_usd6` per hour.
    """
    if payment.is_automatic or payment.prepaid_in is not None:
        return False
    hours = min(payment.epoch - first, MAX_CYCLE_HOURS)
    is_invoice = len(payment.days) > 1
    if payment.period and is_invoice:
        hours = len(payment.period)
    hours = max(hours, WINDOW_HOURS)
    if hours > MAX_CYCLE_HOURS or not is_large(payment.net_usd6, usual_usd6):
        return False
    if any(_repeats(other, payment) for other in payments):
        return False
    others = [other for other in payments if other is not payment]
    before = range(payment.epoch - hours, payment.epoch + 1)
    after = range(payment.epoch, payment.epoch + hours + 1)
    record_usd6 = max(_received_usd6(others, before), _received_usd6(others, after))
    # A cluster's first rent has no record to exceed.
    has_record = sum(other.net_usd6 for other in others) > usual_usd6 * DAY_HOURS
    may_be_first_rent = not has_record and (is_invoice or hours == WINDOW_HOURS)
    # It can only be rent for the time that other income has not paid for.
    open_hours = hours if is_invoice else max(hours - record_usd6 // usual_usd6, WINDOW_HOURS)
    hourly_usd6 = max(usual_usd6, record_usd6 // hours)
    return is_large(payment.net_usd6, hourly_usd6, open_hours) and not may_be_first_rent


def _repeats(other: Payment, payment: Payment) -> bool:
    is_near = other is not payment and abs(other.epoch - payment.epoch) <= MAX_WAIT_HOURS
    return is_near and other.prepaid_in is None and other.net_usd6 * SIMILAR >= payment.net_usd6


def _received_usd6(payments: Sequence[Payment], epochs: range) -> int:
    """Sum the payments of these epochs. One for a longer period counts in proportion."""
    return sum(
        paid.net_usd6 * len(epochs) // max(len(paid.period or ()), len(epochs))
        for paid in payments
        if paid.epoch in epochs
    )
