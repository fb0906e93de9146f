"""A cluster's Vehicle and facilities: deploys them, finds them on chain, checks their origin."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape.exceptions import ApeException

from rackstream.chain import roles
from rackstream.chain.deployments import OFFERING
from rackstream.chain.recording import created_address
from rackstream.deployment.artifacts import container
from rackstream.deployment.record import Record
from rackstream.deployment.system import System, instance, selector
from rackstream.domain.signing.codec import to_hex
from rackstream.errors import DeploymentError
from rackstream.operations.events import newest_first
from rackstream.types import Address

REPLACEMENT_NOTICE_SECONDS: Final = 14 * 86_400
"""Without notice, the registrar could replace a Vehicle before investors can react."""

_SEARCHED_TRANSACTIONS: Final = 100


class NoVehicle(DeploymentError):
    """The cluster's issuer is not a Vehicle, so its shares are not offered."""

    def __init__(self, cluster_id: int, issuer: str) -> None:
        super().__init__(
            f"cluster {cluster_id} has no Vehicle: its issuer {issuer} issues the shares itself."
            " A cluster whose shares are to be offered begins with `rackstream run offer`"
        )


@dataclass(frozen=True)
class LoanCeiling:
    """The highest terms that a facility can ever be opened with; buyers of shares rely on them."""

    principal_usd6: int
    rate_bps: int


def has_replacement_notice(record: Record) -> bool:
    """Whether replacing an issuer has a role of its own. The deployment may be incomplete."""
    if not {"Authority", "ClusterRegistry"} <= record.deployment.contracts.keys():
        return False
    authority, registry = (
        instance(name, record.deployment.address_of(name))
        for name in ("Authority", "ClusterRegistry")
    )
    role = authority.getTargetFunctionRole(registry, selector(registry, "replaceIssuer"))
    return int(role) == roles.REPLACEMENT_ROLE


def deploy_vehicle(
    system: System, sponsor: AccountAPI | str, deployer: AccountAPI
) -> ContractInstance:
    """Deploy a cluster's Vehicle. The registrar then registers the cluster with it as issuer."""
    code = container("Vehicle", system.releases["Vehicle"])
    return deployer.deploy(code, _vehicle_system(system), sponsor)


def find_unused_vehicle(record: Record, sponsor: str, deployer: str) -> ContractInstance | None:
    """A Vehicle of this sponsor that one of the deployer's last transactions created, and that no
    cluster was registered with: an interrupted `offer` leaves one.
    """
    system, nonce = record.system(), int(chain.provider.get_nonce(deployer))
    release = system.releases["Vehicle"]
    arguments = container("Vehicle", release).constructor.encode_input(
        _vehicle_system(system), sponsor
    )
    # A creation that is only simulated returns the code that it would deploy.
    creation = {"data": to_hex(release.contracts["Vehicle"].creation_code + arguments)}
    code = chain.provider.make_request("eth_call", [creation, "latest"])
    registrations = newest_first(
        "ClusterRegistry",
        system.registry.address,
        ["ClusterRegistered"],
        from_block=record.deployment.contracts["ClusterRegistry"].block,
    )
    used = {event.fields["issuer"] for event in registrations}
    for earlier in reversed(range(max(0, nonce - _SEARCHED_TRANSACTIONS), nonce)):
        address = created_address(Address(deployer), earlier)
        if (
            address in used
            or chain.provider.make_request("eth_getCode", [address, "latest"]) != code
        ):
            continue
        vehicle = instance("Vehicle", address)
        if vehicle.sponsor() == sponsor and not vehicle.clusterId():
            return vehicle
    return None


def _vehicle_system(system: System) -> tuple[Any, ...]:
    """The constructor's `VehicleSystem`."""
    return (
        system.authority,
        system.registry,
        system.identity,
        system.oracle,
        system.waterfall,
        system.capital,
        system.related,
        system.offering.address,
        system.stablecoin,
    )


