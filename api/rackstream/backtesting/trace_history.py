"""Reads a cluster's past from a saved trace. Its energy is modelled, as in a replay."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from rackstream.backtesting.history import Integers, Page, Provenance
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.figures import LOOKBACK_MS
from rackstream.formatting import counted
from rackstream.recordings.gpu_trace import Trace
from rackstream.recordings.replay import PowerModel

_PAGE_MS: Final = 24 * EPOCH_MS


class TraceHistory:
    """A `History` from the trace's first sample to the end of its last one."""

    def __init__(self, trace: Trace, power: PowerModel) -> None:
        self._trace = trace
        self._power = power
        self.start_ms = trace.start_ms
        self.end_ms = max(series.until_ms + series.interval_ms for series in trace.series)

    def pages(self) -> Iterator[Page]:
        series = self._trace.series
        times = [np.asarray(gpu.at_ms) for gpu in series]
        busy = [np.asarray(gpu.busy_bps) for gpu in series]
        energy = [np.asarray(self._power.counter_mj(gpu)) for gpu in series]
        intervals = np.array([gpu.interval_ms for gpu in series])
        for start_ms in range(self.start_ms, self.end_ms, _PAGE_MS):
            end_ms = min(start_ms + _PAGE_MS, self.end_ms)
            spans = [slice(*own.searchsorted([start_ms - LOOKBACK_MS, end_ms])) for own in times]
            at_ms = _joined(times, spans)
            yield Page(
                start_ms=start_ms,
                end_ms=end_ms,
                interval_ms=intervals,
                gpu=np.repeat(np.arange(len(spans)), [span.stop - span.start for span in spans]),
                at_ms=at_ms,
                busy_bps=_joined(busy, spans),
                energy_mj=_joined(energy, spans),
                xid=np.zeros_like(at_ms),
            )

    def provenance(self) -> Provenance:
        gpus = counted(len(self._trace.series), "GPU")
        return Provenance(
            measured=[f"Availability and utilisation of {gpus}, from {self._trace.name}."],
            assumed=[f"Energy is modelled: {self._power}."],
            warnings=list(self._trace.notes),
        )


def _joined(columns: list[Integers], spans: list[slice]) -> Integers:
    parts = [column[span] for column, span in zip(columns, spans, strict=True)]
    return np.asarray(np.concatenate(parts), dtype=np.int64)
