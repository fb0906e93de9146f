"""A live cluster of eight GPUs with one reporter, and an offer of six of them."""

from __future__ import annotations

import pytest

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.features.leases.contract import LeaseOffer
from rackstream.operations.leasing.lease_desk import LeaseDesk
from rackstream.types import STILL_IN_SERVICE_MS, ZERO_DIGEST
from tests.support.gpu_leases import MIRA
from tests.support.oracle import let_name_reporters
from tests.support.revenue import open_books
from tests.support.scenario import Scenario


@pytest.fixture(scope="module")
def gpus():
    """The GPU h is out of service."""
    ends = dict.fromkeys("abcdefg", STILL_IN_SERVICE_MS) | {"h": 1}
    return GpuSet(1, (GpuRecord(uuid, MIRA, 0, end, 60_000) for uuid, end in ends.items()))


@pytest.fixture(scope="module")
def books(
    record, gpus, deployer, admin, registrar, kyc_provider, issuer, operator, oracle_admin, customer
):
    let_name_reporters(record.system(), oracle_admin, admin)
    scenario = Scenario(record.system(), deployer, registrar, kyc_provider, issuer, operator, admin)
    return open_books(scenario, oracle_admin, customer, issuer, gpuSetRoot=gpus.root, gpuCount=8)


@pytest.fixture(scope="module")
def desk(record, books):
    return LeaseDesk(record)


@pytest.fixture(scope="module")
def posted(desk, operator):
    first = desk.next_epoch()
    offer = LeaseOffer(
        operator.address, ZERO_ADDRESS, 1, 6, 2_200_000, first, first + 720,
        min_hours=2, end_fee_bps=1_250, terms_hash=ZERO_DIGEST,
        expires_at=desk.now() + 86_400, salt=0,
    )  # fmt: skip
    return desk.post(offer, operator)


@pytest.fixture(scope="module", autouse=True)
def lease(desk, posted, customer):
    """The customer, who is not attested, has two GPUs for 100 hours."""
    return desk.rent(posted, 2, desk.next_epoch(), desk.next_epoch() + 100, customer)
