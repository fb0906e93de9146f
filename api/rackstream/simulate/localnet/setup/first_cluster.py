"""Sets up the platform and its first cluster. That cluster's GPUs are those in the trace."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from rackstream.base.tables.layout import Layout
from rackstream.chain import roles
from rackstream.domain.formatting import UNIT
from rackstream.domain.payments.prices import Price
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import EPOCH_SECONDS, UINT64_MAX, ClusterId
from rackstream.oracle.recordings.files import load_trace
from rackstream.oracle.recordings.gpu_trace import Trace
from rackstream.oracle.recordings.replay import gpu_set_of_trace
from rackstream.oracle.recordings.synthetic import self_made_trace
from rackstream.own.clusters import plans as clusters
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.shares import issuing
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import PRICE, LocalCluster, cluster_of, opened_of
from rackstream.simulate.localnet.dev_accounts import REGISTRAR, Account, account
from rackstream.simulate.localnet.local_financing import SUBSCRIPTIONS
from rackstream.simulate.localnet.services import GatewayOptions, Telemetry
from rackstream.simulate.localnet.setup import inference, platform
from rackstream.simulate.localnet.setup.actors import Actors
from rackstream.simulate.localnet.setup.offering import OfferingSetup

STEPS = 9


@dataclass(frozen=True)
class Recording:
    """The trace that the first cluster's agents replay. `file` is None for the synthetic trace."""

    trace: Trace
    file: Path | None
    layout: Layout
    is_repeated: bool
    max_agents: int = 2

    @classmethod
    def load(cls, file: Path | None, layout: Layout, *, is_repeated: bool) -> Recording:
        """Read a trace. Raises TableRefused."""
        trace = load_trace(file, layout) if file else self_made_trace()
        return cls(trace, file and file.resolve(), layout, is_repeated)

    @property
    def agents(self) -> Sequence[Account]:
        return dev_accounts.agents(min(self.max_agents, len(self.trace.series)))

    def gpus(self, cluster_id: ClusterId, anchor_ms: int) -> GpuSet:
        """Return the trace's GPUs, for a replay that starts at `anchor_ms`."""
        agents = [agent.address for agent in self.agents]
        return gpu_set_of_trace(
            cluster_id, self.trace, agents, anchor_ms=anchor_ms, is_repeated=self.is_repeated
        )

    def telemetry(self, opened: LocalCluster) -> Telemetry:
        """Configure the agents to replay the trace from the cluster's first epoch."""
        anchor_ms = opened.first_epoch * EPOCH_SECONDS * 1_000
        layout = self.layout.text
        return Telemetry(
            opened.gpus, self.agents, self.file, anchor_ms, self.is_repeated, layout=layout
        )


async def open_cluster(
    actors: Actors,
    recording: Recording,
    gateway: GatewayOptions,
    *,
    anchor_ms: int,
    until_ms: int = UINT64_MAX,
    deliver_by: int | None,
    token_price: Price = PRICE,
    on_step: Callable[[str], None],
) -> LocalCluster:
    """Set up a live cluster with the trace's GPUs, its holders, customers and prices.

    Args:
        anchor_ms, until_ms: The replay's period. Set-up must end in the hour before `anchor_ms`.
        deliver_by: The offering's delivery date. Running the offering advances the chain's clock by
            OFFERING_SECONDS. If None, there is no offering, and the shares are issued directly.
    """
    on_step("deploying the contracts")
    await platform.deploy(actors)
    on_step("registering the reporters")
    await platform.register_reporters(actors)
    on_step(f"admitting {len(dev_accounts.HOLDERS)} investors")
    for holder in dev_accounts.HOLDERS:
        await actors.admit(holder)

    cluster_id = await next_cluster_id(actors)
    gpus = recording.gpus(cluster_id, anchor_ms)
    cluster = cluster_of(gpus, until_ms)
    financing = None
    if deliver_by is None:
        on_step(f"issuing the shares of {cluster.spec['gpuCount']!r} GPUs")
        issuer = account(dev_accounts.ISSUER)
        operator = account(dev_accounts.OPERATOR)
        await issue(actors, cluster_id, cluster, issuer, operator, SUBSCRIPTIONS)
    else:
        on_step(f"offering the shares of {cluster.spec['gpuCount']!r} GPUs")
        setup = OfferingSetup(actors, cluster_id, cluster, await actors.chain.now(), deliver_by)
        await setup.offer()
        on_step("investors subscribe; a holding rule refuses one")
        await setup.subscribe()
        on_step("issuing shares; one investor is refunded")
        await setup.allot()
        on_step("going live")
        financing = await setup.go_live()

    on_step("funding the customers")
    await inference.fund_customers(actors)
    on_step("setting up inference payments")
    await inference.sell_toy_model(actors, cluster_id, token_price, gateway)
    first_epoch = (await actors.platform.cluster(cluster_id)).first_epoch
    opened = opened_of(actors.platform.deployment, gpus, cluster, first_epoch)
    return replace(opened, financing=financing)


async def next_cluster_id(actors: Actors) -> ClusterId:
    return ClusterId(await actors.platform.registry.cluster_count() + 1)


async def issue(
    actors: Actors,
    cluster_id: int,
    cluster: ClusterFile,
    issuer: Account,
    operator: Account,
    holders: Mapping[Account, int],
) -> None:
    """Register a cluster, issue `holders` their whole shares, and go live without an offering."""
    await actors.run(REGISTRAR, clusters.register, cluster, issuer.address)
    trustee = account(dev_accounts.TRUSTEE).address
    await actors.run(issuer, clusters.appoint, cluster_id, roles.OPERATOR, operator.address)
    await actors.run(REGISTRAR, clusters.appoint, cluster_id, roles.TRUSTEE, trustee)
    allocations = {holder.address: whole * UNIT for holder, whole in holders.items()}
    await actors.run(issuer, issuing.issue, cluster_id, allocations)
    await actors.run(issuer, clusters.go_live, cluster_id)
