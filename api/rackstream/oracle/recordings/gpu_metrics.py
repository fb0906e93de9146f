"""The names of exporters' metrics, and what their labels say about a GPU.

The agent, the backtest and the readers of saved telemetry all take them from here.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from decimal import Decimal
from fractions import Fraction
from typing import Final, NamedTuple

from rackstream.domain.types import BPS, UINT16_MAX

# NVIDIA's dcgm-exporter
BUSY: Final = "DCGM_FI_DEV_GPU_UTIL"
ENGINE: Final = "DCGM_FI_PROF_GR_ENGINE_ACTIVE"
ENERGY: Final = "DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION"
POWER: Final = "DCGM_FI_DEV_POWER_USAGE"
XID: Final = "DCGM_FI_DEV_XID_ERRORS"
VITALS: Final = (
    "DCGM_FI_DEV_ECC_DBE_VOL_TOTAL",
    "DCGM_FI_DEV_ROW_REMAP_FAILURE",
    "DCGM_FI_DEV_GET_GPU_RECOVERY_ACTION",
    "DCGM_FI_DEV_CLOCKS_EVENT_REASONS",
)
"""The metric for each field of `Vitals`, in order."""

BUSY_RATIO: Final = "DCGM_FI_DEV_GPU_UTIL_RATIO"
_JOULES: Final = "DCGM_FI_DEV_GPU_ENERGY_JOULES_TOTAL"

ALIASES: Final = {
    BUSY_RATIO: BUSY,
    _JOULES: ENERGY,
    "DCGM_FI_PROF_GR_ENGINE_UTIL_RATIO": ENGINE,
    "DCGM_FI_DEV_BOARD_POWER_WATTS": POWER,
    "DCGM_FI_DEV_XID_ERROR": XID,
    "DCGM_FI_DEV_ROW_REMAP_FAILED": "DCGM_FI_DEV_ROW_REMAP_FAILURE",
    "DCGM_FI_DEV_GPU_RECOVERY_ACTION": "DCGM_FI_DEV_GET_GPU_RECOVERY_ACTION",
    "DCGM_FI_DEV_CLOCK_THROTTLE_REASONS": "DCGM_FI_DEV_CLOCKS_EVENT_REASONS",
}
"""The names that other versions of DCGM give these metrics. The first two have other units."""

# AMD's Device Metrics Exporter, whose names can have any prefix
AMD_BUSY: Final = "gpu_gfx_activity"
AMD_ENERGY: Final = "gpu_energy_consumed"
AMD_POWER: Final = "gpu_package_power"
AMD_AVERAGE_POWER: Final = "gpu_average_package_power"
AMD_HEALTH: Final = "gpu_health"
AMD_METRICS: Final = (AMD_BUSY, AMD_ENERGY, AMD_POWER, AMD_AVERAGE_POWER, AMD_HEALTH)

# nvidia_gpu_exporter
SMI_BUSY: Final = "nvidia_smi_utilization_gpu_ratio"
SMI_POWER: Final = "nvidia_smi_power_draw_watts"

# The metrics of each quantity, the preferred one first.
BUSY_METRICS: Final = (BUSY, ENGINE, AMD_BUSY, SMI_BUSY)
ENERGY_METRICS: Final = (ENERGY, AMD_ENERGY)
POWER_METRICS: Final = (POWER, AMD_POWER, AMD_AVERAGE_POWER, SMI_POWER)
FAULT_METRICS: Final = (XID, *VITALS)


class Unit(NamedTuple):
    """The factor (`scale`) that converts a metric to an integer, and the highest valid result."""

    scale: Decimal
    highest: int


# Shares can exceed 100 % by a rounding error. The other limits exclude the large numbers that
# exporters use for "no value". Prometheus values are doubles: a counter is exact up to 2^53 mJ (285
# years at 1 kW).
PERCENT: Final = Unit(Decimal(BPS // 100), BPS + BPS // 100)
SHARE: Final = Unit(Decimal(BPS), BPS + BPS // 100)
_FIRST_BLANK: Final = 0x7FFFFFF0

_UNITS: Final = {
    BUSY: PERCENT,
    BUSY_RATIO: SHARE,
    ENGINE: SHARE,
    AMD_BUSY: PERCENT,
    SMI_BUSY: SHARE,
    ENERGY: Unit(Decimal(1), 2**53),
    _JOULES: Unit(Decimal(1_000), 2**53),
    AMD_ENERGY: Unit(Decimal("0.001"), 2**53),
    **dict.fromkeys(POWER_METRICS, Unit(Decimal(1_000), 65_535_000)),
    **dict.fromkeys(VITALS, Unit(Decimal(1), _FIRST_BLANK - 1)),
    XID: Unit(Decimal(1), UINT16_MAX),
    AMD_HEALTH: Unit(Decimal(1), 1),
}

INSTANCE: Final = "GPU_I_ID"
"""The label of a MIG instance."""

_SLICES: Final = re.compile(r"(\d+)g\.")
_USUAL_SLICES: Final = 7
_FEWER_SLICES: Final = {r"\bA30\b": 4, r"RTX PRO 6000": 4, r"RTX PRO [45]\d00": 2}

_PLACEHOLDER: Final = re.compile(
    r"(?:0x)?[0-]*|(?:0x)?f{8,}|n/?a|none|null|unknown|not .*", re.IGNORECASE
)


def metric_named(name: str) -> str:
    """Return the metric that a name stands for. It may be an alias, or have AMD's prefix."""
    return ALIASES.get(name) or next(filter(name.endswith, AMD_METRICS), name)


