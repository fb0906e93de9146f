"""A database for the index, and the chain that it copies."""

from collections.abc import AsyncIterator

import pytest
from ape import networks
from ape.api import AccountAPI

from rackstream.base.store.chain_index import ChainIndexStore
from rackstream.base.store.database import Database
from rackstream.chain.batches import BatchingClient
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import IncomeKind
from rackstream.domain.types import Address
from rackstream.kit.index.indexer import ChainIndexer
from tests.support.contracts.scenario import USD, Scenario
from tests.support.contracts.system import System
from tests.support.website.server import deployment_of


@pytest.fixture
def deployment(system: System) -> Deployment:
    return deployment_of(system)


@pytest.fixture
def indexer(client: ChainClient, deployment: Deployment, database: Database) -> ChainIndexer:
    return ChainIndexer(client, lambda: deployment, ChainIndexStore(database), depth=0)


@pytest.fixture
async def client(deployment: Deployment) -> AsyncIterator[BatchingClient]:
    client = BatchingClient(str(networks.active_provider.http_uri), chain_id=deployment.chain_id)
    yield client
    await client.close()


def address(account: AccountAPI) -> Address:
    return Address(str(account.address))


def earn(scenario: Scenario, customer: AccountAPI, cluster_id: int) -> None:
    """Pay $1,000 to a cluster and distribute it."""
    waterfall = scenario.system.waterfall
    scenario.give_usd(customer, 1_000 * USD)
    scenario.system.stablecoin.approve(waterfall, 1_000 * USD, sender=customer)
    waterfall.receiveIncome(
        cluster_id, 1_000 * USD, int(IncomeKind.LEASE), bytes(32), sender=customer
    )
    waterfall.distribute(cluster_id, sender=customer)
