"""A switch-over with reporters of two releases: three know version 3 of the rules, one does not.

The tests share the processes and must run in order.
"""

import json
from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start, epoch_window_ms
from rackstream.domain.telemetry.samples import SampleSet
from rackstream.domain.types import ROUND_SECONDS, Epoch
from tests.support.measuring.reporting import (
    CLUSTER,
    FIRST_EPOCH,
    GPU_SETS,
    ChainState,
    ReporterNetwork,
    ReporterProcess,
    epoch_batches,
    opened,
    proposer,
    sample_root_of,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

SWITCH_OVER = Epoch(FIRST_EPOCH + 1)
AFTER_SWITCH_OVER = Epoch(SWITCH_OVER + 1)
GPU_SECONDS_PER_EPOCH = 3_600 * len(GPU_SETS[CLUSTER])


def older_reporter(network: ReporterNetwork) -> ReporterProcess:
    """The reporter of the older release, which proposes first in the epoch after the
    switch-over."""
    return network.reporters[proposer(AFTER_SWITCH_OVER)]


def newer_reporters(network: ReporterNetwork) -> list[ReporterProcess]:
    return [reporter for reporter in network.reporters if reporter is not older_reporter(network)]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("rules")) as network:
        network.prepare_reporters()
        older_reporter(network).set(RACKSTREAM_ORACLE_SWITCH_OVERS="2=1")
        older_reporter(network).start_previous_release()
        await network.ready([older_reporter(network)])
        for reporter in newer_reporters(network):
            reporter.set(RACKSTREAM_ORACLE_SWITCH_OVERS=f"2=1,3={SWITCH_OVER}")
            reporter.start()
        await network.ready()
        await network.give_manifests()
        yield network


def log_entries(reporter: ReporterProcess, event: str) -> list[dict[str, Any]]:
    """The lines with an event in a reporter's log."""
    lines = [json.loads(line) for line in reporter.log().splitlines() if line.startswith("{")]
    return [line for line in lines if line.get("event") == event]


async def test_readyz__each_release__publishes_what_it_knows(network):
    older_rules, newer_rules = [
        (await network.get(reporter, "/readyz")).json()["rules"]
        for reporter in (older_reporter(network), newer_reporters(network)[0])
    ]
    both = [{"version": 1, "firstEpoch": 0}, {"version": 2, "firstEpoch": 1}]
    assert older_rules == both
    assert newer_rules[:3] == [*both, {"version": 3, "firstEpoch": SWITCH_OVER}]


async def test_compare__before_the_switch_over__both_sides_are_warned(network):
    """From SWITCH_OVER on, the newer reporters use version 3, and the older one version 2."""
    behind = older_reporter(network)
    ahead = newer_reporters(network)[0]

    async def is_shown() -> bool:
        metrics = [(await network.get(reporter, "/metrics")).text for reporter in (ahead, behind)]
        return all(
            f'rackstream_peer_rules_agree{{peer="{peer.account.address}"}} 0.0' in text
            for peer, text in zip((behind, ahead), metrics, strict=True)
        )

    await network.until(is_shown, "the difference in the metrics")
    assert (await network.client.block()).time < epoch_start(SWITCH_OVER)
    for reporter, peer, versions in ((ahead, behind, (3, 2)), (behind, ahead, (2, 3))):
        (warning,) = [
            line
            for line in log_entries(reporter, "peer uses other rules")
            if line["peer"] == peer.account.address
        ]
        assert warning["level"] == "warning"
        assert (warning["own_version"], warning["peer_version"]) == versions
        assert warning["from_epoch"] == SWITCH_OVER


async def test_report__epoch_before_the_switch_over_reported_after_it__by_version_2(network):
    killed = newer_reporters(network)[:2]
    for reporter in killed:
        reporter.kill()
    await network.measure(FIRST_EPOCH)
    # Two of four are not a quorum, so the epoch is reported after the next one has ended too.
    await network.measure(SWITCH_OVER)
    assert await network.oracle.next_epoch(CLUSTER) == FIRST_EPOCH
    for reporter in killed:
        reporter.start()
    # The next epoch may be reported already too.
    reading = await network.reported(FIRST_EPOCH)
    assert (
        reading.available_gpu_seconds == (reading.epoch - FIRST_EPOCH + 1) * GPU_SECONDS_PER_EPOCH
    )


async def test_report__from_the_switch_over_on__by_version_3(network):
    # In the second round it would be the older reporter's turn.
    await network.move_to(epoch_end(SWITCH_OVER) + 2 * ROUND_SECONDS)
    reading = await network.reported(SWITCH_OVER)
    assert reading.available_gpu_seconds == 2 * GPU_SECONDS_PER_EPOCH


async def test_report__proposed_by_the_older_one__refused_naming_both_versions(network):
    await network.measure(AFTER_SWITCH_OVER)
    reason = (
        "other-rules: the proposed report was computed with version 2 of the measurement rules,"
        " but this reporter uses"
        f" version 3 for epoch {AFTER_SWITCH_OVER}"
    )

    async def is_refused() -> bool:
        refusals = log_entries(older_reporter(network), "proposal refused")
        return {refusal["peer"] for refusal in refusals if refusal["reason"] == reason} == {
            reporter.account.address for reporter in newer_reporters(network)
        }

    await network.until(is_refused, "refused by all who know version 3")

    # In the next round, a newer reporter proposes. This is the cluster's third hour.
    await network.move_to(epoch_end(AFTER_SWITCH_OVER) + ROUND_SECONDS)
    reading = await network.reported(AFTER_SWITCH_OVER)
    assert reading.available_gpu_seconds == 3 * GPU_SECONDS_PER_EPOCH


async def test_get_metrics__across_the_switch_over__each_epoch_by_its_own_version(network):
    answer = await network.get(
        newer_reporters(network)[0],
        f"/v1/clusters/{CLUSTER}/metrics",
        **{"from": epoch_start(FIRST_EPOCH), "to": epoch_end(SWITCH_OVER), "step": 3_600},
    )
    assert [point["availabilityBps"] for point in answer.json()["points"]] == [10_000, 10_000]


async def test_get_report__across_the_switch_over__each_epoch_has_the_tree_of_its_version(network):
    batches = [
        b for epoch in (FIRST_EPOCH, SWITCH_OVER) for b in epoch_batches(network.stage, epoch)
    ]
    samples = [s for b in batches if b.batch.cluster_id == CLUSTER for s in b.batch.samples]
    roots = {
        FIRST_EPOCH: SampleSet(samples, *epoch_window_ms(FIRST_EPOCH)).root,  # version 2
        SWITCH_OVER: sample_root_of(GPU_SETS[CLUSTER], SWITCH_OVER, samples),  # version 3
    }
    for epoch, root in roots.items():

        async def has_proofs(epoch: Epoch = epoch, root: bytes = root) -> bool:
            path = f"/v1/clusters/{CLUSTER}/reports/{epoch}"
            gpu = GPU_SETS[CLUSTER].gpus[0].uuid
            answer = await network.get(newer_reporters(network)[0], path, gpu=gpu)
            found = answer.json().get("samples", [])
            # There are two proofs: of the GPU's first and last sample.
            return [proof["root"] for proof in found] == [to_hex(root)] * 2

        await network.until(has_proofs, f"the proofs of epoch {epoch}")
