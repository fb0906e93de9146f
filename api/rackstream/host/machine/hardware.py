"""Finds the GPUs for a new `rackstream.toml`, or for a cluster that grows."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

import pynvml

from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import ConfigurationError, SourceUnavailable
from rackstream.domain.formatting import abridged
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS, Address, ClusterId
from rackstream.oracle.agent.gpu_manifest import listed_by
from rackstream.oracle.agent.sources.amd import parse_amd
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.exporter import ExporterMeter
from rackstream.oracle.agent.sources.meter import Meter, Readings
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from rackstream.oracle.agent.sources.prometheus import MAX_AGE_SECONDS, PrometheusMeter
from rackstream.oracle.recordings.gpu_metrics import model_of, uuid_of
from rackstream.oracle.recordings.prometheus import Prometheus
from rackstream.oracle.recordings.synthetic import self_made_trace
from rackstream.own.clusters.gpu_models import GpuModel, find_gpu_model, gpu_model_or_guess

_SAMPLE_INTERVAL_MS: Final = 60_000


class NoDriver(ConfigurationError):
    """This machine does not have NVIDIA's driver. Only such a machine gets synthetic GPUs."""


@dataclass(frozen=True)
class Hardware:
    """The GPUs that were found.

    Attributes:
        agent: The agent's settings that measure them.
        model, max_watts: The name of most GPUs and their highest power limit, if they are known.
        left_out: A message for each GPU that could not be read.
        models: Each GPU's name by its UUID, as far as the source reports it.
    """

    uuids: list[str]
    agent: Mapping[str, str]
    model: str | None = None
    max_watts: int | None = None
    left_out: Sequence[str] = ()
    models: Mapping[str, str] = field(default_factory=dict)

    def with_models(self, models: Mapping[str, str]) -> Hardware:
        known = {uuid: models[uuid] for uuid in self.uuids if uuid in models}
        usual = Counter(known.values()).most_common(1)
        return replace(self, models=known, model=next((name for name, _ in usual), None))

    def manifest(self, cluster_id: int, agent: Address, since: int) -> GpuSet:
        records = (
            GpuRecord(
                uuid=uuid,
                agent=agent,
                from_ms=since * 1_000,
                until_ms=STILL_IN_SERVICE_MS,
                sample_interval_ms=_SAMPLE_INTERVAL_MS,
            )
            for uuid in self.uuids
        )
        return GpuSet(ClusterId(cluster_id), records)

    def figures(self, named: str | None) -> GpuModel:
        """Return the default figures of the model `named`, or else of the detected model. The
        driver's power limit overrides the model's."""
        model = gpu_model_or_guess(named or self.model or "")
        max_watts = self.max_watts or model.max_watts
        return replace(model, max_watts=max_watts, idle_watts=min(model.idle_watts, max_watts))


def model_warnings(uuids: Iterable[str], models: Mapping[str, str], declared: str) -> list[str]:
    """Warn of those GPUs whose model is not the cluster's `declared` one."""
    expected = gpu_model_or_guess(declared).name
    # A name of the user's own says nothing about a model that is not in the table either.
    is_own_name = find_gpu_model(declared) is None and len(set(models.values())) == 1
    others = defaultdict[str, list[str]](list)
    for uuid in uuids:
        name = models.get(uuid, declared)
        differs = gpu_model_or_guess(name).name != expected
        if differs and (find_gpu_model(name) or not is_own_name):
            others[name].append(uuid)
    return [
        f"warning: the cluster's model is {declared}, but these GPUs are {name}:"
        f" {', '.join(abridged(sorted(found)))}. Holders and lessees are told one model, and costs"
        " are capped by its power. Give each model a cluster of its own."
        for name, found in others.items()
    ]


async def find(agent: Mapping[str, str]) -> Hardware:
    """Find the GPUs that an agent with these settings would measure.

    Raises NoDriver, SourceUnavailable if no GPU can be read, or ConfigurationError.
    """
    match agent["source"]:
        case "nvml":
            return await _find_by_driver(agent)
        case "dcgm":
            return await _find_by_dcgm(agent)
        case "amd":
            meter = ExporterMeter(agent["amd_url"].split(","), parse_amd)
            return Hardware(await listed_by(meter), agent)
        case "prometheus":
            return await _find_by_prometheus(agent)
    raise ConfigurationError(
        f"the metrics source {agent['source']} cannot find GPUs: change the setting `source` in"
        f" [agent]"
    )


def synthetic() -> Hardware:
    uuids = [series.identity for series in self_made_trace(hours=1).series]
    return Hardware(uuids, {"source": "self-made"}, "synthetic")


async def _find_by_dcgm(agent: Mapping[str, str]) -> Hardware:
    models: dict[str, str] = {}

    def parse(text: str) -> Readings:
        for labels in re.findall(r"^DCGM_\w+\{(.*)\}", text, re.MULTILINE | re.IGNORECASE):
            found = dict(re.findall(r'(\w+)="([^"]*)"', labels))
            if (uuid := uuid_of(found)) and (model := model_of(found)):
                models[uuid] = model
        return parse_dcgm(text)

    uuids = await listed_by(ExporterMeter(agent["dcgm_url"].split(","), parse))
    return Hardware(uuids, agent).with_models(models)


async def _find_by_prometheus(agent: Mapping[str, str]) -> Hardware:
    token_file = agent.get("prometheus_token_file")
    server = Prometheus.with_token_file(
        agent["prometheus_url"],
        agent.get("prometheus_selector", ""),
        Path(token_file) if token_file else None,
        tenant=agent.get("prometheus_tenant"),
    )
    meter = PrometheusMeter(server, int(agent.get("prometheus_max_age_s", MAX_AGE_SECONDS)))
    found = await _readable(meter, agent)
    return found.with_models(meter.models)


async def _find_by_driver(agent: Mapping[str, str]) -> Hardware:
    try:
        pynvml.nvmlInit()
    except (pynvml.NVMLError_LibraryNotFound, pynvml.NVMLError_DriverNotLoaded) as error:
        raise NoDriver(f"NVML cannot be initialised: {error}") from None
    except pynvml.NVMLError as error:
        raise SourceUnavailable(f"NVML cannot be initialised: {error}") from None
    try:
        is_attested = agent.get("attested", "").lower() == "true"
        meter = NvmlMeter(pynvml, with_pdi=is_attested)
        return _with_model(await _readable(meter, agent))
    finally:
        with suppress(pynvml.NVMLError):
            pynvml.nvmlShutdown()


async def _readable(meter: Meter, agent: Mapping[str, str]) -> Hardware:
    try:
        readings = await meter.read()
    finally:
        await meter.close()
    if not readings.gpus:
        raise SourceUnavailable(
            "; ".join(readings.missing) or "no usable GPU was found on this machine"
        )
    return Hardware([gpu.uuid for gpu in readings.gpus], agent, left_out=readings.missing)


def _with_model(found: Hardware) -> Hardware:
    """Ask the driver for the GPUs' names and power limits, as far as it knows them."""
    models = {}
    watts = {}
    for uuid in found.uuids:
        with suppress(pynvml.NVMLError):
            handle = pynvml.nvmlDeviceGetHandleByUUID(split_name(uuid).base)
            # Some drivers return a name that is not text.
            with suppress(UnicodeDecodeError):
                models[uuid] = str(pynvml.nvmlDeviceGetName(handle))
            watts[uuid] = pynvml.nvmlDeviceGetPowerManagementLimit(handle) // 1_000
    found = found.with_models(models)
    limits = (limit for uuid, limit in watts.items() if models.get(uuid) == found.model)
    return replace(found, max_watts=max(limits, default=None))
