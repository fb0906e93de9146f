"""From the end of an epoch to its report on chain, an epoch after another."""

import asyncio
import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import Epoch
from rackstream.simulate.localnet.anvil import rpc
from tests.bench.oracle.fleet import Fleet
from tests.bench.oracle.scene import BATCHES, GPUS, RACKS
from tests.support.measuring.reporting import ReporterNetwork, proposer

LOOK_SECONDS = 0.01
"""Between two looks at the newest block."""


@dataclass(frozen=True)
class Latency:
    """Seconds of one epoch.

    Attributes:
        taken: From the end of the epoch until every reporter had taken every closing batch.
        agreeing: The proposer's own work: gathering, computing, signing, a quorum's signatures.
        mined: From the end of the epoch until the report was mined.
    """

    epoch: Epoch
    taken: float
    agreeing: float
    mined: float


async def measure_epoch(network: ReporterNetwork, fleet: Fleet, epoch: Epoch) -> Latency:
    """Let an epoch pass and its report be mined.

    1. A second before its end everything is handed in but each agent's last batch.
    2. A block at the first second after it is the end of the epoch, for all who go by the chain.
    3. At once every agent hands in its last batch, with which it declares the epoch complete.
    4. The first block with a transaction has the report: nothing else is sent to this chain.
    """
    stage = network.stage
    await network.move_to(epoch_end(epoch) - 1)
    for number in range(BATCHES - 1):
        await fleet.send([rack.batch(stage, epoch, number) for rack in RACKS])
    closing = [rack.batch(stage, epoch, BATCHES - 1) for rack in RACKS]
    ended = time.perf_counter()
    await network.move_to(epoch_end(epoch))
    watching = asyncio.create_task(_first_transaction(network))
    await fleet.send(closing)
    taken = time.perf_counter()
    mined = await watching
    await _check_figures(network, epoch)
    return Latency(epoch, taken - ended, _agreeing(network, epoch), mined - ended)


async def _first_transaction(network: ReporterNetwork) -> float:
    """When the newest block has a transaction."""
    found = 0.0

    async def is_there() -> bool:
        nonlocal found
        newest = await asyncio.to_thread(
            rpc, network.anvil.port, "eth_getBlockByNumber", "latest", False
        )
        found = time.perf_counter()
        await asyncio.sleep(LOOK_SECONDS)
        return bool(newest["transactions"])

    await network.until(is_there, "a report on chain", seconds=300)
    return found


async def _check_figures(network: ReporterNetwork, epoch: Epoch) -> None:
    """All clusters are reported, and were available for the whole epoch."""
    readings = [await network.reading(rack.cluster_id) for rack in RACKS]
    assert {reading.epoch for reading in readings} == {epoch}
    assert all(
        reading.available_gpu_seconds == reading.contracted_gpu_seconds > 0
        and reading.available_gpu_seconds % (GPUS * 3_600) == 0
        for reading in readings
    )


def _agreeing(network: ReporterNetwork, epoch: Epoch) -> float:
    """What the proposer's log says."""
    for line in _log(network, epoch):
        if (line.get("event"), line.get("epoch")) == ("agreed", epoch):
            return float(line["seconds"])
    raise AssertionError(f"nobody says that epoch {epoch} was agreed on")


def _log(network: ReporterNetwork, epoch: Epoch) -> Iterator[dict[str, Any]]:
    for line in network.reporters[proposer(epoch)].log().splitlines():
        try:
            yield json.loads(line)
        except ValueError:
            continue
