"""Shops for this folder's tests; each test has its own customers."""

from collections.abc import Iterator

import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.odd_upstream import OddUpstream
from tests.support.gateway.selling import GatewaySetup
from tests.support.measuring.reporting import ChainState


@pytest.fixture(scope="package")
def gateway_setup(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[GatewaySetup]:
    # A package's fixture can be set up twice, and a new chain needs a new database.
    folder = tmp_path_factory.mktemp("shop")
    gateway_setup = GatewaySetup.open(chain_state, folder, postgres.migrated_url(folder.name))
    yield gateway_setup
    gateway_setup.close()


@pytest.fixture(scope="package")
def odd_upstream() -> Iterator[OddUpstream]:
    upstream = OddUpstream().start()
    yield upstream
    upstream.stop()


@pytest.fixture(scope="package")
def impatient_gateway(
    chain_state: ChainState,
    postgres: EmbeddedPostgres,
    odd_upstream: OddUpstream,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[GatewaySetup]:
    """A shop with only the odd server, whose gateway has short time limits."""
    folder = tmp_path_factory.mktemp("bad")
    gateway_setup = GatewaySetup.open(
        chain_state,
        folder,
        postgres.migrated_url(folder.name),
        upstreams=[odd_upstream.url],
        has_model=False,
        idle_s=1,
        patience_s=2,
    )
    yield gateway_setup
    gateway_setup.close()


@pytest.fixture(scope="package")
def lenient_gateway(
    impatient_gateway: GatewaySetup, postgres: EmbeddedPostgres
) -> Iterator[GatewaySetup]:
    """A second gateway for the odd server, whose time limits no test reaches."""
    limits = {"idle_s": 60, "first_byte_s": 120, "patience_s": 30}
    url = postgres.migrated_url(f"{impatient_gateway.folder.name}_patient")
    gateway_setup = impatient_gateway.beside(Account(121, "patient"), url, **limits)
    yield gateway_setup
    gateway_setup.gateway.stop()
