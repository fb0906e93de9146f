"""Reporters with a faulty network: a relay in front of one of them delays or drops requests."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.simulate.localnet import dev_accounts
from tests.support.measuring.reporting import (
    FIRST_EPOCH,
    SECOND_CLUSTER,
    ChainState,
    ReporterNetwork,
    opened,
    proposer,
)
from tests.support.servers.relay import Forward, Message, Relay

BEHIND = dev_accounts.REPORTERS[proposer(FIRST_EPOCH, 1)]
"""The reporter behind the relay; it is not the proposer."""


@pytest.fixture
async def relay() -> AsyncIterator[Relay]:
    relay = Relay(0)
    await relay.start()
    yield relay
    await relay.close()


@pytest.fixture
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path: Path, relay: Relay
) -> AsyncIterator[ReporterNetwork]:
    async with opened(chain_state, postgres, tmp_path) as network:
        network.add_reporters(urls={BEHIND.address: relay.url})
        (behind,) = [reporter for reporter in network.reporters if reporter.account == BEHIND]
        relay.target = int(behind.url.rpartition(":")[2])
        await network.ready()
        await network.give_manifests()
        yield network


async def test_report__peer_silent__one_timeout_for_any_number_of_clusters(network, relay):
    shard_requests = set()

    async def silent(request: Message, forward: Forward) -> None:
        if request.path.partition("?")[0].endswith("/shards"):
            shard_requests.add(request.path)
        await asyncio.Event().wait()

    relay.become(silent)
    await network.measure(FIRST_EPOCH)
    await network.reported(FIRST_EPOCH)
    await network.reported(FIRST_EPOCH, SECOND_CLUSTER)
    assert len(shard_requests) == 1
