"""Shared parts of the command lines: connection, common options, readable errors.

`ape run` imports every script to find one. This module and the commands therefore import only cheap
modules at the top; a command imports the rest when it runs.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

if TYPE_CHECKING:
    from ape.api import AccountAPI

    from rackstream.deployment.record import Record

from rackstream.cli.legacy.spelling import NetworkCommand

Function = Callable[..., None]


class RecordSource(click.Path):
    """The folder of the deployment records, or the https URL of a record, which stays a text."""

    def __init__(self) -> None:
        super().__init__(file_okay=False, path_type=Path)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if isinstance(value, str) and _is_url(value):
            return value
        return super().convert(value, param, ctx)


def command(function: Function) -> click.Command:
    """A command on a network, with the folder of the deployment records as an option.

    If a URL is given instead, `function` gets the folder of its verified copy.
    """

    @wraps(function)
    def with_folder(*, deployments: Path | str | None, **options: Any) -> None:
        function(deployments=folder_of_records(deployments), **options)

    option = click.option(
        "--deployments",
        type=RecordSource(),
        default=None,
        envvar="RACKSTREAM_DEPLOYMENTS_DIR",
        help="Folder of the deployment records, or the https URL of a published record"
        " (default: deployments/).",
    )
    return click.command(cls=NetworkCommand)(option(with_folder))


def account_option(role: str) -> Callable[[Function], Function]:
    """`--account`: who signs. It has a default on a local chain and is required on others."""
    return click.option(
        "--account",
        metavar="ALIAS",
        default=None,
        help="Alias of the account that signs. Default on a local chain: TEST::0."
        f" Allowed: {role}.",
    )


def yes_option(function: Function) -> Function:
    """`--yes`, for commands that ask with `confirm`."""
    return click.option("--yes", is_flag=True, help="Do not ask for confirmation.")(function)


def confirm(question: str, yes: bool) -> None:
    """Ask at the terminal, unless `--yes` was given. Ends the command if the answer is no."""
    if not yes:
        click.confirm(question, abort=True)


def signer(alias: str | None) -> AccountAPI:
    """The account to sign with on the connected chain.

    For an account in ape's keystore, ape asks for confirmation at the terminal, unless the
    passphrase is in the environment variable `APE_ACCOUNTS_<alias>_PASSPHRASE`.

    Raises a usage error if no account is named on a chain that is not local, and KeyRefused there
    for well-known test accounts, whose keys are public.
    """
    from rackstream.deployment.network import connected_chain_id
    from rackstream.errors import KeyRefused
    from rackstream.keys import WELL_KNOWN_ACCOUNTS
    from rackstream.types import LOCAL_CHAIN_ID

    chain_id = connected_chain_id()
    if alias is None:
        if chain_id != LOCAL_CHAIN_ID:
            raise click.UsageError(f"chain {chain_id} is not local: --account is required")
        alias = "TEST::0"
    from rackstream.kit.cli.ape_bridge import load_account

    account = load_account(alias)
    if chain_id != LOCAL_CHAIN_ID and account.address in WELL_KNOWN_ACCOUNTS:
        raise KeyRefused(
            f"{account.address} is a well-known test account, whose key is public: it may sign"
            f" on a local chain ({LOCAL_CHAIN_ID}) only, not on chain {chain_id}",
            value=account.address,
            limit=LOCAL_CHAIN_ID,
        )
    return account


def _is_url(source: str) -> bool:
    return "://" in source


def folder_of_records(source: Path | str | None) -> Path | None:
    """The folder itself, or that of the verified copy of the record at a URL."""
    if source is None or isinstance(source, Path):
        return source
    if not _is_url(source):
        return Path(source)
    from rackstream.chain.published import verified_folder
    from rackstream.deployment.network import connected_chain_id, query_chain

    return query_chain(
        connected_chain_id(),
        lambda client: verified_folder(client, source, lambda text: click.echo(text, err=True)),
    )


def require_own(folder: Path | None) -> None:
    from rackstream.chain.published import is_copy
    from rackstream.errors import ConfigurationError

    if folder is not None and is_copy(folder):
        raise ConfigurationError("this command needs the record's own folder, not a URL")


def open_record(source: Path | str | None, *, sources: bool = False) -> Record:
    """The deployment record of the connected chain, verified against the chain. `source` is a
    folder or a URL.

    Raises DeploymentMissing if there is no record, RecordMismatch if record and chain differ.
    """
    from rackstream.deployment import record

    opened = record.Record(folder_of_records(source) or Path("deployments"))
    opened.system()
    opened.verify(sources=sources)
    if opened.deployment.money_note is not None:
        click.echo(opened.deployment.money_note, err=True)
    return opened
