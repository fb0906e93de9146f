"""Formats and parses a cluster's hourly metrics as `name=number` text."""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from rackstream.domain.errors import Malformed
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import UINT32_MAX

_FIELDS: Final = {
    "energyWh": "energy_wh",
    "contractedGpuSeconds": "contracted_gpu_seconds",
    "availableGpuSeconds": "available_gpu_seconds",
    "busyGpuSeconds": "busy_gpu_seconds",
    "billableGpuSeconds": "billable_gpu_seconds",
}


def describe_figures(figures: ClusterFigures) -> str:
    return ", ".join(f"{name}={getattr(figures, field):,}" for name, field in _FIELDS.items())


def parse_changes(text: str) -> dict[str, int]:
    """Parse metrics such as `energyWh=4900,busyGpuSeconds=0`. Raises InvalidInput."""
    changes: dict[str, int] = {}
    # `describe_figures` also puts commas between thousands.
    for part in re.sub(r"(?<=\d),(?=\d{3}\b)", "", text).split(","):
        name, _, value = part.strip().partition("=")
        if name not in _FIELDS or name in changes:
            raise Malformed(
                "an entry of --figures",
                part,
                f"NAME=NUMBER. Use each of these names at most once: {', '.join(_FIELDS)}",
            )
        changes[name] = parse_uint(value, name, UINT32_MAX)
    return changes


def with_changes(figures: ClusterFigures, changes: Mapping[str, int]) -> ClusterFigures:
    """Apply changes to metrics. Raises Incoherent if the result is impossible."""
    fields: dict[str, Any] = {_FIELDS[name]: value for name, value in changes.items()}
    return replace(figures, **fields)
