"""Book a cluster's costs up to its newest specification, and apply its reserve terms."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody")
@cluster_option
def cli(account: str | None, cluster_id: int, deployments: Path | None) -> None:
    """Book a cluster's costs up to its newest specification, and apply its reserve terms."""
    from rackstream.operations.income import apply_spec

    sender = signer(account)
    applied = apply_spec(open_record(deployments).system(), cluster_id, sender)
    click.echo(
        f"cluster {cluster_id}: specification of epoch {applied.specEpoch} applied, costs booked"
        f" up to epoch {applied.sinceEpoch}"
    )
