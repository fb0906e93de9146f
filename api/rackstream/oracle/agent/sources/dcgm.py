"""Reads these default metrics of NVIDIA's dcgm-exporter:

- DCGM_FI_DEV_GPU_UTIL: utilisation in percent. If it is missing, DCGM_FI_PROF_GR_ENGINE_ACTIVE
  (0 to 1) is used instead.
- DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION: millijoules since the driver was loaded. If it is missing or
  0, the energy is computed from DCGM_FI_DEV_POWER_USAGE (W).
- DCGM_FI_DEV_XID_ERRORS: the code of the last error, not a count. The exporter shows it until it is
  restarted, so restart the exporter after repairing a GPU.

From version 4.9, the exporter has other names for them (`gpu_metrics.ALIASES`). The agent never
reads DCGM_FI_DEV_GPU_UTIL_RATIO: its 1 means 1 % in DCGM 4.6, and 100 % in later versions.

Most health metrics (`VITALS`) are off by default. `docs/kubernetes/dcgm-counters.csv` adds them.

The label UUID identifies a GPU (uuid with --use-old-namespace). In MIG mode, each instance of a GPU
has its own lines with the label GPU_I_ID. DCGM does not measure DCGM_FI_DEV_GPU_UTIL of instances,
but the exporter can show 0 for it. So MIG mode uses only DCGM_FI_PROF_GR_ENGINE_ACTIVE. Each
instance counts by its part of the GPU's compute slices, so unused slices are idle.

The exporter repeats a line for each pod or job that uses a GPU. With --kubernetes-virtual-gpus, a
pod's DCGM_FI_DEV_GPU_UTIL covers only that pod. So the line that names no pod is used instead.

An invalid or impossible value is reported and ignored. The remaining values are still used.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from functools import reduce

from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.types import BPS
from rackstream.oracle.agent.sources.exporter import POD_LABELS, Metric, metrics_in
from rackstream.oracle.agent.sources.faults import Vitals, gravest_event
from rackstream.oracle.agent.sources.meter import Reading, Readings
from rackstream.oracle.recordings.gpu_metrics import (
    BUSY,
    BUSY_RATIO,
    ENERGY,
    ENGINE,
    FAULT_METRICS,
    INSTANCE,
    POWER,
    VITALS,
    XID,
    part_of_gpu,
    uuid_of,
)

METRICS = (BUSY, ENGINE, ENERGY, POWER, *FAULT_METRICS)


@dataclass(slots=True)
class _Seen:
    """The exporter's metric lines for one GPU, grouped by metric name."""

    lines: defaultdict[str, list[Metric]] = field(default_factory=lambda: defaultdict(list))

    @property
    def is_mig(self) -> bool:
        return any(line.labels.get(INSTANCE) for lines in self.lines.values() for line in lines)

    def busy_bps(self) -> int | None:
        instances = {
            number: line.value * part_of_gpu(line.labels)
            for line in self.lines[ENGINE]
            if (number := line.labels.get(INSTANCE))
        }.values()
        if instances:
            return min(int(sum(instances)), BPS)
        lines = [] if self.is_mig else [line for line in self.lines[BUSY] if not line.is_alias]
        lines = lines or self.lines[ENGINE]
        own = [line for line in lines if not any(map(line.labels.get, POD_LABELS))]
        return min(max(line.value for line in own or lines), BPS) if lines else None

    def reading(self, uuid: str, busy_bps: int) -> Reading:
        # Energy and power are for the whole board; every instance repeats them.
        energy = max((line.value for line in self.lines[ENERGY]), default=None)
        power = max((line.value for line in self.lines[POWER]), default=None)
        xid = reduce(gravest_event, (line.value for line in self.lines[XID]), 0)
        errors, remappings, action, clock_events = (
            max((line.value for line in self.lines[name]), default=None) for name in VITALS
        )
        vitals = Vitals(errors, remappings, action, clock_events)
        return Reading(
            uuid=uuid, busy_bps=busy_bps, energy_mj=energy, power_mw=power, xid=xid, vitals=vitals
        )


def parse_dcgm(text: str) -> Readings:
    """Parse the exporter's metrics. Raises SourceUnavailable if no GPU reports its utilisation."""
    return readings_of(*metrics_in(text, METRICS))


def readings_of(metrics: list[Metric], missing: list[str]) -> Readings:
    """Combine each GPU's metrics into a reading. `missing` has the messages so far."""
    gpus: defaultdict[str, _Seen] = defaultdict(_Seen)
    for metric in metrics:
        if uuid := uuid_of(metric.labels):
            gpus[uuid].lines[metric.name].append(metric)
    if metrics and not gpus:
        missing.append("none of the exporter's metrics has the label UUID")
    readings = []
    for uuid, seen in sorted(gpus.items()):
        busy_bps = seen.busy_bps()
        if busy_bps is not None:
            readings.append(seen.reading(uuid, busy_bps))
        elif seen.is_mig:
            missing.append(f"GPU {uuid} is in MIG mode and has no {ENGINE}")
        elif seen.lines[BUSY]:
            missing.append(
                f"GPU {uuid} has only {BUSY_RATIO}, whose unit depends on DCGM's version: add"
                f" {BUSY} to the exporter's counters"
            )
        else:
            missing.append(f"GPU {uuid} has neither {BUSY} nor {ENGINE}")
    if not readings:
        raise SourceUnavailable("; ".join(missing) or f"no GPU has the metric {BUSY} or {ENGINE}")
    return Readings(tuple(readings), tuple(missing))
