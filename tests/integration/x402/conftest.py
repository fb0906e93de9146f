import secrets
from collections.abc import AsyncIterator, Iterator

import pytest

from rackstream.base.store.database import Database
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain.client import ChainClient
from tests.support.chain.own_node import Node
from tests.support.gateway.odd_upstream import OddUpstream
from tests.support.gateway.selling import GatewayProcess
from tests.support.gateway.x402_chain import CHAIN_ID, Cashier, Market, open_market
from tests.support.gateway.x402_gateway import ODD_MODEL, selling


@pytest.fixture(scope="session")
def market() -> Iterator[Market]:
    node = Node()
    node.start(CHAIN_ID)
    try:
        yield open_market(node)
    finally:
        node.kill()


@pytest.fixture
async def cashier(market: Market, database: Database) -> AsyncIterator[Cashier]:
    cashier = Cashier(market, database)
    yield cashier
    await cashier.close()


@pytest.fixture
async def client(market: Market) -> AsyncIterator[ChainClient]:
    client = ChainClient(market.node.url, chain_id=CHAIN_ID)
    yield client
    await client.close()


@pytest.fixture(scope="package")
def odd_upstream() -> Iterator[OddUpstream]:
    upstream = OddUpstream().start()
    yield upstream
    upstream.stop()


@pytest.fixture(scope="module")
def gateway(
    market: Market,
    postgres: EmbeddedPostgres,
    odd_upstream: OddUpstream,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[GatewayProcess]:
    """This gateway uses the same key as the `Cashier`, so they must not run at the same time."""
    # One worker may see more than one market.
    folder, url = (
        tmp_path_factory.mktemp("gateway"),
        postgres.migrated_url(f"x{secrets.token_hex(6)}"),
    )
    with selling(market, folder, url, {ODD_MODEL: odd_upstream.url}) as process:
        yield process
