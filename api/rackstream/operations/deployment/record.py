"""The deployment record: written during a deployment, verified against the chain before each use.

The file is `deployments/<chain-id>.json` (see `rackstream.chain.deployments`). Each contract is
compared with its own release, not with the newest one. A recorded contract is never deployed again;
if it differs from the record, the error shows the found and the expected value.

An interrupted deployment can be continued. Contracts that were created but not recorded yet are
found through the deployer's nonces (`Record.recover`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import rlp  # type: ignore[import-untyped]
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import contract_releases, deployments
from rackstream.chain.abi import decode, encode, type_of
from rackstream.chain.contract_releases import UNRELEASED, Release, ReleasedContract
from rackstream.chain.deployments import MARKET, Argument, ContractRecord, Deployment, PendingRecord
from rackstream.domain.signing.codec import address_bytes, parse_address, to_address, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.errors import DeploymentMissing
from rackstream.operations.deployment.artifacts import OFFERING, PER_CLUSTER, SHARE, current
from rackstream.operations.deployment.network import connected_chain_id
from rackstream.operations.deployment.system import DeploymentError, System, instance
from rackstream.types import LOCAL_CHAIN_ID, Address

DIRECTORY = Path("deployments")
"""In the working folder."""


@dataclass(frozen=True)
class Finding:
    """A difference from the record, in the code, source, arguments, transaction or release."""

    key: str
    what: str
    found: str
    expected: str

    def __str__(self) -> str:
        return f"{self.key}: {self.what} is {self.found}, expected {self.expected}"


class RecordMismatch(DeploymentError):
    """The record differs from the chain or the release; `findings` lists the differences."""

    def __init__(self, source: Path | str, findings: list[Finding]) -> None:
        if all(finding.what == "source" for finding in findings):
            advice = (
                "These contracts belong to no release, and their sources have changed since the"
                " deployment. Check out the deployed sources, or start a new deployment in another"
                " folder (--deployments)."
            )
        else:
            advice = "No transaction was sent. Find out which is right before you continue."
        lines = "\n".join(f"  - {finding}" for finding in findings)
        super().__init__(f"{source} differs from the chain or the sources:\n{lines}\n{advice}")
        self.findings = findings


class OtherLocalChain(DeploymentError):
    """The record belongs to another local chain, which may no longer exist."""

    def __init__(self, path: Path, count: int) -> None:
        super().__init__(
            f"None of the {count} contracts in {path} is on this chain: the record belongs to"
            " another local chain.\nIf that chain is running, connect to it: --network"
            " ethereum:local:http://127.0.0.1:8545\nIf it no longer exists, delete its record:"
            " `rackstream run deploy --discard-record`"
        )


def share_key(cluster_id: int) -> str:
    """The key of a cluster's share in the record, as in `deploy_share`."""
    return f"{SHARE}:{cluster_id}"


