"""Reads a whole fleet's dcgm-exporters from the Prometheus that already scrapes them.

The query asks for raw samples of the last seconds. An ordinary query would repeat a dead exporter's
last value for five minutes. A GPU without a recent sample counts as down.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

import httpx

from rackstream.agent.sources import dcgm
from rackstream.agent.sources.exporter import ExporterMeter, Metric, in_units
from rackstream.agent.sources.live import Readings
from rackstream.errors import SourceUnavailable, reason_of
from rackstream.recordings.dcgm_labels import BUSY, uuid_of
from rackstream.recordings.prometheus import Prometheus, Series

MAX_AGE_SECONDS: Final = 90
"""One and a half times Prometheus's default interval between scrapes."""

_TIMEOUT_SECONDS: Final = 25


class PrometheusMeter(ExporterMeter):
    """Reads the GPUs that pass the server's selector. `model` is a GPU's model, once read."""

    poll_ms = 20_000

    def __init__(self, server: Prometheus, max_age_seconds: int = MAX_AGE_SECONDS) -> None:
        super().__init__([], dcgm.parse_dcgm)
        self._server = server
        self._max_age_seconds = max_age_seconds
        self.model: str | None = None

    async def _read_all(self) -> Readings:
        server = self._server
        wanted = server.select("", f'__name__=~"{"|".join(dcgm.UNITS)}"')
        request = server.request("query", query=f"{wanted}[{self._max_age_seconds}s]")
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                answer = await self._client.get(**request, timeout=None)
        except (httpx.HTTPError, TimeoutError) as error:
            raise SourceUnavailable(
                f"{server.name} cannot be reached: {reason_of(error)}"
            ) from None
        metrics = _newest(server.series_in(answer))
        if not metrics:
            raise SourceUnavailable(
                f"{server.name} has no sample of {server.select(BUSY)} from the last"
                f" {self._max_age_seconds} seconds"
            )
        self.model = metrics[0].labels.get("modelName")
        return dcgm.readings_of(metrics, [])


def _newest(found: Sequence[Series]) -> list[Metric]:
    """Keep the last scrape of each GPU's metric. An earlier pod's series has ended before it."""
    last_scrapes: dict[tuple[str | None, str], float] = {}
    for labels, points in found:
        key = (uuid_of(labels), labels["__name__"])
        last_scrapes[key] = max(points[-1][0], last_scrapes.get(key, 0))
    metrics = []
    for labels, points in found:
        name = labels["__name__"]
        at, text = points[-1]
        value = in_units(float(text), dcgm.UNITS[name])
        if value is not None and at == last_scrapes[uuid_of(labels), name]:
            metrics.append(Metric(name, labels, value))
    return metrics
