"""Deposit the proceeds of a retired cluster's sale or insurance for its final holders."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Reference, SixDecimals, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the payer")
@cluster_option
@click.option("--dollars", "amount", type=SixDecimals(), required=True, help="The amount.")
@click.option(
    "--kind",
    type=click.Choice(["sale", "insurance", "other"]),
    required=True,
    help="Where the money comes from.",
)
@click.option(
    "--reference",
    type=Reference(),
    required=True,
    help="Contract or policy: the document's SHA-256, or a text of up to 32 bytes.",
)
def cli(
    account: str | None,
    cluster_id: int,
    amount: int,
    kind: str,
    reference: bytes,
    deployments: Path | None,
) -> None:
    """Deposit the proceeds of a retired cluster's sale or insurance for its final holders."""
    from rackstream.formatting import exact_dollars
    from rackstream.operations.lifecycle.retirement import ProceedsKind, deposit_proceeds

    payer = signer(account)
    system = open_record(deployments).system()
    deposit_proceeds(system, cluster_id, amount, ProceedsKind[kind.upper()], reference, payer)
    click.echo(
        f"{exact_dollars(amount)} ({kind}) deposited for the holders of cluster {cluster_id}"
    )
