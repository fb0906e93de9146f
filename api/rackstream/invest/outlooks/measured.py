"""Turns the ledger's estimate into the assumptions of an outlook."""

from collections.abc import Iterator
from dataclasses import replace
from fractions import Fraction

from rackstream.domain.formatting import counted, dollars, price
from rackstream.domain.revenue.ledger.cross_check import uneven_rates
from rackstream.domain.revenue.ledger.ledger import Estimate, Ledger
from rackstream.domain.revenue.ledger.thresholds import TRAILING_MONTHS, WINDOW_HOURS
from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.domain.revenue.outlook.assumptions import Assumptions, Deal
from rackstream.domain.types import BPS, DAY_HOURS, EPOCH_SECONDS
from rackstream.own.clusters.outlook import Basis, Doubt, Outlook
from rackstream.own.income.status import describe_gaps, describe_hours


def measured_outlook(deal: Deal, price_usd6: int, ledger: Ledger, estimate: Estimate) -> Outlook:
    """Build an outlook from measured revenue and energy. Assume that all busy hours were sold."""
    reports = ledger.work.reports(estimate.work_hours)
    measured = GpuTime.sum_of(reports)
    # New GPUs count as unsold, and working GPUs that were removed take their revenue with them.
    gpu_seconds = len(reports) * deal.terms.gpu_count * EPOCH_SECONDS
    remaining = Fraction(gpu_seconds or 1, max(measured.available_gpu_seconds, gpu_seconds, 1))
    busy = remaining * measured.busy_gpu_seconds / (gpu_seconds or 1)
    # Leases also pay for GPUs that stand idle.
    sold = busy if busy * BPS >= 1 else Fraction(1)

    def rent_down_usd6(rate: Fraction) -> int:
        return rate * remaining // (deal.terms.gpu_count * sold) // 100 * 100

    rent = rent_down_usd6(estimate.rate)
    lasting = rent_down_usd6(estimate.lasting_rate)
    outside = rent_down_usd6(estimate.outside_rate)
    if reports:
        span = deal.busy_wh - deal.idle_wh
        idle_wh = remaining * measured.energy_wh // len(reports) - int(span * busy)
        deal = replace(deal, idle_wh=idle_wh, busy_wh=idle_wh + (span if sold == busy else 0))
    is_prepaid = ledger.is_prepaid_since(estimate.hours.start)
    return Outlook(
        deal=deal,
        assumed=Assumptions(price_usd6, rent, int(sold * BPS), lasting_rent_usd6=lasting),
        basis=Basis.MEASURED,
        notes=(
            *_method_notes(ledger, estimate),
            *_outside_notes(rent, outside, is_prepaid=is_prepaid),
        ),
        caveats=tuple(_doubts(ledger, len(reports))),
        is_capped=estimate.is_capped,
        outside_usd6=outside,
        is_prepaid=is_prepaid,
        is_rough=ledger.is_rough,
        based_on=estimate.hours,
        uneven_rents_usd6=tuple(map(rent_down_usd6, uneven_rates(ledger) or ())),
        power_refund_usd6=rent_down_usd6(_refund_rate(ledger, estimate)),
    )


def _refund_rate(ledger: Ledger, estimate: Estimate) -> Fraction:
    """Average the power refunds of the last months. The hours that they name are ignored, and the
    cap on rent applies, so an operator gains nothing by calling its money a refund."""
    hours = ledger.life[-TRAILING_MONTHS * WINDOW_HOURS :]
    refunds = (paid for paid in ledger.one_offs if paid.is_power_refund)
    usd6 = sum(paid.net_usd6 for paid in refunds if paid.epoch >= hours.start)
    return min(Fraction(usd6, len(hours) or 1), estimate.max_rate - estimate.rate)


def _doubts(ledger: Ledger, measured_hours: int) -> Iterator[Doubt]:
    if measured_hours < WINDOW_HOURS * 9 // 10:
        text = (
            f"The estimate rests on only {counted(measured_hours, 'hour')}: too little to rely on."
        )
        yield Doubt("Too little data to rely on", text)
    if ledger.overdue:
        days = (ledger.life.stop - ledger.overdue.due_in) // DAY_HOURS
        text = f"A payment is {counted(days, 'day')} overdue. If it never comes, the rent is lower."
        yield Doubt("A payment is overdue", text)


def _method_notes(ledger: Ledger, estimate: Estimate) -> Iterator[str]:
    yield f"Based on the revenue of {describe_hours(estimate.hours)}. Busy hours count as sold."
    if ledger.is_rough:
        yield "The rent is a rough estimate, because some payments do not state their periods."
    if estimate.work_hours != estimate.hours:
        yield "The GPUs have been less busy since then, so the estimate is lower."
    if estimate.is_capped:
        yield "The rent is capped: the cluster’s payments so far do not support a higher one."
    if estimate.lasting_rate < estimate.rate:
        yield "The prepaid rent is unusually high. Once it ends, a lower rent is assumed."
    if ledger.gaps:
        yield describe_gaps(ledger.gaps)


def _outside_notes(rent_usd6: int, outside_usd6: int, *, is_prepaid: bool) -> Iterator[str]:
    if outside_usd6 and is_prepaid:
        yield (
            f"{price(outside_usd6)} of the rent was prepaid into a contract. Nothing proves that"
            " the payer is independent of the operator, or that it will renew."
        )
    elif outside_usd6 and outside_usd6 == rent_usd6:
        yield (
            "All income is invoiced outside the platform, so the whole return depends on the"
            " operator passing it on."
        )
    elif outside_usd6:
        yield f"{price(outside_usd6)} of the rent is from outside, as reported by the operator."


def one_off_notes(ledger: Ledger) -> Iterator[str]:
    """Name the one-off payments that would otherwise have affected the estimate."""
    recent = [paid for paid in ledger.one_offs if paid.epoch >= ledger.basis.start]
    refunds_usd6 = sum(paid.amount_usd6 for paid in recent if paid.is_power_refund)
    if marked_usd6 := sum(paid.amount_usd6 for paid in recent if paid.is_one_off) - refunds_usd6:
        yield f"One-off payments of {dollars(marked_usd6)} are left out."
    if refunds_usd6:
        yield f"Power refunds of {dollars(refunds_usd6)} are left out: no contract enforces them."
    for paid in recent:
        if not paid.is_one_off:
            yield (
                f"A payment of {dollars(paid.amount_usd6)} on"
                f" {describe_hours(range(paid.epoch, paid.epoch + 1))} is left out: it is far above"
                " the usual rent, and has not recurred twice."
            )
