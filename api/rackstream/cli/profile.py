"""Defines `rackstream profile`, which selects the chain, deployment record and account to use."""

import json
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from rackstream.domain.redaction import redacted
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import json_option

if TYPE_CHECKING:
    from rackstream.kit.cli.profiles import Profiles

profile = Noun("profile", "Choose the chain, deployment record and account that commands use.")


@profile.command()
@click.argument("name")
@click.option("--rpc-url", required=True, help="A node. Separate several with commas.")
@click.option(
    "--deployments",
    metavar="FOLDER|URL",
    default="deployments",
    show_default=True,
    help="The folder of the deployment record, or the https URL at which it is published.",
)
@click.option("--platform", metavar="URL", help="The platform's address, instead of --deployments.")
@click.option("--yes", "-y", is_flag=True, help="Join the platform without confirmation.")
@click.option("--account", metavar="ALIAS", help="The account that signs by default.")
@click.option("--apply-url", metavar="URL", help="The platform's page for applying for admission.")
def add(
    name: str,
    rpc_url: str,
    deployments: str,
    platform: str | None,
    yes: bool,
    account: str | None,
    apply_url: str | None,
) -> None:
    """Add or replace a profile, and use it. The profile records the node's chain id, and commands
    refuse to run if the node later serves another chain."""
    import asyncio

    from rackstream.chain.networks import network_name
    from rackstream.chain.record.directory import file_url
    from rackstream.kit.cli import accounts, profiles
    from rackstream.kit.cli.connection import Connection, chain_id_of, node_urls
    from rackstream.own.platform.joining import join

    if account is not None:
        accounts.find_signer(account)
    chain_id = asyncio.run(chain_id_of(node_urls(rpc_url)))
    if platform is not None:
        deployments = file_url(platform if "://" in platform else f"https://{platform}")
        connection = Connection(node_urls(rpc_url), chain_id, deployments)
        say = partial(click.echo, err=True)
        page = asyncio.run(join(connection, say, asks=not yes))
        apply_url = apply_url or page
    elif "://" not in deployments:
        deployments = str(Path(deployments).expanduser().resolve())
    profiles.add(name, profiles.Profile(rpc_url, chain_id, deployments, account, apply_url))
    click.echo(f"Commands now use the profile {name}, on {network_name(chain_id)}.")


@profile.command()
@click.argument("name")
def use(name: str) -> None:
    """Use a profile from now on."""
    from rackstream.chain.networks import network_name
    from rackstream.kit.cli import profiles

    stored = profiles.load()
    chain_id = stored.named(name).chain_id
    stored.current = name
    profiles.save(stored)
    click.echo(f"Commands now use the profile {name}, on {network_name(chain_id)}.")


@profile.command("list")
@json_option
def list_profiles(is_json: bool) -> None:
    """List the profiles. A star marks the one in use."""
    from rackstream.kit.cli import profiles

    stored = profiles.load()
    rows = [_described(stored, name) for name in stored.by_name]
    lines = [
        f"{'*' if row['inUse'] else ' '} {row['name']}  chain {row['chainId']}  {row['node']}"
        for row in rows
    ]
    nothing = "There is no profile. `rackstream up` and `rackstream profile add` write one."
    click.echo(json.dumps(rows, indent=2) if is_json else "\n".join(lines) or nothing)


@profile.command()
@click.argument("name", required=False)
@json_option
def view(name: str | None, is_json: bool) -> None:
    """Show a profile; by default the one in use. URLs are reduced to their host."""
    from rackstream.kit.cli import profiles

    stored = profiles.load()
    row = _described(stored, name or stored.current or "local")
    lines = (f"{field:12}{'–' if value is None else value}" for field, value in row.items())
    click.echo(json.dumps(row, indent=2) if is_json else "\n".join(lines))


@profile.command()
@click.argument("name")
def remove(name: str) -> None:
    """Delete a profile. Accounts and deployment records are not deleted."""
    from rackstream.kit.cli import profiles

    stored = profiles.load()
    stored.named(name)
    del stored.by_name[name]
    if stored.current == name:
        stored.current = None
    profiles.save(stored)
    click.echo(f"The profile {name} is deleted.")


def _described(stored: Profiles, name: str) -> dict[str, object]:
    chosen = stored.named(name)
    return {
        "name": name,
        "inUse": name == stored.current,
        "chainId": chosen.chain_id,
        "node": ", ".join(map(redacted, chosen.rpc_url.split(","))),
        "deployments": redacted(chosen.deployments),
        "account": chosen.account,
        "applyUrl": chosen.apply_url,
    }
