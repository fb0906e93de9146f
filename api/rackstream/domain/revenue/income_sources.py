"""Sums a cluster's income of the last 30 days by payer, and compares it with the GPUs' work.

Income is *related* if it comes from a declared related party, or from an officer of the cluster who
buys inference or a lease. If an officer pays directly into the waterfall, the payment counts
instead as *outside income*: money that the GPUs earned off the platform. A release of prepaid
revenue counts as a direct payment by its depositor, for the hours that it covers.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.domain.revenue.revenue_audit import Payment, Relation, Source, is_billing_known
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.types import BPS, EPOCH_SECONDS, Address, Epoch

WINDOW_HOURS: Final = 30 * 24
STATEMENT_LAG_HOURS: Final = 35 * 24
"""Outside income is assumed to continue for this long after the last period that was paid."""

_PAYMENT_TERM_HOURS: Final = 10 * 24
"""If that period was paid up to this much later, the next one may be as late."""

_MONTHLY_GAPS: Final = range(27 * 24, 35 * 24)
"""The hours between two monthly payments."""


@dataclass(frozen=True)
class IncomeSources:
    """A cluster's recent income by source, and its GPUs' work in that time. Covers the last `hours`
    whole hours and the current one.

    Attributes:
        inference_usd6: Inference income, including the platform's fee and royalties.
        payers, largest_bps: The number of payers, and the largest payer's part of the payments.
            Officers who only forward outside income are not counted as payers.
        unknown_usd6: Income whose payer cannot be determined.
        unpaid_gpu_seconds: Busy time that earned neither billed income nor outside income. None if
            this is unknown, because customers paid but the agents report no billable time.
        covered_usd6: Outside income earned in the measured hours, no matter when it was paid.
        outside_measured_usd6: The same, but payments without a period count as in the outlook.
        covered_gpu_seconds: Busy time in the hours in which outside income was earned.
        customers_usd6: What the cluster received from unrelated customers on chain.
        customers_rate_usd6: Their payments per settled hour, multiplied by `hours`.
        excluded_usd6: Income from related parties, plus outside income above `outside_rate_usd6`.
        outside_rate_usd6: The latest outside income per hour, multiplied by `hours`.
        outside_paid_usd6: The outside income that arrived in these hours, whatever days it is for.
        outside_until: The epoch at which the hours behind `outside_rate_usd6` end.
        outside_last_paid: The epoch of the latest payment of outside income.
    """

    hours: int
    inference_usd6: int
    leases_usd6: int
    outside_usd6: int
    payers: int
    largest_bps: int
    related_usd6: int
    unknown_usd6: int
    measured_hours: int
    energy_wh: int
    contracted_gpu_seconds: int
    busy_gpu_seconds: int
    unpaid_gpu_seconds: int | None
    covered_usd6: int
    outside_measured_usd6: int
    covered_gpu_seconds: int
    customers_usd6: int
    customers_rate_usd6: int
    excluded_usd6: int
    outside_rate_usd6: int
    outside_paid_usd6: int
    outside_until: int
    outside_last_paid: int | None

    @property
    def total_usd6(self) -> int:
        return self.inference_usd6 + self.leases_usd6 + self.outside_usd6

    @property
    def per_busy_hour_usd6(self) -> int | None:
        """The income per busy GPU-hour, excluding fees and payments by related parties."""
        return _per_hour(self.customers_usd6 + self.outside_measured_usd6, self.busy_gpu_seconds)

    @property
    def outside_per_busy_hour_usd6(self) -> int | None:
        return _per_hour(self.covered_usd6, self.covered_gpu_seconds)


def income_sources(
    first: Epoch,
    now: Epoch,
    measured: Mapping[Epoch, ClusterFigures],
    payments: Sequence[Payment],
    relations: Sequence[Relation],
    officers: Collection[Address],
) -> IncomeSources:
    """Sum a cluster's income by source over the 30 days up to epoch `now`.

    `first` is the epoch in which the cluster went live. Include older payments in `payments` if
    they state the period in which the money was earned, since that period may overlap the 30 days.
    """
    window = range(max(first, now - WINDOW_HOURS), now)
    hours = {epoch: figures for epoch, figures in measured.items() if epoch in window}
    recent = [_classified(paid, officers) for paid in payments if paid.epoch > now - WINDOW_HOURS]
    by_source: Counter[Source] = Counter()
    for payment in recent:
        by_source[payment.source] += payment.amount_usd6
    by_payer = _totals_by_payer(recent, officers)
    unknown = by_payer.pop(None, 0)

    unrelated = unrelated_payments(recent, relations, officers)
    related = by_source.total() - _gross(unrelated)
    outside = [paid for paid in unrelated if paid.source is Source.OUTSIDE]

    all_outside = [
        paid
        for paid in unrelated_payments(payments, relations, officers)
        if paid.source is Source.OUTSIDE
    ]
    undated = [paid for paid in all_outside if paid.period is None]
    undated_rate = _monthly_rate(undated, first, window) or _undated_rate(
        [paid for paid in outside if paid.period is None], first, window
    )
    assumed = _assumed_periods(undated, first)
    stated = [(paid.period, paid.amount_usd6) for paid in all_outside if paid.period is not None]

    def rate_in(epochs: range) -> int:
        return spread(stated, epochs) * len(window) // (len(epochs) or 1)

    # Releases reach up to now, where the invoices of other customers are still missing.
    invoices = [paid for paid in all_outside if paid.prepaid_in is None]
    latest = max(
        _latest_stated(all_outside, first, now), _latest_stated(invoices, first, now), key=rate_in
    )
    outside_rate = undated_rate + rate_in(latest)

    periods = {period for period, _ in stated + assumed}
    covered = {epoch for epoch in hours if any(epoch in period for period in periods)}
    measured_epochs = range(window.start, max(hours, default=0) + 1)
    undated_measured = undated_rate * len(measured_epochs) // (len(window) or 1)
    on_chain = by_source[Source.INFERENCE] + by_source[Source.LEASES]
    unpaid = _unpaid_gpu_seconds(hours, covered, window=window, on_chain_usd6=on_chain)
    return IncomeSources(
        hours=len(window),
        inference_usd6=by_source[Source.INFERENCE],
        leases_usd6=by_source[Source.LEASES],
        outside_usd6=by_source[Source.OUTSIDE],
        payers=len(by_payer),
        largest_bps=max(by_payer.values(), default=0) * BPS // (by_payer.total() or 1),
        related_usd6=related,
        unknown_usd6=unknown,
        measured_hours=len(hours),
        energy_wh=sum(hour.energy_wh for hour in hours.values()),
        contracted_gpu_seconds=sum(hour.contracted_gpu_seconds for hour in hours.values()),
        busy_gpu_seconds=sum(hour.busy_gpu_seconds for hour in hours.values()),
        unpaid_gpu_seconds=unpaid,
        covered_usd6=spread(stated + assumed, measured_epochs),
        outside_measured_usd6=spread(stated, measured_epochs) + undated_measured,
        covered_gpu_seconds=sum(hours[epoch].busy_gpu_seconds for epoch in covered),
        customers_usd6=_net([paid for paid in unrelated if paid.source is not Source.OUTSIDE]),
        customers_rate_usd6=_rent_rate(unrelated, window) + _inference_rate(unrelated, window),
        excluded_usd6=related + max(_gross(outside) - outside_rate, 0),
        outside_rate_usd6=outside_rate,
        outside_paid_usd6=_gross(outside),
        outside_until=latest.stop or now,
        outside_last_paid=max((paid.epoch for paid in all_outside), default=None),
    )


def unrelated_payments(
    payments: Sequence[Payment], relations: Sequence[Relation], officers: Collection[Address]
) -> list[Payment]:
    """Drop the payments of related parties. An officer who passes on the outside income of a stated
    period is exempt, because that money comes from the cluster's customers."""

    def is_related(payment: Payment) -> bool:
        if payment.payer in officers and payment.period is not None:
            return False
        is_own = payment.payer in officers and payment.source is not Source.OUTSIDE
        return is_own or any(relation.covers(payment) for relation in relations)

    classified = (_classified(payment, officers) for payment in payments)
    return [paid for paid in classified if not is_related(paid)]


