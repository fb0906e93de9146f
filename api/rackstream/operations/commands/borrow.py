"""Propose the terms of a loan."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, UtcTime, Wallet, cluster_option, loan_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("sponsor or trustee; the other one then agrees with `consent`")
@cluster_option
@loan_option
@click.option("--principal", type=SixDecimals(), required=True, help="Most that is borrowed.")
@click.option(
    "--rate-bps",
    type=click.IntRange(0, 10_000),
    required=True,
    help="Interest a year in 1/10,000: 1200 is 12 %.",
)
@click.option(
    "--periods", type=click.IntRange(1, 120), required=True, help="Payments, one every 30 days."
)
@click.option(
    "--repayment",
    type=click.Choice(["level", "equal", "end"]),
    default="level",
    show_default=True,
    help="Level payments, equal parts of the principal, or all of it at the end.",
)
@click.option(
    "--lend-until", type=UtcTime(), required=True, help="Lenders can lend until then (UTC)."
)
@click.option(
    "--grace-days",
    type=click.IntRange(60, 120),
    default=60,
    show_default=True,
    help="How late a payment may be before the loan is in default.",
)
@click.option("--payee", type=Wallet(), required=True, help="Who gets the money: the supplier.")
@click.option("--agent", type=Wallet(), required=True, help="Who acts for the lenders.")
@click.option(
    "--before-acceptance",
    is_flag=True,
    help="Borrow although not all GPUs are accepted. The payee can then draw the loan even if it is"
    " replaced as supplier.",
)
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    rank: int | None,
    principal: int,
    rate_bps: int,
    periods: int,
    repayment: str,
    lend_until: int,
    grace_days: int,
    payee: str,
    agent: str,
    yes: bool,
    deployments: Path | None,
    before_acceptance: bool = False,
) -> None:
    """Propose the terms of a loan and agree to them.

    They are in force once sponsor, trustee and the agent of any older loan have agreed (`consent`)
    and somebody runs `act`. From the first deposit on they are final.
    """
    from rackstream.deployment.financing_contracts import vehicle_of
    from rackstream.operations.lending import borrowing, consents
    from rackstream.operations.lending.loans import facility_of

    loan = borrowing.WantedLoan(
        principal, rate_bps, periods, repayment, lend_until, grace_days, payee, agent
    )
    office = signer(account)
    record = open_record(deployments)
    vehicle = vehicle_of(record, cluster_id)
    call = borrowing.opening(facility_of(vehicle, rank), loan)
    if not before_acceptance:
        borrowing.require_accepted(vehicle)
    click.echo("\n".join(call.describe(record, vehicle)))
    confirm("Agree to this?", yes)
    click.echo(consents.say(record, vehicle, call, office))
