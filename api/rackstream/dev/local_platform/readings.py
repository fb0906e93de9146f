"""Takes plain readings for a local chain. The format is the agent's, but a post covers an hour."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AsyncExitStack, contextmanager, suppress
from fractions import Fraction

from rackstream.agent.health import serving
from rackstream.agent.push_route import push_route
from rackstream.agent.sources.push import parse_readings
from rackstream.chain.platform import Platform
from rackstream.dev.localnet.services import HOST
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import Conflict, KeyRefused
from rackstream.features.shortcuts.hours import GpuHour, SimulatedAgent, local_reporters
from rackstream.formatting import utc
from rackstream.kit.cli.connection import Connection, open_platform
from rackstream.types import Epoch


@contextmanager
def serving_readings(
    port: int, connection: Connection, say: Callable[[str], None]
) -> Iterator[None]:
    """Serve `POST /v1/readings` in a thread, during the `with` block. Raises PortTaken."""
    one_at_a_time = asyncio.Lock()

    async def accept(body: bytes) -> Mapping[str, object]:
        async with one_at_a_time:
            platform = await open_platform(connection, "presence", say)
            try:
                return await _report(platform, body, say)
            finally:
                await platform.client.close()

    loop = asyncio.new_event_loop()
    server = AsyncExitStack()
    loop.run_until_complete(
        server.enter_async_context(serving(HOST, port, [push_route(accept, token=None)]))
    )
    threading.Thread(target=loop.run_forever, name="readings", daemon=True).start()
    try:
        yield
    finally:
        asyncio.run_coroutine_threadsafe(server.aclose(), loop).result()
        loop.call_soon_threadsafe(loop.stop)


async def _report(platform: Platform, body: bytes, say: Callable[[str], None]) -> dict[str, object]:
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
        raise Conflict("there is no live cluster with simulated GPUs: create_cluster makes one")
    readings = parse_readings(body, max_watts)
    hours = {
        name: GpuHour(Fraction(1), pushed.utilisation, pushed.watts)
        for name, pushed in readings.items()
        if pushed.is_up
    }
    for gpus in clusters:
        await agent.post(gpus, epoch, hours)
    for gpus in clusters:
        await agent.finish(gpus.cluster_id, epoch)
    return {"gpus": len(readings), "epoch": epoch, "hour": utc(epoch_start(epoch))}
