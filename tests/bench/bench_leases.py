"""How soon after a day's last hour is final a keeper has the statements of 1,000 leases."""

import os
import time

import httpx
import psutil
from rich.console import Console

from rackstream.base.concurrency import map_concurrently
from rackstream.domain.leases.lease_statement import leases_domain
from rackstream.domain.telemetry.epochs import epoch_end, epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.types import LOCAL_CHAIN_ID, STILL_IN_SERVICE_MS
from rackstream.sell.leases.reader.statements import StatementCollector
from rackstream.sell.leases.tasks import PARALLEL_LEASES
from tests.bench.tables import FOLDER, WIDTH, Table
from tests.support.deployments.chain_state import make_chain_state
from tests.support.measuring.leasing import LESSEE, OPERATOR, Leasing
from tests.support.measuring.reporting import AGENTS, CLUSTER, FIRST_EPOCH, batch_of, opened
from tests.support.servers.database import postgres

__all__ = ["postgres"]

LEASES = 1_000
HOURS = 24
UNTIL = FIRST_EPOCH + HOURS
INTERVAL_MS = 300_000
AIM_SECONDS = 60
GPUS = GpuSet(
    CLUSTER,
    (
        GpuRecord(f"GPU-{n}", AGENTS[0].address, 0, STILL_IN_SERVICE_MS, INTERVAL_MS)
        for n in range(LEASES)
    ),
)
"""One for each lease. Every tenth skips one sample an hour."""


async def rent_all(leasing):
    offer = await leasing.post(CLUSTER, LEASES, FIRST_EPOCH, HOURS)
    encode = leasing.contract.encode
    for first in range(0, LEASES, 50):
        await leasing.send(LESSEE, "multicall", [encode("rent", offer, 1, FIRST_EPOCH, UNTIL)] * 50)
        placing = [
            encode("place", n + 1, [GPUS.gpus[n].gpu_id], b"") for n in range(first, first + 50)
        ]
        await leasing.send(OPERATOR, "multicall", placing)


async def report(network, epoch):
    start_ms, end_ms = epoch_window_ms(epoch)
    await network.move_to(epoch_end(epoch))
    middle_ms = (start_ms + end_ms) // 2
    for half, (from_ms, until_ms) in enumerate(((start_ms, middle_ms), (middle_ms, end_ms))):
        samples = [
            Sample(gpu.gpu_id, at_ms, 0, 0, 0, 0)
            for number, gpu in enumerate(GPUS)
            for at_ms in range(from_ms, until_ms, INTERVAL_MS)
            if number % 10 or at_ms != middle_ms
        ]
        await network.send(
            [batch_of(network.stage, AGENTS[0], 2 * epoch + half, samples, until_ms)]
        )
    await network.reported(epoch)


def cpu_seconds():
    """Of this process, the reporters and the node."""
    own = psutil.Process()
    return sum(sum(process.cpu_times()[:2]) for process in (own, *own.children()))


async def collect_all(leasing):
    network = leasing.world
    started, cpu_before = time.monotonic(), cpu_seconds()
    reporters = await network.oracle.reporters()
    domain = leases_domain(LOCAL_CHAIN_ID, leasing.contract.address)
    async with httpx.AsyncClient() as http:
        collector = StatementCollector(
            http, [reporter.url for reporter in network.reporters], domain
        )

        async def missing(lease):
            # At first, the reporters may not have indexed the last hour.
            while True:
                statement = (await collector.collect(lease, UNTIL, reporters)).statement
                if statement.until_epoch == UNTIL:
                    return statement.missing_gpu_seconds

        leases = (await leasing.reader.book()).unsettled()
        found = await map_concurrently(missing, leases, PARALLEL_LEASES)
    assert found == [0 if number % 10 else HOURS * 300 for number in range(LEASES)]
    figures = (time.monotonic() - started, cpu_seconds() - cpu_before, os.getloadavg()[0])
    return [f"{figure:.1f}" for figure in figures]


async def test_statements__a_thousand_leases__published(postgres, tmp_path_factory):
    stage = make_chain_state(tmp_path_factory.mktemp("stage"), {CLUSTER: GPUS})
    async with opened(stage, postgres, tmp_path_factory.mktemp("reporters")) as network:
        leasing = await Leasing.on(network)
        await rent_all(leasing)
        network.prepare_reporters()
        for reporter in network.reporters:
            reporter.set(RACKSTREAM_ORACLE_POLL_MS=None, RACKSTREAM_ORACLE_PEER_TIMEOUT_S=None)
            reporter.start()
        await network.ready()
        await network.give_manifests()
        for epoch in range(FIRST_EPOCH, UNTIL):
            await report(network, epoch)
        figures = await collect_all(leasing)
    title = f"Statements of {LEASES:,} leases over {HOURS} hours (aim: {AIM_SECONDS} s)"
    table = Table(title, ["seconds", "CPU seconds of all processes", "load average"], [figures])
    Console(width=WIDTH).print(table.rich())
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / "leases.md").write_text(table.markdown() + "\n")
