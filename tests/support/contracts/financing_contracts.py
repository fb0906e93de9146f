"""Deploys a cluster's Vehicle, governor and facilities with ape."""

from dataclasses import dataclass
from typing import Any

from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain.deployments import OFFERING
from rackstream.own.clusters.offering_terms import ANY_PAYMENT_BPS
from tests.support.chain.containers import container
from tests.support.contracts.system import System, instance
from tests.support.deployments.record import Record


@dataclass(frozen=True)
class LoanCeiling:
    """The highest terms that a facility can ever be opened with; buyers of shares rely on them."""

    principal_usd6: int
    rate_bps: int


def deploy_vehicle(
    system: System, sponsor: AccountAPI | str, deployer: AccountAPI
) -> ContractInstance:
    """Deploy a cluster's Vehicle. The registrar then registers the cluster with it as issuer."""
    code = container("Vehicle", system.releases["Vehicle"])
    return deployer.deploy(code, _vehicle_system(system), sponsor)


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


def deploy_governor(
    system: System, vehicle: ContractInstance | str, cluster_id: int, deployer: AccountAPI
) -> ContractInstance:
    """Deploy the governor of a cluster with a registered share, for the Vehicle's `prepare`."""
    code = container("HolderGovernor", system.releases["HolderGovernor"])
    return deployer.deploy(code, vehicle, cluster_id)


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
    return deployer.deploy(code, name, f"LOAN{cluster_id}", *with_any_payment(code, arguments))


def with_any_payment(code: Any, arguments: tuple[Any, ...]) -> tuple[Any, ...]:
    """A facility's arguments, with the limit on payments if its release has one."""
    has_limit = "paymentLimitBps" in [given.name for given in code.constructor.abi.inputs]
    return (*arguments[:-1], ANY_PAYMENT_BPS, arguments[-1]) if has_limit else arguments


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
