"""Lend money to a cluster."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.features.offerings.payment_options import WantedPayment, payment_options
from rackstream.kit.cli.options import cluster_option, loan_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("attested lenders")
@cluster_option
@loan_option
@payment_options("lend")
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    rank: int | None,
    amount: int | None,
    total: int | None,
    yes: bool,
    deployments: Path | None,
) -> None:
    """Lend money to a cluster. Shows the terms, then asks.

    The money goes straight to whoever sells the hardware. The cluster's income repays it.
    """
    from rackstream.cli.console.loan_verbs import terms_of
    from rackstream.deployment.financing_contracts import vehicle_of
    from rackstream.formatting import exact_dollars
    from rackstream.operations.lending import loans

    wanted = WantedPayment(amount, total)
    lender = signer(account)
    record = open_record(deployments)
    system = record.system()
    facility = loans.facility_of(vehicle_of(record, cluster_id), rank)
    who = str(lender.address)
    rest = wanted.rest_usd6(
        who, lambda: loans.lent_by(record, facility, who), "lent {} to this loan"
    )
    if not rest:
        return
    loans.require_lendable(system, facility, who, rest)
    for line in terms_of(record, cluster_id, str(facility.address)):
        click.echo(line)
    confirm(f"Lend {exact_dollars(rest)} now? It cannot be withdrawn.", yes)
    bought = loans.lend(system, facility, rest, lender)
    click.echo(f"{exact_dollars(rest)} lent for {bought:,} vault shares of {facility.address}")
