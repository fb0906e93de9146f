"""Tells a payer what it means if a payment counts as one-off."""

from __future__ import annotations

from dataclasses import replace

from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.ledger.thresholds import CYCLE_HOURS
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import grave_risk
from rackstream.errors import ChainError, EventsUnavailable
from rackstream.features.clusters.gpu_models import usual_rent_usd6
from rackstream.features.income.reader import newest_block
from rackstream.features.income.sources import PayerReader
from rackstream.formatting import price
from rackstream.option_names import switch
from rackstream.types import DAY_HOURS, Address


async def one_off_terms(
    platform: Platform, cluster_id: int, usd6: int, *, days: range | None, is_marked: bool
) -> list[str]:
    """Return the terms of a one-off payment; none for an ordinary one."""
    if is_marked:
        terms = ["It is marked as one-off: it is paid out, but estimates do not count it as rent."]
    elif await _is_windfall(platform, cluster_id, usd6, days):
        terms = [
            grave_risk(
                f"{price(usd6)} is far above this cluster’s usual monthly rent. Unless"
                " it recurs, estimates leave it out or cap it, and say so. If it is rent, state its"
                f" period. If not, mark it with {switch('one_off')}."
            )
        ]
    else:
        return []
    loans = await platform.waterfall.tranches(cluster_id)
    if any([await _is_outstanding(platform, loan.address) for loan in loans]):
        terms.append(
            grave_risk(
                "lenders get only the instalments that are due, and the rest goes to the"
                " reserve and the holders. If the money replaces lost GPUs, consider paying the"
                " supplier or repaying the loan instead."
            )
        )
    return terms


async def _is_windfall(platform: Platform, cluster_id: int, usd6: int, days: range | None) -> bool:
    now = epoch_at(await platform.now())
    spec, _ = await platform.registry.spec_at(cluster_id, now)
    rent_usd6 = usual_rent_usd6(spec.gpu_model, spec.price_paid_usd6 // spec.gpu_count)
    # An ordinary amount needs no reading of the cluster's past.
    if usd6 <= spec.gpu_count * rent_usd6 * CYCLE_HOURS:
        return False
    reader = PayerReader(platform, finds_payers=False)
    try:
        payers = await reader.read(await newest_block(platform), cluster_id)
    except MissingEvents, EventsUnavailable:
        # The payment must stay possible, and its size alone deserves the warning.
        return True
    period = days and range(days.start * DAY_HOURS, days.stop * DAY_HOURS)
    payment = Payment(now, None, usd6, Source.OUTSIDE, period=period)
    after = replace(payers.ledger, payments=[*payers.ledger.payments, payment])
    return payment in after.one_offs or bool(after.estimate and after.estimate.is_capped)


async def _is_outstanding(platform: Platform, loan: Address) -> bool:
    """A loan whose contract cannot be read counts as outstanding."""
    try:
        return bool(await platform.contract("Facility", loan).read("debtUsd6"))
    except ChainError:
        return True
