"""Finds the GPUs that lost most time, and why."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import numpy as np

from rackstream.domain.telemetry import xids
from rackstream.domain.types import BPS
from rackstream.simulate.backtesting.history import (
    DOWN_CODES,
    FROZEN,
    NO_DATA,
    UNHEALTHY,
    Integers,
    Page,
    covers_ms,
)
from rackstream.simulate.backtesting.result import Gap, GpuDowntime

_LISTED_GPUS: Final = 5
_MIN_LISTED_MS: Final = 60_000
_CAUSES: Final = {
    NO_DATA: "no data",
    FROZEN: "a frozen exporter",
    UNHEALTHY: "reported as unhealthy",
    xids.RESET_NEEDED: "an error that needs a reset",
    xids.SLOWED: "hardware slowdown",
}


def cause_of(code: int) -> str:
    return _CAUSES.get(code, f"XID {code}")


@dataclass
class _GpuRecord:
    up_until_ms: int
    up_ms: int = 0
    longest_outage_ms: range = range(0)
    faulty_ms: Counter[int] = field(default_factory=Counter)


class Downtime:
    """Collects each GPU's downtime from a history's pages.

    Attributes:
        lost_busy_ms: By code, the time in which GPUs were busy but counted as down.
    """

    def __init__(self, period_ms: range) -> None:
        self.lost_busy_ms: Counter[int] = Counter()
        self._period_ms = period_ms
        self._gpus: dict[str, _GpuRecord] = {}

    def add(self, page: Page) -> None:
        for gpu in page.gpus:
            starts = gpu.at_ms.clip(page.start_ms, page.end_ms)
            ends = (gpu.at_ms + covers_ms(gpu.at_ms, gpu.interval_ms)).clip(starts, page.end_ms)
            spans = np.where(gpu.xid == NO_DATA, 0, ends - starts)
            if not spans.any():
                continue
            record = self._gpus.setdefault(gpu.name, _GpuRecord(self._period_ms.start))
            for code in DOWN_CODES.intersection(np.unique(gpu.xid[spans > 0]).tolist()):
                has_code = gpu.xid == code
                record.faulty_ms[code] += int(spans[has_code].sum())
                self.lost_busy_ms[code] += int(spans[has_code] @ gpu.busy_bps[has_code]) // BPS
                spans[has_code] = 0
            if spans.any():
                _add_uptime(record, starts[spans > 0], ends[spans > 0])

    def worst(self, places: Mapping[str, str | None]) -> list[GpuDowntime]:
        """List the GPUs that lost most time. `places` has their hosts and indexes, if known."""
        ranked = sorted(self._gpus.items(), key=lambda item: (item[1].up_ms, item[0]))
        return [
            self._summary(name, places.get(name), record)
            for name, record in ranked[:_LISTED_GPUS]
            if len(self._period_ms) - record.up_ms >= _MIN_LISTED_MS
        ]

    def _summary(self, name: str, place: str | None, record: _GpuRecord) -> GpuDowntime:
        down_ms = len(self._period_ms) - record.up_ms
        by_code = record.faulty_ms + Counter({NO_DATA: down_ms - record.faulty_ms.total()})
        last_outage = range(record.up_until_ms, self._period_ms.stop)
        longest = max(record.longest_outage_ms, last_outage, key=len)
        return GpuDowntime(
            gpu=name,
            place=place,
            seconds=down_ms // 1_000,
            seconds_by_cause={cause_of(code): ms // 1_000 for code, ms in by_code.most_common()},
            longest=Gap(start=longest.start // 1_000, end=longest.stop // 1_000),
        )


def _add_uptime(record: _GpuRecord, starts: Integers, ends: Integers) -> None:
    earlier_ends = np.append(record.up_until_ms, ends[:-1])
    widest = (starts - earlier_ends).argmax()
    outage = range(earlier_ends[widest], starts[widest])
    record.longest_outage_ms = max(record.longest_outage_ms, outage, key=len)
    record.up_ms += int((ends - starts).sum())
    record.up_until_ms = int(ends[-1])
