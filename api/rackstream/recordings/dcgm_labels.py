"""The metrics of NVIDIA's dcgm-exporter, and what their labels say about a GPU."""

from __future__ import annotations

import re
from collections.abc import Mapping
from fractions import Fraction
from typing import Final

BUSY: Final = "DCGM_FI_DEV_GPU_UTIL"
ENGINE: Final = "DCGM_FI_PROF_GR_ENGINE_ACTIVE"
ENERGY: Final = "DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION"
POWER: Final = "DCGM_FI_DEV_POWER_USAGE"
XID: Final = "DCGM_FI_DEV_XID_ERRORS"

INSTANCE: Final = "GPU_I_ID"
"""The label of a MIG instance."""

_SLICES: Final = re.compile(r"(\d+)g\.")
_USUAL_SLICES: Final = 7
_FEWER_SLICES: Final = {r"\bA30\b": 4, r"RTX PRO 6000": 4, r"RTX PRO [45]\d00": 2}


def uuid_of(labels: Mapping[str, str]) -> str | None:
    """Return the GPU's UUID. With --use-old-namespace, its label is in lower case."""
    return labels.get("UUID") or labels.get("uuid")


def part_of_gpu(labels: Mapping[str, str]) -> Fraction:
    """Return a MIG instance's part of its GPU's compute slices. Unused slices count as idle."""
    own = _SLICES.search(labels.get("GPU_I_PROFILE", ""))
    model = labels.get("modelName", "")
    counts = (count for pattern, count in _FEWER_SLICES.items() if re.search(pattern, model))
    return Fraction(max(int(own[1]), 1) if own else 1, next(counts, _USUAL_SLICES))
