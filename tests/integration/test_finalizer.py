"""Reporters finalize posted figures after the dispute window."""

from collections.abc import AsyncIterator
from functools import partial

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import ROUND_SECONDS, Epoch
from tests.support.measuring.reporting import (
    CLUSTER,
    SECOND_CLUSTER,
    ChainState,
    ReporterNetwork,
    ReporterProcess,
    opened,
)

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.chaos]

WINDOW_SECONDS = 60


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters, with a dispute window of a minute."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("finalise")) as network:
        await network.set_dispute_window(WINDOW_SECONDS)
        await network.up()
        yield network


def finalizer_of(network: ReporterNetwork, epoch: Epoch, round_: int = 0) -> ReporterProcess:
    """The reporter whose turn it is to finalize the first cluster's figures."""
    return network.reporters[(epoch + CLUSTER + round_) % len(network.reporters)]


async def finalizers_by_cluster(network: ReporterNetwork, epoch: Epoch) -> dict[int, str]:
    """For each cluster, the account that finalized its figures of `epoch`."""
    events = await network.oracle.events(["FiguresFinal"], from_block=0)
    senders = {}
    for event in events:
        if event.fields["epoch"] == epoch:
            call = await network.client.request(
                "eth_getTransactionByHash", [to_hex(event.log.tx_hash)]
            )
            senders[int(event.fields["clusterId"])] = str(call["from"])
    return senders


async def test_finalize__window_over__by_the_reporter_whose_turn_it_is(network):
    """During the dispute window, the metrics show the hour as waiting. Then it becomes final."""
    epoch, final_at = await network.posted()
    assert (await network.reading()).epoch < epoch
    reporter = network.reporters[0]

    async def has_metrics(*lines: str) -> bool:
        metrics = (await network.get(reporter, "/metrics")).text.splitlines()
        return all(line in metrics for line in lines)

    lines = [
        f'rackstream_waiting_epochs{{cluster="{CLUSTER}"}} 1.0',
        f'rackstream_final_overdue_seconds{{cluster="{CLUSTER}"}} 0.0',
        "rackstream_epoch_to_chain_seconds_count 1.0",
        "rackstream_nonce_gap 0.0",
        "rackstream_ready 1.0",
    ]
    await network.until(partial(has_metrics, *lines), "the metrics say what waits")

    # The window ends.
    await network.move_to(final_at)
    for cluster_id in (CLUSTER, SECOND_CLUSTER):
        await network.reported(epoch, cluster_id)
    assert (await finalizers_by_cluster(network, epoch))[CLUSTER] == (
        finalizer_of(network, epoch).account.address.lower()
    )

    async def is_final() -> bool:
        answer = await network.get(reporter, f"/v1/clusters/{CLUSTER}/reports/{epoch}")
        return bool(answer.status_code == 200 and answer.json()["state"] == "final")

    await network.until(is_final, "final in the reporters' own words")


async def test_finalize__reporter_killed__the_next_one_takes_over(network):
    epoch, final_at = await network.posted()
    dead = finalizer_of(network, epoch)
    dead.kill()
    await network.move_to(final_at)
    # The next one is at work: it finalizes the cluster whose turn it has.
    await network.reported(epoch, SECOND_CLUSTER)
    assert (await network.reading()).epoch == epoch - 1
    await network.move_to(final_at + ROUND_SECONDS)
    await network.reported(epoch)
    assert (await finalizers_by_cluster(network, epoch))[CLUSTER] == (
        finalizer_of(network, epoch, round_=1).account.address.lower()
    )
    dead.start()
    await network.ready()


async def test_finalize__all_reporters_were_down__all_epochs_in_one_call(network):
    # Longer than an epoch, so that the first one waits for the second.
    await network.set_dispute_window(7_200)
    first, _ = await network.posted()
    second, both_final_at = await network.posted()
    for reporter in network.reporters:
        reporter.kill()
    await network.move_to(both_final_at)
    for reporter in network.reporters:
        reporter.start()
    await network.ready()
    await network.reported(second)
    events = await network.oracle.events(["FiguresFinal"], from_block=0)
    finalizing_transactions = [
        event.log.tx_hash
        for event in events
        if event.fields["clusterId"] == CLUSTER and event.fields["epoch"] in (first, second)
    ]
    assert len(finalizing_transactions) == 2
    assert len(set(finalizing_transactions)) == 1
