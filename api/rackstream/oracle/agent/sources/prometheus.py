"""Reads a whole fleet's dcgm-exporters from the Prometheus that already scrapes them.

The query asks for raw samples. An ordinary query would repeat a dead exporter's last value for five
minutes. A scrape can arrive late, so an outage is certain only after `max_age_seconds`. The meter
therefore shows each GPU as it was that long ago, and every outage has its true length.
"""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

import httpx

from rackstream.base.http.limited import at_most
from rackstream.domain.errors import SourceUnavailable
from rackstream.oracle.agent.sources import dcgm
from rackstream.oracle.agent.sources.exporter import ExporterMeter, Metric, convert
from rackstream.oracle.agent.sources.meter import ONE_OFF_SECONDS, Readings
from rackstream.oracle.recordings.gpu_metrics import BUSY, model_of, name_pattern, uuid_of
from rackstream.oracle.recordings.prometheus import (
    LATE_INTERVALS,
    MAX_RESPONSE_BYTES,
    ExactNameNeeded,
    Prometheus,
    Series,
)

MAX_AGE_SECONDS: Final = 90
"""One and a half times Prometheus's default interval between scrapes."""

_WINDOW_AGES: Final = 4
"""The query covers this many maximum ages, which reveals the scrape interval."""


class PrometheusMeter(ExporterMeter):
    """Reads the GPUs that pass the server's selector. `models` has their names by UUID."""

    poll_ms = 20_000

    def __init__(
        self,
        server: Prometheus,
        max_age_seconds: int = MAX_AGE_SECONDS,
        *,
        deadline_seconds: float = ONE_OFF_SECONDS,
    ) -> None:
        super().__init__([], dcgm.parse_dcgm, deadline_seconds=deadline_seconds)
        self._server = server
        self._max_age_seconds = max_age_seconds
        self._shown_scrapes: dict[str, float] = {}
        self.models: dict[str, str] = {}

    async def _read_all(self) -> Readings:
        server = self._server
        try:
            async with asyncio.timeout(self.deadline_seconds):
                now, by_gpu = await self._recent_series()
        except (httpx.HTTPError, TimeoutError) as error:
            raise SourceUnavailable(f"{server.name} {self._failure(error)}") from None
        except ExactNameNeeded:
            raise SourceUnavailable(
                f"{server.name} takes only exact metric names, so the agent cannot read it. Read"
                " the exporters directly: use --dcgm-url, or RACKSTREAM_AGENT_SOURCE=dcgm"
            ) from None
        metrics: list[Metric] = []
        for uuid, series in by_gpu.items():
            scrape = self._scrape_to_show(uuid, series, now)
            if scrape is not None:
                self._shown_scrapes[uuid] = scrape
                if model := model_of(series[0][0]):
                    self.models[uuid] = model
                metrics += _metrics_at(series, scrape, self._max_age_seconds)
        if not metrics:
            raise SourceUnavailable(
                f"{server.name} has no sample of {server.select(BUSY)} from the last"
                f" {self._max_age_seconds} seconds"
            )
        return dcgm.readings_of(metrics, [])

    async def _recent_series(self) -> tuple[float, dict[str, list[Series]]]:
        """Return the time on Prometheus's own clock, and each GPU's series."""
        clock = await self._query("vector(time())")
        if not clock:
            raise SourceUnavailable(f"{self._server.name} did not return its current time")
        wanted = self._server.select_any(name_pattern(dcgm.METRICS))
        by_gpu = defaultdict(list)
        for series in await self._query(f"{wanted}[{_WINDOW_AGES * self._max_age_seconds}s]"):
            by_gpu[uuid_of(series.labels) or ""].append(series)
        return clock[0].points[0][0], by_gpu

    async def _query(self, query: str) -> list[Series]:
        request = self._server.request("query", query=query)
        limit = at_most(MAX_RESPONSE_BYTES)
        response = await self._client.get(**request, extensions=limit)
        return self._server.series_in(response)

    def _scrape_to_show(self, uuid: str, series: Sequence[Series], now: float) -> float | None:
        """Return the time of the scrape that stands for the GPU now. None if it is down."""
        scrapes: list[float] = sorted({at for _, points in series for at, _ in points})
        interval, cover = _cadence(series, scrapes, self._max_age_seconds)
        longest_gap = cover + LATE_INTERVALS * interval
        moment = now - max(self._max_age_seconds, longest_gap)
        following = next((at for at in scrapes if at > moment), None)
        if following is None:
            return None
        shown = self._shown_scrapes.get(uuid)
        if shown is None:
            return scrapes[-1]
        previous = max((at for at in scrapes if at <= moment), default=shown)
        is_outage = following - previous > longest_gap and moment < following - cover
        # An energy counter must not step back.
        return None if is_outage else max(following, shown)


def _cadence(
    series: Sequence[Series], scrapes: Sequence[float], max_age: int
) -> tuple[float, float]:
    """Return a GPU's scrape interval, and the time that one scrape covers. The second is shorter
    if there are several scrapers. Both are 0 if no two scrapes are within `max_age`."""
    own_gaps = (b[0] - a[0] for _, points in series for a, b in pairwise(points))
    intervals = sorted(gap for gap in own_gaps if 0 < gap <= max_age)
    if not intervals:
        return 0, 0
    # The lower quartile ignores both outages and a scraper's restart.
    interval = intervals[len(intervals) // 4]
    gaps = [b - a for a, b in pairwise(scrapes) if b - a <= LATE_INTERVALS * interval]
    return interval, sum(gap * gap for gap in gaps) / sum(gaps)


def _metrics_at(series: Sequence[Series], scrape: float, max_age: int) -> list[Metric]:
    """Return each metric's last values up to a scrape. An earlier pod's series ends before them."""
    by_name: defaultdict[str, list[tuple[float, Metric]]] = defaultdict(list)
    for labels, points in series:
        recent = [point for point in points if scrape - max_age < point[0] <= scrape]
        if recent and (metric := convert(labels["__name__"], labels, float(recent[-1][1]))):
            by_name[metric.name].append((recent[-1][0], metric))
    metrics = []
    for found in by_name.values():
        newest = max(at for at, _ in found)
        metrics += [metric for at, metric in found if at == newest]
    return metrics
