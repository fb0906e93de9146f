"""Ingest: which agents may declare that they have sent everything, without any sample."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest

from rackstream.clock import ManualClock
from rackstream.dev.localnet import dev_accounts
from rackstream.dev.localnet.dev_accounts import Account
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import SampleBatch, sign_batch
from rackstream.errors import WrongAgent
from rackstream.oracle.samples.ingest import Ingest
from rackstream.oracle.samples.manifests import Manifests
from rackstream.store.database import Database
from rackstream.store.gpu_sets import GpuSetStore
from rackstream.store.sample_batches import BatchStore
from rackstream.types import LOCAL_CHAIN_ID, STILL_IN_SERVICE_MS, ClusterId, EnergySource, Epoch

CLUSTER = ClusterId(1)
DOMAIN = agent_domain(LOCAL_CHAIN_ID, dev_accounts.REPORTERS[0].address)
REMOVED, ADDED, STRANGER = dev_accounts.agents(3)
CHANGED, NOW = Epoch(30), Epoch(31)


def gpus_of(agent: Account) -> GpuSet:
    gpu = GpuRecord(f"GPU-{agent.name}", agent.address, 0, STILL_IN_SERVICE_MS, 60_000)
    return GpuSet(CLUSTER, [gpu])


BEFORE, SINCE = gpus_of(REMOVED), gpus_of(ADDED)


class Chain:
    """A chain with one cluster, whose only GPU was replaced in the epoch CHANGED."""

    snapshot = SimpleNamespace(cluster_count=1, next_epochs={})

    def current(self) -> Any:
        return self.snapshot

    async def spec(self, cluster_id: ClusterId, epoch: int) -> Any:
        return SimpleNamespace(gpu_set_root=(BEFORE if epoch < CHANGED else SINCE).root)


@pytest.fixture
async def ingest(database: Database) -> Ingest:
    clock, watch = ManualClock(epoch_start(NOW) * 1_000), cast(Any, Chain())
    gpu_sets = GpuSetStore(database)
    for gpus in (BEFORE, SINCE):
        await gpu_sets.add(CLUSTER, gpus.root, gpus.to_manifest().encode(), 0)
    return Ingest(
        watch=watch,
        clock=clock,
        manifests=Manifests(watch, gpu_sets, clock),
        store=BatchStore(database),
        domain=DOMAIN,
    )


def declaration(agent: Account, epoch: Epoch) -> bytes:
    through_ms = epoch_start(epoch) * 1_000
    batch = SampleBatch.of(CLUSTER, agent.address, 1, through_ms, EnergySource.METERED, [])
    return sign_batch(batch, agent.signer, DOMAIN).to_json()


@pytest.mark.parametrize(
    ("agent", "epoch"),
    [(REMOVED, Epoch(CHANGED - 1)), (ADDED, CHANGED), (ADDED, Epoch(CHANGED - 1))],
    ids=["registered then", "registered then and now", "registered since"],
)
async def test_submit__no_samples__accepted_from_agents_registered_then_or_now(
    ingest: Ingest, agent: Account, epoch: Epoch
) -> None:
    assert (await ingest.submit(declaration(agent, epoch))).is_new


@pytest.mark.parametrize(
    ("agent", "epoch"),
    [(REMOVED, CHANGED), (STRANGER, Epoch(CHANGED - 1)), (STRANGER, NOW)],
    ids=["removed before", "never registered, then", "never registered, now"],
)
async def test_submit__no_samples_from_an_unregistered_agent__rejected(
    ingest: Ingest, agent: Account, epoch: Epoch
) -> None:
    with pytest.raises(WrongAgent):
        await ingest.submit(declaration(agent, epoch))
