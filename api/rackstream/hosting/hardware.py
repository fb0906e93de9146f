"""Finds the GPUs for a new `rackstream.toml`."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import pynvml

from rackstream.agent.gpu_manifest import listed_by
from rackstream.agent.sources.amd import parse_amd
from rackstream.agent.sources.dcgm import parse_dcgm
from rackstream.agent.sources.exporter import ExporterMeter
from rackstream.agent.sources.live import Readings
from rackstream.agent.sources.nvml import NvmlMeter
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.errors import ConfigurationError
from rackstream.recordings.synthetic import self_made_trace
from rackstream.types import STILL_IN_SERVICE_MS, Address, ClusterId

_SAMPLE_INTERVAL_MS: Final = 60_000
_READING_SECONDS: Final = 60.0


@dataclass(frozen=True)
class Hardware:
    """The GPUs that were found. `agent` has the `[agent]` settings needed to measure them. `model`
    is the first GPU's model name according to the driver, if known."""

    uuids: list[str]
    agent: dict[str, str]
    model: str | None = None

    def manifest(self, cluster_id: int, agent: Address, since: int) -> GpuSet:
        return GpuSet(
            ClusterId(cluster_id),
            (
                GpuRecord(uuid, agent, since * 1_000, STILL_IN_SERVICE_MS, _SAMPLE_INTERVAL_MS)
                for uuid in self.uuids
            ),
        )


async def find(dcgm_url: str | None, amd_url: str | None) -> Hardware:
    """Detect the GPUs through an NVIDIA (DCGM) or AMD exporter, or through NVML if no URL is given.
    Raises SourceUnavailable, or ConfigurationError if no GPU is found."""
    if dcgm_url is not None:
        models: list[str] = []

        def parse(text: str) -> Readings:
            models.extend(re.findall(r'[{,]modelName="([^"]+)"', text))
            return parse_dcgm(text)

        uuids = await listed_by(ExporterMeter(dcgm_url.split(","), parse))
        found = Hardware(uuids, {"source": "dcgm", "dcgmUrl": dcgm_url}, next(iter(models), None))
    elif amd_url is not None:
        uuids = await listed_by(ExporterMeter(amd_url.split(","), parse_amd))
        found = Hardware(uuids, {"source": "amd", "amdUrl": amd_url})
    else:
        uuids = await listed_by(NvmlMeter(pynvml, deadline_seconds=_READING_SECONDS))
        found = Hardware(uuids, {"source": "nvml"}, _model_name())
    if not uuids:
        raise ConfigurationError("no GPU was found")
    return found


def synthetic() -> Hardware:
    uuids = [series.identity for series in self_made_trace(hours=1).series]
    return Hardware(uuids, {"source": "self-made"}, "synthetic")


def _model_name() -> str | None:
    with suppress(pynvml.NVMLError):
        pynvml.nvmlInit()
        try:
            return str(pynvml.nvmlDeviceGetName(pynvml.nvmlDeviceGetHandleByIndex(0)))
        finally:
            pynvml.nvmlShutdown()
    return None
