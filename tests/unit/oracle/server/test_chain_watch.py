"""ChainWatch: what it reads again for every block."""

from unittest.mock import patch

import pytest
from ape import chain

from rackstream.chain import call_program
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.oracle.server.onchain.chain_watch import ChainWatch
from tests.support.chain.isolation import restored_chain
from tests.support.contracts.scenario import SHARE


@pytest.fixture
async def watch(oracle, registry):
    client = ChainClient(chain.provider.http_uri, chain_id=LOCAL_CHAIN_ID)
    records = {
        name: ContractRecord(contract.address, 0, "", {}, "", "")
        for name, contract in {"MetricsOracle": oracle, "ClusterRegistry": registry}.items()
    }
    yield ChainWatch(Platform(client, Deployment(LOCAL_CHAIN_ID, contracts=records)))
    await client.close()


async def test_refresh__same_set_id_on_another_fork__reads_its_reporters(
    watch, oracle, oracle_admin, holder, other_holder
):
    """A reorganisation can replace a change of the set by another one with the same id."""
    seen = []
    for reporter in (holder, other_holder):
        with restored_chain():
            oracle.setReporters([reporter], sender=oracle_admin)
            seen.append(await watch.refresh())

    assert seen[0].reporter_set_id == seen[1].reporter_set_id
    assert seen[0].reporters == (holder.address,)
    assert seen[1].reporters == (other_holder.address,)


async def test_refresh__reporter_is_replaced__it_holds_samples_for_three_hours(
    watch, oracle, oracle_admin, holder, other_holder
):
    """The watch has not seen the change, as after a restart."""
    oracle.setReporters([holder], sender=oracle_admin)
    chain.mine(deltatime=3_600)
    oracle.setReporters([other_holder], sender=oracle_admin)

    chain.mine(deltatime=2 * 3_600)
    assert (await watch.refresh()).sample_holders == (other_holder.address, holder.address)
    chain.mine(deltatime=3_600)
    assert (await watch.refresh()).sample_holders == (other_holder.address,)


async def test_refresh__several_clusters__are_read_together(watch, oracle, scenario, holder):
    """One request reads the general state. Four clusters need two more, at three calls each."""
    ids = []
    for _ in range(4):
        ids.append(scenario.live_cluster([holder], [SHARE])[0])
        chain.mine(deltatime=3_600)

    with (
        patch.object(call_program, "MAX_CALLS", 3),
        patch.object(watch.client, "execute", wraps=watch.client.execute) as execute,
    ):
        snapshot = await watch.refresh()

    assert snapshot.next_epochs == {cluster_id: oracle.nextEpoch(cluster_id) for cluster_id in ids}
    assert len(set(snapshot.next_epochs.values())) == 4
    assert execute.call_count == 1 + 2


async def test_refresh__known_cluster_is_reverted__takes_one_request_and_drops_it(
    watch, scenario, holder
):
    with restored_chain():
        scenario.live_cluster([holder], [SHARE])
        assert (await watch.refresh()).next_epochs
    chain.mine()

    with patch.object(watch.client, "execute", wraps=watch.client.execute) as execute:
        snapshot = await watch.refresh()

    assert (snapshot.cluster_count, snapshot.next_epochs) == (0, {})
    assert execute.call_count == 1
