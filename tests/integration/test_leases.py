"""Leases with real reporters and a real keeper, from the first hour to the cluster's retirement.

Three reporters run this release, one of them with a remote signer. The fourth is away, or runs the
last release without leases. The tests share the processes and must run in order.
"""

import io
import subprocess
import sys
import zipfile

import pytest
import pytest_asyncio

from rackstream.chain.contracts import ClusterRegistry, Waterfall
from rackstream.domain.telemetry.epochs import epoch_end, epoch_window_ms
from rackstream.domain.telemetry.rules import RULES
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.processes import service_environment
from tests.integration.test_keeper import KEEPERS, Keepers
from tests.support.features.gpu_leases import NOAH, public_key
from tests.support.measuring.leasing import FUNDS, ISSUER, LESSEE, PRICE, Leasing, transact
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    FIRST_EPOCH,
    GPU_SETS,
    ROOT,
    batch_of,
    epoch_batches,
    opened,
    proposer,
    samples_of,
)
from tests.support.required import require
from tests.support.servers.forked import ForkedProgram
from tests.support.servers.older_python import older_python
from tests.support.servers.relay import Relay, honest

pytestmark = pytest.mark.asyncio(loop_scope="module")

BEFORE_LEASES = "77cab0c"
"""The commit of the last release without leases."""

GPUS = GPU_SETS[CLUSTER].agent_gpus(AGENTS[0].address)
FAILING, SHARED_GPU, OTHER, SPARE_GPU = (gpu.gpu_id for gpu in GPUS)
OLDER, REMOTE = proposer(FIRST_EPOCH + 3), proposer(FIRST_EPOCH)
HOURS = 10


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(chain_state, postgres, tmp_path_factory):
    async with opened(
        chain_state, postgres, tmp_path_factory.mktemp("leases"), is_migrated=False
    ) as network:
        yield network


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def signer(network):
    """The chain's Anvil as a remote signer."""
    relay = Relay(network.anvil.port)
    await relay.start()
    yield relay
    await relay.close()


@pytest_asyncio.fixture(scope="module", loop_scope="module", autouse=True)
async def leasing(network, signer):
    """Leases 1 and 2 have two GPUs each, and one of them in common."""
    leasing = await Leasing.on(network)
    offer = await leasing.post(CLUSTER, 4, FIRST_EPOCH, HOURS)
    for lease_id, gpus in ((1, [FAILING, SHARED_GPU]), (2, [SHARED_GPU, OTHER])):
        await leasing.send(LESSEE, "rent", offer, 2, FIRST_EPOCH, FIRST_EPOCH + HOURS)
        await leasing.place(lease_id, gpus)
    # The older release signs by the first rules. The newest begin with the cluster's last hour.
    network.switch_overs = f"{max(RULES)}={FIRST_EPOCH + 4}"
    network.prepare_reporters()
    network.reporters[REMOTE].set(
        RACKSTREAM_ORACLE_KEY=None,
        RACKSTREAM_ORACLE_SIGNER_URL=signer.url,
        RACKSTREAM_ORACLE_SIGNER_ADDRESS=network.reporters[REMOTE].account.address,
    )
    for reporter in current_reporters(network):
        reporter.start()
    await network.ready(current_reporters(network))
    await network.give_manifests(current_reporters(network))
    return leasing


@pytest.fixture(scope="module")
def keeper(network, leasing):
    keepers = Keepers(network)
    urls = ",".join(reporter.url for reporter in network.reporters)
    yield keepers.start(KEEPERS[0], reporters=urls, lease_hours=2, turn_s=0, day_gwei=10**9)
    keepers.stop()


def current_reporters(network):
    return [one for number, one in enumerate(network.reporters) if number != OLDER]


