"""Contracts that belong to no release yet. They deploy on local chains only, because what users
deploy on other chains stays for good.
"""

from __future__ import annotations

from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.errors import DeploymentMissing
from rackstream.operations.deployment import artifacts
from rackstream.operations.deployment.network import connected_chain_id
from rackstream.operations.deployment.record import Record
from rackstream.operations.deployment.system import DeploymentError, System
from rackstream.types import LOCAL_CHAIN_ID


class PreviewRefused(DeploymentError):
    """A contract without a release was to be deployed on a chain that is not local."""

    def __init__(self, name: str, chain_id: int) -> None:
        super().__init__(
            f"{name} belongs to no release yet and can only be deployed on a local chain"
            f" ({LOCAL_CHAIN_ID}); this is chain {chain_id}"
        )


def deploy_preview(name: str, system: System, deployer: AccountAPI) -> ContractInstance:
    """Deploy a contract that belongs to no release.

    Raises PreviewRefused unless the chain is local.
    """
    chain_id = connected_chain_id()
    if chain_id != LOCAL_CHAIN_ID:
        raise PreviewRefused(name, chain_id)
    sources = {**system.by_name(), "stablecoin": system.stablecoin}
    arguments = [sources[source] for source in artifacts.PREVIEWS[name]]
    return deployer.deploy(artifacts.preview(name), *arguments)


def preview_of(record: Record, name: str) -> ContractInstance:
    """A deployment's preview. Raises DeploymentMissing."""
    entry = record.deployment.previews.get(name)
    if entry is None:
        raise DeploymentMissing(
            record.chain_id,
            f"{name}. It exists on local chains only, where `rackstream run deploy` adds it",
        )
    return artifacts.preview(name).at(entry.address)
