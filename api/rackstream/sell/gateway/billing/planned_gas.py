"""Estimates a gateway's daily transactions, which the gas forecast uses until it has real data."""

from typing import Final

from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.service.transactions.balance import PlannedDay, planned
from rackstream.sell.gateway.billing.minimum_amounts import (
    USUAL_VOUCHERS,
    collection_bytes,
    collection_gas,
)

_MAX_COLLECTIONS: Final = 24
"""The estimate assumes at most one collection an hour. Charges from a shorter time are rarely worth
the gas."""


async def planned_day(collect_seconds: float) -> PlannedDay:
    """Estimate a day's collections, one every `collect_seconds` but at most one an hour."""
    number = max(1, min(_MAX_COLLECTIONS, int(DAY_SECONDS / collect_seconds)))
    use = planned(number, collection_gas(USUAL_VOUCHERS), collection_bytes(USUAL_VOUCHERS))
    return PlannedDay(f"{number} collections of ten vouchers", [use])