async def measure(network, epoch):
    """FAILING sends nothing from ten minutes into the first hour on."""
    start_ms, end_ms = epoch_window_ms(epoch)
    fails_at_ms = epoch_window_ms(FIRST_EPOCH)[0] + 600_000
    samples = samples_of(AGENTS[0], CLUSTER, start_ms, end_ms)
    samples = [sample for sample in samples if sample.gpu != FAILING or sample.at_ms < fails_at_ms]
    batch = batch_of(network.stage, AGENTS[0], epoch - FIRST_EPOCH + 1, samples, end_ms)
    await network.move_to(epoch_end(epoch))
    await network.send([batch, *epoch_batches(network.stage, epoch, AGENTS[1:])])


async def missing_gpu_seconds(network, reporter, lease_id, hours):
    """What a reporter states of the first hours, once it has indexed them."""

    async def statement():
        path = f"/v1/leases/{lease_id}/statement"
        return (await network.get(reporter, path, until=FIRST_EPOCH + hours)).json()

    async def is_complete():
        return (await statement()).get("untilEpoch") == FIRST_EPOCH + hours

    await network.until(is_complete, "a statement")
    return (await statement())["missingGpuSeconds"]


async def test_statement__hour_in_its_dispute_window_or_unknown_lease__is_not_found(
    network, leasing
):
    """Only leases 1 and 2 exist. The first hour is reported, but can still be disputed."""
    await network.set_dispute_window(600)
    await network.move_to(epoch_end(FIRST_EPOCH) - 1_800)
    await leasing.place(1, [SPARE_GPU, SHARED_GPU])
    await measure(network, FIRST_EPOCH)
    reporter = current_reporters(network)[0]

    async def is_waiting():
        report = await network.get(reporter, f"/v1/clusters/{CLUSTER}/reports/{FIRST_EPOCH}")
        return report.is_success

    await network.until(is_waiting, "the report")
    for lease_id, code in ((1, "nothing-to-state"), (3, "unknown-lease")):
        answer = await network.get(reporter, f"/v1/leases/{lease_id}/statement")
        assert answer.status_code == 404
        assert answer.json()["code"] == code


async def test_statement__gpu_failed_and_replaced__lacks_only_the_rest_of_that_hour(network):
    """A GPU of lease 1 failed ten minutes into the first hour. Its replacement counts from the
    second hour, so 3,000 seconds are missing."""
    await network.set_dispute_window(0)
    # The first hour must be final before the next report. That one would otherwise wait for the
    # turn of the reporter that is not running, on a clock that stands still.
    await network.move_to(epoch_end(FIRST_EPOCH) + 1_800)
    await missing_gpu_seconds(network, current_reporters(network)[0], lease_id=1, hours=1)
    await measure(network, FIRST_EPOCH + 1)
    for reporter in current_reporters(network):
        for hours in (2, 1):
            assert await missing_gpu_seconds(network, reporter, lease_id=1, hours=hours) == 3_000


async def test_statement__gpu_leased_twice__is_missing_for_the_later_lease(network):
    """Leases 1 and 2 have one GPU in common."""
    for reporter in current_reporters(network):
        assert await missing_gpu_seconds(network, reporter, lease_id=2, hours=2) == 2 * 3_600


async def test_access__as_a_process__opens_and_closes_at_resale(network, leasing):
    calls = network.folder / "calls"
    calls.touch()
    environment = service_environment(
        RACKSTREAM_CHAIN_ID=str(LOCAL_CHAIN_ID),
        RACKSTREAM_RPC_URL=network.anvil.url,
        RACKSTREAM_CLOCK="chain",
        RACKSTREAM_DEPLOYMENTS_DIR=str(network.stage.deployments),
        RACKSTREAM_ACCESS_CLUSTER_ID=str(CLUSTER),
        RACKSTREAM_ACCESS_GPUS=GPUS[2].uuid,
        RACKSTREAM_ACCESS_HOOK=f"""sh -c 'echo "$0 $(cat)" >> {calls}'""",
        RACKSTREAM_ACCESS_DATA_DIR=str(network.folder / "access"),
        RACKSTREAM_ACCESS_POLL_MS="100",
    )
    command = [sys.executable, "-m", "rackstream", "access"]
    access = ForkedProgram(
        "access", command, environment, network.folder / "access.log", lambda: True
    )

    async def hook_received(text):
        return text in calls.read_text()

    await leasing.send(LESSEE, "setKey", 2, public_key(1))
    access.launch()
    try:
        await network.until(lambda: hook_received(public_key(1).decode()), "opened")
        await leasing.send(LESSEE, "transferFrom", LESSEE, NOAH, 2)
        await network.until(lambda: hook_received(f'"holder":"{NOAH}","sshKey":null'), "resold")
    finally:
        access.stop()
    assert [line.split()[0] for line in calls.read_text().splitlines()] == ["open", "close", "open"]


