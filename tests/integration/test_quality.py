"""The revenue audit by hour: busy but unbilled time, and payments by related parties."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain import deployments
from rackstream.chain.abi import contract_abi
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.signing.codec import address_bytes, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, ClusterId
from rackstream.oracle.audit.revenue_auditor import RevenueAuditor
from rackstream.oracle.server.queries.revenue_audit import MAX_HOURS
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    FIRST_EPOCH,
    SECOND_CLUSTER,
    ChainState,
    ReporterNetwork,
    batch_of,
    epoch_batches,
    opened,
    samples_of,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

USD = 10**6
QUALITY_PATH = f"/v1/clusters/{CLUSTER}/quality"
CUSTOMER, RELATED = (customer.address for customer in dev_accounts.CUSTOMERS[:2])
ISSUER = Account(dev_accounts.ISSUER, "issuer").address
BUSY_GPU_SECONDS, BILLED_GPU_SECONDS = 23_040, 14_400
"""80 % and 50 % of an hour of eight GPUs, in GPU-seconds."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters. Two customers paid in the first hour, one of them a declared related party.
    The hour is reported."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("quality")) as network:
        await network.up()
        await network.move_to(epoch_start(FIRST_EPOCH) + 60)
        deployment = deployments.load(chain_state.deployments, LOCAL_CHAIN_ID)
        for customer, dollars in ((CUSTOMER, 5), (RELATED, 3)):
            await pay(network, deployment, customer, dollars * USD)
        declaration = contract_abi("RelatedParties").functions["declare"]
        await send(
            network,
            ISSUER,
            deployment.address_of("RelatedParties"),
            declaration.encode((CLUSTER, RELATED, FIRST_EPOCH, bytes(32))),
        )
        await network.move_to(epoch_end(FIRST_EPOCH))
        await network.send(batches(chain_state))
        await network.reported(FIRST_EPOCH)
        yield network


def batches(chain_state: ChainState) -> list[Any]:
    """The samples of the first hour. Not all busy time of the first cluster is billable."""
    start_ms = epoch_start(FIRST_EPOCH) * 1_000
    end_ms = epoch_end(FIRST_EPOCH) * 1_000
    return [
        *(
            batch_of(
                chain_state,
                agent,
                1,
                [
                    sample._replace(billable_bps=5_000)
                    for sample in samples_of(agent, CLUSTER, start_ms, end_ms)
                ],
                end_ms,
            )
            for agent in AGENTS[:2]
        ),
        *epoch_batches(chain_state, FIRST_EPOCH, AGENTS[2:]),
    ]


async def pay(
    network: ReporterNetwork, deployment: Deployment, customer: Address, amount_usd6: int
) -> None:
    """Pay the cluster with newly minted dollars."""
    waterfall = deployment.address_of("Waterfall")
    stablecoin = deployment.stablecoin_address()
    mint = keccak256(b"mint(address,uint256)")[:4] + address_bytes(customer).rjust(32, b"\0")
    deployer = Account(dev_accounts.DEPLOYER, "deployer").address
    await send(network, deployer, stablecoin, mint + amount_usd6.to_bytes(32))
    approve = contract_abi("Stablecoin").functions["approve"]
    await send(network, customer, stablecoin, approve.encode((waterfall, amount_usd6)))
    receive = contract_abi("Waterfall").functions["receiveIncome"]
    await send(network, customer, waterfall, receive.encode((CLUSTER, amount_usd6, 1, bytes(32))))


async def send(network: ReporterNetwork, sender: Address, to: Address, data: bytes) -> None:
    """Send a transaction from one of the local chain's accounts, and mine it."""
    fields = {"from": sender, "to": to, "data": to_hex(data)}
    sent = await asyncio.to_thread(rpc, network.anvil.port, "eth_sendTransaction", fields)
    tx_hash = bytes.fromhex(sent.removeprefix("0x"))

    async def is_mined() -> bool:
        mined = await network.client.receipt(tx_hash)
        assert mined is None or mined.succeeded
        return mined is not None

    await network.until(is_mined, "a transaction mined")


async def get_quality(network: ReporterNetwork, path: str = QUALITY_PATH, **parameters: int) -> Any:
    answer = await network.get(network.reporters[0], path, **parameters)
    assert answer.status_code == 200, answer.text
    return answer.json()


async def test_get_quality__reported_hour_with_payments__has_its_figures(network):
    """In the first hour, a customer paid $5 and a related party $3."""
    found = await get_quality(network)

    assert found["clusterId"] == CLUSTER
    (hour,) = [hour for hour in found["hours"] if hour["epoch"] == FIRST_EPOCH]
    assert hour == {
        "epoch": FIRST_EPOCH,
        "from": epoch_start(FIRST_EPOCH),
        "to": epoch_end(FIRST_EPOCH),
        "busyGpuSeconds": BUSY_GPU_SECONDS,
        "billableGpuSeconds": BILLED_GPU_SECONDS,
        "leakedGpuSeconds": BUSY_GPU_SECONDS - BILLED_GPU_SECONDS,
        "paidUsd6": str(8 * USD),
        "relatedUsd6": str(3 * USD),
        "unknownUsd6": "0",
    }
    running = found["hours"][0]
    assert running["epoch"] == FIRST_EPOCH + 1
    assert running["busyGpuSeconds"] is None


async def test_get_quality__computed_from_the_chain_alone__is_the_same(network):
    deployment = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
    for cluster_id, hours in ((CLUSTER, 24), (CLUSTER, 1), (SECOND_CLUSTER, MAX_HOURS)):
        reader = RevenueAuditor(Platform(network.client, deployment), ClusterId(cluster_id))
        from_chain = [hour.to_json() for hour in await reader.hours(hours)]
        path = f"/v1/clusters/{cluster_id}/quality"
        assert (await get_quality(network, path, hours=hours))["hours"] == from_chain
        assert from_chain


@pytest.mark.parametrize(
    ("path", "hours", "status", "code"),
    [
        ("/v1/clusters/99/quality", 24, 404, "unknown-cluster"),
        (QUALITY_PATH, 0, 422, "invalid-input"),
        (QUALITY_PATH, MAX_HOURS + 1, 422, "invalid-input"),
    ],
)
async def test_get_quality__invalid_request__reports_the_cause(network, path, hours, status, code):
    answer = await network.get(network.reporters[0], path, hours=hours)
    assert answer.status_code == status
    assert answer.json()["code"] == code


async def test_get_quality__many_at_once__one_succeeds_and_the_others_are_busy(network):
    answers = await asyncio.gather(
        *(network.get(network.reporters[0], QUALITY_PATH) for _ in range(8))
    )
    codes = {answer.status_code for answer in answers}
    assert 200 in codes
    assert codes <= {200, 503}
    for answer in answers:
        if answer.status_code == 503:
            assert answer.json()["code"] == "busy"
            assert answer.headers["Retry-After"] == "1"
