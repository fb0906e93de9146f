"""Finds the contracts that sell a cluster's GPUs and distribute the proceeds."""

from typing import NamedTuple

from rackstream.chain.contracts import ZERO_ADDRESS, Contract
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted
from rackstream.domain.types import Address, ClusterId


class Seller(NamedTuple):
    """The contracts that sell a cluster. Before release 0.4.0 there is no Auction contract, and the
    Vehicle itself pays out the sale's proceeds."""

    vehicle: Contract
    auction: Contract | None

    @property
    def payer(self) -> Address:
        """The contract that the events name as the payer of the sale's proceeds."""
        return (self.auction or self.vehicle).address


async def seller_of(platform: Platform, cluster_id: ClusterId, block: int) -> Seller | None:
    """Find a cluster's seller; None if it had no offering. Raises Unavailable or ChainError."""
    record = platform.deployment.find("Offering")
    if record is None:
        return None
    offering = Contract(platform.client, record.address, "Offering")
    address = (await offering.read("totalsOf", cluster_id, block=block)).vehicle
    if address == ZERO_ADDRESS:
        return None
    vehicle = Contract(platform.client, address, "Vehicle")
    try:
        auction = await vehicle.read("auction", block=block)
    except ContractReverted:
        return Seller(vehicle, None)
    return Seller(vehicle, Contract(platform.client, auction, "Auction"))
