"""Measures a history hour by hour, with the newest rules of the reporters."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

import numpy as np

from rackstream.base.option_names import option
from rackstream.domain.errors import Incoherent
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.waterfall_replay import CostTerms
from rackstream.domain.telemetry.blocks import Columns
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.figures import LOOKBACK_MS, Measured, Totals, floor_totals, total
from rackstream.domain.telemetry.shard_close import measure_periods
from rackstream.domain.telemetry.shards import PERIOD_MS
from rackstream.domain.types import BPS
from rackstream.simulate.backtesting.downtime import Downtime
from rackstream.simulate.backtesting.history import DOWN_CODES, History, Integers, Page


@dataclass
class Measurement:
    """Each hour's metrics. Times are in Unix seconds.

    Attributes:
        shared_gaps: The periods without any GPU.
        peak_gpus: The most GPUs that were up at once.
        capped_mj: The energy above the GPUs' maximum power, which `hours` leave out.
    """

    period: range
    downtime: Downtime
    hours: list[Totals] = field(default_factory=list)
    shared_gaps: list[range] = field(default_factory=list)
    peak_gpus: int = 0
    capped_mj: int = 0

    def add_period(self, start_ms: int, end_ms: int, period: Measured) -> None:
        self.peak_gpus = max(self.peak_gpus, round(period.available_ms / (end_ms - start_ms)))
        if period.available_ms:
            return
        start = start_ms // 1_000
        if self.shared_gaps and self.shared_gaps[-1].stop == start:
            start = self.shared_gaps.pop().start
        self.shared_gaps.append(range(start, end_ms // 1_000))


def measure(history: History, terms: CostTerms, progress: Callable[[float], None]) -> Measurement:
    """Measure all hours. Raises Incoherent if the history has more GPUs than the cluster."""
    measurement = Measurement(
        period=range(history.start_ms // 1_000, history.end_ms // 1_000),
        downtime=Downtime(range(history.start_ms, history.end_ms)),
    )
    for page in history.pages():
        measurement.downtime.add(page)
        for start_ms in range(page.start_ms, page.end_ms, EPOCH_MS):
            end_ms = min(start_ms + EPOCH_MS, page.end_ms)
            periods = _periods(page, start_ms, end_ms)
            for at_ms, period in zip(range(start_ms, end_ms, PERIOD_MS), periods, strict=False):
                measurement.add_period(at_ms, min(at_ms + PERIOD_MS, end_ms), period)
            hour = _within_cluster(total(periods), terms.gpu_count, range(start_ms, end_ms))
            max_mj = hour.contracted_ms * terms.gpu_max_power_watts
            measurement.capped_mj += max(hour.energy_mj - max_mj, 0)
            measurement.hours.append(floor_totals(hour, terms.gpu_max_power_watts))
        progress((page.end_ms - history.start_ms) / (history.end_ms - history.start_ms))
    return measurement


def _periods(page: Page, start_ms: int, end_ms: int) -> list[Measured]:
    origin_ms = start_ms - LOOKBACK_MS
    spans = [slice(*gpu.at_ms.searchsorted((origin_ms, end_ms)).tolist()) for gpu in page.gpus]

    def joined(columns: Iterable[Integers]) -> Integers:
        parts = (column[span] for column, span in zip(columns, spans, strict=True))
        return np.concatenate([np.empty(0, np.int64), *parts])

    busy_bps = joined(gpu.busy_bps for gpu in page.gpus)
    samples: Columns = {
        "gpu": np.repeat(np.arange(len(spans)), [span.stop - span.start for span in spans]),
        "at": (joined(gpu.at_ms for gpu in page.gpus) - origin_ms).astype(np.int32),
        "busy_bps": busy_bps,
        "billable_bps": busy_bps,
        "energy_mj": joined(gpu.energy_mj for gpu in page.gpus).astype(np.uint64),
        "xid": joined(gpu.xid for gpu in page.gpus),
    }
    intervals_ms = np.array([gpu.interval_ms for gpu in page.gpus], np.int64)
    return measure_periods(intervals_ms, samples, end_ms - origin_ms, DOWN_CODES)


def _within_cluster(measured: Measured, gpu_count: int, hour_ms: range) -> Measured:
    """Set the contracted time by the cluster's file, so that a GPU without samples is down."""
    gpus = round(measured.available_ms / len(hour_ms))
    if gpus > gpu_count:
        raise Incoherent(
            f"{gpus:,} GPUs were up at {utc(hour_ms.start // 1_000)}, but the cluster's file has"
            f" {gpu_count:,}. Correct its gpuCount and pricePaid, or choose fewer GPUs with"
            f" {option('selector')} or {option('trace_layout')}",
            value=gpus,
            limit=gpu_count,
        )
    # A GPU and its replacement can overlap for a sample.
    contracted_ms = gpu_count * len(hour_ms)
    return measured._replace(
        contracted_ms=contracted_ms,
        available_ms=min(measured.available_ms, contracted_ms),
        busy_bps_ms=min(measured.busy_bps_ms, contracted_ms * BPS),
    )
