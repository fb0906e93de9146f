"""Four reporters with failures of all kinds: every measurement is counted once.

The tests share the processes. Each continues with the next epoch and leaves all reporters running.
"""

import asyncio
import os
import random
import signal
from collections.abc import AsyncIterator
from contextlib import ExitStack

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.codec import parse_digest, to_hex
from rackstream.domain.signing.merkle import verify_proof
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.samples import Sample, sample_leaf
from rackstream.domain.types import CLOSE_SECONDS, ROUND_SECONDS, Epoch
from rackstream.host.web.machine.node_states import NodeStateReader
from rackstream.host.web.operator_page import node_tasks
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from tests.support.measuring.reporting import (
    AGENTS,
    BUSY_BPS,
    CLUSTER,
    FIRST_EPOCH,
    GPU_SETS,
    INTERVAL_MS,
    WATTS,
    ChainState,
    ReporterNetwork,
    ReporterProcess,
    epoch_batches,
    opened,
    proposer,
)

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.chaos]

GPU_SECONDS_PER_EPOCH = 3_600 * len(GPU_SETS[CLUSTER])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("faults")) as network:
        await network.up()
        yield network


@pytest_asyncio.fixture(loop_scope="module")
async def network(shared: ReporterNetwork) -> AsyncIterator[ReporterNetwork]:
    """A chain and four reporters, which run before and after each test."""
    yield shared
    if not shared.anvil.is_alive():
        await asyncio.to_thread(shared.anvil.start)
    for reporter in shared.reporters:
        if not reporter.is_alive:
            reporter.start()
    await shared.ready()


async def next_epoch(network: ReporterNetwork) -> Epoch:
    return Epoch(await network.oracle.next_epoch(CLUSTER))


def proposer_of(network: ReporterNetwork, epoch: Epoch, round_: int = 0) -> ReporterProcess:
    return network.reporters[proposer(epoch, round_)]


async def assert_counted_once(network: ReporterNetwork, epoch: Epoch) -> None:
    """One report for `epoch` is on chain, and the meters match all samples so far."""
    reading = await network.reported(epoch)
    assert len(await network.reports(epoch)) == 1
    hours = epoch - FIRST_EPOCH + 1
    assert reading.contracted_gpu_seconds == hours * GPU_SECONDS_PER_EPOCH
    assert reading.available_gpu_seconds == hours * GPU_SECONDS_PER_EPOCH
    assert reading.billable_gpu_seconds == hours * GPU_SECONDS_PER_EPOCH * BUSY_BPS // 10_000


async def test_report__all_up__counted_once(network):
    epoch = await next_epoch(network)
    await network.measure(epoch)
    await assert_counted_once(network, epoch)


async def test_get_report__counted__proofs_verify_on_chain(network):
    epoch = Epoch(await next_epoch(network) - 1)
    (posted,) = await network.reports(epoch)
    gpu = GPU_SETS[CLUSTER].gpus[0]
    at_ms = epoch_end(epoch) * 1_000 - INTERVAL_MS
    for reporter in network.reporters:
        path = f"/v1/clusters/{CLUSTER}/reports/{epoch}"

        async def is_read(reporter: ReporterProcess = reporter, path: str = path) -> bool:
            return (await network.get(reporter, path)).status_code == 200

        await network.until(is_read, "report read back from the chain")
        report = (await network.get(reporter, path, gpu=gpu.uuid, atMs=at_ms)).json()
        assert report["root"] == to_hex(posted["root"])
        assert report["state"] == "final"
        assert report["boundFigures"] is None
        assert {entry["reporter"] for entry in report["signatures"]} < {
            account.address for account in dev_accounts.REPORTERS
        }
        assert len(report["signatures"]) == 3, "a quorum of the four reporters"
        assert await network.oracle.read(
            "verifyFigures",
            posted["root"],
            epoch,
            int(report["packedFigures"]),
            bytes.fromhex(report["sampleRoot"][2:]),
            [bytes.fromhex(node[2:]) for node in report["proof"]],
        )

        # The requested sample is what the agent sent, and its proof holds off chain and on chain.
        (proven,) = report["samples"]
        assert proven["root"] == report["sampleRoot"]
        sample = Sample(
            gpu.gpu_id, at_ms, BUSY_BPS, BUSY_BPS, energy_mj=WATTS * (at_ms % 10**12), xid=0
        )
        assert proven["leaf"] == to_hex(sample_leaf(sample))
        assert verify_proof(
            parse_digest(report["sampleRoot"], "root"),
            sample_leaf(sample),
            [parse_digest(node, "proof") for node in proven["proof"]],
        )
        assert await network.oracle.read(
            "verifySample",
            posted["root"],
            epoch,
            int(report["packedFigures"]),
            [bytes.fromhex(node[2:]) for node in report["proof"]],
            tuple(sample),
            [bytes.fromhex(node[2:]) for node in proven["proof"]],
        )