def deploy_facility(
    system: System,
    vehicle: ContractInstance | str,
    cluster_id: int,
    name: str,
    ceiling: LoanCeiling,
    deployer: AccountAPI,
) -> ContractInstance:
    """Deploy a facility for a Proposed cluster with a registered share.

    It serves the cluster once the sponsor has passed it to the Vehicle's `constitute`.
    """
    arguments = _facility_arguments(system, vehicle, cluster_id, ceiling)
    code = container("Facility", system.releases["Facility"])
    return deployer.deploy(code, name, f"LOAN{cluster_id}", *arguments)


def _facility_arguments(
    system: System, vehicle: ContractInstance | str, cluster_id: int, ceiling: LoanCeiling
) -> tuple[Any, ...]:
    """The constructor's arguments after name and symbol."""
    contracts = (
        system.authority,
        system.registry,
        system.identity,
        system.oracle,
        system.waterfall,
        system.stablecoin,
    )
    return vehicle, cluster_id, ceiling.principal_usd6, ceiling.rate_bps, contracts


def offering_of(record: Record) -> ContractInstance:
    """The Offering of a deployment. Raises DeploymentMissing."""
    return instance(OFFERING, record.system().offering.address)


def find_vehicle(record: Record, cluster_id: int) -> ContractInstance | None:
    """The cluster's Vehicle: its issuer, if that is a Vehicle of this deployment's Offering."""
    entry = record.deployment.find(OFFERING)
    issuer = str(record.system().registry.issuerOf(cluster_id))
    if entry is None or not chain.provider.get_code(issuer):
        return None
    vehicle = instance("Vehicle", issuer)
    try:
        return vehicle if vehicle.OFFERING() == entry.address else None
    except ApeException:
        # Another contract, such as a multi-signature account.
        return None


def vehicle_of(record: Record, cluster_id: int) -> ContractInstance:
    """The cluster's Vehicle. Raises NoVehicle."""
    vehicle = find_vehicle(record, cluster_id)
    if vehicle is None:
        raise NoVehicle(cluster_id, str(record.system().registry.issuerOf(cluster_id)))
    return vehicle


def offered_vehicle_of(record: Record, cluster_id: int) -> ContractInstance:
    """The Vehicle that offered the cluster's shares. Its loans are repaid even if the registrar has
    replaced it as issuer. Raises NoVehicle.
    """
    address = str(offering_of(record).totalsOf(cluster_id).vehicle)
    if not int(address, 16):
        raise NoVehicle(cluster_id, str(record.system().registry.issuerOf(cluster_id)))
    return instance("Vehicle", address)


def require_genuine_facility(
    record: Record, facility: ContractInstance, vehicle: ContractInstance, cluster_id: int
) -> None:
    """Raise DeploymentError unless the facility was created from its release's creation code.

    Comparing the deployed code is not enough: another constructor can return the same code and
    leave a debt to the sponsor in its storage. The constructor's event leads to the transaction.
    """
    system = record.system()
    release = system.releases["Facility"]
    ceiling = LoanCeiling(facility.PRINCIPAL_LIMIT_USD6(), facility.RATE_LIMIT_BPS())
    constructor = container("Facility", release).constructor
    expected = release.contracts["Facility"].creation_code + constructor.encode_input(
        facility.name(),
        facility.symbol(),
        *_facility_arguments(system, vehicle, cluster_id, ceiling),
    )
    from_block = record.deployment.record_of(OFFERING).block
    for event in newest_first(
        "Facility", facility.address, ["AuthorityUpdated"], from_block=from_block
    ):
        sent = chain.provider.make_request("eth_getTransactionByHash", [event.tx_hash])
        if sent is None or sent.get("to") or sent["input"] != to_hex(expected):
            continue
        if created_address(sent["from"], int(sent["nonce"], 16)) == facility.address:
            return
    raise DeploymentError(
        f"{facility.address} is not a Facility of this version: no transaction created it from the"
        " released code, as `rackstream run constitute` does"
    )
