"""The metrics of AMD's Device Metrics Exporter:

- gpu_gfx_activity: utilisation in percent.
- gpu_energy_consumed: a counter in microjoules. If it is missing or 0, the energy is computed from
  gpu_package_power or gpu_average_package_power (W).
- gpu_health: 0 after an error that makes the GPU unusable. Such a GPU gets no reading.

Metric names can have any prefix, such as `amd_` (the exporter's setting MetricsFieldPrefix).

A GPU is identified by the label serial_number, or else by gpu_uuid, which is off by default.
A partitioned GPU reports its totals under partition 0, so its other partitions are ignored.
An unpartitioned GPU reports under the partition NA.
"""

from __future__ import annotations

import re
from collections import defaultdict
from decimal import Decimal

from rackstream.agent.sources.exporter import MICROJOULES, PERCENT, WATTS, Unit, metrics_in
from rackstream.agent.sources.live import Reading, Readings
from rackstream.errors import SourceUnavailable
from rackstream.types import BPS

_BUSY = "gpu_gfx_activity"
_ENERGY = "gpu_energy_consumed"
_POWER = "gpu_package_power"
_AVERAGE_POWER = "gpu_average_package_power"
_HEALTH = "gpu_health"
_UNITS = {
    _BUSY: PERCENT,
    _ENERGY: MICROJOULES,
    _POWER: WATTS,
    _AVERAGE_POWER: WATTS,
    _HEALTH: Unit(Decimal(1), 1),
}
_PREFIX = re.compile(rf"^\w+?(?=(?:{'|'.join(_UNITS)})\{{)", re.MULTILINE)

_WHOLE_GPU = ("", "0", "NA")
_PLACEHOLDER = re.compile(r"(?:0x)?[0-]*|(?:0x)?f{8,}|n/?a|none|null|unknown|not .*", re.IGNORECASE)


def is_serial_number(text: str) -> bool:
    """False for the texts that stand in for a missing serial number, such as N/A."""
    return _PLACEHOLDER.fullmatch(text.strip()) is None


def parse_amd(text: str) -> Readings:
    """Parse the exporter's metrics. Raises SourceUnavailable if no GPU has a usable reading."""
    metrics, missing = metrics_in(_PREFIX.sub("", text), _UNITS)
    # By the GPU's name, then by the exporter's number of the device.
    gpus: defaultdict[str, dict[str, dict[str, int]]] = defaultdict(dict)
    for metric, labels, value in metrics:
        if labels.get("gpu_partition_id", "") in _WHOLE_GPU:
            names = (labels.get("serial_number", ""), labels.get("gpu_uuid", ""))
            name = next(filter(is_serial_number, names), "")
            gpus[name].setdefault(labels.get("gpu_id", "?"), {})[metric] = value
    missing += (
        f"GPU {number} has no serial_number: add GPU_UUID to the exporter's GPUConfig.Labels"
        for number in gpus.pop("", {})
    )
    readings = []
    for name, by_number in sorted(gpus.items()):
        devices = list(by_number.values())
        if len(devices) > 1:
            missing.append(f"GPUs {', '.join(by_number)} share the name {name} and count as one")
        if any(values.get(_HEALTH) == 0 for values in devices):
            missing.append(f"GPU {name} is unhealthy")
        elif any(_BUSY not in values for values in devices):
            missing.append(f"GPU {name} has no {_BUSY}")
        else:
            busy = min(sum(values[_BUSY] for values in devices) // len(devices), BPS)
            power = _highest(devices, _POWER) or _highest(devices, _AVERAGE_POWER)
            readings.append(Reading(name, busy, _highest(devices, _ENERGY), power, 0))
    if not readings:
        raise SourceUnavailable("; ".join(missing) or f"no GPU has {_BUSY}")
    return Readings(tuple(readings), tuple(missing))


def _highest(devices: list[dict[str, int]], metric: str) -> int | None:
    return max((values[metric] for values in devices if metric in values), default=None)
