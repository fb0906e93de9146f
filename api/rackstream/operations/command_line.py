"""Shared parts of the command lines: connection, common options, readable errors.

`ape run` imports every script to find one. This module and the commands therefore import only cheap
modules at the top; a command imports the rest when it runs.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from ape.cli import ConnectedProviderCommand

if TYPE_CHECKING:
    from ape.api import AccountAPI

    from rackstream.operations.deployment.record import Record

Function = Callable[..., None]


class PlainCommand(click.Command):
    """Reports expected errors in one message, with exit status 1. Others keep their traceback."""

    def make_context(self, *arguments: Any, **options: Any) -> click.Context:
        from rackstream.logs import redact_libraries

        redact_libraries()
        return super().make_context(*arguments, **options)

    def invoke(self, ctx: click.Context) -> Any:
        from rackstream.errors import redacted
        from rackstream.operations.failures import describe_error

        try:
            return super().invoke(ctx)
        except click.ClickException as error:
            error.message = redacted(error.message)
            raise
        except Exception as error:
            words = describe_error(error)
            if words is None:
                raise
            raise click.ClickException(words) from error


class NetworkCommand(PlainCommand, ConnectedProviderCommand):
    """A `PlainCommand` with `--network`; the default is the local network."""


class SixDecimals(click.ParamType):
    """An amount of dollars or shares, converted to millionths."""

    name = "number"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        from rackstream.domain.amounts import parse_amount
        from rackstream.errors import Malformed

        try:
            return value if isinstance(value, int) else parse_amount(value, "amount")
        except Malformed as error:
            self.fail(error.message, param, ctx)


class InputFile(click.Path):
    """A file to read. Expands `~`, which shells leave as it is in `--trace=~/gpu.csv`."""

    def __init__(self) -> None:
        super().__init__(dir_okay=False, path_type=Path)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        # The home directory of an unknown user.
        with suppress(RuntimeError):
            value = Path(value).expanduser()
        return super().convert(value, param, ctx)


class UtcTime(click.ParamType):
    """A date, or a date and time, in UTC, converted to the Unix second."""

    name = "date"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        from rackstream.formatting import parse_utc

        try:
            return value if isinstance(value, int) else parse_utc(value)
        except ValueError as error:
            self.fail(str(error), param, ctx)


class Reference(click.ParamType):
    """32 bytes in hexadecimal, such as a document's SHA-256, or a text of at most 32 bytes."""

    name = "reference"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> bytes:
        from rackstream.operations.income import reference_of

        try:
            return value if isinstance(value, bytes) else reference_of(value)
        except ValueError as error:
            self.fail(str(error), param, ctx)


class Wallet(click.ParamType):
    """An address, or the alias of an account in ape (TEST::n on a local chain)."""

    name = "address|alias"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        from rackstream.domain.signing.codec import parse_address
        from rackstream.errors import Malformed

        if not value.startswith("0x"):
            return str(load_account(value, param, ctx).address)
        try:
            return str(parse_address(value, param.name if param and param.name else "address"))
        except Malformed as error:
            self.fail(str(error), param, ctx)


def load_account(
    alias: str, param: click.Parameter | None = None, ctx: click.Context | None = None
) -> AccountAPI:
    """The account with this alias in ape. Raises click's usage error if there is none."""
    from ape.cli import AccountAliasPromptChoice

    account = AccountAliasPromptChoice().convert(alias, param, ctx)
    if account is None:
        raise click.BadParameter(f"ape has no account {alias!r}", ctx, param)
    return account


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


def cluster_option(function: Function) -> Function:
    """`--cluster`, required."""
    return click.option(
        "--cluster",
        "cluster_id",
        type=click.IntRange(1, 2**32 - 1),
        required=True,
        help="Id of the cluster.",
    )(function)


def loan_option(function: Function) -> Function:
    """`--loan`, for clusters with several loans."""
    return click.option(
        "--loan",
        "rank",
        type=click.IntRange(1, 4),
        help="The loan's rank: 1 is the most senior. Default: the cluster's only loan.",
    )(function)


