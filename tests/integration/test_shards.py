"""Reporters with different batches agree by shards; workers and relays take samples for them.

The tests share the processes and must run in order: each reports the next epoch.
"""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import suppress

import httpx
import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_end, epoch_window_ms
from rackstream.domain.telemetry.samples import sample_leaf
from rackstream.domain.types import CLOSE_SECONDS, Epoch
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    FIRST_EPOCH,
    GPU_SETS,
    ChainState,
    ReporterNetwork,
    ReporterProcess,
    batch_of,
    epoch_batches,
    opened,
    proposer,
    sample_root_of,
    samples_of,
)
from tests.support.servers.ports import standing_ports

pytestmark = pytest.mark.asyncio(loop_scope="module")

GPUS = GPU_SETS[CLUSTER]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("shards")) as network:
        await network.up()
        yield network


def samples_in(*batches):
    return [s for b in batches if b.batch.cluster_id == CLUSTER for s in b.batch.samples]


async def report_at(
    network: ReporterNetwork, reporter: ReporterProcess, epoch: Epoch, **query
) -> dict:
    """The report, once the reporter knows its samples."""
    path = f"/v1/clusters/{CLUSTER}/reports/{epoch}"

    async def is_known() -> bool:
        return (await network.get(reporter, path)).json().get("sampleRoot") is not None

    await network.until(is_known, f"{path} at {reporter.account.name}")
    return (await network.get(reporter, path, **query)).json()


async def test_report__agent_sends_conflicting_samples__only_the_lower_leaf_has_a_proof(
    network,
):
    honest = epoch_batches(network.stage, FIRST_EPOCH)
    original = honest[0].batch
    last = original.samples[-1]
    # With this one under the root, anybody could show more energy than the figures have.
    forged = next(
        sample
        for extra in range(1, 100)
        if sample_leaf(sample := last._replace(energy_mj=10**15 + extra)) > sample_leaf(last)
    )
    other = batch_of(
        network.stage,
        AGENTS[0],
        sequence=1,
        samples=[*original.samples[:-1], forged],
        through_ms=original.through_ms,
    )
    await network.move_to(epoch_end(FIRST_EPOCH) - 30)
    await network.send([other, *honest[1:]], network.reporters[:2])
    await network.send(honest, network.reporters[2:])
    await network.move_to(epoch_end(FIRST_EPOCH))
    await network.reported(FIRST_EPOCH)
    for reporter in network.reporters:
        report = await report_at(
            network, reporter, FIRST_EPOCH, gpu=to_hex(last.gpu), atMs=last.at_ms
        )
        assert report["sampleRoot"] == to_hex(
            sample_root_of(GPUS, FIRST_EPOCH, samples_in(*honest))
        )
        assert [proof["leaf"] for proof in report["samples"]] == [to_hex(sample_leaf(last))]


async def test_report__batch_after_the_deadline_at_a_validator__signed_and_proved_without_it(
    network,
):
    epoch = Epoch(FIRST_EPOCH + 1)
    late, *in_time = epoch_batches(network.stage, epoch)
    # Without the next proposer, the round after the deadline needs the three others.
    proposing = network.reporters[proposer(epoch, round_=2)]
    absent, validator = (network.reporters[proposer(epoch, round_)] for round_ in (3, 4))
    await network.move_to(epoch_end(epoch) - 30)
    await network.send(in_time)
    for reporter in (proposing, absent):
        reporter.kill()
    await network.move_to(epoch_end(epoch) + CLOSE_SECONDS)

    async def is_past_deadline() -> bool:
        now = (await network.get(validator, "/readyz")).json()["now"]
        return now >= epoch_end(epoch) + CLOSE_SECONDS

    await network.until(is_past_deadline, "the validator's clock")
    await network.send([late], [validator])
    # The proposer does not learn of that batch: the validator is away until it has proposed.
    validator.kill()
    proposing.start()

    async def has_proposed() -> bool:
        return f'"epoch": {epoch}, "round": 2' in proposing.log()

    await network.until(has_proposed, "a proposal without quorum")
    validator.start()
    await network.reported(epoch)
    absent.start()
    await network.ready()

    # The validator has the late batch, but its report leaves out that batch and its GPU.
    samples = samples_in(*epoch_batches(network.stage, FIRST_EPOCH), *in_time)
    gpu = GPUS.agent_gpus(AGENTS[0].address)[0].uuid
    report = await report_at(network, validator, epoch)
    assert report["sampleRoot"] == to_hex(sample_root_of(GPUS, epoch, samples))
    assert to_hex(late.batch.digest(network.stage.domain)) not in report["batchIds"]
    assert (await report_at(network, validator, epoch, gpu=gpu))["code"] == "not-found"


async def test_relay__worker_killed_in_mid_work__every_batch_is_stored_once(network):
    """A relay refuses a forged batch, and loses no valid one while its worker restarts."""
    epoch = Epoch(FIRST_EPOCH + 2)
    start_ms, end_ms = epoch_window_ms(epoch)
    reporter = network.reporters[proposer(epoch)]
    ports = standing_ports(2)
    worker, relay = (
        ReporterProcess(reporter.account, port, dict(reporter.environment), network.folder / name)
        for port, name in zip(ports, ("worker.log", "relay.log"), strict=True)
    )
    worker.set(RACKSTREAM_ORACLE_PORT=str(ports[0]), RACKSTREAM_ORACLE_KEY=None)
    # Two agents send a batch per minute: 120 in all.
    minute_batches = [
        batch_of(network.stage, agent, n, samples_of(agent, CLUSTER, at, at + 1), at + 60_000)
        # This reporter has not seen the late batch of the first agent.
        for agent, first in zip(AGENTS[:2], (2, 3), strict=True)
        for n, at in enumerate(range(start_ms, end_ms, 60_000), start=first)
    ]
    await network.move_to(epoch_end(epoch) - 30)
    try:
        worker.start_command("worker")
        relay.start_command("relay", "--to", worker.url, "--listen", f"127.0.0.1:{ports[1]}")
        await network.ready([worker, relay])
        forged = minute_batches[0].to_json().replace(b'"xid":0', b'"xid":\n1')
        refused = await network.post(relay, forged)
        assert refused.status_code == 422
        assert refused.json()["code"] == "bad-signature"
        # The worker dies while the batches pass through the relay.
        await network.send(minute_batches[:20], [relay])
        sending = asyncio.create_task(network.send(minute_batches, [relay]))
        await asyncio.sleep(0.1)
        worker.kill()
        worker.start_command("worker")
        await sending
    finally:
        for process in (worker, relay):
            with suppress(ProcessLookupError):
                process.kill()

    # Sent again, after one malformed line, all are duplicates. So none was lost.
    async with httpx.AsyncClient() as client:
        lines = b"\n".join([b"{}", *(batch.to_json() for batch in minute_batches)])
        answer = await client.post(reporter.url + "/v1/samples/bulk", content=lines)
    assert [json.loads(line)["status"] for line in answer.text.splitlines()] == [400] + [200] * 120
    duplicates = 'rackstream_batches_total{outcome="duplicate"} 120.0'
    assert duplicates in (await network.get(reporter, "/metrics")).text

    # The hour is then reported in full.
    await network.send(epoch_batches(network.stage, epoch, AGENTS[2:]))
    before = await network.reading()
    await network.move_to(epoch_end(epoch))
    reading = await network.reported(epoch)
    assert reading.available_gpu_seconds - before.available_gpu_seconds == 3_600 * len(GPUS)
