"""Repay a cluster's loan from one's own money."""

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
@account_option("who pays; usually the sponsor")
@cluster_option
@loan_option
@payment_options("repay")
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
    """Repay a cluster's loan from one's own money. Shows the debt, then asks.

    The loan takes no more than is owed. Interest grows by the second: to repay everything, name a
    little more than the debt.
    """
    from rackstream.deployment.financing_contracts import offered_vehicle_of
    from rackstream.formatting import exact_dollars
    from rackstream.operations.lending import loans, repayments

    wanted = WantedPayment(amount, total)
    payer = signer(account)
    record = open_record(deployments)
    system, who = record.system(), str(payer.address)
    facility = loans.facility_of(offered_vehicle_of(record, cluster_id), rank)
    rest = wanted.rest_usd6(
        who, lambda: repayments.repaid_by(record, facility, who), "repaid {} of this loan"
    )
    if not rest:
        return
    most, reason = repayments.repayable(system, facility)
    if not most:
        click.echo(f"nothing sent: {reason}")
        return
    click.echo(reason)
    confirm(f"Repay up to {exact_dollars(rest)}? The cluster does not pay it back to you.", yes)
    taken = repayments.repay(system, facility, rest, payer)
    left = int(facility.debtUsd6())
    click.echo(f"{exact_dollars(taken)} repaid; the lenders are owed {exact_dollars(left)}")
