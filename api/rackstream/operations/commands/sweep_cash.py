"""Have all income repay a loan, or end that."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import DOCUMENT_HELP, Reference, cluster_option, loan_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's trustee")
@cluster_option
@loan_option
@click.option(
    "--on/--off", "is_on", default=None, required=True, help="Order the sweep, or end it."
)
@click.option("--document", type=Reference(), required=True, help=DOCUMENT_HELP)
def cli(
    account: str | None,
    cluster_id: int,
    rank: int | None,
    is_on: bool,
    document: bytes,
    deployments: Path | None,
) -> None:
    """Have all income after running cost repay a loan, or end that.

    Holders get nothing meanwhile. Afterwards the loan is ahead of its schedule, and they get more.
    """
    from rackstream.deployment.financing_contracts import offered_vehicle_of
    from rackstream.operations.lending.loans import facility_of

    trustee = signer(account)
    facility = facility_of(offered_vehicle_of(open_record(deployments), cluster_id), rank)
    facility.sweepCash(is_on, document, sender=trustee)
    what = "repays the loan" if is_on else "is divided as usual again"
    click.echo(f"the income of cluster {cluster_id} {what}")
