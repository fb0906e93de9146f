"""Writes a deployment's addresses and ABIs for programs in other languages."""

import json
from collections.abc import AsyncIterator, Sequence
from itertools import count
from pathlib import Path
from typing import Any

from rackstream.base.files.atomic import write_atomically
from rackstream.chain.contract_releases import AbiEntry
from rackstream.chain.deployments import PER_CLUSTER, SHARE
from rackstream.chain.platform import Platform
from rackstream.domain.errors import NotFound
from rackstream.domain.types import Address
from rackstream.finance.offerings.contract import offered_by
from rackstream.library.bridges.contracts import find_contract
from rackstream.own.clusters.governance import governance_of


async def read_document(platform: Platform) -> tuple[dict[str, Any], list[str]]:
    """Collect the contracts, and the reason for each one that is left out.

    A contract's `abi` is a key of `abis`, so that a thousand shares need only one copy of theirs.
    """
    abis: dict[str, Sequence[AbiEntry]] = {}
    skipped = []

    async def entry(name: str, address: Address | None = None) -> dict[str, str]:
        found, abi = await find_contract(platform, name, cluster=None, address=address)
        # Clusters of different contract releases have different ABIs.
        keys = (f"{name}_{number}" if number > 1 else name for number in count(1))
        return {"address": found, "abi": next(k for k in keys if abis.setdefault(k, abi) == abi)}

    contracts = {name: await entry(name) for name in ("Stablecoin", *platform.deployment.contracts)}
    clusters: dict[int, dict[str, Any]] = {}
    for cluster_id in range(1, await platform.registry.cluster_count() + 1):
        own = clusters[cluster_id] = {}
        async for label, name, address in _contracts_of(platform, cluster_id):
            try:
                own[label] = await entry(name, address)
            except NotFound as error:
                skipped.append(f"{label} of cluster {cluster_id}: {error.message}")
    # A program also needs these for the clusters that come later.
    current = platform.releases.current().contracts
    for name in sorted(PER_CLUSTER & current.keys()):
        abis.setdefault(name, current[name].abi)
    document = {"chainId": platform.chain_id, "contracts": contracts, "clusters": clusters}
    return document | {"abis": abis}, skipped


async def _contracts_of(
    platform: Platform, cluster_id: int
) -> AsyncIterator[tuple[str, str, Address]]:
    """Yield the key, Solidity name and address of each contract of a cluster."""
    if share := (await platform.cluster(cluster_id)).share:
        yield SHARE, SHARE, share
    if (vehicle := await offered_by(platform, cluster_id)) is None:
        return
    yield "Vehicle", "Vehicle", vehicle.address
    for rank, address in enumerate(await vehicle.facilities(), start=1):
        yield f"Facility{rank}", "Facility", address
    if governance := await governance_of(vehicle):
        for contract in (governance.covenants, governance.auction, governance.governor):
            if contract is not None:
                yield contract.abi.name, contract.abi.name, contract.address


def write_files(document: dict[str, Any], folder: Path) -> list[Path]:
    """Write the document as JSON, and as TypeScript whose types viem and wagmi can infer."""
    exports = (
        f"export const {name} = {json.dumps(value, indent=2)} as const;\n"
        for name, value in document.items()
    )
    texts = {
        folder / "rackstream.json": json.dumps(document, indent=2) + "\n",
        folder / "rackstream.ts": "\n".join(
            ["// Written by `rackstream platform export-abis`.\n", *exports]
        ),
    }
    folder.mkdir(parents=True, exist_ok=True)
    for path, text in texts.items():
        write_atomically(path, text.encode())
    return list(texts)
