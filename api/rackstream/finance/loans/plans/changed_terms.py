"""Compares a refinancing with the loan that it repays, for everybody who must agree to it."""

from collections.abc import Sequence
from typing import Any

from rackstream.chain.platform import Platform
from rackstream.domain.formatting import counted, dollars, percent
from rackstream.domain.revenue.debt_service import DebtService
from rackstream.domain.types import BPS, DAY_SECONDS, ClusterId
from rackstream.finance.loans.messages.calls import proposed_service
from rackstream.finance.loans.reader.loans import LoanReader
from rackstream.finance.offerings.contract import Vehicle


async def changed_terms(
    platform: Platform, vehicle: Vehicle, terms: Sequence[Any], table: Sequence[int]
) -> list[tuple[str, str]]:
    """Name each term in which a new loan differs from the rest of the loan that it repays.

    `terms` and `table` are the arguments of `Facility.open`. Any other loan has no changes.
    """
    _, _, _, grace_seconds, payee, _ = terms
    block = await platform.client.scanned_head()
    cluster_id = ClusterId(await vehicle.read("clusterId"))
    reading = await LoanReader(platform).read(cluster_id, block)
    loans = reading.loans if reading else ()
    old = next((loan for loan in loans if loan.address == payee), None)
    service = proposed_service(terms, table)
    if old is None or service is None:
        return []
    before = _main_terms(old.service, old.state.terms.grace_seconds, block.time)
    after = _main_terms(service, grace_seconds, service.starts_at)
    return [
        ("Changed", f"{name} is {after[name]}, instead of {value}")
        for name, value in before.items()
        if value != after[name]
    ]


def _main_terms(service: DebtService, grace_seconds: int, now: int) -> dict[str, str]:
    payments = [part.amount_usd6 for part in service.instalments() if part.due_at > now]
    return {
        "the annual interest": percent(service.rate_bps, BPS),
        "the grace period": counted(grace_seconds // DAY_SECONDS, "day"),
        "the number of payments to come": str(len(payments)),
        "the largest payment to come": dollars(max(payments, default=0)),
    }
