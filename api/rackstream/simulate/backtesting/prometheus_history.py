"""Reads a cluster's past from its exporters' metrics in Prometheus.

1. A GPU's series are merged scrape by scrape (`gpu_scrapes.py`).
2. Each scrape gets the time that it stands for (`coverage.py`).
3. Each scrape becomes a sample, and so does the start of each outage, as in the agent.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Final

import numpy as np

from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import counted, duration, percent, utc
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.domain.types import MAX_SAMPLE_INTERVAL_MS
from rackstream.oracle.agent.sources.faults import HARDWARE_SLOWDOWN, FaultWatch
from rackstream.oracle.recordings import gpu_metrics as metrics
from rackstream.oracle.recordings.busy_units import BusyUnits
from rackstream.oracle.recordings.replay import PowerModel
from rackstream.simulate.backtesting.coverage import Coverage, coverage_of
from rackstream.simulate.backtesting.energy_use import EnergyUse
from rackstream.simulate.backtesting.gpu_scrapes import GpuScrapes
from rackstream.simulate.backtesting.history import NO_DATA, GpuSamples, Integers, Page, Provenance
from rackstream.simulate.backtesting.scrapes import ScrapeReader, Scrapes

_PAGE_GPU_HOURS: Final = 12_000
"""A page has a day of 500 GPUs, or fewer hours of more. That bounds the memory."""

_MAX_LISTED_GPUS: Final = 50
"""The most UUIDs in a query, as a URL's length is limited."""

_NOTABLE_PART: Final = 0.005
_DEVICE_METRICS: Final = (*metrics.BUSY_METRICS, *metrics.ENERGY_METRICS, metrics.AMD_HEALTH)


