"""Adds each new contract to the deployment record before the next transaction is sent.

`note_progress` stores the deployer's nonce before a contract is created. If the process is then
killed, `recover` finds the contract through that nonce, so no contract is deployed twice.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from rackstream.chain import contract_releases, deployments
from rackstream.chain.abi import decode, type_of
from rackstream.chain.contract_releases import Release
from rackstream.chain.deployments import (
    FINANCING,
    SHARE,
    ContractRecord,
    Deployment,
    PendingRecord,
    share_key,
)
from rackstream.chain.node import hex_bytes, integer
from rackstream.chain.platform import Platform
from rackstream.chain.record import chain_mark
from rackstream.chain.record.verification import created_address, hash_of
from rackstream.domain.errors import ChainUnavailable, DeploymentError
from rackstream.domain.types import Address

_MAX_READ_BLOCKS: Final = 1_000
"""The most blocks that are read to find a creation if the node has pruned their state. A creation
is sent right after `note_progress`, so it is normally in one of the first."""


async def note_progress(platform: Platform, deployer: Address) -> None:
    """Save the deployer's nonce before a deployment, so that a killed run can be recovered."""
    client = platform.client
    nonce = await client.nonce_of(deployer)
    pending = PendingRecord(deployer, nonce, (await client.block()).number)
    save(platform, replace(platform.deployment, pending=pending))


def finish(platform: Platform) -> None:
    """Mark the deployment record as having no contract creation in progress."""
    save(platform, replace(platform.deployment, pending=None))


async def recover(platform: Platform) -> list[str]:
    """Record the contracts that an interrupted run created but did not record; returns their keys.

    1. For each nonce that the interrupted run may have used, compute the contract's address.
    2. If that address has code, find the transaction that used the nonce.
    3. Identify the contract by the creation code in its transaction, and decode the arguments.
    """
    client = platform.client
    pending = platform.deployment.pending
    if pending is None:
        return []
    sent = await client.nonce_of(pending.deployer, "pending")
    # Nonce and code are read at one block: a node that lags would hide a contract.
    head = (await client.block()).number
    mined = await client.nonce_of(pending.deployer, head)
    if mined < sent:
        raise DeploymentError(
            f"an earlier deployment was interrupted, and a transaction of {pending.deployer} is"
            f" pending. Run this again when it is mined",
            value=mined,
            limit=sent,
        )
    recovered = []
    block = pending.from_block
    for nonce in range(pending.nonce, mined):
        address = created_address(pending.deployer, nonce)
        if not await client.code_at(address, head):
            continue
        transaction = await client.find_transaction(
            pending.deployer, nonce, range(block, head + 1), max_read_blocks=_MAX_READ_BLOCKS
        )
        if transaction is None:
            raise DeploymentError(
                f"an interrupted deployment may have created the contract at {address}, but the"
                f" node does"
                f" not show the transaction with nonce {nonce} of {pending.deployer}. Run this"
                " again with an archive node"
            )
        block = integer(transaction["blockNumber"])
        data = hex_bytes(transaction["input"])
        key = await add_created(platform, address, block, tx_hash=transaction["hash"], data=data)
        if key:
            recovered.append(key)
    finish(platform)
    return recovered


async def add_created(
    platform: Platform, address: Address, block: int, tx_hash: str, data: bytes
) -> str | None:
    """Add a new contract to the deployment record. `data` is its creating transaction's input.

    Returns the contract's key in the record, or None if it does not belong there. Raises
    ChainUnavailable if the node does not show the contract yet. `recover` then adds it later.
    """
    deployment = platform.deployment
    for name, release in _candidates(platform):
        released = release.contracts[name]
        if name in FINANCING or deployment.find(name):
            continue
        if not data.startswith(released.creation_code):
            continue
        names = [parameter["name"] for parameter in released.inputs]
        types = [type_of(parameter) for parameter in released.inputs]
        values = decode(types, data.removeprefix(released.creation_code))
        # The third argument of a share is its cluster.
        key = share_key(values[2]) if name == SHARE else name
        if key not in deployment.released:
            arguments = dict(zip(names, values, strict=True))
            code = await platform.client.code_at(address)
            if not code:
                raise ChainUnavailable(
                    platform.client.node.url,
                    f"it is behind the chain, and does not have {key} at {address} yet. Run this"
                    f" again",
                )
            code_hash = hash_of(code)
            entry = ContractRecord(
                address=address,
                block=block,
                tx_hash=tx_hash,
                constructor_arguments=arguments,
                source_hash=released.source_hash,
                code_hash=code_hash,
                release=release.name,
            )
            if deployment.origin is None:
                # A new deployment must not keep the mark of an earlier one.
                await chain_mark.save(platform.own_directory(), platform.client)
            _add(platform, key, entry)
            return key
    return None


def save(platform: Platform, deployment: Deployment) -> None:
    """Replace the platform's record. Raises ConfigurationError if the record came from a URL."""
    deployments.save(platform.own_directory(), deployment)
    platform.deployment = deployment


def _candidates(platform: Platform) -> Iterator[tuple[str, Release]]:
    """Yield the name and release of each contract that newly deployed code could be. The most
    likely contracts come first."""
    yield from platform.releases.by_name().items()
    for release in map(contract_releases.load, reversed(contract_releases.finished())):
        yield from ((name, release) for name in release.contracts)


def _add(platform: Platform, key: str, entry: ContractRecord) -> None:
    deployment = platform.deployment
    if key.startswith(SHARE):
        _, _, cluster_id = key.partition(":")
        changed = replace(deployment, shares={**deployment.shares, int(cluster_id): entry})
    else:
        changed = replace(deployment, contracts={**deployment.contracts, key: entry})
    if key == "TestUsd":
        changed = replace(changed, stablecoin=entry.address)
    save(platform, changed)