async def test_get_metrics__one_epoch__sums_to_the_counted_figures(network):
    epoch = Epoch(await next_epoch(network) - 1)
    answer = await network.get(
        network.reporters[0],
        f"/v1/clusters/{CLUSTER}/metrics",
        **{"from": epoch_start(epoch), "to": epoch_end(epoch), "step": 600, "byGpu": True},
    )
    points = answer.json()["points"]
    assert len(points) == 6
    assert sum(point["contractedGpuSeconds"] for point in points) == GPU_SECONDS_PER_EPOCH
    assert sum(point["availableGpuSeconds"] for point in points) == GPU_SECONDS_PER_EPOCH
    assert {point["availabilityBps"] for point in points} == {10_000}
    assert {point["utilisationBps"] for point in points} == {BUSY_BPS}
    gpus = [gpu for point in points for gpu in point["gpus"]]
    assert len(gpus) * 600 == GPU_SECONDS_PER_EPOCH
    assert {(gpu["availableGpuSeconds"], gpu["busyGpuSeconds"]) for gpu in gpus} == {
        (600, 600 * BUSY_BPS // 10_000)
    }


async def test_get_cluster__live__specification_meters_and_agents(network):
    epoch = await next_epoch(network)
    listed = (await network.get(network.reporters[0], "/v1/clusters")).json()
    assert listed["total"] == 2
    assert [cluster["clusterId"] for cluster in listed["clusters"]] == [1, 2]
    cluster = (await network.get(network.reporters[0], f"/v1/clusters/{CLUSTER}")).json()
    assert cluster["status"] == "live"
    assert cluster["nextEpoch"] == epoch
    assert cluster["lastEpoch"]["epoch"] == epoch - 1
    assert cluster["lastEpoch"]["availabilityBps"] == 10_000
    assert cluster["meters"]["contractedGpuSeconds"] == str(
        GPU_SECONDS_PER_EPOCH * (epoch - FIRST_EPOCH)
    )
    assert cluster["specification"]["gpuSetRoot"] == to_hex(GPU_SETS[CLUSTER].root)
    assert cluster["gpusKnown"] == len(GPU_SETS[CLUSTER])
    assert [agent["agent"] for agent in cluster["agents"]] == sorted(
        agent.address for agent in AGENTS[:2]
    )


async def test_nodes__first_reporter_refuses__the_next_says_since_when_they_are_silent(network):
    """A node is silent 600 seconds after its last sample: not after 300, but after 900."""
    epoch = await next_epoch(network)
    await network.measure(epoch, network.reporters)
    await assert_counted_once(network, epoch)
    url = network.reporters[0].url
    gpus = GPU_SETS[CLUSTER]
    end = epoch_end(epoch)
    reader = NodeStateReader([f"{url}/nowhere", url])

    sending = await reader.read(CLUSTER, gpus.root, end + 300)
    await network.move_to(end + 900)

    async def is_later() -> bool:
        return (await network.get(network.reporters[0], "/readyz")).json()["now"] >= end + 900

    await network.until(is_later, "the reporter's clock has moved")
    silent = await reader.read(CLUSTER, gpus.root, end + 900)

    assert [agent.agent for agent in sending.listed] == sorted(
        (agent.address for agent in AGENTS[:2]), key=str.lower
    )
    assert {agent.sampled_until for agent in sending.listed} == {end}
    assert node_tasks(sending) == []
    assert f"missing for {len(gpus)} of {len(gpus)} GPUs" in node_tasks(silent)[0].text

    # No reporter has an answer for another set of GPUs.
    unknown_root = b"\1" * 32
    assert await reader.read(CLUSTER, unknown_root, end) is None


async def test_report__samples_only_at_the_proposer__others_download_them(network):
    epoch = await next_epoch(network)
    await network.measure(epoch, [proposer_of(network, epoch)])
    await assert_counted_once(network, epoch)


async def test_report__samples_only_at_one_peer__proposer_downloads_them(network):
    epoch = await next_epoch(network)
    await network.measure(epoch, [proposer_of(network, epoch, round_=2)])
    # The proposer has no samples from any agent, so it waits until the deadline.
    await network.move_to(epoch_end(epoch) + CLOSE_SECONDS)
    await assert_counted_once(network, epoch)


async def test_report__one_killed__the_others_continue(network):
    epoch = await next_epoch(network)
    proposer_of(network, epoch, round_=1).kill()
    await network.measure(epoch)
    await assert_counted_once(network, epoch)


async def test_report__proposer_killed__the_next_one_takes_over(network):
    epoch = await next_epoch(network)
    proposer_of(network, epoch).kill()
    await network.measure(epoch)
    await network.move_to(epoch_end(epoch) + ROUND_SECONDS)
    await assert_counted_once(network, epoch)
    (report,) = await network.reports(epoch)
    assert report["transmitter"] == proposer_of(network, epoch, round_=1).account.address


async def test_report__two_killed__resumes_when_they_are_back(network):
    epoch = await next_epoch(network)
    killed = [proposer_of(network, epoch, round_=1), proposer_of(network, epoch, round_=2)]
    for reporter in killed:
        reporter.kill()
    await network.measure(epoch)

    async def has_no_quorum() -> bool:
        lines = proposer_of(network, epoch).log().splitlines()
        return any("no quorum" in line and f'"epoch": {epoch}' in line for line in lines)

    await network.until(has_no_quorum, "a proposal without quorum")
    assert await next_epoch(network) == epoch
    for reporter in killed:
        reporter.start()
    await assert_counted_once(network, epoch)


async def test_report__proposer_killed_at_any_moment__counted_once(network):
    chance = random.Random(7)
    for _ in range(3):
        epoch = await next_epoch(network)
        await network.measure(epoch)
        await asyncio.sleep(chance.uniform(0, 0.8))
        victim = proposer_of(network, epoch)
        victim.kill()
        victim.start()
        await assert_counted_once(network, epoch)
        await network.ready([victim])


async def test_report__killed_between_sending_and_mining__the_same_transaction_is_mined(network):
    epoch = await next_epoch(network)
    victim = proposer_of(network, epoch)
    await network.move_to(epoch_end(epoch))
    await asyncio.to_thread(rpc, network.anvil.port, "evm_setAutomine", False)
    try:
        await network.send(epoch_batches(network.stage, epoch))

        async def pending_hashes() -> list[str]:
            pool = await network.client.request("txpool_content", [])
            return [
                transaction["hash"]
                for sender, by_nonce in pool["pending"].items()
                for transaction in by_nonce.values()
                if sender.lower() == victim.account.address.lower()
            ]

        async def is_sent() -> bool:
            return bool(await pending_hashes())

        await network.until(is_sent, "transaction in the pool")
        (sent,) = await pending_hashes()
        victim.kill()
        victim.start()
        await network.ready([victim])
        assert await pending_hashes() == [sent]
    finally:
        await asyncio.to_thread(rpc, network.anvil.port, "evm_setAutomine", True)
        await asyncio.to_thread(rpc, network.anvil.port, "evm_mine")
    await assert_counted_once(network, epoch)
    receipt = await network.client.receipt(bytes.fromhex(sent[2:]))
    assert receipt is not None
    assert receipt.succeeded


async def test_report__database_restarted__resumes(network, postgres):
    epoch = await next_epoch(network)
    await network.move_to(epoch_end(epoch))
    first, *rest = epoch_batches(network.stage, epoch)
    await network.send([first])
    await asyncio.to_thread(postgres.stop)

    async def is_unready() -> bool:
        return not await network.is_ready(network.reporters[0])

    await network.until(is_unready, "not ready without its database")
    refused = await network.post(network.reporters[0], rest[0].to_json())
    assert refused.status_code == 503
    assert refused.json()["code"] == "store-unavailable"
    assert refused.headers["retry-after"] == "1"
    await asyncio.to_thread(postgres.start)
    await network.send(rest)
    await assert_counted_once(network, epoch)


async def test_report__chain_restarted__resumes(network):
    epoch = await next_epoch(network)
    await network.move_to(epoch_end(epoch))
    await asyncio.to_thread(network.anvil.checkpoint)
    await asyncio.to_thread(network.anvil.stop)
    first, *rest = epoch_batches(network.stage, epoch)
    # A reporter accepts batches until a poll has failed, and then acknowledges them again. One from
    # the future is never stored, so it can be used to wait for that poll.
    early = epoch_batches(network.stage, Epoch(epoch + 1))[-1].to_json()

    async def has_noticed() -> bool:
        return (await network.post(network.reporters[0], early)).status_code == 503

    await network.until(has_noticed, "a failed poll")
    assert (await network.post(network.reporters[0], first.to_json())).status_code == 503
    assert not await network.is_ready(network.reporters[0])
    await asyncio.to_thread(network.anvil.start)
    await network.send([first, *rest])
    await assert_counted_once(network, epoch)


async def test_report__report_removed_by_a_reorganisation__reported_again(network):
    epoch = await next_epoch(network)
    await network.move_to(epoch_end(epoch))
    await asyncio.to_thread(network.anvil.checkpoint)
    await network.send(epoch_batches(network.stage, epoch))
    await assert_counted_once(network, epoch)

    # While the reporters are frozen, the chain restarts from the checkpoint before the report.
    with ExitStack() as paused:
        for reporter in network.reporters:
            os.kill(reporter._program.pid, signal.SIGSTOP)
            paused.callback(os.kill, reporter._program.pid, signal.SIGCONT)
        await asyncio.to_thread(network.anvil.stop)
        await asyncio.to_thread(network.anvil.start)
        assert await next_epoch(network) == epoch
    await assert_counted_once(network, epoch)


@pytest.mark.parametrize(("lie", "reason"), [("figures", "differs"), ("omit", "omitted")])
async def test_report__proposer_lies__refused_and_correct_figures_counted(network, lie, reason):
    epoch = await next_epoch(network)
    liar = proposer_of(network, epoch)
    liar.kill()
    liar.start_lying(lie)
    await network.ready([liar])
    before = len(liar.log())
    await network.measure(epoch)

    async def is_refused() -> bool:
        lines = [line for line in liar.log()[before:].splitlines() if "proposal refused" in line]
        return all(
            any(reporter.account.address in line and f"{reason}:" in line for line in lines)
            for reporter in network.reporters
            if reporter is not liar
        )

    try:
        await network.until(is_refused, "refused by all three others")
        other = next(reporter for reporter in network.reporters if reporter is not liar)
        metrics = (await network.get(other, "/metrics")).text
        series = (
            f'rackstream_disagreements_total{{peer="{liar.account.address}",reason="{reason}"}}'
        )
        (counted,) = [line for line in metrics.splitlines() if line.startswith(series)]
        assert float(counted.split()[-1]) >= 1
        assert await next_epoch(network) == epoch

        # In the next round, an honest reporter proposes.
        await network.move_to(epoch_end(epoch) + ROUND_SECONDS)
        await assert_counted_once(network, epoch)
    finally:
        liar.kill()