class PrometheusHistory:
    """A `History` of the hours in `period_ms` that the server has retained."""

    def __init__(
        self, reader: ScrapeReader, *, period_ms: range, power: PowerModel, gpu_count: int
    ) -> None:
        self.start_ms = reader.retained(period_ms).start
        self.end_ms = period_ms.stop
        self._is_shortened = self.start_ms > period_ms.start
        self._reader = reader
        self._energy = EnergyUse(power)
        self._page_ms = min(max(_PAGE_GPU_HOURS // gpu_count, 1), 24) * EPOCH_MS
        self._labels: dict[str, Mapping[str, str]] = {}
        self._watches: defaultdict[str, FaultWatch] = defaultdict(FaultWatch)
        self._xids: set[int] = set()
        self._busy_units = BusyUnits()
        # The GPU time that was scraped at each interval, by the interval's seconds.
        self._scraped_ms: Counter[int] = Counter()
        self._bridged_ms = 0

    def pages(self) -> Iterator[Page]:
        for start_ms in range(self.start_ms, self.end_ms, self._page_ms):
            page_ms = range(start_ms, min(start_ms + self._page_ms, self.end_ms))
            gpus = self._read(page_ms)
            samples = [self._samples(name, gpus.pop(name), page_ms) for name in list(gpus)]
            yield Page(page_ms.start, page_ms.stop, samples)
        if not self._scraped_ms:
            server = self._reader.server
            raise NotFound(
                f"{server.name} has no GPU utilisation data in this period (looked for"
                f" {server.select(metrics.BUSY)}, {', '.join(metrics.BUSY_METRICS[1:])}): check the"
                " period and the selector"
            )

    def provenance(self) -> Provenance:
        gpus = counted(len(self._labels), "GPU")
        interval = duration(self._scraped_ms.most_common(1)[0][0])
        source = f"{self._reader.server.name}, scraped at intervals of {interval}"
        measured = [f"{self._energy.measured} of {gpus}, from {source}."]
        if self._xids:
            measured.append(f"GPUs showed XID {', '.join(map(str, sorted(self._xids)))}.")
        return Provenance(
            measured=measured,
            assumed=[*self._busy_units.assumptions(), *self._energy.assumed],
            warnings=[*self._busy_units.warnings(), *self._warnings()],
            models=set(filter(None, map(metrics.model_of, self._labels.values()))),
            places={gpu: metrics.place_of(labels) for gpu, labels in self._labels.items()},
        )

    def _warnings(self) -> Iterator[str]:
        if self._is_shortened:
            yield (
                f"Prometheus holds no data before {utc(self.start_ms // 1_000)}, so this backtest"
                f" covers only {duration((self.end_ms - self.start_ms) // 1_000)}."
            )
        all_ms = self._scraped_ms.total()
        intervals = self._intervals_seconds()
        if 2 * intervals[-1] > 3 * intervals[0]:
            yield (
                f"The scrape interval varies from {duration(intervals[0])} to"
                f" {duration(intervals[-1])}. If it was never changed, GPUs were down in between,"
                " and availability is too high."
            )
        elif intervals[-1] * 1_000 > MAX_SAMPLE_INTERVAL_MS:
            yield f"The scrape interval is {duration(intervals[-1])}. Shorter outages are missed."
        if self._bridged_ms > _NOTABLE_PART * all_ms:
            yield (
                f"Single scrapes are missing for {percent(self._bridged_ms, all_ms)} of the time."
                " They count as uptime, but may have been short outages."
            )

    def _intervals_seconds(self) -> list[int]:
        """The scrape intervals so far, ascending, without the rare ones."""
        notable_ms = _NOTABLE_PART * max(self._scraped_ms.values(), default=0)
        return sorted(seconds for seconds, ms in self._scraped_ms.items() if ms >= notable_ms)

    def _read(self, page_ms: range) -> dict[str, GpuScrapes]:
        """Read a page's series, with enough around it to judge the gaps at its ends."""
        intervals = self._intervals_seconds()
        margin_ms = 3_000 * intervals[-1] if intervals else EPOCH_MS
        period_ms = range(page_ms.start - 2 * LOOKBACK_MS - margin_ms, page_ms.stop + margin_ms)
        gpus: defaultdict[str, GpuScrapes] = defaultdict(GpuScrapes)

        def add(wanted: Sequence[str], *matchers: str) -> None:
            found = self._reader.read(period_ms, metrics.name_pattern(wanted), *matchers)
            for series, unit in zip(found, self._units_of(found), strict=True):
                if name := _gpu_name(series.labels):
                    gpus[name].add(series, unit)

        add(_DEVICE_METRICS)
        seen = {name: gpu for name, gpu in gpus.items() if gpu.series_of(metrics.BUSY_METRICS)}
        counters = (gpu.values(metrics.ENERGY_METRICS, gpu.times) for gpu in seen.values())
        if any(np.isnan(counter).any() for counter in counters):
            add(metrics.POWER_METRICS)
        if seen and (suspects := self._suspects(period_ms)):
            add(metrics.FAULT_METRICS, _uuid_matcher(suspects))
        return seen

    def _units_of(self, found: Sequence[Scrapes]) -> list[metrics.Unit | None]:
        """The unit of each series of DCGM's utilisation, judged by all GPUs. None for others."""
        busy = {
            index: (series.labels["__name__"], np.unique(series.values).tolist())
            for index, series in enumerate(found)
            if metrics.metric_of(series.labels) == metrics.BUSY
        }
        for name, values in busy.values():
            self._busy_units.add(name, values)
        units = {index: self._busy_units.unit_of(*series) for index, series in busy.items()}
        return [units.get(index) for index in range(len(found))]

    def _suspects(self, period_ms: range) -> set[str]:
        """Find the label UUID of each GPU that shows a sign of a fault. Most GPUs never do."""
        minimums = dict.fromkeys(metrics.names_of(metrics.FAULT_METRICS), 1)
        lowest_slowdown_flag = HARDWARE_SLOWDOWN & -HARDWARE_SLOWDOWN
        minimums |= dict.fromkeys(metrics.names_of(metrics.VITALS[-1:]), lowest_slowdown_flag)
        select = self._reader.server.select

        def promql(window: str) -> str:
            return " or ".join(
                f"max by (UUID) (max_over_time({select(name)}{window})) >= {minimum}"
                for name, minimum in minimums.items()
            )

        return {found.labels.get("UUID", "") for _, found in self._reader.query(period_ms, promql)}

    def _samples(self, name: str, gpu: GpuScrapes, page_ms: range) -> GpuSamples:
        series = gpu.series_of(metrics.BUSY_METRICS)
        at_ms = gpu.times
        coverage = coverage_of(at_ms, series)
        is_own = (at_ms >= page_ms.start) & (at_ms < page_ms.stop)
        if is_own.any():
            self._labels[name] = series[0].labels
        self._bridged_ms += int(coverage.bridged_ms[is_own].sum())
        seconds = np.ceil(coverage.interval_ms[is_own] / 1_000).astype(np.int64)
        scraped_ms = np.bincount(seconds, coverage.cover_ms[is_own])
        for interval in np.flatnonzero(scraped_ms).tolist():
            self._scraped_ms[interval] += int(scraped_ms[interval])
        for shown in gpu.series_of([metrics.XID]):
            self._xids.update(int(xid) for xid in np.unique(shown.values) if xid)

        busy_bps = gpu.busy_bps(at_ms)
        used_mj = gpu.used_mj(at_ms, coverage)
        self._energy.count(used_mj[is_own])
        # A scrape stands for the interval in which it falls, so the scraper's phase is no downtime.
        phase_ms = (at_ms[0] - page_ms.start) % coverage.interval_ms[0]
        scrapes = GpuSamples(
            name=name,
            interval_ms=MAX_SAMPLE_INTERVAL_MS,
            at_ms=at_ms - phase_ms,
            busy_bps=busy_bps,
            energy_mj=self._energy.counter_mj(used_mj, busy_bps, coverage.cover_ms),
            xid=self._codes(name, gpu, at_ms, page_ms),
        )
        return _with_outages(scrapes, coverage)

    def _codes(self, name: str, gpu: GpuScrapes, at_ms: Integers, page_ms: range) -> Integers:
        unreadable = gpu.unreadable_codes(at_ms)
        was_ever_suspect = name in self._watches or gpu.series_of(metrics.FAULT_METRICS)
        if not was_ever_suspect:
            return unreadable
        return np.where(unreadable > 0, unreadable, self._fault_codes(name, gpu, at_ms, page_ms))

    def _fault_codes(self, name: str, gpu: GpuScrapes, at_ms: Integers, page_ms: range) -> Integers:
        """Pages overlap, but a GPU's watch must not go back in time. So it stops at the page's
        end, and a copy goes on."""
        start, end = at_ms.searchsorted([page_ms.start, page_ms.stop])
        own = slice(max(start - 1, 0), end)
        codes = np.zeros_like(at_ms)
        if end > 0:
            codes[own] = gpu.codes(at_ms[own], self._watches[name])
        if end < len(at_ms):
            codes[end:] = gpu.codes(at_ms[end:], deepcopy(self._watches[name]))
        return codes


def _gpu_name(labels: Mapping[str, str]) -> str | None:
    if metrics.is_later_partition(labels):
        return None
    if "uuid" in labels and metrics.metric_of(labels) in (metrics.SMI_BUSY, metrics.SMI_POWER):
        # This exporter drops the prefix, and may run beside the dcgm-exporter.
        return f"GPU-{labels['uuid'].removeprefix('GPU-')}"
    return metrics.gpu_of(labels)


def _uuid_matcher(uuids: set[str]) -> str:
    """Write a matcher for these GPUs. It is empty, and matches all, if they cannot be listed."""
    is_plain = all(re.fullmatch(r"[\w-]+", uuid) for uuid in uuids)
    is_listed = is_plain and len(uuids) <= _MAX_LISTED_GPUS
    return f'UUID=~"{"|".join(sorted(uuids))}"' if is_listed else ""


def _with_outages(scrapes: GpuSamples, coverage: Coverage) -> GpuSamples:
    """Add a sample at the start of each outage, and repeat those that cover too long a time.
    The energy counter of `scrapes` has one more value, for the end of the last one.

    For example, scrape 0 covers two intervals and is followed by an outage, and scrape 1 covers
    one. Then `pieces` is [2, 1], `counts` is [3, 1], and the result has four samples:

        scrape     0  0  0  1
        piece      0  1  2  0
        is_outage  -  -  x  -
    """
    pieces = -(-coverage.cover_ms // MAX_SAMPLE_INTERVAL_MS)
    counts = pieces + coverage.is_last
    scrape = np.repeat(np.arange(len(counts)), counts)
    piece = np.arange(len(scrape)) - (counts.cumsum() - counts)[scrape]
    is_outage = piece == pieces[scrape]
    used_mj = np.diff(scrapes.energy_mj)
    return scrapes._replace(
        at_ms=scrapes.at_ms[scrape] + coverage.cover_ms[scrape] * piece // pieces[scrape],
        busy_bps=np.where(is_outage, 0, scrapes.busy_bps[scrape]),
        energy_mj=scrapes.energy_mj[scrape] + used_mj[scrape] * piece // pieces[scrape],
        xid=np.where(is_outage, NO_DATA, scrapes.xid[scrape]),
    )
