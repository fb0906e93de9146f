"""Finds a cluster's Vehicle: the contract that acts as the issuer of an offered cluster."""

from rackstream.chain.platform import Platform
from rackstream.domain.errors import NotFound
from rackstream.finance.offerings.contract import Vehicle
from rackstream.own.clusters.reader.registry import find_vehicle


class NoVehicle(NotFound):
    """The cluster's issuer is not a Vehicle, so the cluster has no offering."""

    def __init__(self, cluster_id: int, issuer: str) -> None:
        super().__init__(
            f"cluster {cluster_id} was not set up for an offering: its issuer {issuer} issues the"
            " shares itself. To offer shares, create a cluster with `rackstream offering create`",
            value=cluster_id,
        )


async def vehicle_of(platform: Platform, cluster_id: int) -> Vehicle:
    """Return the cluster's Vehicle contract. Raises UnknownCluster or NoVehicle."""
    vehicle = await find_vehicle(platform, cluster_id)
    if vehicle is None:
        raise NoVehicle(cluster_id, await platform.registry.read("issuerOf", cluster_id))
    return Vehicle(platform.client, vehicle.address)
