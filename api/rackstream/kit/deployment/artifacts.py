"""Contract releases for deployments: the compiled contracts, their constructors and roles.

Local chains get `current()`. Contracts that are already deployed are called with the ABI of
their own release.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, Final

from rackstream.chain import contract_releases, roles
from rackstream.chain.contract_releases import UNRELEASED, Release, ReleasedContract
from rackstream.chain.deployments import OFFERING, SHARE
from rackstream.kit.deployment import contract_build
from rackstream.kit.deployment.edited_contracts import Compiled, compile_edits
from rackstream.kit.deployment.solidity_code import without_metadata

CONSTRUCTORS: Final[Mapping[str, tuple[str, ...]]] = {
    "Authority": ("deployer",),
    "TestUsd": (),
    "IdentityRegistry": ("Authority",),
    "ClusterRegistry": ("Authority",),
    "MetricsOracle": ("Authority", "ClusterRegistry"),
    "Waterfall": ("Authority", "ClusterRegistry", "MetricsOracle", "stablecoin"),
    "CapitalProceeds": ("ClusterRegistry", "Waterfall", "stablecoin"),
    "HolderDesk": ("ClusterRegistry",),
    "Enforcement": ("Authority", "ClusterRegistry", "IdentityRegistry"),
    "ShareExtension": (
        "Authority",
        "ClusterRegistry",
        "IdentityRegistry",
        "Waterfall",
        "stablecoin",
        "Enforcement",
        "HolderDesk",
        "CapitalProceeds",
    ),
    "ReporterRegistry": ("treasury", "Authority", "MetricsOracle", "stablecoin"),
    "Disputes": (
        "treasury",
        "Authority",
        "ClusterRegistry",
        "MetricsOracle",
        "ReporterRegistry",
        "stablecoin",
    ),
    "ModelRegistry": (),
    "InferencePayments": (
        "treasury",
        "Authority",
        "ClusterRegistry",
        "Waterfall",
        "ModelRegistry",
        "stablecoin",
    ),
    "X402Settler": ("InferencePayments", "stablecoin"),
    "RelatedParties": ("Authority", "ClusterRegistry"),
    SHARE: ("name", "symbol", "clusterId", "ShareExtension"),
    OFFERING: ("Authority", "ClusterRegistry", "IdentityRegistry", "Waterfall", "stablecoin"),
    "Vehicle": ("system", "sponsor"),
    "Facility": (
        "name",
        "symbol",
        "vehicle",
        "clusterId",
        "principal",
        "rate",
        "payment",
        "system",
    ),
    "Covenants": ("authority", "registry", "identities", "oracle", "related", "offering"),
    "Auction": ("vehicle", "waterfall", "capital", "stablecoin"),
    "HolderGovernor": ("vehicle", "clusterId"),
    "ShareMarket": ("ClusterRegistry", "stablecoin"),
    "Leases": ("Authority", "ClusterRegistry", "MetricsOracle", "Waterfall", "stablecoin"),
    "ShareLoans": (
        "ClusterRegistry",
        "IdentityRegistry",
        "MetricsOracle",
        "Waterfall",
        "CapitalProceeds",
        "stablecoin",
    ),
    "Prepayments": ("ClusterRegistry", "Waterfall", "stablecoin"),
}
"""Contracts in the order of deployment, with the sources of their constructor arguments. The format
is described in `rackstream.chain.contract_releases`."""


def compiled() -> Release:
    """Compile the current sources into a release. This needs a checkout of the repository."""
    containers = contract_build.compile_contracts()
    return _release({name: _from_ape(containers[name].contract_type) for name in CONSTRUCTORS})


def is_fresh() -> bool:
    """Whether the newest release file matches the compiled sources. This needs a checkout.

    A finished release is compared apart from metadata, because its comments can still be corrected.
    """
    newest = contract_releases.newest()
    render = contract_releases.render if newest.name == UNRELEASED else _render_without_metadata
    return render(newest) == render(compiled())


def _render_without_metadata(release: Release) -> str:
    contracts = {
        name: replace(contract, creation_code=without_metadata(contract.creation_code))
        for name, contract in release.contracts.items()
    }
    return contract_releases.render(Release(release.name, contracts))


@cache
def current() -> Release:
    """Return the newest contract release. In a checkout with edited contracts, compile them and
    return the result instead. Raises CompilationFailed."""
    root = contract_build.find_checkout()
    if root is None or contract_build.is_released(root):
        return contract_releases.newest()
    newest = contract_releases.load(contract_releases.finished()[-1])
    here = edited(root)
    return newest if newest.contracts == here.contracts else here


def edited(root: Path) -> Release:
    return _release(compile_edits(root, CONSTRUCTORS))


def _release(code: Mapping[str, Compiled]) -> Release:
    contracts = {
        name: ReleasedContract(
            constructor=constructor,
            restricted=roles.RESTRICTED.get(name, {}),
            role=roles.HELD.get(name),
            creation_code=code[name].creation_code,
            abi=code[name].abi,
        )
        for name, constructor in CONSTRUCTORS.items()
    }
    return Release(UNRELEASED, contracts)


def _from_ape(contract_type: Any) -> Compiled:
    code = str(contract_type.deployment_bytecode.bytecode)
    abi = contract_type.model_dump(mode="json", include={"abi"})["abi"]
    return Compiled(bytes.fromhex(code.removeprefix("0x")), abi)
