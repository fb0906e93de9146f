"""How soon after an epoch its report is on chain, and what the oracle's operations cost."""

import secrets
from collections.abc import AsyncIterator

import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.types import Epoch
from tests.bench.oracle.fleet import Fleet
from tests.bench.oracle.latency import measure_epoch
from tests.bench.oracle.results import Results, publish
from tests.bench.oracle.scene import RACKS, make_hundred_clusters, start_reporters
from tests.support.measuring.reporting import ReporterNetwork
from tests.support.servers.database import postgres

__all__ = ["postgres"]

EPOCHS = 5


@pytest.fixture
async def network(
    postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    chain_state = make_hundred_clusters(tmp_path_factory.mktemp("stage"))
    prefix = f"b{secrets.token_hex(4)}_"
    network = await start_reporters(
        chain_state, tmp_path_factory.mktemp("reporters"), lambda name: postgres.url(prefix + name)
    )
    yield network
    await network.close()


async def test_report__a_hundred_clusters__published(network):
    first = await network.oracle.next_epoch(RACKS[0].cluster_id)
    async with Fleet(network.reporters) as fleet:
        latencies = [
            await measure_epoch(network, fleet, Epoch(first + number)) for number in range(EPOCHS)
        ]
    publish(Results(tuple(latencies)))
