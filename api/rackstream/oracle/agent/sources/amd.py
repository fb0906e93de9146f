"""The metrics of AMD's Device Metrics Exporter:

- gpu_gfx_activity: utilisation in percent.
- gpu_energy_consumed: a counter in microjoules. If it is missing or 0, the energy is computed from
  gpu_package_power or gpu_average_package_power (W).
- gpu_health: 0 after an error that makes the GPU unusable. Such a GPU gets no reading.

Metric names can have any prefix, such as `amd_` (the exporter's setting MetricsFieldPrefix).

A GPU is identified by the label serial_number, or else by gpu_uuid, which is off by default.
A partitioned GPU reports its totals under partition 0, so its other partitions are ignored.
"""

import re
from collections import defaultdict

from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.types import BPS
from rackstream.oracle.agent.sources.exporter import metrics_in
from rackstream.oracle.agent.sources.meter import Reading, Readings
from rackstream.oracle.recordings.gpu_metrics import (
    AMD_AVERAGE_POWER,
    AMD_BUSY,
    AMD_ENERGY,
    AMD_HEALTH,
    AMD_METRICS,
    AMD_POWER,
    is_later_partition,
    serial_of,
)

_PREFIX = re.compile(rf"^\w+?(?=(?:{'|'.join(AMD_METRICS)})\{{)", re.MULTILINE)


def parse_amd(text: str) -> Readings:
    """Parse the exporter's metrics. Raises SourceUnavailable if no GPU has a usable reading."""
    metrics, missing = metrics_in(_PREFIX.sub("", text), AMD_METRICS)
    # By the GPU's name, then by the exporter's number of the device.
    gpus: defaultdict[str, dict[str, dict[str, int]]] = defaultdict(dict)
    for metric, labels, value, _ in metrics:
        if not is_later_partition(labels):
            gpus[serial_of(labels)].setdefault(labels.get("gpu_id", "?"), {})[metric] = value
    missing += (
        f"GPU {number} has no serial_number: add GPU_UUID to the exporter's GPUConfig.Labels"
        for number in gpus.pop("", {})
    )
    readings = []
    for name, by_number in sorted(gpus.items()):
        devices = list(by_number.values())
        if len(devices) > 1:
            missing.append(f"GPUs {', '.join(by_number)} share the name {name} and count as one")
        if any(values.get(AMD_HEALTH) == 0 for values in devices):
            missing.append(f"GPU {name} is unhealthy")
        elif any(AMD_BUSY not in values for values in devices):
            missing.append(f"GPU {name} has no {AMD_BUSY}")
        else:
            busy = min(sum(values[AMD_BUSY] for values in devices) // len(devices), BPS)
            power = _highest(devices, AMD_POWER) or _highest(devices, AMD_AVERAGE_POWER)
            readings.append(Reading(name, busy, _highest(devices, AMD_ENERGY), power, 0))
    if not readings:
        raise SourceUnavailable("; ".join(missing) or f"no GPU has the metric {AMD_BUSY}")
    return Readings(tuple(readings), tuple(missing))


def _highest(devices: list[dict[str, int]], metric: str) -> int | None:
    return max((values[metric] for values in devices if metric in values), default=None)
