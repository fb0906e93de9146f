"""A live cluster of eight GPUs with one reporter, and an offer of six of them."""

import asyncio

import pytest
from ape import chain

from rackstream.chain.client import ChainClient
from rackstream.chain.leases.book import read_book
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS
from rackstream.sell.leases import plans
from tests.support.contracts.oracle import let_name_reporters
from tests.support.contracts.revenue import open_income_cluster
from tests.support.contracts.scenario import Scenario
from tests.support.contracts.system import instance
from tests.support.features.gpu_leases import MIRA


@pytest.fixture(scope="module")
def gpus():
    """The GPU h is out of service."""
    ends = dict.fromkeys("abcdefg", STILL_IN_SERVICE_MS) | {"h": 1}
    return GpuSet(1, (GpuRecord(uuid, MIRA, 0, end, 60_000) for uuid, end in ends.items()))


@pytest.fixture(scope="module")
def income_cluster(
    record, gpus, deployer, admin, registrar, kyc_provider, issuer, operator, oracle_admin, customer
):
    let_name_reporters(record.system(), oracle_admin, admin)
    scenario = Scenario(record.system(), deployer, registrar, kyc_provider, issuer, operator, admin)
    return open_income_cluster(
        scenario, oracle_admin, customer, issuer, gpuSetRoot=gpus.root, gpuCount=8
    )


@pytest.fixture(scope="module")
def contract(record):
    """Leases, for calls that no planner makes."""
    return instance("Leases", record.deployment.address_of("Leases"))


@pytest.fixture(scope="module")
def posted(record, income_cluster, operator):
    terms = {"gpus": 6, "price_usd6": 2_200_000, "hours": 720, "min_hours": 2, "end_fee_bps": 1_250}
    record.send(operator, plans.plan_offer, 1, **terms)
    (found,) = record.read(read_book).offers.values()
    return found


@pytest.fixture(scope="module", autouse=True)
def lease(record, posted, customer):
    """The customer, who is not attested, has two GPUs for 100 hours."""
    record.send(customer, plans.plan_rental, posted.short_id, 2, 100)
    return record.read(read_book).lease(1)


@pytest.fixture
def run_async():
    with asyncio.Runner() as runner:
        yield runner.run


@pytest.fixture
def client(run_async):
    client = ChainClient(str(chain.provider.http_uri), chain_id=31337)
    yield client
    run_async(client.close())