def metric_of(labels: Mapping[str, str]) -> str:
    return metric_named(str(labels.get("__name__", "")))


def names_of(metrics: Collection[str]) -> list[str]:
    """List these metrics and their aliases."""
    return [*metrics, *(alias for alias, metric in ALIASES.items() if metric in metrics)]


def unit_of(name: str, values: Iterable[float]) -> Unit:
    """Return the unit that converts a series' values to basis points, millijoules or milliwatts."""
    # DCGM 4.6 has this name already, but still reports whole percent. 4.7 reports a ratio.
    if name == BUSY_RATIO and any(2 <= value <= 100 for value in values):
        return PERCENT
    return _UNITS.get(name) or _UNITS[metric_named(name)]


def name_pattern(metrics: Iterable[str]) -> str:
    """Write a regular expression for the names of these metrics, for PromQL and for Python."""
    names = (f".*{name}" if name in AMD_METRICS else name for name in names_of([*metrics]))
    return "|".join(names)


def is_serial_number(text: str) -> bool:
    """False for the texts that stand in for a missing serial number, such as N/A."""
    return _PLACEHOLDER.fullmatch(text.strip()) is None


def serial_of(labels: Mapping[str, str]) -> str:
    """Return the serial number of AMD's GPU, or else its UUID. Empty if it has neither."""
    names = (str(labels.get(label, "")) for label in ("serial_number", "gpu_uuid"))
    return next(filter(is_serial_number, names), "")


def is_later_partition(labels: Mapping[str, str]) -> bool:
    """AMD's GPUs report their totals under partition 0, or under NA if they have no partitions."""
    return labels.get("gpu_partition_id", "") not in ("", "0", "NA")


def place_of(labels: Mapping[str, str]) -> str | None:
    """Name a GPU by its host and index. None if it has no index."""
    host = labels.get("Hostname") or labels.get("hostname") or labels.get("instance", "")
    index = labels.get("gpu") or labels.get("gpu_id")
    return index and f"{host}/{index}".lstrip("/")


def gpu_of(labels: Mapping[str, str]) -> str | None:
    """Name a series' GPU, in a way that does not change with its pod. None if no label does."""
    return uuid_of(labels) or serial_of(labels) or place_of(labels)


def model_of(labels: Mapping[str, str]) -> str | None:
    return labels.get("modelName") or labels.get("card_model")


def uuid_of(labels: Mapping[str, str]) -> str | None:
    """Return the GPU's UUID. With --use-old-namespace, its label is in lower case."""
    return labels.get("UUID") or labels.get("uuid")


def part_of_gpu(labels: Mapping[str, str]) -> Fraction:
    """Return a MIG instance's part of its GPU's compute slices. Unused slices count as idle."""
    own = _SLICES.search(labels.get("GPU_I_PROFILE", ""))
    model = labels.get("modelName", "")
    counts = (count for pattern, count in _FEWER_SLICES.items() if re.search(pattern, model))
    return Fraction(max(int(own[1]), 1) if own else 1, next(counts, _USUAL_SLICES))