class Record:
    """The record of the connected chain."""

    def __init__(self, directory: Path = DIRECTORY) -> None:
        """Read the file if there is one. Raises DeploymentMalformed if its content is invalid."""
        self.directory = directory
        self.chain_id = connected_chain_id()
        self.path = deployments.path_of(directory, self.chain_id)
        try:
            self.deployment = deployments.load(directory, self.chain_id)
        except DeploymentMissing:
            self.deployment = Deployment(self.chain_id)

    # -- reading ----------------------------------------------------------------------------------

    def contracts(self) -> dict[str, ContractRecord]:
        """The contracts except previews: singletons by name, shares as `ClusterShare:<id>`."""
        shares = {share_key(key): record for key, record in self.deployment.shares.items()}
        return {**self.deployment.contracts, **shares}

    def entries(self) -> dict[str, ContractRecord]:
        """The same with the previews."""
        return {**self.deployment.singletons, **self.contracts()}

    def addresses(self) -> dict[str, str]:
        """Every recorded address by key, for `deploy_system` and `deploy_share`."""
        return {key: str(record.address) for key, record in self.entries().items()}

    def releases(self) -> dict[str, Release]:
        """The release of every contract, recorded or still to be deployed, in order of deployment.

        A new deployment uses the current release. In an existing one, missing contracts come from
        the release of the first recorded contract, or from the current one if that lacks them.
        Vehicles and facilities come from the Offering's release.
        """
        recorded = self.deployment.contracts
        first = next(iter(recorded.values()), None)
        system = current() if first is None else self._release_of(first)
        releases = dict.fromkeys(system.contracts, system)
        for name in current().contracts:
            releases.setdefault(name, current())
        releases |= {name: self._release_of(entry) for name, entry in recorded.items()}
        if OFFERING in releases:
            releases |= dict.fromkeys(PER_CLUSTER - {SHARE}, releases[OFFERING])
        return releases

    def release_of(self, key: str) -> Release:
        """The release of a recorded contract. Raises UnknownRelease if this version lacks it."""
        return self._release_of(self.contracts()[key])

    def _release_of(self, entry: ContractRecord) -> Release:
        if entry.release == UNRELEASED:
            return current()
        if entry.release is not None:
            return contract_releases.load(entry.release)
        unnamed = [(key, one) for key, one in self.contracts().items() if one.release is None]

        def recognised(release: Release) -> int:
            hashes = {name: one.source_hash for name, one in release.contracts.items()}
            return sum(hashes.get(_name(key)) == one.source_hash for key, one in unnamed)

        # On a tie the oldest release wins: records without release names are older than the second.
        finished = [contract_releases.load(name) for name in contract_releases.finished()]
        return max([*finished, current()], key=recognised)

    def system(self) -> System:
        """The recorded contracts. Raises DeploymentMissing with the first missing one.

        The market's contracts, and those from later releases than the system's, may be missing: see
        NotDeployed.
        """
        if not self.deployment.contracts:
            raise DeploymentMissing(self.chain_id, f"no record {self.path}")
        if self.deployment.stablecoin is None:
            raise DeploymentMissing(self.chain_id, "stablecoin")
        releases = self.releases()
        addresses = {**self.addresses(), "TestUsd": str(self.deployment.stablecoin)}
        contracts: dict[str, Any] = {}
        for name, release in releases.items():
            if name in addresses:
                contracts[name] = instance(name, addresses[name], release)
            elif release is releases[SHARE] and name not in PER_CLUSTER | MARKET:
                raise DeploymentMissing(self.chain_id, name)
        return System.of(contracts, releases)

    # -- verifying --------------------------------------------------------------------------------

    def findings(self, *, sources: bool = True) -> list[Finding]:
        """All differences from the record.

        Checks for each contract:

        1. The code at its address has the recorded hash.
        2. With `sources`: the creation code of its release has the recorded hash.
        3. With `sources`: the input of the transaction that created it is this creation code,
           followed by the recorded constructor arguments.
        4. The addresses of other contracts in its constructor arguments are the recorded ones.

        Previews are only compared with their recorded code, because no release has their sources.
        That proves nothing about the code, so they are accepted on local chains only.
        """
        found: list[Finding] = []
        for key, record in self.contracts().items():
            released = _code(key, self.release_of(key))
            found += self._code_findings(key, record)
            if sources:
                found += self._source_findings(key, record, released)
                found += self._creation_findings(key, record, released)
            found += self._wiring_findings(key, record, released)
        for key, record in self.deployment.previews.items():
            found += self._code_findings(key, record)
            if self.chain_id != LOCAL_CHAIN_ID:
                found.append(Finding(key, "release", "none", "one on a chain that is not local"))
        return found

    def verify(self, *, sources: bool = True) -> None:
        """Raise RecordMismatch if anything differs, OtherLocalChain if no contract is there."""
        if self.is_of_another_local_chain():
            raise OtherLocalChain(self.path, len(self.contracts()))
        findings = self.findings(sources=sources)
        if findings:
            raise RecordMismatch(self.path, findings)

    def is_of_another_local_chain(self) -> bool:
        """Whether this is a local chain without any of the recorded contracts."""
        records = self.contracts().values()
        return (
            self.chain_id == LOCAL_CHAIN_ID
            and bool(records)
            and not any(chain.provider.get_code(record.address) for record in records)
        )

    def discard(self) -> None:
        """Delete the record of another local chain. Any other record is kept."""
        if not self.is_of_another_local_chain():
            raise DeploymentError(
                f"{self.path} is not deleted: its contracts exist, or the chain is not local"
            )
        self.path.unlink()
        self.deployment = Deployment(self.chain_id)

    def _code_findings(self, key: str, record: ContractRecord) -> list[Finding]:
        code = bytes(chain.provider.get_code(record.address))
        if not code:
            return [Finding(key, "code", "none", f"a contract at {record.address}")]
        if _hash(code) != record.code_hash:
            return [Finding(key, "code", _hash(code), record.code_hash)]
        return []

    def _source_findings(
        self, key: str, record: ContractRecord, released: ReleasedContract
    ) -> list[Finding]:
        if released.source_hash == record.source_hash:
            return []
        return [Finding(key, "source", released.source_hash, record.source_hash)]

    def _creation_findings(
        self, key: str, record: ContractRecord, released: ReleasedContract
    ) -> list[Finding]:
        transaction = _rpc("eth_getTransactionByHash", record.tx_hash)
        if transaction is None:
            return [Finding(key, "transaction", "not known to the node", record.tx_hash)]
        arguments = encode(_types(released), list(_values(record, released)))
        sent = bytes.fromhex(transaction["input"].removeprefix("0x"))
        creation = sent[: len(sent) - len(arguments)]
        if sent[len(creation) :] != arguments:
            expected = "the constructor arguments in its creating transaction"
            return [Finding(key, "arguments", _shown(record), expected)]
        if _hash(creation) != record.source_hash:
            found = f"one that created code {_hash(creation)}"
            return [Finding(key, "transaction", found, f"one that created {record.source_hash}")]
        return []

    def _wiring_findings(
        self, key: str, record: ContractRecord, released: ReleasedContract
    ) -> list[Finding]:
        built_on = {
            name: self._address_of(source)
            for name, source in zip(
                record.constructor_arguments, released.constructor, strict=False
            )
            if source == "stablecoin" or source[0].isupper()
        }
        if built_on.items() <= record.constructor_arguments.items():
            return []
        expected = ", ".join(f"{name}={address}" for name, address in built_on.items())
        return [Finding(key, "arguments", _shown(record), expected)]

    def _address_of(self, name: str) -> str:
        if name == "stablecoin":
            return str(self.deployment.stablecoin)
        record = self.deployment.contracts.get(name)
        return str(record.address) if record else f"a recorded {name}"

    # -- writing ----------------------------------------------------------------------------------

    @contextmanager
    def deploying(self, deployer: AccountAPI) -> Iterator[None]:
        """Record deployments reported to `on_deployed`, each before the next transaction."""
        self.recover()
        self._note_progress(deployer.address)
        yield
        self._save(replace(self.deployment, pending=None))

    def choose_stablecoin(self, address: str) -> None:
        """Record the stablecoin. Raises DeploymentError if another one is recorded."""
        chosen = parse_address(address, "stablecoin")
        known = self.deployment.stablecoin
        if known is not None and known != chosen:
            raise DeploymentError(
                f"--stablecoin is {chosen}, but this deployment's recorded stablecoin is {known}"
            )
        if known is None:
            self._save(replace(self.deployment, stablecoin=chosen))

    def on_deployed(self, key: str, instance: ContractInstance, arguments: tuple[Any, ...]) -> None:
        """Record a new contract; a callback for `deploy_system` and `deploy_share`."""
        receipt = chain.get_receipt(instance.txn_hash)
        release = self.releases()[_name(key)]
        names = [parameter["name"] for parameter in _code(key, release).inputs]
        values = [_plain(argument) for argument in arguments]
        self._add(
            key,
            Address(instance.address),
            int(receipt.block_number),
            str(receipt.txn_hash),
            dict(zip(names, values, strict=True)),
            release,
        )
        self._note_progress(receipt.sender)

    def recover(self) -> list[str]:
        """Record the contracts that an interrupted deployment created but did not record.

        1. Compute the address for each of the deployer's nonces since the last recorded contract.
        2. If there is code, find the block by bisecting the deployer's nonce over blocks.
        3. Identify the contract by the creation code in its transaction, and decode the arguments.

        Returns the contracts' keys.
        """
        pending = self.deployment.pending
        if pending is None:
            return []
        recovered = []
        for nonce in range(pending.nonce, int(chain.provider.get_nonce(pending.deployer))):
            address = created_address(pending.deployer, nonce)
            if not chain.provider.get_code(address):
                continue
            block = _block_of(pending.deployer, nonce, pending.from_block)
            transaction = _transaction_of(pending.deployer, nonce, block)
            key = self._adopt(address, block, transaction)
            if key is not None:
                recovered.append(key)
        self._save(replace(self.deployment, pending=None))
        return recovered

    def _adopt(self, address: Address, block: int, transaction: Mapping[str, str]) -> str | None:
        sent = bytes.fromhex(transaction["input"].removeprefix("0x"))
        for name, release in self._candidates():
            released = release.contracts[name]
            # Vehicles and facilities are not recorded: the registry leads to them.
            if name in PER_CLUSTER - {SHARE}:
                continue
            if not sent.startswith(released.creation_code) or self.deployment.find(name):
                continue
            values = decode(_types(released), sent[len(released.creation_code) :])
            names = [parameter["name"] for parameter in released.inputs]
            arguments = dict(zip(names, values, strict=True))
            # The third argument of a share is its cluster.
            key = share_key(int(values[2])) if name == SHARE else name
            if key not in self.contracts():
                self._add(key, address, block, transaction["hash"], arguments, release)
                return key
        # The deployer created another contract, which is not part of the system.
        return None

    def _candidates(self) -> Iterator[tuple[str, Release]]:
        """Contracts that an unrecorded one can be: those of this deployment first, then those of
        any release."""
        yield from self.releases().items()
        for release in map(contract_releases.load, reversed(contract_releases.finished())):
            yield from ((name, release) for name in release.contracts)

    def _add(
        self,
        key: str,
        address: Address,
        block: int,
        tx_hash: str,
        arguments: Mapping[str, Argument],
        release: Release,
    ) -> None:
        code_hash = _hash(bytes(chain.provider.get_code(address)))
        source_hash = _code(key, release).source_hash
        entry = ContractRecord(
            address, block, tx_hash, arguments, source_hash, code_hash, release.name
        )
        deployment = self.deployment
        if key.startswith(SHARE):
            cluster_id = int(key.partition(":")[2])
            changed = replace(deployment, shares={**deployment.shares, cluster_id: entry})
        else:
            changed = replace(deployment, contracts={**deployment.contracts, key: entry})
        if key == "TestUsd":
            changed = replace(changed, stablecoin=address)
        self._save(changed)

    def _note_progress(self, deployer: str) -> None:
        pending = PendingRecord(
            parse_address(deployer, "deployer"),
            int(chain.provider.get_nonce(deployer)),
            int(chain.blocks.height),
        )
        self._save(replace(self.deployment, pending=pending))

    def _save(self, deployment: Deployment) -> None:
        deployments.save(self.directory, deployment)
        self.deployment = deployment


