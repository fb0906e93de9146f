"""Sums a cluster's income of the last 30 days by payer, and compares it with the GPUs' work.

Income is *related* if it comes from a declared related party, or from an officer of the cluster who
buys inference or a lease. If an officer pays directly into the waterfall, the payment counts
instead as *outside income*: money that the GPUs earned off the platform. A release of prepaid
revenue counts as a direct payment by its depositor, for the hours that it covers.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from rackstream.domain.revenue.ledger.cash import totals
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import WINDOW_HOURS
from rackstream.domain.revenue.ledger.work import GpuTime, overlap
from rackstream.domain.revenue.revenue_audit import Payment, Relation, Source, is_billing_known
from rackstream.domain.types import BPS, EPOCH_SECONDS, Address


@dataclass(frozen=True)
class IncomeSources:
    """A cluster's recent income by source, and its GPUs' work in that time. Covers the last `hours`
    whole hours and the current one.

    Attributes:
        inference_usd6: Inference income, including the platform's fee and royalties.
        payers, largest_bps: The number of payers, and the largest payer's part of the payments.
            Officers who only forward outside income are not counted as payers.
        unknown_usd6: Income whose payer cannot be determined.
        unpaid_gpu_seconds: Busy time that earned neither billed income nor outside income. It is
            at least the work that customers have yet to pay for. None if this is unknown,
            because customers paid but the agents report no billable time.
        covered_usd6: Outside income earned in the measured hours, no matter when it was paid.
        covered_gpu_seconds: Busy time in the hours in which outside income was earned.
        per_busy_hour_usd6: The revenue per busy GPU-hour, in the hours behind the estimate.
        one_off_usd6: The one-off payments that arrived in these hours.
        excluded_usd6: The cash that is no sign of lasting income: that of related parties, one-off
            payments, and outside income for more hours than these.
        direct_usd6: All direct payments by unrelated payers that arrived in these hours.
        direct_rate_usd6: The estimated direct payments for as many hours.
        end_fees_usd6: The part of `one_off_usd6` that lessees paid for leaving early.
        lease_gap_usd6: The money that leases paid in these hours, less their rent for these hours.
    """

    hours: int
    inference_usd6: int
    leases_usd6: int
    outside_usd6: int
    payers: int
    largest_bps: int
    related_usd6: int
    unknown_usd6: int
    busy_gpu_seconds: int
    unpaid_gpu_seconds: int | None
    covered_usd6: int
    covered_gpu_seconds: int
    per_busy_hour_usd6: int | None
    one_off_usd6: int
    excluded_usd6: int
    direct_usd6: int
    direct_rate_usd6: int
    end_fees_usd6: int
    lease_gap_usd6: int

    @property
    def total_usd6(self) -> int:
        return self.inference_usd6 + self.leases_usd6 + self.outside_usd6

    @property
    def outside_per_busy_hour_usd6(self) -> int | None:
        gpu_seconds = self.covered_gpu_seconds
        return self.covered_usd6 * EPOCH_SECONDS // gpu_seconds if gpu_seconds else None


def income_sources(
    ledger: Ledger,
    payments: Sequence[Payment],
    relations: Sequence[Relation],
    officers: Collection[Address],
) -> IncomeSources:
    """Sum the `payments` of the last 30 days by source. They include those of related parties."""
    now = ledger.life.stop
    window = ledger.life[-WINDOW_HOURS:]
    recent = [_classified(paid, officers) for paid in payments if paid.epoch > now - WINDOW_HOURS]
    by_source = totals((paid.source, paid.amount_usd6) for paid in recent)
    from_customers = (paid for paid in recent if not _is_forwarded(paid, officers))
    by_payer = totals((paid.payer, paid.amount_usd6) for paid in from_customers)
    unknown = by_payer.pop(None, 0)

    unrelated = unrelated_payments(recent, relations, officers)
    related_usd6 = by_source.total() - _gross(unrelated)
    one_offs = [paid for paid in ledger.one_offs if paid.epoch > now - WINDOW_HOURS]

    periods = {overlap(entry.hours, window) for entry in ledger.outside.entries}
    covered_epochs = {epoch for period in periods for epoch in ledger.measured.keys() & period}
    covered = GpuTime.sum_of([ledger.measured[epoch] for epoch in covered_epochs])
    worked = ledger.work.gpu_time(window)
    on_chain = by_source[Source.INFERENCE] + by_source[Source.LEASES]
    unpaid = _unpaid_gpu_seconds(
        worked, covered, on_chain_usd6=on_chain, has_income=ledger.has_income
    )
    if unpaid is not None:
        # Other customers' payments for the same hours would hide what one still owes.
        unpaid = max(unpaid, ledger.owed_gpu_seconds(window))
    return IncomeSources(
        hours=len(window),
        inference_usd6=by_source[Source.INFERENCE],
        leases_usd6=by_source[Source.LEASES],
        outside_usd6=by_source[Source.OUTSIDE],
        payers=len(by_payer),
        largest_bps=max(by_payer.values(), default=0) * BPS // (by_payer.total() or 1),
        related_usd6=related_usd6,
        unknown_usd6=unknown,
        busy_gpu_seconds=worked.busy_gpu_seconds,
        unpaid_gpu_seconds=unpaid,
        covered_usd6=ledger.outside.usd6(overlap(window, ledger.work.span)),
        covered_gpu_seconds=covered.busy_gpu_seconds,
        per_busy_hour_usd6=ledger.rent_down_usd6(ledger.basis),
        one_off_usd6=_gross(one_offs),
        excluded_usd6=related_usd6 + _gross(one_offs) + _for_other_hours_usd6(ledger, unrelated),
        direct_usd6=_gross([paid for paid in unrelated if not paid.is_automatic]),
        direct_rate_usd6=int(ledger.estimate.direct_rate * len(window)) if ledger.estimate else 0,
        end_fees_usd6=_gross([paid for paid in one_offs if paid.is_automatic]),
        lease_gap_usd6=_lease_gap_usd6(ledger, unrelated, window),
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


def _is_forwarded(payment: Payment, officers: Collection[Address]) -> bool:
    """Whether it is outside income whose payer is not the customer."""
    is_statement_line = payment.period is not None and payment.prepaid_in is None
    return is_statement_line or (payment.source is Source.OUTSIDE and payment.payer in officers)


def _unpaid_gpu_seconds(
    worked: GpuTime, covered: GpuTime, *, on_chain_usd6: int, has_income: bool
) -> int | None:
    """Return the busy time that earned nothing, or None if that is unknown. The `covered` time
    earned outside income. Billed time counts as paid only if the cluster `has_income`."""
    unpaid = worked.busy_gpu_seconds - covered.busy_gpu_seconds
    billable = worked.billable_gpu_seconds
    if has_income and on_chain_usd6:
        unpaid -= billable - covered.billable_gpu_seconds
    if unpaid and not is_billing_known(worked.contracted_gpu_seconds, billable, on_chain_usd6):
        return None
    return unpaid


def _for_other_hours_usd6(ledger: Ledger, recent: Sequence[Payment]) -> int:
    """Return how far the recent cash with a known period exceeds the outside income's rate."""
    dated = [
        paid
        for paid in recent
        if paid.source is Source.OUTSIDE
        and (paid.period or paid.epoch <= ledger.life.start)
        and paid not in ledger.one_offs
    ]
    hours = min(len(ledger.life), WINDOW_HOURS)
    return max(_gross(dated) - int(ledger.outside.rate(ledger.basis) * hours), 0)


def _lease_gap_usd6(ledger: Ledger, recent: Sequence[Payment], window: range) -> int:
    cash = [paid for paid in recent if paid.is_automatic and paid.source is Source.LEASES]
    earned_usd6 = sum(
        paid.amount_usd6 * len(overlap(paid.lease_hours, window)) // len(paid.lease_hours)
        for paid in ledger.payments
        if paid.lease_hours
    )
    return _gross(cash) - earned_usd6


def _gross(payments: Sequence[Payment]) -> int:
    return sum(paid.amount_usd6 for paid in payments)


def _classified(payment: Payment, officers: Collection[Address]) -> Payment:
    is_passed_on = payment.is_direct and payment.payer in officers
    return replace(payment, source=Source.OUTSIDE) if is_passed_on else payment
