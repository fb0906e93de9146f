"""Estimates the daily gas use of a reporter that has no transaction history yet."""

from typing import Final

from rackstream.chain.contracts import ClusterRegistry, MetricsOracle
from rackstream.kit.service.transactions.balance import PlannedDay, planned

REPORTS: Final = 24
"""The number of reports in a day. The estimate assumes that this reporter sends all of them."""

# `report_1`, `report_100` and `finalize_1` in tests/gas/ledger.json.
_REPORT_GAS: Final = 94_400
_CLUSTER_GAS: Final = 8_900
_FINALIZE_GAS: Final = 47_500

# Sizes of signed transactions with five signatures. Each further cluster adds a word.
_REPORT_BYTES: Final = 850
_CLUSTER_BYTES: Final = 32
_FINALIZE_BYTES: Final = 180


async def planned_day(oracle: MetricsOracle, registry: ClusterRegistry) -> PlannedDay:
    """Estimate a day's gas for hourly reports and, if disputes are possible, finalisations."""
    clusters = max(await registry.cluster_count(), 1)
    uses = [
        planned(
            REPORTS,
            _REPORT_GAS + _CLUSTER_GAS * (clusters - 1),
            _REPORT_BYTES + _CLUSTER_BYTES * (clusters - 1),
        )
    ]
    if await oracle.dispute_window_seconds():
        uses.append(planned(REPORTS * clusters, _FINALIZE_GAS, _FINALIZE_BYTES))
    return PlannedDay(f"{REPORTS} reports, clusters: {clusters}", uses)
