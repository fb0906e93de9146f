"""Compares a deployment record with the chain. Each contract is compared with its own release."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import rlp  # type: ignore[import-untyped]

from rackstream.base.option_names import option
from rackstream.chain.abi import encode_arguments
from rackstream.chain.client import ChainClient
from rackstream.chain.contract_releases import ReleasedContract
from rackstream.chain.deployments import Argument, ContractRecord, Deployment
from rackstream.chain.node import hex_bytes
from rackstream.chain.platform import Platform
from rackstream.domain.errors import DeploymentError
from rackstream.domain.signing.codec import address_bytes, parse_address, to_address, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID, Address

_AT_A_TIME: Final = 4
"""How many contracts are checked at once. It is low because public nodes have rate limits."""


@dataclass(frozen=True)
class Mismatch:
    """One difference between the deployment record and the chain or the release."""

    key: str
    what: str
    found: str
    expected: str

    def __str__(self) -> str:
        return f"{self.key}: {self.what} is {self.found}, expected {self.expected}"


class RecordMismatch(DeploymentError):
    """The record differs from the chain or the release; `findings` lists the differences."""

    def __init__(self, source: Path | str, findings: list[Mismatch]) -> None:
        if all(finding.what == "source" for finding in findings):
            advice = (
                "These contracts belong to no release, and their sources have changed since the"
                " deployment. Check out the deployed sources, or start a new deployment in another"
                f" folder ({option('deployments')})."
            )
        else:
            advice = "No transaction was sent. Find out which is right before you continue."
        lines = "\n".join(f"  - {finding}" for finding in findings)
        super().__init__(f"{source} differs from the chain or the sources:\n{lines}\n{advice}")
        self.findings = findings


class OtherLocalChain(DeploymentError):
    """The record belongs to another local chain, which may no longer exist."""

    _DISCARD = "delete its record: `rackstream platform deploy --discard-record`"

    def __init__(self, source: Path | str, count: int, remedy: str = _DISCARD) -> None:
        super().__init__(
            f"None of the {count} contracts in {source} is on this chain: the record belongs to"
            " another local chain.\nIf that chain is running, connect to it. If it no longer"
            f" exists, {remedy}"
        )


async def verify(platform: Platform, source: Path | str, *, sources: bool = True) -> None:
    """Verify the deployment record against the chain. `source` names the record in errors.

    Raises RecordMismatch if they differ, or OtherLocalChain if a local chain lacks all contracts.
    """
    found = await findings(platform, sources=sources)
    if found and await is_of_another_local_chain(platform):
        raise OtherLocalChain(source, len(platform.deployment.released))
    if found:
        raise RecordMismatch(source, found)


async def findings(platform: Platform, *, sources: bool = True) -> list[Mismatch]:
    """List all differences between the deployment record and the chain. Raises HistoryMissing.

    Checks for each contract:

    1. The code at its address has the recorded hash.
    2. With `sources`: the creation code of its release has the recorded hash.
    3. With `sources`: the recorded transaction created this address, and its input is this
       creation code, followed by the recorded constructor arguments.
    4. Where a constructor argument names another contract, it has that contract's recorded address.

    Previews (contracts that are in no release) get only check 1. That check does not show what the
    code does, so previews are accepted on local chains only.
    """
    client = platform.client
    deployment = platform.deployment
    turns = asyncio.Semaphore(_AT_A_TIME)

    async def check(key: str, record: ContractRecord) -> list[Mismatch]:
        released = platform.releases.code_of(key)
        async with turns:
            found = await _code_findings(client, key, record)
            if sources:
                if released.source_hash != record.source_hash:
                    found.append(Mismatch(key, "source", released.source_hash, record.source_hash))
                found += await _creation_findings(client, key, record, released)
        return found + _wiring_findings(deployment, key, record, released)

    checks = (check(key, record) for key, record in deployment.released.items())
    found = []
    for result in await asyncio.gather(*checks, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
        found += result
    for key, record in deployment.previews.items():
        found += await _code_findings(client, key, record)
        if deployment.chain_id != LOCAL_CHAIN_ID:
            found.append(
                Mismatch(
                    key, "release", "none", "a named release, which every public chain requires"
                )
            )
    return found


async def is_of_another_local_chain(platform: Platform) -> bool:
    """Whether the node serves a local chain that has none of the recorded contracts."""
    records = platform.deployment.released.values()
    if platform.chain_id != LOCAL_CHAIN_ID or not records:
        return False
    for record in records:
        if await platform.client.code_at(record.address):
            return False
    return True


def created_address(deployer: Address, nonce: int) -> Address:
    """Compute the address of the contract that `deployer` creates with this nonce."""
    return to_address(keccak256(rlp.encode([address_bytes(deployer), nonce]))[12:])


def hash_of(code: bytes) -> str:
    return to_hex(keccak256(code))


async def _code_findings(client: ChainClient, key: str, record: ContractRecord) -> list[Mismatch]:
    code = await client.code_at(record.address)
    if not code:
        return [Mismatch(key, "code", "none", f"a contract at {record.address}")]
    if hash_of(code) != record.code_hash:
        return [Mismatch(key, "code", hash_of(code), record.code_hash)]
    return []


async def _creation_findings(
    client: ChainClient, key: str, record: ContractRecord, released: ReleasedContract
) -> list[Mismatch]:
    transaction = None
    # An edited record may have any text as the hash.
    with suppress(ValueError):
        transaction = await client.past_transaction(hex_bytes(record.tx_hash), record.block)
    if transaction is None:
        return [Mismatch(key, "transaction", f"not in block {record.block}", record.tx_hash)]
    sender = parse_address(transaction["from"], "from")
    nonce = int(transaction["nonce"], 16)
    if transaction.get("to") or created_address(sender, nonce) != record.address:
        return [Mismatch(key, "transaction", record.tx_hash, f"one that created {record.address}")]
    arguments = encode_arguments(released.inputs, list(_values(record, released)))
    sent = hex_bytes(transaction["input"])
    creation = sent[: len(sent) - len(arguments)]
    if sent[len(creation) :] != arguments:
        expected = "the constructor arguments in its creating transaction"
        return [Mismatch(key, "arguments", _shown(record), expected)]
    if hash_of(creation) != record.source_hash:
        found = f"one that created code {hash_of(creation)}"
        return [Mismatch(key, "transaction", found, f"one that created {record.source_hash}")]
    return []


def _wiring_findings(
    deployment: Deployment, key: str, record: ContractRecord, released: ReleasedContract
) -> list[Mismatch]:
    """Check that each constructor argument that names a contract has its recorded address."""

    def address_of(name: str) -> str:
        if name == "stablecoin":
            return str(deployment.stablecoin)
        other = deployment.contracts.get(name)
        return str(other.address) if other else f"a recorded {name}"

    built_on = {}
    for name, source in zip(record.constructor_arguments, released.constructor, strict=False):
        is_contract = source == "stablecoin" or source[0].isupper()
        if is_contract:
            built_on[name] = address_of(source)
    if all(record.constructor_arguments[name] == address for name, address in built_on.items()):
        return []
    expected = ", ".join(f"{name}={address}" for name, address in built_on.items())
    return [Mismatch(key, "arguments", _shown(record), expected)]


def _values(record: ContractRecord, released: ReleasedContract) -> Iterator[Argument]:
    """Yield the recorded constructor arguments, converting integers stored as strings to int."""
    arguments = record.constructor_arguments.values()
    for parameter, value in zip(released.inputs, arguments, strict=True):
        yield int(value) if parameter["type"].startswith("uint") else value


def _shown(record: ContractRecord) -> str:
    return ", ".join(f"{name}={value}" for name, value in record.constructor_arguments.items())
