"""Reads the final metrics and specifications that `domain/revenue/plausibility.py` compares."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.plausibility import Doubt, MeteredHour, energy_doubts, sales_doubts
from rackstream.domain.signing.eip712 import word
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import ClusterId, Epoch


class ClusterDoubt(NamedTuple):
    cluster_id: ClusterId
    doubt: Doubt

    def __str__(self) -> str:
        doubt = self.doubt
        period = f"{utc(epoch_start(doubt.first))} to {utc(epoch_end(doubt.last))}"
        return f"{doubt.oddity}, cluster {self.cluster_id}, {period}: {doubt.text}"

    def to_json(self) -> dict[str, Any]:
        doubt = self.doubt
        return {
            "clusterId": self.cluster_id,
            "kind": str(doubt.oddity),
            "from": epoch_start(doubt.first),
            "to": epoch_end(doubt.last),
            "text": doubt.text,
        }


class CrossChecks(EventReader):
    """Warns when a cluster's reported energy, work and sales do not fit together."""

    def __init__(self, platform: Platform) -> None:
        super().__init__(platform.client)
        self._registry = platform.registry
        self._oracle = platform.oracle
        self._start = platform.block_of("MetricsOracle")

    async def doubts(
        self, cluster_id: ClusterId, to: Block, served_at: Iterable[int] = (), since: int = 0
    ) -> list[ClusterDoubt]:
        """Warn of implausible energy and sales in the hours finalised since block `since`.
        `served_at` has the times of the cluster's inference receipts. Raises Unavailable or
        ChainError."""
        hours = await self._hours(cluster_id, max(since, self._start), to.number)
        available = {hour.epoch: hour.figures.available_gpu_seconds for hour in hours}
        found = (*energy_doubts(hours), *sales_doubts(available, served_at))
        return [ClusterDoubt(cluster_id, doubt) for doubt in found]

    async def _hours(self, cluster_id: ClusterId, since: int, to: int) -> list[MeteredHour]:
        events = self._events_oldest_first(
            self._oracle, ("FiguresFinal",), since, to, word(cluster_id)
        )
        final = {
            Epoch(event.fields["epoch"]): ClusterFigures.unpack(event.fields["figures"])
            async for event in events
        }
        return await self.metered(cluster_id, final)

    async def metered(
        self, cluster_id: ClusterId, final: Mapping[Epoch, ClusterFigures]
    ) -> list[MeteredHour]:
        """Return each hour's metrics with the GPU power limits of that hour, oldest hour first."""
        hours: list[MeteredHour] = []
        spec = None
        from_epoch = 0
        for epoch in sorted(final, reverse=True):
            if spec is None or epoch < from_epoch:
                spec, from_epoch = await self._registry.spec_at(cluster_id, epoch)
            watts = spec.gpu_max_power_watts, spec.gpu_idle_power_watts
            hours.append(MeteredHour(epoch, final[epoch], *watts))
        return hours[::-1]
