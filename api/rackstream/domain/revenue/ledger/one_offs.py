"""Recognises a payment that is no rent, although its payer did not say so."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rackstream.domain.revenue.ledger.awaited import MAX_WAIT_HOURS
from rackstream.domain.revenue.ledger.entries import MAX_CYCLE_HOURS, SIMILAR, WINDOW_HOURS
from rackstream.domain.revenue.revenue_audit import Payment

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
    if hours > MAX_CYCLE_HOURS or not is_large(payment.net_usd6, usual_usd6, hours):
        return False
    record_usd6 = 0
    for other in payments:
        if other is payment or abs(other.epoch - payment.epoch) > MAX_WAIT_HOURS:
            continue
        is_similar = other.net_usd6 * SIMILAR >= payment.net_usd6
        if is_similar and other.prepaid_in is None:
            return False
        if 0 <= payment.epoch - other.epoch <= hours:
            record_usd6 += other.net_usd6 * hours // max(len(other.period or ()), hours)
    # A cluster's first invoice has no record to exceed.
    has_record = 10 * record_usd6 > usual_usd6 * hours
    return payment.net_usd6 > _FAR_ABOVE * record_usd6 and (has_record or not is_invoice)
