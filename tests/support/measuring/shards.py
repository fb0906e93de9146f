"""A small cluster's signed batches, for tests of shards that need no chain."""

from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SignedBatch, sign_batch
from rackstream.domain.types import (
    LOCAL_CHAIN_ID,
    STILL_IN_SERVICE_MS,
    ClusterId,
    EnergySource,
    Epoch,
)
from rackstream.simulate.localnet import dev_accounts

CLUSTER, EPOCH = ClusterId(1), Epoch(30)
START_MS = EPOCH * 3_600_000
DOMAIN = agent_domain(LOCAL_CHAIN_ID, dev_accounts.REPORTERS[0].address)
AGENTS = dev_accounts.agents(3)
SHARDS = [address_bytes(agent.address)[0] for agent in AGENTS]
"""Each agent has its own."""

GPUS = GpuSet(
    CLUSTER,
    [
        GpuRecord(f"GPU-{shard}-{n}", agent.address, 0, STILL_IN_SERVICE_MS, 60_000)
        for agent, shard in zip(AGENTS, SHARDS, strict=True)
        for n in range(2)
    ],
)


def reading(minute: int, agent=AGENTS[0], *, of=None, **values) -> SignedBatch:
    """The agent's samples at a minute of EPOCH, of its own GPUs or those `of` another agent."""
    at_ms = START_MS + minute * 60_000
    samples = [
        Sample(gpu.gpu_id, at_ms, 8_000, 7_000, 300 * at_ms, 0)._replace(**values)
        for gpu in GPUS.agent_gpus((of or agent).address)
    ]
    batch = SampleBatch.of(
        CLUSTER, agent.address, minute + 10, at_ms, EnergySource.METERED, samples
    )
    return sign_batch(batch, agent.signer, DOMAIN)
