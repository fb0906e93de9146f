"""Estimates a keeper's daily transactions, for the gas forecast to use until real data exists."""

from typing import Final

from rackstream.chain.contracts import ClusterRegistry
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.service.transactions.balance import PlannedDay, planned

_MAX_DISTRIBUTIONS: Final = 24

_DISTRIBUTE_GAS: Final = 132_400
"""The gas that one call of `distribute` uses, according to `tests/gas/ledger.json`."""

_DISTRIBUTE_BYTES: Final = 150


async def planned_day(registry: ClusterRegistry, interval_seconds: int) -> PlannedDay:
    """Estimate a day's distributions: one per cluster and interval, and at most 24 per cluster."""
    each = max(1, min(_MAX_DISTRIBUTIONS, DAY_SECONDS // max(interval_seconds, 1)))
    number = each * max(await registry.cluster_count(), 1)
    return PlannedDay(
        f"{number} distributions", [planned(number, _DISTRIBUTE_GAS, _DISTRIBUTE_BYTES)]
    )
