"""The deployed contracts as ape's instances."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, NoReturn

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_utils.crypto import keccak

from rackstream.chain.contract_releases import Release
from rackstream.chain.deployments import OFFERING, SHARE, not_deployed
from rackstream.kit.deployment.artifacts import current
from rackstream.kit.deployment.network import connected_chain_id
from tests.support.chain.containers import container


class NotDeployed:
    """Placeholder for a contract that came with a later release and is not deployed yet.

    Any access raises DeploymentMissing.
    """

    def __init__(self, name: str) -> None:
        self._name = name

    def __getattr__(self, _: str) -> NoReturn:
        raise not_deployed(connected_chain_id(), self._name)


@dataclass(frozen=True)
class System:
    """The deployed contracts. The stablecoin has USDC's interface, as TestUsd does.

    `releases` has the release of each contract by name; ClusterShare stands for all shares.
    """

    releases: Mapping[str, Release]
    authority: ContractInstance
    stablecoin: ContractInstance
    identity: ContractInstance
    registry: ContractInstance
    oracle: ContractInstance
    waterfall: ContractInstance
    capital: ContractInstance
    desk: ContractInstance
    enforcement: ContractInstance
    extension: ContractInstance
    reporter_registry: ContractInstance
    disputes: ContractInstance
    models: ContractInstance
    payments: ContractInstance
    settler: ContractInstance
    related: ContractInstance
    offering: ContractInstance
    share_market: ContractInstance
    leases: ContractInstance
    share_loans: ContractInstance
    prepayments: ContractInstance

    @classmethod
    def of(cls, contracts: Mapping[str, Any], releases: Mapping[str, Release]) -> System:
        """Create the system from its contracts by name."""
        found = {field: contracts.get(name, NotDeployed(name)) for field, name in _FIELDS.items()}
        return cls(releases, **found)

    def by_name(self) -> dict[str, ContractInstance]:
        """The contracts that are deployed."""
        named = {name: getattr(self, field) for field, name in _FIELDS.items()}
        return {
            name: contract
            for name, contract in named.items()
            if not isinstance(contract, NotDeployed)
        }

    def share_at(self, address: str) -> ContractInstance:
        """A cluster's share at its registered address."""
        return instance(SHARE, address, self.releases[SHARE])


_FIELDS: Final[Mapping[str, str]] = {
    "authority": "Authority",
    "stablecoin": "TestUsd",
    "identity": "IdentityRegistry",
    "registry": "ClusterRegistry",
    "oracle": "MetricsOracle",
    "waterfall": "Waterfall",
    "capital": "CapitalProceeds",
    "desk": "HolderDesk",
    "enforcement": "Enforcement",
    "extension": "ShareExtension",
    "reporter_registry": "ReporterRegistry",
    "disputes": "Disputes",
    "models": "ModelRegistry",
    "payments": "InferencePayments",
    "settler": "X402Settler",
    "related": "RelatedParties",
    "offering": OFFERING,
    "share_market": "ShareMarket",
    "leases": "Leases",
    "share_loans": "ShareLoans",
    "prepayments": "Prepayments",
}
"""Field of System → name of its contract."""


def instance(name: str, address: str, release: Release | None = None) -> ContractInstance:
    """The contract `name` at an address, with the ABI of `release` (default: the current one)."""
    contract_type = container(name, release or current()).contract_type
    # Otherwise ape merges it with the type that an earlier test had at this address.
    return chain.contracts.instance_at(address, contract_type, detect_proxy=False, replace=True)


def deploy_share(
    system: System, cluster_id: int, name: str, symbol: str, deployer: AccountAPI
) -> ContractInstance:
    """Deploy a cluster's ClusterShare from its system's release. It is not registered yet."""
    code = container(SHARE, system.releases[SHARE])
    return deployer.deploy(code, name, symbol, cluster_id, system.extension)


def selector(contract: ContractInstance, function: str) -> bytes:
    """The 4-byte selector of the only state-changing function with this name."""
    (found,) = (abi for abi in contract.contract_type.mutable_methods if abi.name == function)
    return keccak(text=found.selector)[:4]


def force_role(system: System, role: int, account: Any, is_held: bool = True) -> None:
    """Let `account` act as one of the system's contracts. Nobody can grant their roles, so this
    writes `_roles[role].members[account]` in the Authority's storage."""
    members = keccak(role.to_bytes(32) + (1).to_bytes(32))
    slot = int.from_bytes(keccak(int(account.address, 16).to_bytes(32) + members))
    _store(system.authority.address, slot, int(is_held))


def unfix_issuer(system: System, cluster_id: int) -> None:
    """Let the registrar replace a Vehicle, as before release 0.6.0: keep only the address in the
    third slot of `_entries[clusterId]`."""
    slot = int.from_bytes(keccak(cluster_id.to_bytes(32) + (1).to_bytes(32))) + 2
    issuer = int(system.registry.issuerOf(cluster_id), 16)
    _store(system.registry.address, slot, issuer)


def _store(address: str, slot: int, value: int) -> None:
    """ape's `set_storage` works only on an Anvil that ape has started."""
    chain.provider.make_request("anvil_setStorageAt", [address, hex(slot), f"0x{value:064x}"])
