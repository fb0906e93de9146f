"""Reads these default metrics of NVIDIA's dcgm-exporter:

- DCGM_FI_DEV_GPU_UTIL: utilisation in percent. If it is missing, DCGM_FI_PROF_GR_ENGINE_ACTIVE
  (0 to 1) is used instead.
- DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION: millijoules since the driver was loaded. If it is missing or
  0, the energy is computed from DCGM_FI_DEV_POWER_USAGE (W).
- DCGM_FI_DEV_XID_ERRORS: the code of the last error, not a count. The exporter shows it until it is
  restarted, so restart the exporter after repairing a GPU.

Most health metrics (`_VITALS`) are off by default. `docs/kubernetes/dcgm-counters.csv` adds them.

The label UUID identifies a GPU (uuid with --use-old-namespace). In MIG mode, each instance of a GPU
has its own lines with the label GPU_I_ID. DCGM does not measure DCGM_FI_DEV_GPU_UTIL of instances,
but the exporter can show 0 for it. So MIG mode uses only DCGM_FI_PROF_GR_ENGINE_ACTIVE, averaged
over the instances and weighted by their compute slices.

The exporter repeats a line for each pod or job that uses a GPU. With --kubernetes-virtual-gpus, a
pod's DCGM_FI_DEV_GPU_UTIL covers only that pod. So the line that names no pod is used instead.

An invalid or impossible value is reported and ignored. The remaining values are still used.
"""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, field
from decimal import Decimal
from functools import reduce

from rackstream.agent.sources.exporter import (
    MILLIJOULES,
    PERCENT,
    SHARE,
    WATTS,
    Metric,
    Unit,
    metrics_in,
)
from rackstream.agent.sources.live import Reading, Readings
from rackstream.agent.sources.sickness import Vitals, gravest_event
from rackstream.errors import SourceUnavailable
from rackstream.types import BPS, UINT16_MAX

_BUSY = "DCGM_FI_DEV_GPU_UTIL"
_ENGINE = "DCGM_FI_PROF_GR_ENGINE_ACTIVE"
_ENERGY = "DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION"
_POWER = "DCGM_FI_DEV_POWER_USAGE"
_XID = "DCGM_FI_DEV_XID_ERRORS"
_VITALS = (
    ("DCGM_FI_DEV_ECC_DBE_VOL_TOTAL",),
    ("DCGM_FI_DEV_ROW_REMAP_FAILURE", "DCGM_FI_DEV_ROW_REMAP_FAILED"),
    ("DCGM_FI_DEV_GET_GPU_RECOVERY_ACTION", "DCGM_FI_DEV_GPU_RECOVERY_ACTION"),
    ("DCGM_FI_DEV_CLOCKS_EVENT_REASONS", "DCGM_FI_DEV_CLOCK_THROTTLE_REASONS"),
)
"""The metric for each field of `Vitals`, in order. Some have two names, as DCGM renamed them."""
_FIRST_BLANK = 0x7FFFFFF0
"""DCGM uses numbers from this one up to mean "no value"."""
_UNITS = {
    **{name: Unit(Decimal(1), _FIRST_BLANK - 1) for names in _VITALS for name in names},
    _BUSY: PERCENT,
    _ENGINE: SHARE,
    _ENERGY: MILLIJOULES,
    _POWER: WATTS,
    _XID: Unit(Decimal(1), UINT16_MAX),
}

_POD_LABELS = ("pod", "pod_name")
_SLICES = re.compile(r"(\d+)g\.")


@dataclass(slots=True)
class _Seen:
    """The exporter's metric lines for one GPU, grouped by metric name."""

    lines: defaultdict[str, list[Metric]] = field(default_factory=lambda: defaultdict(list))

    @property
    def is_mig(self) -> bool:
        return any(line.labels.get("GPU_I_ID") for lines in self.lines.values() for line in lines)

    def busy_bps(self) -> int | None:
        instances = {
            number: (line.value, _slices(line))
            for line in self.lines[_ENGINE]
            if (number := line.labels.get("GPU_I_ID"))
        }.values()
        if instances:
            slices = sum(weight for _, weight in instances)
            return min(sum(busy * weight for busy, weight in instances) // slices, BPS)
        lines = (not self.is_mig and self.lines[_BUSY]) or self.lines[_ENGINE]
        own = [line for line in lines if not any(map(line.labels.get, _POD_LABELS))]
        return min(max(line.value for line in own or lines), BPS) if lines else None

    def reading(self, uuid: str, busy_bps: int) -> Reading:
        # Energy and power are for the whole board; every instance repeats them.
        energy = max((line.value for line in self.lines[_ENERGY]), default=None)
        power = max((line.value for line in self.lines[_POWER]), default=None)
        xid = reduce(gravest_event, (line.value for line in self.lines[_XID]), 0)
        errors, remappings, action, clock_events = (
            max((line.value for name in names for line in self.lines[name]), default=None)
            for names in _VITALS
        )
        vitals = Vitals(errors, remappings, action, clock_events)
        return Reading(uuid, busy_bps, energy, power, xid, vitals)


def _slices(instance: Metric) -> int:
    slices = _SLICES.search(instance.labels.get("GPU_I_PROFILE", ""))
    return max(int(slices[1]), 1) if slices else 1


def parse_dcgm(text: str) -> Readings:
    """Parse the exporter's metrics. Raises SourceUnavailable if no GPU reports its utilisation."""
    metrics, missing = metrics_in(text, _UNITS)
    gpus: defaultdict[str, _Seen] = defaultdict(_Seen)
    for metric in metrics:
        if uuid := metric.labels.get("UUID") or metric.labels.get("uuid"):
            gpus[uuid].lines[metric.name].append(metric)
    if metrics and not gpus:
        missing.append("no line has the label UUID")
    readings = []
    for uuid, seen in sorted(gpus.items()):
        busy_bps = seen.busy_bps()
        if busy_bps is not None:
            readings.append(seen.reading(uuid, busy_bps))
        elif seen.is_mig:
            missing.append(f"GPU {uuid} is in MIG mode and has no {_ENGINE}")
        else:
            missing.append(f"GPU {uuid} has neither {_BUSY} nor {_ENGINE}")
    if not readings:
        raise SourceUnavailable("; ".join(missing) or f"no GPU has {_BUSY} or {_ENGINE}")
    return Readings(tuple(readings), tuple(missing))
