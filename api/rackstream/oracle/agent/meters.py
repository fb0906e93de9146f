"""Builds the meter that an agent's settings ask for."""

from typing import Final

from rackstream.base.settings import AgentSettings, SourceKind
from rackstream.domain.attestation.promise import split_name
from rackstream.oracle.agent.sources import exporter, nvml, prometheus
from rackstream.oracle.agent.sources.amd import parse_amd
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.meter import Meter
from rackstream.oracle.agent.sources.named_chips import NamedChips
from rackstream.oracle.recordings.prometheus import Prometheus

_MIN_DEADLINES: Final = {
    SourceKind.NVML: 3,
    SourceKind.DCGM: 5,
    SourceKind.AMD: 5,
    SourceKind.PROMETHEUS: 25,
}


def deadline_of(settings: AgentSettings) -> float:
    """Return the seconds that the agent waits for a reading: usually a third of its interval.

    A silent GPU delays the others' samples by that much, and reporters forgive half an interval.
    """
    return max(settings.sample_interval_ms / 3_000, _MIN_DEADLINES.get(settings.source, 0))


def meter_of(settings: AgentSettings, deadline_seconds: float) -> Meter:
    meter: Meter
    if settings.source is SourceKind.NVML:
        # Imported here because only nodes with NVIDIA's driver need it.
        import pynvml

        meter = nvml.NvmlMeter(
            pynvml,
            deadline_seconds=deadline_seconds,
            links_seconds=settings.sample_interval_ms / 1_000,
            with_pdi=settings.attested and not settings.gpus,
        )
    elif settings.source is SourceKind.PROMETHEUS:
        server = Prometheus.with_token_file(
            settings.prometheus_url,
            settings.prometheus_selector,
            settings.prometheus_token_file,
            tenant=settings.prometheus_tenant,
        )
        meter = prometheus.PrometheusMeter(
            server, settings.prometheus_max_age_s, deadline_seconds=deadline_seconds
        )
    else:
        parse = parse_amd if settings.source is SourceKind.AMD else parse_dcgm
        meter = exporter.ExporterMeter(
            settings.exporter_urls, parse, deadline_seconds=deadline_seconds
        )
    has_pdis = any(split_name(name).pdi for name in settings.gpus)
    return NamedChips(meter, settings.gpus) if has_pdis else meter