def _totals_by_payer(
    payments: Sequence[Payment], officers: Collection[Address]
) -> Counter[Address | None]:
    """Sum each customer's payments. Outside income that is only forwarded is left out."""
    totals: Counter[Address | None] = Counter()
    for payment in payments:
        is_passed_on = payment.source is Source.OUTSIDE and payment.payer in officers
        is_statement_line = payment.period is not None and payment.prepaid_in is None
        if not is_statement_line and not is_passed_on:
            totals[payment.payer] += payment.amount_usd6
    return totals


def _unpaid_gpu_seconds(
    hours: Mapping[Epoch, ClusterFigures],
    covered: Collection[Epoch],
    *,
    window: range,
    on_chain_usd6: int,
) -> int | None:
    """Return the busy time that earned nothing, or None if that is unknown. The `covered` epochs
    earned outside income."""
    uncovered = [hour for epoch, hour in hours.items() if epoch not in covered]
    unpaid = sum(hour.busy_gpu_seconds for hour in uncovered)
    # Billed time counts as paid, unless no inference or rent was paid for a whole month.
    if on_chain_usd6 or len(window) < WINDOW_HOURS:
        unpaid -= sum(hour.billable_gpu_seconds for hour in uncovered)
    contracted = sum(hour.contracted_gpu_seconds for hour in hours.values())
    billable = sum(hour.billable_gpu_seconds for hour in hours.values())
    if unpaid and not is_billing_known(contracted, billable, on_chain_usd6):
        return None
    return unpaid


