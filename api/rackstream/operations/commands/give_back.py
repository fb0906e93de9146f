"""Give back money that an offering paid for hardware."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.features.offerings.payment_options import WantedPayment, payment_options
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
@account_option("who pays; usually the supplier")
@cluster_option
@payment_options("give back")
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    amount: int | None,
    total: int | None,
    yes: bool,
    deployments: Path | None,
) -> None:
    """Give back money that an offering paid for hardware, such as for a cancelled order.

    The investors get it with `refund` once the offering has failed or its delivery date has passed.
    Until then, sponsor and trustee can have it paid to another supplier.
    """
    from rackstream.formatting import exact_dollars
    from rackstream.operations.raising import returned_money

    wanted = WantedPayment(amount, total)
    payer = signer(account)
    record, who = open_record(deployments), str(payer.address)
    rest = wanted.rest_usd6(
        who,
        lambda: returned_money.returned_by(record, cluster_id, who),
        "given {} back to this offering",
    )
    if not rest:
        return
    kept = returned_money.require_returnable(record, cluster_id, rest)
    confirm(f"Give {exact_dollars(rest)} back to the investors of cluster {cluster_id}?", yes)
    returned_money.give_back(record, cluster_id, rest, payer)
    click.echo(f"{exact_dollars(rest)} given back; the supplier keeps {exact_dollars(kept)}")
