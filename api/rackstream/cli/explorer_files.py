"""Writes the files that Etherscan and Sourcify need to verify contracts. It uploads nothing."""

import json
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlencode

from rackstream.chain import contract_releases
from rackstream.chain.abi import encode_arguments
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.platform import Platform
from rackstream.chain.record import release_sources
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address
from rackstream.finance.offerings.contract import CREATION_EVENTS, Offering, Vehicle
from rackstream.own.clusters.governance import governance_of


@dataclass(frozen=True, slots=True)
class Creation:
    """A contract's deployment. `arguments` holds the constructor's arguments, ABI-encoded as
    hex."""

    name: str
    address: Address
    release: str
    arguments: str
    tx_hash: str


async def read_creations(platform: Platform) -> tuple[list[Creation], list[str]]:
    """Find how each contract was created, including those of offered clusters. Return the
    creations, and a message for each contract whose creation code matches no release."""
    found = []
    skipped = []
    async for name, address, block, tx_hash in _contracts(platform):
        # Nodes keep old blocks longer than their index of transactions.
        transactions = await platform.client.transactions_in(block) or []
        code = next((sent["input"] for sent in transactions if sent["hash"] == tx_hash), "")
        for release in dict.fromkeys(
            [*contract_releases.finished(), contract_releases.newest_name()]
        ):
            released = contract_releases.load(release).contracts.get(name)
            if released is not None and code.startswith(prefix := to_hex(released.creation_code)):
                found.append(Creation(name, address, release, code.removeprefix(prefix), tx_hash))
                if name == "Vehicle":
                    found += await _created_by_vehicle(platform, found[-1])
                if name == Offering.ABI and not contract_releases.is_before_0_9(release):
                    factory = await platform.get(Offering).read("auctionFactory")
                    found.append(Creation("AuctionFactory", factory, release, "", tx_hash))
                break
        else:
            skipped.append(f"{name} at {address}: block {block} has no creation from a release")
    return found, skipped


async def _created_by_vehicle(platform: Platform, creation: Creation) -> list[Creation]:
    """Find the Covenants and Auction contracts that a Vehicle's constructor deployed, if any."""
    vehicle = Vehicle(platform.client, creation.address)
    governance = await governance_of(vehicle)
    if governance is None:
        return []
    found = []
    for contract in (governance.covenants, governance.auction):
        name = contract.abi.name
        released = contract_releases.load(creation.release).contracts[name]
        values = [await _argument(vehicle, source) for source in released.constructor]
        arguments = encode_arguments(released.inputs, values)
        found.append(
            replace(creation, name=name, address=contract.address, arguments=arguments.hex())
        )
    return found


async def _argument(vehicle: Vehicle, source: str) -> Address:
    """Each constructor argument is the Vehicle, or its view of the same name."""
    if source == "vehicle":
        return vehicle.address
    address: Address = await vehicle.read(source if source == "authority" else source.upper())
    return address


def write_files(creation: Creation, directory: Path) -> Path:
    """Write the files that block explorers need to verify a contract. Returns their folder.

    `sourcify.json` and `etherscan.form` are request bodies for the explorers' APIs. To verify
    through an explorer's website instead, use `standard-input.json` and `contract.json`.
    """
    sources = release_sources.load(creation.release)
    standard_input = sources.input_of(creation.name)
    identifier = f"{sources.path_of(creation.name)}:{creation.name}"
    fields = {
        "contractaddress": creation.address,
        "contractname": identifier,
        "compilerversion": f"v{sources.compiler_version}",
        "codeformat": "solidity-standard-json-input",
        "constructorArguments": creation.arguments,
    }
    sourcify = {
        "stdJsonInput": standard_input,
        "compilerVersion": sources.compiler_version,
        "contractIdentifier": identifier,
        "creationTransactionHash": creation.tx_hash,
    }
    folder = directory / f"{creation.name}-{creation.address}"
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in {
        "standard-input.json": json.dumps(standard_input),
        "contract.json": json.dumps(fields, indent=2),
        "sourcify.json": json.dumps(sourcify),
        "etherscan.form": urlencode({**fields, "sourceCode": json.dumps(standard_input)}),
    }.items():
        (folder / name).write_text(text)
    return folder


async def _contracts(platform: Platform) -> AsyncIterator[tuple[str, Address, int, str]]:
    """Yield each contract's name and address, and the block and transaction that created it."""
    deployment = platform.deployment
    shares = [("ClusterShare", share) for share in deployment.shares.values()]
    for name, record in [*deployment.singletons.items(), *shares]:
        yield name, record.address, record.block, record.tx_hash
    async for name, address in _financing(platform):
        # The constructor emits the first of these events.
        logs = platform.client.past_logs(
            addresses=[address],
            topics=[platform.contract(name, address).abi.events[CREATION_EVENTS[name]].topic],
            from_block=platform.block_of("Offering"),
            to_block=(await platform.client.block()).number,
        )
        if (log := await anext(logs, None)) is not None:
            yield name, address, log.block_number, to_hex(log.tx_hash)


async def _financing(platform: Platform) -> AsyncIterator[tuple[str, Address]]:
    """Yield all clusters' Vehicles, governors and facilities, which the deployment record omits."""
    if platform.deployment.find("Offering") is None:
        return
    for cluster_id in range(1, await platform.registry.cluster_count() + 1):
        issuer = await platform.registry.read("issuerOf", cluster_id)
        offered_by = (await platform.get(Offering).totals_of(cluster_id)).vehicle
        for address in sorted({issuer, offered_by} - {ZERO_ADDRESS}):
            # An issuer may be a wallet or another contract.
            with suppress(ContractReverted, UndecodableAnswer):
                vehicle = Vehicle(platform.client, address)
                facilities = await vehicle.facilities()
                yield "Vehicle", address
                if (governance := await governance_of(vehicle)) and governance.governor:
                    yield "HolderGovernor", governance.governor.address
                for facility in facilities:
                    yield "Facility", facility
