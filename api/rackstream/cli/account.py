"""Defines `rackstream account`, which manages keys in encrypted keystore files. Ape and the
services can read these files too."""

import json
import os
import re
from pathlib import Path
from typing import Final

import click

from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import InputFile, json_option

account = Noun("account", "Create, import and list the accounts that sign.")

_ALIAS: Final = re.compile(r"[A-Za-z][A-Za-z0-9_-]{0,31}")
_MIN_PASSPHRASE_LENGTH: Final = 8


def _new_alias(ctx: click.Context, _: click.Parameter, alias: str) -> str:
    if ctx.resilient_parsing:
        return alias
    from rackstream.kit.cli import accounts

    if not _ALIAS.fullmatch(alias):
        raise click.BadParameter(
            "an alias must start with a letter, followed by up to 31 letters, digits, - or _"
        )
    if alias in accounts.keystores():
        raise click.BadParameter(f"there is already an account {alias}: choose another alias")
    return alias


@account.command()
@click.argument("alias", callback=_new_alias)
@json_option
def create(alias: str, is_json: bool) -> None:
    """Create an account with a new key.

    It asks for a passphrase, unless APE_ACCOUNTS_<alias>_PASSPHRASE is set.
    """
    from eth_account import Account

    _store(alias, bytes(Account.create().key), is_json)


@account.command("import")
@click.argument("alias", callback=_new_alias)
@click.option("--keystore", type=InputFile(), help="A keystore file. Default: ask for the key.")
@json_option
def import_account(alias: str, keystore: Path | None, is_json: bool) -> None:
    """Import a private key, or the key in a keystore file."""
    from rackstream.domain.signing.signatures import Signer
    from rackstream.kit.cli import accounts

    if keystore is not None:
        passphrase = click.prompt(f"Passphrase of {keystore.name}", hide_input=True, err=True)
        key = accounts.decrypt(keystore, passphrase)
    else:
        text = click.prompt("Private key", hide_input=True, err=True).strip()
        # This validates the key, with an error that does not quote it.
        Signer.from_hex(text)
        key = bytes.fromhex(text.removeprefix("0x"))
    _store(alias, key, is_json)


@account.command("list")
@json_option
def list_accounts(is_json: bool) -> None:
    """List the accounts. On local chains, you can also use TEST::0 to TEST::19."""
    from rackstream.kit.cli import accounts

    rows = [
        {"alias": alias, "address": accounts.address_in(path), "keystore": str(path)}
        for alias, path in accounts.keystores().items()
    ]
    lines = "\n".join(f"{row['address']}  {row['alias']}" for row in rows)
    nothing = "There is no account. `rackstream account create ALIAS` makes one."
    click.echo(json.dumps(rows, indent=2) if is_json else lines or nothing)


def _store(alias: str, key: bytes, is_json: bool) -> None:
    """Write a keystore file that only its owner can read. Never overwrite an existing file."""
    import tempfile

    from eth_account import Account

    from rackstream.kit.cli import accounts

    passphrase = os.environ.get(accounts.passphrase_variable(alias)) or click.prompt(
        "New passphrase", hide_input=True, confirmation_prompt=True, err=True
    )
    if len(passphrase) < _MIN_PASSPHRASE_LENGTH:
        raise click.ClickException(
            f"a passphrase needs {_MIN_PASSPHRASE_LENGTH} characters or more"
        )
    path = accounts.folder() / f"{alias}.json"
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.NamedTemporaryFile("w", dir=path.parent) as file:
            json.dump(Account.encrypt(key, passphrase), file)
            file.flush()
            os.fsync(file.fileno())
            path.hardlink_to(file.name)
    except OSError as error:
        raise click.ClickException(f"{path} cannot be written: {error.strerror}") from error
    address = accounts.address_in(path)
    click.echo(f"Back up {path} and its passphrase: nothing else has this key.", err=True)
    document = {"alias": alias, "address": address, "keystore": str(path)}
    click.echo(json.dumps(document, indent=2) if is_json else address)
