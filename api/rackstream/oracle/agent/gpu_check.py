"""The part of `rackstream agent check` that reads the GPUs, and judges them as the agent does."""

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from rackstream.base.clock import SystemClock
from rackstream.base.settings import AgentSettings
from rackstream.domain.errors import ConfigurationError, SourceUnavailable
from rackstream.domain.formatting import counted
from rackstream.domain.redaction import redacted
from rackstream.domain.telemetry import xids
from rackstream.kit.service.preflight.findings import Finding, Verdict, bad, noted, unchecked
from rackstream.oracle.agent.meters import deadline_of
from rackstream.oracle.agent.sources.energy import EnergyCounters
from rackstream.oracle.agent.sources.faults import FaultWatch, health_file
from rackstream.oracle.agent.sources.meter import Meter, Reading, Readings


async def check_gpus(
    meter: Meter, settings: AgentSettings
) -> tuple[frozenset[str] | None, list[Finding]]:
    """Return the GPUs to sample (None if the meter cannot be read) and the findings."""
    deadline = deadline_of(settings)
    try:
        readings, seconds = await _timed_reading(meter)
        if seconds > deadline and not readings.missing:
            # A first reading can be slow only because the driver starts the GPUs.
            readings, seconds = await _timed_reading(meter)
    except (SourceUnavailable, ConfigurationError) as error:
        return None, [bad("gpus", redacted(error.message))]
    finally:
        await meter.close()
    only = frozenset(settings.gpus)
    gpus = [gpu for gpu in readings.gpus if not only or gpu.uuid in only]
    sampled = frozenset(gpu.uuid for gpu in gpus)
    findings = [Finding(Verdict.GOOD if sampled else Verdict.BAD, "gpus", f"{len(sampled)} read")]
    findings += [bad("gpus", redacted(message)) for message in readings.missing]
    if seconds > deadline:
        text = f"a reading took {seconds:.1f} s, but the agent waits only {deadline:.3g} s"
        remedy = "Slower GPUs count as down: speed up the source, or register a longer interval"
        findings.append(noted("speed", f"{text}. {remedy}"))
    try:
        findings += _faults(gpus, settings.health_folder)
    except ConfigurationError as error:
        findings.append(bad("health", error.message))
    except OSError as error:
        findings.append(unchecked("health", f"the agent's record of faults is unreadable: {error}"))
        findings += _faults(gpus, folder=None)
    findings += _blind_spots(gpus)
    if unread := ", ".join(sorted(only - sampled)):
        findings.append(bad("gpus", f"not found: {unread} (RACKSTREAM_AGENT_GPUS)"))
    return sampled, findings


async def _timed_reading(meter: Meter) -> tuple[Readings, float]:
    clock = asyncio.get_running_loop().time
    started = clock()
    readings = await meter.read()
    return readings, clock() - started


def _faults(gpus: Sequence[Reading], folder: Path | None) -> list[Finding]:
    """Name the GPUs that count as down, by their reading or by a fault that the agent recorded."""
    counters = EnergyCounters(folder)
    findings = []
    for gpu in gpus:
        file = health_file(folder, gpu.uuid)
        energy_mj = counters.of(gpu.uuid).add_counter(gpu.energy_mj, SystemClock().now_ms())
        code = FaultWatch(file).preview(gpu.xid, gpu.vitals, energy_mj)
        if xids.is_draining(code):
            text = f"GPU {gpu.uuid} counts as down, with the code {code}"
            findings.append(bad("health", text, _way_out(gpu, code, file)))
    return findings


def _way_out(gpu: Reading, code: int, file: Path | None) -> str:
    if code == xids.SLOWED:
        return "check its cooling and power. It is up again once the agent sees normal clocks"
    if code == xids.NVLINK_LOST:
        return f"repair its NVLink. If you switched the link off, delete {file}"
    is_still_shown = xids.is_draining(FaultWatch().preview(gpu.xid, gpu.vitals, None))
    if is_still_shown:
        return (
            "reset the GPU, and restart its exporter if it has one. If the code stays, replace it"
        )
    return f"reset the GPU. If it has been reset since this fault, delete {file}"


def _blind_spots(gpus: Sequence[Reading]) -> Iterator[Finding]:
    unknown = Counter(condition for gpu in gpus for condition in gpu.vitals.unknown())
    if unmetered := sum(not (gpu.energy_mj or gpu.power_mw) for gpu in gpus):
        unknown["energy or power, which therefore goes unpaid"] = unmetered
    if unknown:
        conditions = "; ".join(
            f"{name} ({counted(count, 'GPU')})" for name, count in unknown.items()
        )
        yield noted("health", f"the source does not show: {conditions}")