def created_address(deployer: Address, nonce: int) -> Address:
    """The address of the contract that the transaction with this nonce creates."""
    return to_address(keccak256(rlp.encode([address_bytes(deployer), nonce]))[12:])


def _name(key: str) -> str:
    return key.partition(":")[0]


def _code(key: str, release: Release) -> ReleasedContract:
    released = release.contracts.get(_name(key))
    if released is None:
        raise DeploymentError(f"{key} is recorded, but release {release.name} has no such contract")
    return released


def _types(released: ReleasedContract) -> list[str]:
    return [type_of(parameter) for parameter in released.inputs]


def _values(record: ContractRecord, released: ReleasedContract) -> Iterator[Argument]:
    """The recorded arguments with the ABI's types: large integers are strings in the file."""
    arguments = record.constructor_arguments.values()
    for kind, value in zip(_types(released), arguments, strict=True):
        yield int(value) if kind.startswith("uint") else value


def _plain(argument: object) -> Argument:
    if isinstance(argument, ContractInstance | AccountAPI):
        return str(argument.address)
    if isinstance(argument, int):
        return argument
    return str(argument)


def _shown(record: ContractRecord) -> str:
    return ", ".join(f"{name}={value}" for name, value in record.constructor_arguments.items())


def _hash(data: bytes) -> str:
    return to_hex(keccak256(data))


def _rpc(method: str, *parameters: object) -> Any:
    return chain.provider.make_request(method, list(parameters))


def _block_of(deployer: Address, nonce: int, after: int) -> int:
    """The block in which `deployer` used `nonce`: the first after which its nonce is higher."""
    low, high = after, int(chain.blocks.height)
    while low < high:
        middle = (low + high) // 2
        if int(_rpc("eth_getTransactionCount", deployer, hex(middle)), 16) > nonce:
            high = middle
        else:
            low = middle + 1
    return low


def _transaction_of(deployer: Address, nonce: int, block: int) -> Mapping[str, str]:
    for transaction in _rpc("eth_getBlockByNumber", hex(block), True)["transactions"]:
        is_senders = str(transaction["from"]).lower() == deployer.lower()
        if is_senders and int(transaction["nonce"], 16) == nonce:
            found: Mapping[str, str] = transaction
            return found
    raise DeploymentError(
        f"the node has no transaction with nonce {nonce} of {deployer} in block {block}: an"
        " unrecorded contract cannot be identified. Try another node."
    )
