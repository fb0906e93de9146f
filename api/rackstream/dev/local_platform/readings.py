"""Takes plain readings for a local chain. The format is the agent's, but a post covers an hour."""

from __future__ import annotations

from codecs import BOM_UTF8
from collections.abc import Callable
from contextlib import suppress

from pydantic import Field
from pydantic_core import from_json, to_json

from rackstream.agent.sources.push import parse_readings
from rackstream.chain.platform import Platform
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import Conflict, Incoherent, KeyRefused
from rackstream.features.shortcuts.hours import (
    GpuHour,
    SimulatedAgent,
    describe_dispute_window,
    local_reporters,
)
from rackstream.formatting import counted, utc
from rackstream.schemas import Model
from rackstream.types import UINT32_MAX, Epoch


class ReportedHour(Model):
    """The hour that a post covered. It is on chain."""

    gpus: int = Field(description="The number of GPUs that had a reading.")
    epoch: int = Field(description="The reported hour, in hours since 1970.")
    hour: str = Field(description="The start of the reported hour, in UTC.")
    warnings: list[str]


async def report_readings(
    platform: Platform, body: bytes, say: Callable[[str], None]
) -> ReportedHour:
    """Report the next hour of all clusters with simulated GPUs, which share the chain's clock."""
    agent = SimulatedAgent(platform, local_reporters(platform), say)
    clusters: list[GpuSet] = []
    max_watts: dict[str, int] = {}
    epoch = Epoch(0)
    for cluster_id in range(1, await platform.registry.cluster_count() + 1):
        # Clusters that are not live, or that have a real agent, are left out.
        with suppress(Conflict, KeyRefused):
            own_epoch = await agent.next_hour(cluster_id)
            gpus = agent.gpus(cluster_id, own_epoch)
            spec, _ = await platform.registry.spec_at(cluster_id, own_epoch)
            clusters.append(gpus)
            max_watts |= {gpu.uuid: spec.gpu_max_power_watts for gpu in gpus}
            epoch = max(epoch, own_epoch)
    if not clusters:
        raise Conflict("there is no live cluster with simulated GPUs: call create_cluster() first")
    wanted, body = _split_epoch(body)
    readings = parse_readings(body, max_watts)
    if wanted is not None and wanted != epoch:
        firsts = [(await platform.cluster(gpus.cluster_id)).first_epoch for gpus in clusters]
        if not min(firsts) <= wanted < epoch:
            raise Conflict(
                f"the field `epoch` is {wanted}, but the next epoch to report is {epoch} (in hours"
                " since 1970)",
                value=wanted,
                limit=epoch,
            )
        await agent.finish([gpus.cluster_id for gpus in clusters], wanted)
        repeat = f"This hour was already reported, so nothing changed. The next epoch is {epoch}."
        return ReportedHour(
            gpus=len(readings), epoch=wanted, hour=utc(epoch_start(wanted)), warnings=[repeat]
        )
    hours = {
        name: GpuHour(pushed.uptime, pushed.utilisation, pushed.watts)
        for name, pushed in readings.items()
        if pushed.uptime
    }
    for gpus in clusters:
        await agent.post(gpus, epoch, hours)
    await agent.finish([gpus.cluster_id for gpus in clusters], epoch)
    warnings = []
    if silent := len(max_watts) - len(readings):
        warnings.append(
            f"This post left out {counted(silent, 'GPU')}, which counts as downtime. Each post"
            ' covers a new hour: send all GPUs in one list, or name the others as "*".'
        )
    if window := await describe_dispute_window(platform):
        warnings.append(window)
    start = utc(epoch_start(epoch))
    return ReportedHour(gpus=len(readings), epoch=epoch, hour=start, warnings=warnings)


def _split_epoch(body: bytes) -> tuple[Epoch | None, bytes]:
    """Take the optional field `epoch` out of the readings. A real agent has no such field."""
    try:
        document = from_json(body.removeprefix(BOM_UTF8))
    except ValueError:
        # `parse_readings` explains the error.
        return None, body
    entries = document if isinstance(document, list) else [document]
    dated = [entry for entry in entries if isinstance(entry, dict) and "epoch" in entry]
    epochs = {parse_uint(entry.pop("epoch"), "epoch", UINT32_MAX) for entry in dated}
    if len(epochs) > 1:
        raise Incoherent("one request covers one hour: give all its readings the same epoch")
    return (Epoch(epochs.pop()), to_json(document)) if epochs else (None, body)
