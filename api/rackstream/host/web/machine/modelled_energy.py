"""Asks a reporter which hours have modelled energy. This is not recorded on chain."""

from typing import Final

from rackstream.chain.record.reporter_queries import ModelledEnergy, ReporterQueries
from rackstream.kit.caches import cached

_KEPT_SECONDS: Final = 600
_KEPT_CLUSTERS: Final = 64


class ModelledEnergyReader:
    """Caches the answer for all visitors, until another hour is final."""

    def __init__(self, reporters: ReporterQueries) -> None:
        self._reporters = reporters

    async def read(self, cluster_id: int, last_final: int, now: int) -> ModelledEnergy | None:
        return await self._ask(cluster_id, last_final, now // _KEPT_SECONDS)

    @cached(_KEPT_CLUSTERS)
    async def _ask(self, cluster_id: int, *_: int) -> ModelledEnergy | None:
        return await self._reporters.modelled_energy(cluster_id)
