"""The contracts of releases as ape's containers."""

from collections.abc import Mapping
from functools import cache
from typing import Any

from ape.contracts import ContractContainer
from ethpm_types import ContractType

from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import Release
from rackstream.domain.signing.codec import to_hex
from rackstream.kit.deployment import contract_build
from rackstream.kit.deployment.artifacts import current


def container(name: str, release: Release) -> Any:
    """Ape's ContractContainer of a contract in this release."""
    if release is current():
        return contracts()[name]
    return containers(release)[name]


@cache
def contracts() -> Any:
    """Ape's contracts by name: those of the newest release, unless a checkout's sources differ."""
    if contract_build.is_checkout() and not contract_build.is_released():
        return contract_build.compile_contracts()
    return containers(contract_releases.load(contract_releases.newest_name()))


@cache
def containers(release: Release) -> Mapping[str, Any]:
    """Ape's ContractContainers of a release, by name."""
    return {
        name: ContractContainer(
            ContractType.model_validate(
                {
                    "contractName": name,
                    "abi": contract.abi,
                    "deploymentBytecode": {"bytecode": to_hex(contract.creation_code)},
                }
            )
        )
        for name, contract in release.contracts.items()
    }
