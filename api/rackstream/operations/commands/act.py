"""Make a call that sponsor, trustee and lenders have agreed to."""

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
@account_option("anybody; the buyer, if the cluster is sold and its price not approved yet")
@cluster_option
@click.option(
    "--call",
    "call_id",
    metavar="ID",
    required=True,
    help="The first digits of its id, as `consent` lists it.",
)
@yes_option
def cli(
    account: str | None, cluster_id: int, call_id: str, yes: bool, deployments: Path | None
) -> None:
    """Do what sponsor, trustee and lenders have agreed to."""
    from rackstream.deployment.financing_contracts import vehicle_of
    from rackstream.operations.lending import consents

    sender = signer(account)
    record = open_record(deployments)
    vehicle = vehicle_of(record, cluster_id)
    call = consents.find(record, vehicle, call_id)
    click.echo("\n".join(consents.describe(record, vehicle, call)))
    consents.require_ready(call)
    confirm("Do this?", yes)
    consents.make(record.system(), vehicle, call, sender)
    click.echo("done")
