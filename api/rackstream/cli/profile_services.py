"""Lets `statement` and `audit`, which read the services' variables, use a profile instead."""

from __future__ import annotations

import asyncio
import os
from argparse import ArgumentParser

import click

from rackstream.kit.cli import profiles
from rackstream.kit.cli.accounts import find_signer
from rackstream.kit.cli.connection import choose_connection, record_folder


def apply_profile(service: str, arguments: list[str]) -> list[str]:
    """Set the service's variables from `--profile`, or from the profile in use unless variables
    name a chain. Returns the arguments for the service itself. Raises ConfigurationError."""
    parser = ArgumentParser(prog=f"rackstream {service}", add_help=False, allow_abbrev=False)
    parser.add_argument("--profile")
    if service == "statement":
        parser.add_argument("--account")
    given, rest = parser.parse_known_args(arguments)
    prefix, account = f"RACKSTREAM_{service.upper()}_", getattr(given, "account", None)
    names = [start + end for start in (prefix, "RACKSTREAM_") for end in ("CHAIN_ID", "RPC_URL")]
    has_chain = any(map(os.environ.get, names)) or profiles.load().current is None
    if given.profile or not (has_chain or {"-h", "--help"} & set(rest)):
        connection = choose_connection(
            profile=given.profile, rpc_url=None, network=None, deployments=None, account=account
        )
        assert connection.chain_id is not None, "a profile has one"
        folder = asyncio.run(record_folder(connection, connection.chain_id, _warn))
        os.environ[f"{prefix}CHAIN_ID"] = str(connection.chain_id)
        os.environ[f"{prefix}RPC_URL"] = ",".join(connection.urls)
        os.environ[f"{prefix}DEPLOYMENTS_DIR"] = str(folder)
        account = connection.account
    has_holder = any(word.startswith("--ho") for word in rest)
    if service == "statement" and isinstance(account, str) and not has_holder:
        rest += ["--holder", find_signer(account).address]
    return rest


def _warn(text: str) -> None:
    click.echo(text, err=True)
