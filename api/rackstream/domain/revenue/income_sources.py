"""Sums a cluster's income of the last 30 days by payer, and compares it with the GPUs' work.

Income is *related* if it comes from a declared related party, or from an officer of the cluster who
buys inference or a lease. If an officer pays directly into the waterfall, the payment counts
instead as *outside income*: money that the GPUs earned off the platform.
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
        covered_gpu_seconds: Busy time in the hours in which outside income was earned.
        customers_usd6: What the cluster received from unrelated customers on chain.
        customers_rate_usd6: Their payments per settled hour, multiplied by `hours`.
        excluded_usd6: Income from related parties, plus outside income above `outside_rate_usd6`.
        outside_rate_usd6: The latest outside income per hour, multiplied by `hours`.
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
    covered_gpu_seconds: int
    customers_usd6: int
    customers_rate_usd6: int
    excluded_usd6: int
    outside_rate_usd6: int

    @property
    def total_usd6(self) -> int:
        return self.inference_usd6 + self.leases_usd6 + self.outside_usd6

    @property
    def per_busy_hour_usd6(self) -> int | None:
        """The income per busy GPU-hour, excluding fees and payments by related parties."""
        return _per_hour(self.customers_usd6 + self.covered_usd6, self.busy_gpu_seconds)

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
    paid = [_classified(paid, officers) for paid in payments if paid.epoch > now - WINDOW_HOURS]
    unrelated = unrelated_payments(paid, relations, officers)
    by_source: Counter[Source] = Counter()
    by_payer: Counter[Address | None] = Counter()
    for payment in paid:
        by_source[payment.source] += payment.amount_usd6
        is_passed_on = payment.source is Source.OUTSIDE and payment.payer in officers
        if payment.period is None and not is_passed_on:
            by_payer[payment.payer] += payment.amount_usd6
    unknown = by_payer.pop(None, 0)

    # A payment that states no period counts as the income of the 30 days before it.
    stated = [(paid.period, paid.amount_usd6) for paid in payments if paid.period is not None]
    monthly = [paid for paid in unrelated if paid.source is Source.OUTSIDE and paid.period is None]
    spans = stated + [(range(p.epoch - WINDOW_HOURS, p.epoch), p.amount_usd6) for p in monthly]
    periods = {period for period, _ in spans}
    covered = {epoch for epoch in hours if any(epoch in period for period in periods)}
    rate = sum(paid.amount_usd6 for paid in monthly) * len(window) // WINDOW_HOURS
    end = min(max((period.stop for period, _ in stated if period.start < now), default=0), now)
    if end > max(first, now - STATEMENT_LAG_HOURS):
        latest = range(max(first, end - WINDOW_HOURS), end)
        rate += _spread(stated, latest) * len(window) // len(latest)

    contracted = sum(hour.contracted_gpu_seconds for hour in hours.values())
    on_chain = by_source[Source.INFERENCE] + by_source[Source.LEASES]
    # Billed time counts as paid, unless no inference or rent was paid for a whole month.
    is_paid = on_chain or len(window) < WINDOW_HOURS
    unpaid = sum(
        hour.busy_gpu_seconds - (hour.billable_gpu_seconds if is_paid else 0)
        for epoch, hour in hours.items()
        if epoch not in covered
    )
    billable = sum(hour.billable_gpu_seconds for hour in hours.values())
    is_known = not unpaid or is_billing_known(contracted, billable, on_chain)
    covered_usd6 = _spread(spans, range(window.start, max(hours, default=0) + 1))
    outside = sum(paid.amount_usd6 for paid in unrelated if paid.source is Source.OUTSIDE)
    related = by_source.total() - sum(paid.amount_usd6 for paid in unrelated)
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
        contracted_gpu_seconds=contracted,
        busy_gpu_seconds=sum(hour.busy_gpu_seconds for hour in hours.values()),
        unpaid_gpu_seconds=unpaid if is_known else None,
        covered_usd6=covered_usd6,
        covered_gpu_seconds=sum(hours[epoch].busy_gpu_seconds for epoch in covered),
        customers_usd6=_net([paid for paid in unrelated if paid.source is not Source.OUTSIDE]),
        customers_rate_usd6=_rent_rate(unrelated, window) + _inference_rate(unrelated, window),
        excluded_usd6=related + max(outside - rate, 0),
        outside_rate_usd6=rate,
    )


def unrelated_payments(
    payments: Sequence[Payment], relations: Sequence[Relation], officers: Collection[Address]
) -> list[Payment]:
    """Drop the payments of related parties, except those that state a period of outside income."""

    def is_related(payment: Payment) -> bool:
        is_own = payment.payer in officers and payment.source is not Source.OUTSIDE
        return is_own or any(relation.covers(payment) for relation in relations)

    classified = (_classified(payment, officers) for payment in payments)
    return [paid for paid in classified if paid.period is not None or not is_related(paid)]


def _rent_rate(payments: Sequence[Payment], window: range) -> int:
    """An hour's rent arrives in the next hour. Until it has, that hour is like the others."""
    rents = [paid for paid in payments if paid.source is Source.LEASES]
    is_awaited = max((paid.epoch for paid in rents), default=None) == window.stop - 1
    if is_awaited and len(window) > 1:
        return _net(rents) * len(window) // (len(window) - 1)
    return _net(rents)


def _inference_rate(payments: Sequence[Payment], window: range) -> int:
    """Inference is paid at once, so the current hour's is left out, unless there is no other."""
    collected = [paid for paid in payments if paid.source is Source.INFERENCE]
    return _net([paid for paid in collected if paid.epoch < window.stop] or collected)


def _net(payments: Sequence[Payment]) -> int:
    return sum(paid.amount_usd6 - paid.fees_usd6 for paid in payments)


def _classified(payment: Payment, officers: Collection[Address]) -> Payment:
    is_passed_on = payment.is_direct and payment.payer in officers
    return replace(payment, source=Source.OUTSIDE) if is_passed_on else payment


def _spread(amounts: Sequence[tuple[range, int]], epochs: range) -> int:
    """Spread each amount evenly over its period, and sum the parts that fall in `epochs`."""
    return sum(
        usd6
        * max(min(period.stop, epochs.stop) - max(period.start, epochs.start), 0)
        // len(period)
        for period, usd6 in amounts
    )


def _per_hour(usd6: int, gpu_seconds: int) -> int | None:
    return usd6 * EPOCH_SECONDS // gpu_seconds if gpu_seconds else None