async def test_keeper__a_signer_refuses_statements__warns_and_the_reporter_stays_ready(
    network, leasing, signer, request
):
    async def refuse(message, forward):
        answer = await forward(message)
        refusal = b'{"error": {"message": "not allowed"}}'
        return answer.with_body(refusal) if b"Statement" in message.body else answer

    signer.behaviour = refuse
    keeper = request.getfixturevalue("keeper")

    async def has_warned():
        return "not allowed" in (await network.get(keeper, "/readyz")).text

    await network.until(has_warned, "a warning")
    assert await network.is_ready(network.reporters[REMOTE])
    assert not (await leasing.reader.book()).lease(1).settlements


async def test_report__needs_a_reporter_of_the_release_before__is_posted(network, leasing):
    archive = subprocess.run(  # noqa: ASYNC221
        ["git", "archive", "--format=zip", BEFORE_LEASES, "api"],
        cwd=ROOT, capture_output=True, check=False,
    )  # fmt: skip
    require(archive.returncode == 0, "needs the repository's history")
    zipfile.ZipFile(io.BytesIO(archive.stdout)).extractall(network.folder / "older")
    older = network.reporters[OLDER]
    away = network.reporters[proposer(FIRST_EPOCH + 1)]
    older.set(PYTHONPATH=str(network.folder / "older" / "api"), RACKSTREAM_ORACLE_SWITCH_OVERS=None)
    older.python = older_python()
    older.start()
    await network.ready([older])
    await network.give_manifests([older])
    assert "leases/" not in (await network.get(older, "/openapi.json")).text
    away.kill()
    # It signs the first of these reports, and proposes the second.
    for epoch in (FIRST_EPOCH + 2, FIRST_EPOCH + 3):
        await measure(network, epoch)
        await network.reported(epoch)
    away.start()
    await network.ready([away])
    # Lease 2 lacked one GPU in each of the four hours.
    assert await missing_gpu_seconds(network, away, lease_id=2, hours=4) == 4 * 3_600


async def test_keeper__cluster_retires__refunds_without_a_claim_and_leaves_nothing(
    network, leasing, signer, keeper
):
    """LESSEE rented two leases of two GPUs, and passed lease 2 on to NOAH. Lease 1 missed 3,000
    GPU-seconds, and lease 2 always lacked one GPU."""
    signer.behaviour = honest
    last = await network.oracle.next_epoch(CLUSTER)
    registry = ClusterRegistry(network.client, leasing.deployment.address_of("ClusterRegistry"))
    await transact(network, ISSUER, registry.address, registry.encode("retire", CLUSTER))
    await measure(network, last)

    async def is_empty():
        return await leasing.coin.balance_of(leasing.contract.address) == 0

    await network.until(is_empty, "everything paid out")
    served_hours = last + 1 - FIRST_EPOCH
    outage_refund = 3_000 * PRICE // 3_600
    unserved_refund = 2 * (HOURS - served_hours) * PRICE
    assert (
        await leasing.coin.balance_of(LESSEE)
        == FUNDS - 4 * HOURS * PRICE + outage_refund + unserved_refund
    )
    assert await leasing.coin.balance_of(NOAH) == served_hours * PRICE + unserved_refund
    waterfall = Waterfall(network.client, leasing.deployment.address_of("Waterfall"))
    # Three of the four rented GPUs were delivered.
    assert (await waterfall.state(CLUSTER)).received == 3 * served_hours * PRICE - outage_refund
    assert "loop crashed" not in "".join(service.log() for service in (keeper, *network.reporters))
