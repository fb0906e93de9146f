"""Cancel an offering, so that investors get their money back."""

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
@account_option("the sponsor or the trustee")
@cluster_option
@yes_option
def cli(account: str | None, cluster_id: int, yes: bool, deployments: Path | None) -> None:
    """Cancel an offering, so that investors get their money back.

    Possible until the supplier has been paid or the cluster is live. Cannot be undone.
    """
    from rackstream.operations.raising import offering_views, sale

    party = signer(account)
    record = open_record(deployments)
    for line in offering_views.read_offering(record, cluster_id).describe():
        click.echo(line)
    confirm("Cancel this offering for good?", yes)
    sale.cancel(record, cluster_id, party)
    click.echo(
        "The offering is cancelled. Investors get their money back:\n  rackstream run refund"
        f" --cluster {cluster_id} --all"
    )