def _undated_rate(undated: Sequence[Payment], first: Epoch, window: range) -> int:
    """Return the income of `window` from payments that state no period. They pay for the past, so
    they count in full. One that came before any hour had ended counts as 30 days' income."""
    prepaid = _gross([paid for paid in undated if paid.epoch <= first])
    return _gross(undated) - prepaid + prepaid * len(window) // WINDOW_HOURS


def _assumed_periods(undated: Sequence[Payment], first: Epoch) -> list[tuple[range, int]]:
    """Give a period to the payments that state none. Those of the 30 days up to the last one pay
    for these days together, but for no time before the cluster was live."""
    last = max((paid.epoch for paid in undated), default=first)
    period = range(max(first, last - WINDOW_HOURS), last)
    if not period:
        return []
    return [(period, _gross([paid for paid in undated if paid.epoch > period.start]))]


def _monthly_rate(undated: Sequence[Payment], first: Epoch, window: range) -> int:
    """Return the income of `window` if payments without a period come once a month, or else 0.
    Thirty days can contain none or two of them, so the latest one pays for the month before it."""
    last = max((paid.epoch for paid in undated), default=first)
    previous = max((paid.epoch for paid in undated if paid.epoch <= last - 24), default=first)
    if last - previous not in _MONTHLY_GAPS or last <= window.stop - STATEMENT_LAG_HOURS:
        return 0
    latest = [paid for paid in undated if paid.epoch > previous]
    return _gross(latest) * len(window) // (last - previous)


def _latest_stated(payments: Sequence[Payment], first: Epoch, now: Epoch) -> range:
    """Return the epochs of the latest 30 stated days; none if the next statement is overdue."""
    ends = [
        (min(paid.period.stop, now), paid.epoch)
        for paid in payments
        if paid.period is not None and paid.period.start < now
    ]
    end, paid_at = max(ends, default=(0, 0))
    delay = paid_at - end if end < paid_at <= end + _PAYMENT_TERM_HOURS else 0
    if end <= max(first, now - STATEMENT_LAG_HOURS - delay):
        return range(0)
    return range(max(first, end - WINDOW_HOURS), end)


def _rent_rate(payments: Sequence[Payment], window: range) -> int:
    """Return the net rent for `window`. An hour's rent arrives in the next hour, so the last
    hour is estimated from the others until its rent arrives."""
    rents = [paid for paid in payments if paid.source is Source.LEASES]
    is_awaited = max((paid.epoch for paid in rents), default=None) == window.stop - 1
    if is_awaited and len(window) > 1:
        return _net(rents) * len(window) // (len(window) - 1)
    return _net(rents)


def _inference_rate(payments: Sequence[Payment], window: range) -> int:
    """Return the net inference income for `window`. The current hour's payments count only if
    there are no earlier ones."""
    collected = [paid for paid in payments if paid.source is Source.INFERENCE]
    earlier = [paid for paid in collected if paid.epoch < window.stop]
    return _net(earlier or collected)


def _gross(payments: Sequence[Payment]) -> int:
    return sum(paid.amount_usd6 for paid in payments)


def _net(payments: Sequence[Payment]) -> int:
    return sum(paid.amount_usd6 - paid.fees_usd6 for paid in payments)


def _classified(payment: Payment, officers: Collection[Address]) -> Payment:
    is_passed_on = payment.is_direct and payment.payer in officers
    return replace(payment, source=Source.OUTSIDE) if is_passed_on else payment


def spread(amounts: Sequence[tuple[range, int]], epochs: range) -> int:
    """Spread each amount evenly over its period, and sum the parts that fall in `epochs`."""
    total = 0
    for period, usd6 in amounts:
        overlap = range(max(period.start, epochs.start), min(period.stop, epochs.stop))
        total += usd6 * len(overlap) // len(period)
    return total


def _per_hour(usd6: int, gpu_seconds: int) -> int | None:
    return usd6 * EPOCH_SECONDS // gpu_seconds if gpu_seconds else None
