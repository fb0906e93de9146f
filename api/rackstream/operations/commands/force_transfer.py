"""Propose to move frozen shares by legal order."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import DOCUMENT_HELP, Reference, SixDecimals, Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's transfer agent")
@cluster_option
@click.option("--from", "sender", type=Wallet(), required=True, help="Wallet with frozen shares.")
@click.option("--to", "receiver", type=Wallet(), required=True, help="Wallet that receives them.")
@click.option("--shares", "amount", type=SixDecimals(), required=True, help="Number of shares.")
@click.option("--reference", type=Reference(), required=True, help=DOCUMENT_HELP)
def cli(
    account: str | None,
    cluster_id: int,
    sender: str,
    receiver: str,
    amount: int,
    reference: bytes,
    deployments: Path | None,
) -> None:
    """Propose to move frozen shares by legal order.

    Before: `freeze`. Afterwards: `order --confirm` by the trustee, then `order --execute`.
    """
    from rackstream.operations import orders

    agent = signer(account)
    system = open_record(deployments).system()
    order = orders.propose_forced_transfer(
        system, cluster_id, sender, receiver, amount, reference, agent
    )
    click.echo(orders.describe(order))
