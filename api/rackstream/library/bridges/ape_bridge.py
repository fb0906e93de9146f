"""Runs commands with ape's network and accounts, for the library and the console."""

import atexit
import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

from ape import chain, networks
from ape.api import AccountAPI, ProviderAPI
from ape.types import ContractType
from ape_accounts.accounts import KeyfileAccount

from rackstream.base.files.presence import exists
from rackstream.chain.contract_releases import AbiEntry
from rackstream.chain.deployments import DIRECTORY, path_of
from rackstream.chain.record import chain_mark
from rackstream.chain.signer import AccountSigner
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.invest.outlooks.order_terms import read_terms
from rackstream.kit.cli.accounts import UnknownAccount, passphrase_variable
from rackstream.kit.cli.connection import Connection
from rackstream.kit.cli.running_chain import RunningChain, find_record_of, find_running, is_running
from rackstream.kit.deployment.artifacts import current
from rackstream.kit.deployment.network import (
    connected_chain_id,
    find_account,
    node_url,
    signer_of,
)

_own_marks: Final[set[str]] = set()
"""The chain marks of the records that this process has written for ape's own node."""

_stand_ins: Final[dict[Path, str]] = {}
"""A temporary folder for each default folder that has somebody else's record."""


def load_account(alias: str) -> AccountAPI:
    """Load the ape account with this alias. Raises UnknownAccount.

    If the account is in ape's keystore, ape prompts at the terminal before each signature. Setting
    the passphrase in the environment turns the prompt off.
    """
    account = find_account(alias)
    if account is None:
        raise UnknownAccount(alias)
    has_passphrase = passphrase_variable(alias) in os.environ
    if has_passphrase and isinstance(account, KeyfileAccount) and account.locked:
        account.set_autosign(True)
    return account


def find_signer(alias: str) -> AccountSigner:
    """Return a signer for the ape account with this alias, including hardware wallets."""
    return signer_of(load_account(alias))


def records_of(deployments: Path | str | None) -> str:
    """Return the folder or URL of the deployment record, or else the default."""
    if deployments:
        return str(deployments)
    default = os.environ.get("RACKSTREAM_DEPLOYMENTS_DIR") or str(DIRECTORY)
    stand_in = _stand_ins.get(Path(default).resolve())
    return stand_in if stand_in and is_temporary() else default


@contextmanager
def deploying_anew(connection: Connection) -> Iterator[Connection]:
    """Make room for a deployment's record, because ape rolls its own node back after each test.

    If the record's contracts are gone, it is replaced if this process wrote it. Any other record
    stays untouched, and a temporary folder stands in.
    """
    if (
        not is_temporary()
        or connection.chain_id != LOCAL_CHAIN_ID
        or "://" in connection.deployments
    ):
        yield connection
        return
    folder = Path(connection.deployments).expanduser()
    record = path_of(folder, LOCAL_CHAIN_ID)
    is_present = is_running(RunningChain(node_url(), folder))
    if exists(record) and not is_present:
        if chain_mark.load(folder) in _own_marks:
            record.unlink()
        else:
            folder = Path(mkdtemp(prefix="rackstream-"))
            atexit.register(shutil.rmtree, folder, ignore_errors=True)
            _stand_ins[Path(connection.deployments).resolve()] = str(folder)
    try:
        yield replace(connection, deployments=str(folder))
    finally:
        if not is_present and (mark := chain_mark.load(folder)):
            _own_marks.add(mark)


def join_running_chain(deployments: Path | str | None) -> RunningChain | None:
    """Find the running local chain, if ape's own has no deployment record.

    Ape moves there from a chain that it has started itself and never used. On any other node it
    stays, and only the record is looked for.
    """
    records = records_of(deployments)
    chosen = None if records == str(DIRECTORY) else records
    if not is_temporary():
        return None if chosen else find_record_of(node_url())
    found = None if chain.blocks.height else find_running(chosen)
    if found is not None:
        connect_to_anvil(found.url)
    return found


def is_temporary() -> bool:
    """Whether ape has started its chain itself. Such a chain ends with the program."""
    provider = chain.provider
    # The provider "test" is ape's default, a chain in memory.
    return provider.name == "test" or getattr(provider, "process", None) is not None


def connect_to_anvil(url: str) -> None:
    settings = {"host": url, "manage_process": False}
    foundry = chain.provider.network.get_provider("foundry", provider_settings=settings)
    foundry.connect()
    networks.active_provider = foundry


@contextmanager
def visiting_anvil(url: str) -> Iterator[ProviderAPI]:
    """Move ape to a running Anvil, and back to its own chain afterwards."""
    from ape_foundry import FoundryProvider

    own = chain.provider
    # Not `get_provider`: it would change the settings of ape's own provider.
    settings = {"host": url, "manage_process": False}
    visited = FoundryProvider(name="foundry", network=own.network, provider_settings=settings)
    visited.connect()
    networks.active_provider = visited
    try:
        yield visited
    finally:
        networks.active_provider = own
        visited.disconnect()


def register_contract(
    provider: ProviderAPI, name: str, address: Address, abi: Sequence[AbiEntry]
) -> None:
    """Give ape a local contract's ABI, for `Contract(address)` and to decode events and errors."""
    if networks.active_provider is not provider or not provider.network.is_local:
        return
    # After a rollback, another contract can have the same address.
    known = chain.contracts.contract_types[address]
    if known is None or known.name != name:
        kind = ContractType.model_validate({"contractName": name, "abi": abi})
        chain.contracts.cache_contract_type(address, kind)


def ape_connection(deployments: Path | str | None, account: str | AccountAPI | None) -> Connection:
    """Build a connection from ape's current network and accounts. Profiles are ignored."""
    url = node_url()
    records = records_of(deployments)
    signer = signer_of(account) if isinstance(account, AccountAPI) else account
    custom_records = None if records == str(DIRECTORY) else records
    return Connection(
        urls=[url],
        chain_id=connected_chain_id(),
        deployments=records,
        account=signer,
        options=Connection.options_for(url, custom_records),
        find_signer=find_signer,
        current=current,
        read_notices=read_terms,
        register_contract=partial(register_contract, chain.provider),
    )