def yes_option(function: Function) -> Function:
    """`--yes`, for commands that ask with `confirm`."""
    return click.option("--yes", is_flag=True, help="Do not ask for confirmation.")(function)


def confirm(question: str, yes: bool) -> None:
    """Ask at the terminal, unless `--yes` was given. Ends the command if the answer is no."""
    if not yes:
        click.confirm(question, abort=True)


def chosen_action(
    actions: Mapping[str, tuple[Sequence[str], Sequence[str]]], options: Mapping[str, object]
) -> str:
    """The first of `actions` that was given as an option. Each lists the options that it requires
    and those that it allows; any other is a usage error.
    """
    flags = {name: f"--{name.replace('_', '-')}" for name in options}
    given = [name for name, value in options.items() if value is not None and value is not False]
    action = next((name for name in actions if name in given), None)
    if action is None:
        raise click.UsageError(f"give one of {', '.join(flags[name] for name in actions)}")
    required, allowed = actions[action]
    if others := [flags[name] for name in given if name not in (action, *required, *allowed)]:
        raise click.UsageError(f"{flags[action]} cannot be combined with {others[0]}")
    if missing := [flags[name] for name in required if name not in given]:
        raise click.UsageError(f"{flags[action]} requires {' and '.join(missing)}")
    return action


EPOCH_HELP = "Hours since 1970, as the console's uptime() shows them."
DOCUMENT_HELP = "The legal document's SHA-256, or a text of up to 32 bytes."


def epoch_option(function: Function) -> Function:
    """`--epoch`, required."""
    return click.option(
        "--epoch", type=click.IntRange(1, 2**32 - 1), required=True, help=EPOCH_HELP
    )(function)


def signer(alias: str | None) -> AccountAPI:
    """The account to sign with on the connected chain.

    For an account in ape's keystore, ape asks for confirmation at the terminal, unless the
    passphrase is in the environment variable `APE_ACCOUNTS_<alias>_PASSPHRASE`.

    Raises a usage error if no account is named on a chain that is not local, and KeyRefused there
    for well-known test accounts, whose keys are public.
    """
    from rackstream.errors import KeyRefused
    from rackstream.keys import WELL_KNOWN_ACCOUNTS
    from rackstream.operations.deployment.network import connected_chain_id
    from rackstream.types import LOCAL_CHAIN_ID

    chain_id = connected_chain_id()
    if alias is None:
        if chain_id != LOCAL_CHAIN_ID:
            raise click.UsageError(f"chain {chain_id} is not local: --account is required")
        alias = "TEST::0"
    account = load_account(alias)
    if chain_id != LOCAL_CHAIN_ID and account.address in WELL_KNOWN_ACCOUNTS:
        raise KeyRefused(
            f"{account.address} is a well-known test account, whose key is public: it may sign"
            f" on a local chain ({LOCAL_CHAIN_ID}) only, not on chain {chain_id}",
            value=account.address,
            limit=LOCAL_CHAIN_ID,
        )
    if f"APE_ACCOUNTS_{alias}_PASSPHRASE" in os.environ:
        # With the passphrase set, nobody is at the terminal to confirm each transaction.
        account.set_autosign(True)
    return account


def _is_url(source: str) -> bool:
    return "://" in source


def folder_of_records(source: Path | str | None) -> Path | None:
    """The folder itself, or that of the verified copy of the record at a URL."""
    if source is None or isinstance(source, Path):
        return source
    if not _is_url(source):
        return Path(source)
    from rackstream.operations.deployment.published import verified_folder

    return verified_folder(source)


def open_record(source: Path | str | None, *, sources: bool = False) -> Record:
    """The deployment record of the connected chain, verified against the chain. `source` is a
    folder or a URL.

    Raises DeploymentMissing if there is no record, RecordMismatch if record and chain differ.
    """
    from rackstream.operations.deployment import record

    opened = record.Record(folder_of_records(source) or record.DIRECTORY)
    opened.system()
    opened.verify(sources=sources)
    if opened.deployment.money_note is not None:
        click.echo(opened.deployment.money_note, err=True)
    return opened
