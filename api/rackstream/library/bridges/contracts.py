"""Finds a deployed contract's address and ABI, for programs that call it with web3 or ape."""

from collections.abc import Iterator, Sequence

from rackstream.chain.contract_releases import AbiEntry
from rackstream.chain.deployments import PER_CLUSTER, SHARE, name_in
from rackstream.chain.platform import Platform
from rackstream.chain.record.deployed_releases import DeployedReleases
from rackstream.domain.errors import InvalidInput, NotFound
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.finance.offerings.reader.vehicles import vehicle_of


def recorded_contracts(
    releases: DeployedReleases,
) -> Iterator[tuple[str, Address, Sequence[AbiEntry]]]:
    """List the name, address and ABI of each contract in a deployment's record."""
    for key, record in releases.deployment.released.items():
        yield name_in(key), record.address, releases.code_of(key).abi


async def find_contract(
    platform: Platform, name: str, cluster: int | None, address: str | None
) -> tuple[Address, Sequence[AbiEntry]]:
    """Find a contract's address and the ABI of its release. Raises InvalidInput or NotFound."""
    releases = platform.releases
    if name == "Stablecoin":
        return platform.stablecoin.address, releases.current().contracts["TestUsd"].abi
    if name in platform.deployment.contracts and address is None:
        return platform.deployment.address_of(name), releases.code_of(name).abi
    if address is not None:
        found = parse_address(address, "address")
    elif name == SHARE and cluster is not None:
        found = (await platform.share(cluster)).address
    elif name == "Vehicle" and cluster is not None:
        found = (await vehicle_of(platform, cluster)).address
    elif name in PER_CLUSTER:
        needed = "the cluster" if name in (SHARE, "Vehicle") else "its address"
        raise InvalidInput(f"each cluster has its own {name} contract: pass {needed}", value=name)
    else:
        known = ", ".join(sorted({"Stablecoin", *platform.deployment.contracts, *PER_CLUSTER}))
        raise NotFound(f"this deployment has no contract {name!r}. It has {known}", value=name)
    release = releases.find_by_code(name, await platform.client.code_at(found))
    if release is None:
        raise NotFound(f"{found} is not a {name} contract of any known release", value=found)
    return found, release.contracts[name].abi
