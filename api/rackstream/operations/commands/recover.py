"""Propose to move everything from a lost wallet to another one of the same investor."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import DOCUMENT_HELP, Reference, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's transfer agent")
@cluster_option
@click.option("--lost", type=Wallet(), required=True, help="Wallet whose key is lost.")
@click.option(
    "--replacement", type=Wallet(), required=True, help="Another wallet of the same investor."
)
@click.option("--reference", type=Reference(), required=True, help=DOCUMENT_HELP)
def cli(
    account: str | None,
    cluster_id: int,
    lost: str,
    replacement: str,
    reference: bytes,
    deployments: Path | None,
) -> None:
    """Propose to move everything from a lost wallet to another one of the same investor.

    Before: `freeze --whole`. Afterwards: `order --confirm` by the trustee, then `order --execute`.
    """
    from rackstream.operations import orders

    agent = signer(account)
    system = open_record(deployments).system()
    order = orders.propose_recovery(system, cluster_id, lost, replacement, reference, agent)
    click.echo(orders.describe(order))
