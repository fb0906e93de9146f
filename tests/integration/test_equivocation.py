"""A reporter signs different reports for different peers: the others prove it, and it loses its
bond."""

import json
from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain import deployments
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import LOCAL_CHAIN_ID, ROUND_SECONDS
from rackstream.oracle.reporters.plans import disputes
from rackstream.simulate.localnet import dev_accounts
from tests.support.chain.ape_chain import connected
from tests.support.contracts.system import instance
from tests.support.features.disputes import PlanRunner
from tests.support.measuring.reporting import (
    CLUSTER,
    FIRST_EPOCH,
    ChainState,
    ReporterNetwork,
    ReporterProcess,
    epoch_batches,
    opened,
    proposer,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters; the proposer of the first epoch equivocates."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("equivocation")) as network:
        network.prepare_reporters()
        for reporter in network.reporters:
            if reporter is liar_of(network):
                reporter.start_lying("equivocate")
            else:
                reporter.start()
        await network.ready()
        await network.give_manifests()
        yield network


def liar_of(network: ReporterNetwork) -> ReporterProcess:
    return network.reporters[proposer(FIRST_EPOCH, 0)]


def honest_reporters(network: ReporterNetwork) -> list[ReporterProcess]:
    return [reporter for reporter in network.reporters if reporter is not liar_of(network)]


async def equivocations_at(
    network: ReporterNetwork, reporter: ReporterProcess
) -> list[dict[str, Any]]:
    answer = await network.get(reporter, "/v1/equivocations")
    assert answer.status_code == 200, answer.text
    return list(answer.json()["equivocations"])


async def test_equivocate__different_reports_to_different_peers__all_have_the_proof(network):
    """No peer receives both reports: they find out by comparing."""
    await network.move_to(epoch_end(FIRST_EPOCH))
    await network.send(epoch_batches(network.stage, FIRST_EPOCH))
    for reporter in honest_reporters(network):

        async def has_proof(reporter: ReporterProcess = reporter) -> bool:
            return bool(await equivocations_at(network, reporter))

        await network.until(has_proof, f"proof at {reporter.account.name}")
        (proof,) = await equivocations_at(network, reporter)
        assert proof["reporter"] == liar_of(network).account.address
        assert proof["first"]["epoch"] == proof["second"]["epoch"] == FIRST_EPOCH
        assert proof["first"]["figures"] != proof["second"]["figures"]
        metrics = (await network.get(reporter, "/metrics")).text
        series = f'rackstream_equivocations_total{{reporter="{proof["reporter"]}"}}'
        (line,) = [line for line in metrics.splitlines() if line.startswith(series)]
        assert float(line.split()[-1]) >= 1


async def test_equivocate__next_round__correct_figures_counted(network):
    await network.move_to(epoch_end(FIRST_EPOCH) + ROUND_SECONDS)

    async def is_counted() -> bool:
        return await network.oracle.next_epoch(CLUSTER) == FIRST_EPOCH + 1

    await network.until(is_counted, "counted by the others")
    for reporter in honest_reporters(network):
        assert len(await equivocations_at(network, reporter)) == 1


async def test_challenge__served_proof__bond_lost_and_reward_paid(network):
    """An account that is not a reporter submits the previous test's proof, as in `rackstream
    dispute prove-equivocation`. Its reward is half of the bond."""
    (proof,) = await equivocations_at(network, honest_reporters(network)[0])
    record = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
    with connected(network.anvil.url):
        from ape import accounts

        challenger = accounts.test_accounts[dev_accounts.KEEPER]
        registry = instance("ReporterRegistry", record.address_of("ReporterRegistry"))
        plan_runner = PlanRunner(network.stage.deployments)
        bond = int(registry.reporter(proof["reporter"]).bondUsd6)
        plan_runner.send(challenger, disputes.prove_equivocation, json.dumps(proof).encode())
        assert bond > 0
        assert int(registry.reporter(proof["reporter"]).bondUsd6) == 0
        assert plan_runner.pay(challenger, challenger) == bond // 2
