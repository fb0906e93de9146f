"""Suspend a cluster, or end its suspension."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("the registrar")
@cluster_option
@click.option("--resume", is_flag=True, help="End the suspension.")
@yes_option
def cli(
    account: str | None, cluster_id: int, resume: bool, yes: bool, deployments: Path | None
) -> None:
    """Suspend a cluster, or end its suspension.

    Gateways sell no inference of a suspended cluster. Measuring, costs and income go on.
    """
    from rackstream.operations.lifecycle import safeguards

    registrar = signer(account)
    system = open_record(deployments).system()
    if resume:
        was_new = safeguards.end_suspension(system, cluster_id, registrar)
        click.echo(f"cluster {cluster_id} {'is live again' if was_new else 'was not suspended'}")
        return
    confirm(f"Gateways will sell no inference of cluster {cluster_id}. Suspend it?", yes)
    was_new = safeguards.suspend(system, cluster_id, registrar)
    click.echo(f"cluster {cluster_id} {'is now' if was_new else 'was already'} suspended")
