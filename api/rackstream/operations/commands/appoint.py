"""Appoint a cluster's operator, transfer agent or trustee."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the issuer for an operator or transfer agent, the registrar for a trustee")
@cluster_option
@click.option(
    "--power",
    type=click.Choice(["operator", "transfer-agent", "trustee"]),
    required=True,
    help="The office.",
)
@click.option("--who", type=Wallet(), required=True, help="The appointed account.")
def cli(
    account: str | None, cluster_id: int, power: str, who: str, deployments: Path | None
) -> None:
    """Appoint a cluster's operator, transfer agent or trustee."""
    from rackstream.chain import roles
    from rackstream.operations.clusters import appoint

    appointer = signer(account)
    system = open_record(deployments).system()
    number = {
        "operator": roles.OPERATOR,
        "transfer-agent": roles.TRANSFER_AGENT,
        "trustee": roles.TRUSTEE,
    }[power]
    was_new = appoint(system, number, cluster_id, who, appointer)
    name = power.replace("-", " ")
    click.echo(f"{who} {'is now' if was_new else 'was already'} {name} of cluster {cluster_id}")
