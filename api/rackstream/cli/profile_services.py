"""Lets `statement`, `audit` and `client` use a profile in place of environment variables."""

from __future__ import annotations

import asyncio
import os
from argparse import ArgumentParser

import click

from rackstream.chain.record.directory import PATH
from rackstream.chain.signer import KeySigner
from rackstream.features.platform.joining import reporter_urls
from rackstream.kit.cli import profiles
from rackstream.kit.cli.accounts import find_signer
from rackstream.kit.cli.connection import choose_connection, record_folder


def apply_profile(service: str, arguments: list[str]) -> tuple[list[str], dict[str, bytes]]:
    """Set a service's environment variables from the profile that `--profile` names.

    Without that option, the current profile is used, unless an environment variable names a chain.
    Returns the command-line arguments and the keyword arguments to pass to the service's `main`.
    """
    parser = ArgumentParser(prog=f"rackstream {service}", add_help=False, allow_abbrev=False)
    parser.add_argument("--profile")
    if service == "statement":
        parser.add_argument("--account")
    given, rest = parser.parse_known_args(arguments)
    prefix = f"RACKSTREAM_{service.upper()}_"
    account = getattr(given, "account", None)
    names = [start + end for start in (prefix, "RACKSTREAM_") for end in ("CHAIN_ID", "RPC_URL")]
    keywords = {}
    has_chain = any(map(os.environ.get, names)) or profiles.load().current is None
    if given.profile or not (has_chain or {"-h", "--help"} & set(rest)):
        connection = choose_connection(
            profile=given.profile, rpc_url=None, network=None, deployments=None, account=account
        )
        assert connection.chain_id is not None, "a profile has one"
        folder = asyncio.run(record_folder(connection, connection.chain_id, _warn))
        os.environ[f"{prefix}CHAIN_ID"] = str(connection.chain_id)
        urls = connection.urls[:1] if service == "client" else connection.urls
        os.environ[f"{prefix}RPC_URL"] = ",".join(urls)
        os.environ[f"{prefix}DEPLOYMENTS_DIR"] = str(folder)
        names_samples = any(word.startswith(("--rep", "--sam", "--arc")) for word in rest)
        if service == "audit" and connection.deployments.endswith(PATH) and not names_samples:
            rest += [f"--reporter={url}" for url in asyncio.run(reporter_urls(connection, _warn))]
        account = connection.account
        has_key = any(os.environ.get(prefix + name) for name in ("KEY", "KEYSTORE", "API_KEY"))
        needs_key = service == "client" and not has_key and isinstance(account, str)
        if needs_key and isinstance(signer := find_signer(str(account)), KeySigner):
            keywords["profile_key"] = signer.key
    has_holder = any(word.startswith("--ho") for word in rest)
    if service == "statement" and isinstance(account, str) and not has_holder:
        rest += ["--holder", find_signer(account).address]
    return rest, keywords


def _warn(text: str) -> None:
    click.echo(text, err=True)
