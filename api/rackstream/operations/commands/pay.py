"""Pay income to a cluster, as a customer."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Reference, SixDecimals, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the customer")
@cluster_option
@click.option("--dollars", "amount", type=SixDecimals(), required=True, help="The amount.")
@click.option(
    "--kind",
    type=click.Choice(["inference", "lease", "forward", "other"]),
    default="other",
    show_default=True,
    help="What is paid for.",
)
@click.option(
    "--ref",
    "reference",
    type=Reference(),
    default="",
    help="Reference such as an invoice number: a text of up to 32 bytes, or 32 bytes in hex.",
)
def cli(
    account: str | None,
    cluster_id: int,
    amount: int,
    kind: str,
    reference: bytes,
    deployments: Path | None,
) -> None:
    """Pay income to a cluster, as a customer.

    With --ref, a payment is made only once: repeating the command with the same account and
    reference sends nothing.
    """
    from rackstream.chain.views import IncomeKind
    from rackstream.formatting import dollars, exact_dollars
    from rackstream.operations.income import daily_cost, pay

    customer = signer(account)
    record = open_record(deployments)
    if kind in ("lease", "forward"):
        click.echo(
            "Note: the next distribution keeps only the running cost up to then, and passes the"
            " rest on. For later hours, pay in parts when they begin: their running cost is up to"
            f" {dollars(daily_cost(record.system(), cluster_id))} a day.",
            err=True,
        )
    receipt = pay(
        record, record.system(), cluster_id, amount, IncomeKind[kind.upper()], reference, customer
    )
    if receipt is None:
        click.echo(
            f"nothing sent: {customer.address} has already paid cluster {cluster_id} with this"
            " reference"
        )
    else:
        click.echo(
            f"{exact_dollars(amount)} paid to cluster {cluster_id}, transaction {receipt.txn_hash}"
        )
