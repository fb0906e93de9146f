"""Reads each GPU's hourly use from a reporter, for a heat map. The chain has only totals."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Final

import httpx
import structlog
from pydantic import BaseModel, Field, ValidationError

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.http.tls import tls_context
from rackstream.domain.errors import Busy, InvalidInput, Unavailable, reason_of
from rackstream.domain.redaction import host_of
from rackstream.domain.types import EPOCH_SECONDS, ClusterId
from rackstream.host.web.machine.hours import HOURS
from rackstream.host.web.machine.node_states import download
from rackstream.kit.caches import Turns, cached
from rackstream.kit.web import charts
from rackstream.kit.web.filters import clock
from rackstream.own.clusters.reader.blocks import ClusterReading

_log = structlog.get_logger("rackstream.web")

MAX_GPUS: Final = 1_024
MAX_ROWS: Final = 32

_PATIENCE_SECONDS: Final = 0.3
_TIMEOUT_SECONDS: Final = 20
_RETRY_SECONDS: Final = 60
_KEPT_CLUSTERS: Final = 32


class GpuTime(BaseModel):
    uuid: str = Field(max_length=200)
    contracted: int = Field(alias="contractedGpuSeconds", ge=0, le=EPOCH_SECONDS)
    available: int = Field(alias="availableGpuSeconds", ge=0, le=EPOCH_SECONDS)
    busy: int = Field(alias="busyGpuSeconds", ge=0, le=EPOCH_SECONDS)


class _Point(BaseModel):
    gpus: list[GpuTime] = Field(max_length=2 * MAX_GPUS)


class _Series(BaseModel):
    points: tuple[_Point]


@dataclass(frozen=True)
class GpuRow:
    """A heat map row for one or more GPUs. Each entry of `hours` has three numbers of seconds: in
    service, down and busy."""

    name: str
    uuid: str
    hours: Sequence[tuple[int, int, int]]

    @property
    def totals(self) -> tuple[int, ...]:
        return tuple(map(sum, zip(*self.hours, strict=True)))


@dataclass(frozen=True)
class GpuMap:
    """A heat map of each GPU's use by hour, oldest first. The last hour ends at time `until`."""

    hours: Sequence[Mapping[str, GpuTime]]
    until: int

    @cached_property
    def rows(self) -> list[GpuRow]:
        uuids = sorted({uuid for hour in self.hours for uuid in hour})
        size = -(-len(uuids) // MAX_ROWS) or 1
        rows = []
        for first in range(0, len(uuids), size):
            own = uuids[first : first + size]
            name = f"{first + 1}–{first + len(own)}" if len(own) > 1 else f"{first + 1}"
            times = ([hour[uuid] for uuid in own if uuid in hour] for hour in self.hours)
            rows.append(GpuRow(name, own[0], [_sums(gpus) for gpus in times]))
        return rows

    @cached_property
    def chart(self) -> str:
        start = self.until - len(self.hours) * EPOCH_SECONDS
        return charts.strips(
            {row.name: row.hours for row in self.rows},
            (clock(start), clock(self.until)),
            "How busy each GPU was in each hour, and its lost time. The table has the totals.",
        )


def _sums(gpus: Sequence[GpuTime]) -> tuple[int, int, int]:
    lost = sum(max(gpu.contracted - gpu.available, 0) for gpu in gpus)
    return sum(gpu.contracted for gpu in gpus), lost, sum(gpu.busy for gpu in gpus)


class GpuMapReader:
    """Reads GPU maps from the reporters, one cluster at a time, and caches each hour."""

    def __init__(self, reporter_urls: Sequence[str]) -> None:
        self._urls = reporter_urls
        self._turns = Turns(1, 8)

    async def read(self, cluster: ClusterReading, now: int) -> GpuMap | None:
        """Return the heat map of the last reported hours; None while it loads in the background."""
        end = cluster.reports.next_epoch
        epochs = range(max(cluster.registered.first_epoch, end - HOURS), end)
        if epochs and cluster.spec.gpu_count <= MAX_GPUS:
            with suppress(TimeoutError, Busy):
                async with asyncio.timeout(_PATIENCE_SECONDS):
                    return await self._map(cluster.id, epochs, now // _RETRY_SECONDS)
        return None

    @cached(_KEPT_CLUSTERS)
    async def _map(self, cluster_id: ClusterId, epochs: range, _attempt: int) -> GpuMap | None:
        """Read the epochs, newest first. Stop at the first one that no reporter can serve."""
        hours = []
        async with self._turns.take():
            with suppress(Unavailable):
                for epoch in reversed(epochs):
                    hours.append(await self._hour(cluster_id, epoch))
        return GpuMap(hours[::-1], epochs.stop * EPOCH_SECONDS) if any(hours) else None

    @cached(_KEPT_CLUSTERS * HOURS)
    async def _hour(self, cluster_id: ClusterId, epoch: int) -> dict[str, GpuTime]:
        start = epoch * EPOCH_SECONDS
        query = f"from={start}&to={start + EPOCH_SECONDS}&step={EPOCH_SECONDS}&byGpu=true"
        tls = await asyncio.to_thread(tls_context)
        async with AsyncLimitedClient(verify=tls, timeout=_TIMEOUT_SECONDS) as http:
            for url in self._urls:
                address = f"{url.rstrip('/')}/v1/clusters/{cluster_id}/metrics?{query}"
                try:
                    async with asyncio.timeout(_TIMEOUT_SECONDS):
                        (point,) = _Series.model_validate_json(await download(http, address)).points
                    return {gpu.uuid: gpu for gpu in point.gpus}
                except (httpx.HTTPError, TimeoutError, InvalidInput, ValidationError) as error:
                    _log.warning("GPUs unknown", reporter=host_of(url), reason=reason_of(error))
        raise Unavailable("no reporter has the metrics of these GPUs")
