"""Pay the supplier of an offered cluster what is due."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("anybody")
@cluster_option
@click.option("--pay-old-payee", is_flag=True, help="Pay although the payee is being replaced.")
def cli(
    account: str | None, cluster_id: int, deployments: Path | None, pay_old_payee: bool = False
) -> None:
    """Pay the supplier of an offered cluster what is due.

    The part due on order is paid when the shares are sold, the rest as GPUs pass the acceptance
    test. If a test has ended, this command evaluates it first. A test that would fail gets another
    day.
    """
    from rackstream.deployment.financing_contracts import vehicle_of
    from rackstream.formatting import exact_dollars, utc
    from rackstream.operations.lending import consents
    from rackstream.operations.raising import sale

    sender = signer(account)
    record = open_record(deployments)
    if not pay_old_payee:
        consents.require_no_payee_change(record, vehicle_of(record, cluster_id))
    paid = sale.pay_supplier(record, cluster_id, sender)
    if paid.passed is not None:
        result = "passed" if paid.passed else "failed; the next one has begun"
        click.echo(f"acceptance test: {result}")
    if paid.failing_until is not None:
        click.echo(
            "acceptance test: would fail now, so it goes on. Run this command again later; from"
            f" {utc(paid.failing_until)} on, a failed test ends and the next one begins"
        )
    click.echo(f"accepted: {paid.accepted_gpus:,} of {paid.planned_gpus:,} GPUs")
    click.echo(f"{exact_dollars(paid.amount_usd6)} paid to {paid.payee}")
