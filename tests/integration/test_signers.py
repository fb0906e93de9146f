"""Reporters with a remote signer, and with different keys for reports and transactions.

The first reporter's two keys are in a separate anvil behind a relay. The second reporter has two
local keys; the others use one key for both.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from functools import partial

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import reporter_registry_domain
from rackstream.domain.telemetry.reports import possession_message
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, Epoch
from rackstream.simulate.localnet import dev_accounts
from tests.support.chain.own_node import Node
from tests.support.measuring.reporting import (
    CLUSTER,
    FIRST_EPOCH,
    ChainState,
    ReporterNetwork,
    ReporterProcess,
    opened,
    proposer,
)
from tests.support.servers.forked import run_forked
from tests.support.servers.relay import Forward, Message, Relay, honest

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.chaos]

WITH_REMOTE_SIGNER = proposer(FIRST_EPOCH)
"""The reporter with the remote signer; it proposes the first epoch."""

WITH_TWO_KEYS = (WITH_REMOTE_SIGNER + 1) % len(dev_accounts.REPORTERS)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def signer_node() -> AsyncIterator[Node]:
    """The remote signer, with the keys of all development accounts."""
    node = Node()
    await start(node)
    yield node
    node.kill()


async def start(signer_node: Node) -> None:
    await asyncio.to_thread(signer_node.start, accounts=40)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def relay(signer_node: Node) -> AsyncIterator[Relay]:
    """A relay in front of the signer."""
    relay = Relay(signer_node.port)
    await relay.start()
    yield relay
    await relay.close()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState,
    postgres: EmbeddedPostgres,
    relay: Relay,
    tmp_path_factory: pytest.TempPathFactory,
) -> AsyncIterator[ReporterNetwork]:
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("signers")) as network:
        network.prepare_reporters()
        remote = network.reporters[WITH_REMOTE_SIGNER]
        apart = network.reporters[WITH_TWO_KEYS]
        remote.set(
            RACKSTREAM_ORACLE_KEY=None,
            RACKSTREAM_ORACLE_SIGNER_URL=relay.url.replace("//", "//reporter:hidden@"),
            RACKSTREAM_ORACLE_SIGNER_ADDRESS=remote.account.address,
            RACKSTREAM_ORACLE_TRANSMITTER_SIGNER_ADDRESS=gas_payer_of(WITH_REMOTE_SIGNER),
        )
        key = dev_accounts.TRANSMITTERS[WITH_TWO_KEYS].key
        apart.set(RACKSTREAM_ORACLE_TRANSMITTER_KEY="0x" + key.hex())
        for reporter in network.reporters:
            reporter.start()
        await network.ready()
        await network.give_manifests()
        yield network


def gas_payer_of(number: int) -> Address:
    return dev_accounts.TRANSMITTERS[number].address


async def next_epoch(network: ReporterNetwork) -> Epoch:
    return Epoch(await network.oracle.next_epoch(CLUSTER))


async def transmitter(network: ReporterNetwork, epoch: Epoch) -> str:
    """The account that posted the only report of an epoch."""
    (report,) = await network.reports(epoch)
    return str(report["transmitter"])


async def readiness(network: ReporterNetwork, reporter: ReporterProcess) -> Mapping[str, object]:
    answer: Mapping[str, object] = (await network.get(reporter, "/readyz")).json()
    return answer


async def has_metrics(network: ReporterNetwork, reporter: ReporterProcess, *lines: str) -> bool:
    metrics = (await network.get(reporter, "/metrics")).text.splitlines()
    return all(line in metrics for line in lines)


async def test_report__remote_signer__signed_and_paid_by_its_two_accounts(network):
    remote = network.reporters[WITH_REMOTE_SIGNER]
    nonce = await network.client.nonce_of(remote.account.address)
    await network.measure(FIRST_EPOCH)
    await network.reported(FIRST_EPOCH)
    assert await transmitter(network, FIRST_EPOCH) == gas_payer_of(WITH_REMOTE_SIGNER)
    # The signer's account has sent no transaction.
    assert await network.client.nonce_of(remote.account.address) == nonce

    async def is_read() -> bool:
        path = f"/v1/clusters/{CLUSTER}/reports/{FIRST_EPOCH}"
        answer = await network.get(remote, path)
        return answer.status_code == 200 and remote.account.address in {
            entry["reporter"] for entry in answer.json()["signatures"]
        }

    await network.until(is_read, "the report has the remote signer's signature")
    status = await readiness(network, remote)
    assert status["reporter"] == remote.account.address
    assert status["transmitter"] == gas_payer_of(WITH_REMOTE_SIGNER)
    assert status["signer"] == "ok"
    assert status["isReady"] is True


async def test_report__separate_local_keys__is_paid_by_the_transmitter(network):
    epoch = await next_epoch(network)
    assert proposer(epoch) == WITH_TWO_KEYS
    apart = network.reporters[WITH_TWO_KEYS].account.address
    nonce = await network.client.nonce_of(apart)
    await network.measure(epoch)
    await network.reported(epoch)
    assert await transmitter(network, epoch) == gas_payer_of(WITH_TWO_KEYS)
    assert await network.client.nonce_of(apart) == nonce


async def test_report__signer_stops_and_restarts__resumes(network, signer_node):
    epoch = await next_epoch(network)
    remote = network.reporters[WITH_REMOTE_SIGNER]
    dead = network.reporters[(WITH_REMOTE_SIGNER + 3) % 4]
    # With one reporter down, there is no quorum without the remote signer.
    dead.kill()
    signer_node.kill()

    async def is_unready() -> bool:
        status = await readiness(network, remote)
        return not status["isReady"] and "is unavailable" in str(status["signer"])

    await network.until(is_unready, "not ready without its signer")
    usable = 'rackstream_signer_usable{signs="reports"}'
    lines = (f"{usable} 0.0", "rackstream_ready 0.0")
    await network.until(partial(has_metrics, network, remote, *lines), "told by the metrics")

    # The hour cannot be reported.
    await network.measure(epoch)

    async def is_without_quorum() -> bool:
        return "no quorum" in network.reporters[proposer(epoch)].log()

    await network.until(is_without_quorum, "no quorum without the signer")
    assert await next_epoch(network) == epoch

    # With the signer back, it is reported once.
    await start(signer_node)
    await network.reported(epoch)
    assert len(await network.reports(epoch)) == 1
    await network.until(partial(has_metrics, network, remote, f"{usable} 1.0"), "usable again")
    log = remote.log()
    assert "signer failed" in log
    assert "signer works again" in log
    assert "hidden" not in log, "the password in the signer's URL"
    dead.start()
    await network.ready()


async def test_report__signer_stops_before_the_transaction__sent_once_when_it_is_back(
    network, relay
):
    # Advance to an epoch that the reporter with the remote signer proposes.
    while proposer(epoch := await next_epoch(network)) != WITH_REMOTE_SIGNER:
        await network.measure(epoch)
        await network.reported(epoch)
    remote = network.reporters[WITH_REMOTE_SIGNER]
    refused: list[str] = []

    async def drop_transaction_signing(request: Message, forward: Forward) -> Message | None:
        method = json.loads(request.body)["method"]
        if method != "eth_signTransaction":
            return await forward(request)
        refused.append(method)
        return None

    relay.become(drop_transaction_signing)
    before = len(remote.log())
    await network.measure(epoch)

    async def is_waiting() -> bool:
        return "transmission postponed" in remote.log()[before:] and len(refused) > 1

    await network.until(is_waiting, "the transaction waits for its signature")
    assert '"event": "agreed"' in remote.log()[before:]
    assert await next_epoch(network) == epoch

    # The agreed report survives a restart, and is sent when the signer answers again.
    remote.kill()
    remote.start()
    relay.become(honest)
    await network.reported(epoch)
    assert await transmitter(network, epoch) == gas_payer_of(WITH_REMOTE_SIGNER)


async def test_report__signer_signs_something_else__not_used_and_reported(network, relay):
    # Advance to an epoch that another reporter proposes.
    while proposer(epoch := await next_epoch(network)) != WITH_TWO_KEYS:
        await network.measure(epoch)
        await network.reported(epoch)
    remote = network.reporters[WITH_REMOTE_SIGNER]

    async def sign_with_another_key(request: Message, forward: Forward) -> Message:
        call = json.loads(request.body)
        if call["method"].startswith("eth_signTypedData"):
            call["params"][0] = gas_payer_of(WITH_REMOTE_SIGNER)
        return await forward(request.with_body(json.dumps(call).encode()))

    relay.become(sign_with_another_key)
    # The others have a quorum without this reporter.
    await network.measure(epoch)
    await network.reported(epoch)

    async def reports_wrong_signer() -> bool:
        status = await readiness(network, remote)
        return (
            f"signed by {gas_payer_of(WITH_REMOTE_SIGNER)}, not by {remote.account.address}"
            in str(status["signer"])
        )

    await network.until(reports_wrong_signer, "the reporter says what came back")

    # With an honest signer, all reporters become ready again.
    relay.become(honest)
    epoch = await next_epoch(network)
    await network.measure(epoch)
    await network.reported(epoch)
    await network.ready()


async def test_possession__remote_signer__proves_the_key(network, relay):
    remote = network.reporters[WITH_REMOTE_SIGNER]
    operator = gas_payer_of(WITH_TWO_KEYS)
    done = await asyncio.to_thread(
        run_forked,
        "rackstream.oracle",
        "possession",
        "--operator",
        operator,
        env=remote.environment,
    )
    assert done.returncode == 0, done.stderr
    deployments = json.loads((network.stage.deployments / f"{LOCAL_CHAIN_ID}.json").read_text())
    registry = Address(deployments["contracts"]["ReporterRegistry"]["address"])
    domain = reporter_registry_domain(LOCAL_CHAIN_ID, registry)
    message = possession_message(domain, operator, remote.account.address)
    assert done.stdout.strip() == to_hex(remote.account.signer.sign(message.digest))
