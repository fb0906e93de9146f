"""Registration of clusters, appointments, issue of shares, start of operation.

Functions take the deployed `System` and the account that signs, and skip steps that are already
done. They return what they did, and pass on the contracts' errors.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from rackstream.chain.views import ClusterStatus
from rackstream.deployment.network import simulate
from rackstream.deployment.record import Record
from rackstream.deployment.system import System, deploy_share
from rackstream.errors import ContractReverted, DeploymentError, UnknownCluster
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.operations.events import newest_first

ZERO_ADDRESS = "0x0000000000000000000000000000000000000000"


def require_cluster(system: System, cluster_id: int) -> Any:
    """The cluster in the registry. Raises UnknownCluster."""
    if not 1 <= cluster_id <= int(system.registry.clusterCount()):
        raise UnknownCluster(cluster_id)
    return system.registry.cluster(cluster_id)


def share_of(system: System, cluster_id: int) -> ContractInstance:
    """A cluster's share. Raises UnknownCluster, or DeploymentError if it has no share yet."""
    address = require_cluster(system, cluster_id).share
    if address == ZERO_ADDRESS:
        raise DeploymentError(
            f"cluster {cluster_id} has no share yet: `rackstream run register_cluster` with the"
            " cluster's file continues its registration"
        )
    return system.share_at(address)


def clusters_with_shares(system: System) -> list[int]:
    """The ids of all clusters that have a share."""
    ids = range(1, int(system.registry.clusterCount()) + 1)
    return [one for one in ids if system.registry.cluster(one).share != ZERO_ADDRESS]


@dataclass(frozen=True)
class Registration:
    """A registered cluster. `done` lists the steps of this run."""

    cluster_id: int
    share: str
    done: tuple[str, ...]


def register_cluster(
    record: Record,
    system: System,
    cluster: ClusterFile,
    issuer: str,
    registrar: AccountAPI,
    *,
    opens_funding: bool = True,
) -> Registration:
    """Register a cluster and its share, and open its funding. Steps that are done are skipped.

    1. Register the cluster, unless one with the same specification, issuer and number of shares is
       registered.
    2. Deploy and record its share, verify the record, register the share.
    3. Open the funding (status Proposed → Funding), unless an offering's terms must be fixed first.
    """
    done = []
    cluster_id = find_cluster(record, system, cluster, issuer)
    _require_manifest_for(cluster, cluster_id or int(system.registry.clusterCount()) + 1)
    if cluster_id is None:
        system.registry.registerCluster(
            issuer, cluster.authorised_shares, dict(cluster.spec), sender=registrar
        )
        cluster_id = find_cluster(record, system, cluster, issuer)
        if cluster_id is None:
            raise DeploymentError("the registry emitted no ClusterRegistered for the new cluster")
        done.append("registered")
    state = system.registry.cluster(cluster_id)
    if state.share == ZERO_ADDRESS:
        with record.deploying(registrar):
            share = deploy_share(
                system,
                cluster_id,
                cluster.name,
                cluster.symbol,
                registrar,
                recorded=record.addresses(),
                on_deployed=record.on_deployed,
            )
        record.verify()
        done.append("share deployed")
        system.registry.registerShare(cluster_id, share, sender=registrar)
        done.append("share registered")
    if opens_funding and state.status == ClusterStatus.PROPOSED:
        system.registry.openFunding(cluster_id, sender=registrar)
        done.append("funding opened")
    address = str(system.registry.cluster(cluster_id).share)
    return Registration(cluster_id, address, tuple(done))


def require_registrable(system: System, cluster: ClusterFile, registrar: str) -> None:
    """Check that this account could register the file as a new cluster. Sends nothing.

    Raises DeploymentError, or ContractReverted with the value that the registry refuses.
    """
    _require_manifest_for(cluster, int(system.registry.clusterCount()) + 1)
    arguments = (registrar, cluster.authorised_shares, dict(cluster.spec))
    try:
        simulate(system.registry, "registerCluster", arguments, registrar)
    except ContractReverted as refusal:
        if refusal.name != "AccessManagedUnauthorized":
            raise
        raise DeploymentError(
            f"{registrar} is not the registrar: name the registrar with --account", value=registrar
        ) from refusal


def _require_manifest_for(cluster: ClusterFile, cluster_id: int) -> None:
    if cluster.gpus is not None and cluster.gpus.cluster_id != cluster_id:
        raise DeploymentError(
            f"the GPU manifest is for cluster {cluster.gpus.cluster_id}, but this cluster's id is"
            f" {cluster_id}: correct clusterId in the manifest"
        )


def find_cluster(record: Record, system: System, cluster: ClusterFile, issuer: str) -> int | None:
    """The id of the newest cluster with this specification, issuer and number of shares."""
    wanted = (issuer, cluster.authorised_shares, tuple(cluster.spec.values()))
    for event in newest_first(
        "ClusterRegistry",
        system.registry.address,
        ["ClusterRegistered"],
        from_block=record.deployment.contracts["ClusterRegistry"].block,
    ):
        fields = event.fields
        if (fields["issuer"], fields["authorisedShares"], tuple(fields["spec"])) == wanted:
            return int(fields["clusterId"])
    return None


def appoint(system: System, power: int, cluster_id: int, who: str, appointer: AccountAPI) -> bool:
    """Give an account a power over a cluster; False if it already has it."""
    require_cluster(system, cluster_id)
    role = roles.over(power, cluster_id)
    is_member, _ = system.authority.hasRole(role, who)
    if is_member:
        return False
    system.authority.grantRole(role, who, 0, sender=appointer)
    return True


def go_live(system: System, cluster_id: int, issuer: AccountAPI) -> bool:
    """Take a cluster live (Funding → Live); False if it already is."""
    if require_cluster(system, cluster_id).status == ClusterStatus.LIVE:
        return False
    system.registry.goLive(cluster_id, sender=issuer)
    return True
