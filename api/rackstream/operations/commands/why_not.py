"""Explain why shares cannot be transferred from one wallet to another now."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, Wallet, cluster_option
from rackstream.operations.command_line import command, open_record


@command
@cluster_option
@click.option("--from", "sender", type=Wallet(), required=True, help="The sending wallet.")
@click.option("--to", "receiver", type=Wallet(), required=True, help="The receiving wallet.")
@click.option("--shares", "amount", type=SixDecimals(), required=True, help="Number of shares.")
def cli(cluster_id: int, sender: str, receiver: str, amount: int, deployments: Path | None) -> None:
    """Explain why shares cannot be transferred from one wallet to another now."""
    from rackstream.operations.clusters import require_cluster

    system = open_record(deployments).system()
    require_cluster(system, cluster_id)
    click.echo(
        str(system.desk.whyNot(cluster_id, sender, receiver, amount)) or "the transfer is possible"
    )
