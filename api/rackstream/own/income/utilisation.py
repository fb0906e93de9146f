"""Reads a cluster's recent utilisation.

The chain keeps totals of available and billable time, but busy time only for each hour. So
summaries show the last day, which takes equally long to read at any age of the cluster.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from rackstream.chain.platform import Platform
from rackstream.domain.formatting import percent
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS
from rackstream.own.income.reader import final_hours

RECENT_HOURS: Final = 24
UTILISATION_COLUMN: Final = f"utilisation\n{RECENT_HOURS} hours"


class Utilisation(NamedTuple):
    """The GPU time of some final hours."""

    busy_gpu_seconds: int
    contracted_gpu_seconds: int

    @classmethod
    def of(cls, hours: Collection[ClusterFigures]) -> Utilisation:
        return cls(
            busy_gpu_seconds=sum(hour.busy_gpu_seconds for hour in hours),
            contracted_gpu_seconds=sum(hour.contracted_gpu_seconds for hour in hours),
        )

    @property
    def bps(self) -> int | None:
        contracted = self.contracted_gpu_seconds
        return self.busy_gpu_seconds * BPS // contracted if contracted else None

    def __str__(self) -> str:
        return percent(self.busy_gpu_seconds, self.contracted_gpu_seconds)


async def recent_utilisation(platform: Platform, cluster_id: int) -> Utilisation:
    return Utilisation.of((await final_hours(platform, cluster_id, RECENT_HOURS)).values())
