"""Compares the ledger's estimate with plain trailing figures. If one disagrees, revenue is uneven.

The figures never change the estimate. docs/revenue.md lists them.
"""

from collections.abc import Iterator
from fractions import Fraction

from rackstream.domain.revenue.ledger import thresholds as limits
from rackstream.domain.revenue.ledger.ledger import Estimate, Ledger
from rackstream.domain.types import DAY_HOURS


def uneven_rates(ledger: Ledger) -> tuple[Fraction, Fraction] | None:
    """Return the lowest and the highest plausible rate; None if the estimate is confirmed."""
    estimate = ledger.estimate
    if estimate is None:
        return None
    rate = estimate.rate
    rates = [rate, *_by_work(ledger, estimate), *_by_payments(ledger, estimate)]
    if all(abs(other - rate) <= limits.UNEVEN * max(other, rate) for other in rates):
        return None
    # An operator's own money must not raise the range above what it could make of the estimate.
    return min(rates), min(max(rates), estimate.max_rate)


def _by_work(ledger: Ledger, estimate: Estimate) -> tuple[Fraction, Fraction]:
    """Return the estimate if customers pay a flat fee, and if they pay for the current work."""
    change = ledger.work.change(estimate.hours, ledger.life[-limits.WINDOW_HOURS :])
    is_lowered = estimate.work_hours != estimate.hours
    flat = Fraction(estimate.rate, change) if is_lowered and change else estimate.rate
    return flat, flat * change


def _by_payments(ledger: Ledger, estimate: Estimate) -> Iterator[Fraction]:
    """Yield the last paid months' rates or, if periods are missing, the trailing cash."""
    yield from map(ledger.earnings.rate, ledger.paid_months)
    if not ledger.is_rough:
        return
    invoices = [entry for entry in ledger.entries if entry.is_invoice]
    others = ledger.earnings.only(lambda entry: not entry.is_invoice).rate(estimate.hours)
    first = min(entry.paid_in for entry in ledger.entries)
    ends = [ledger.life.stop + 1 - DAY_HOURS * days for days in range(limits.TRAILING_SHIFTS)]
    for length in limits.TRAILING_HOURS:
        if first < ends[-1] - length + 2 * DAY_HOURS:
            sums = (
                sum(entry.usd6 for entry in invoices if end - length <= entry.paid_in < end)
                for end in ends
            )
            rates = (others + Fraction(usd6, length) for usd6 in sums)
            # Only the nearest counts, because a payment may just miss the period.
            yield min(rates, key=lambda rate: abs(rate - estimate.rate))
