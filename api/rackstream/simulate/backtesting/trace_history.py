"""Reads a cluster's past from a saved trace. Without a column of power, energy is modelled."""

from collections.abc import Iterator
from typing import Final

import numpy as np

from rackstream.domain.formatting import counted
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.oracle.recordings.gpu_cells import NO_POWER
from rackstream.oracle.recordings.gpu_trace import Trace, TraceSeries
from rackstream.oracle.recordings.replay import PowerModel
from rackstream.simulate.backtesting.energy_use import EnergyUse
from rackstream.simulate.backtesting.history import GpuSamples, Page, Provenance, covers_ms

_PAGE_MS: Final = 24 * EPOCH_MS


class TraceHistory:
    """A `History` from the trace's first sample to the end of its last one."""

    def __init__(self, trace: Trace, power: PowerModel) -> None:
        self._trace = trace
        self._energy = EnergyUse(power)
        self.start_ms = trace.start_ms
        self.end_ms = max(series.until_ms + series.interval_ms for series in trace.series)

    def pages(self) -> Iterator[Page]:
        for start_ms in range(self.start_ms, self.end_ms, _PAGE_MS):
            end_ms = min(start_ms + _PAGE_MS, self.end_ms)
            gpus = [
                self._samples(series, start_ms, end_ms)
                for series in self._trace.series
                if series.from_ms < end_ms and series.until_ms >= start_ms - LOOKBACK_MS
            ]
            yield Page(start_ms, end_ms, gpus)

    def provenance(self) -> Provenance:
        gpus = counted(len(self._trace.series), "GPU")
        return Provenance(
            measured=[f"{self._energy.measured} of {gpus}, from {self._trace.name}."],
            assumed=self._energy.assumed,
            warnings=list(self._trace.notes),
            models=self._trace.models,
        )

    def _samples(self, series: TraceSeries, start_ms: int, end_ms: int) -> GpuSamples:
        span = slice(*np.asarray(series.at_ms).searchsorted([start_ms - LOOKBACK_MS, end_ms]))
        at_ms = np.array(series.at_ms[span], np.int64)
        busy_bps = np.array(series.busy_bps[span], np.int64)
        cover_ms = covers_ms(at_ms, series.interval_ms)
        power_mw = np.array(series.power_mw[span] or NO_POWER, np.int64)
        used_mj = np.where(power_mw == NO_POWER, np.nan, power_mw * cover_ms / 1_000)
        self._energy.count(used_mj[at_ms >= start_ms])
        return GpuSamples(
            name=series.identity,
            interval_ms=series.interval_ms,
            at_ms=at_ms,
            busy_bps=busy_bps,
            energy_mj=self._energy.counter_mj(used_mj, busy_bps, cover_ms)[:-1],
            xid=np.zeros_like(at_ms),
        )
