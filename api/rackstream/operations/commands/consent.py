"""Agree or object to what needs the consent of sponsor, trustee and lenders."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import UtcTime, Wallet, cluster_option
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("sponsor, trustee, or the lenders' lead agent")
@cluster_option
@click.option("--call", "call_id", metavar="ID", help="The first digits of a listed call's id.")
@click.option("--sponsor", type=Wallet(), help="Propose another sponsor.")
@click.option("--payee", type=Wallet(), help="Propose that somebody else is paid for the hardware.")
@click.option("--deliver-by", type=UtcTime(), help="Propose a later date for the cluster to start.")
@click.option("--operator", type=Wallet(), help="Propose one more operator.")
@click.option("--transfer-agent", type=Wallet(), help="Propose one more transfer agent.")
@click.option("--dismiss-operator", type=Wallet(), help="Propose to dismiss an operator.")
@click.option(
    "--dismiss-transfer-agent", type=Wallet(), help="Propose to dismiss a transfer agent."
)
@click.option(
    "--unblock-loan",
    type=click.IntRange(1, 4),
    metavar="RANK",
    help="Propose to lift the block that --payee put on a loan.",
)
@click.option("--object", "objects", is_flag=True, help="Object instead of agreeing.")
@yes_option
def cli(
    account: str | None,
    cluster_id: int,
    call_id: str | None,
    sponsor: str | None,
    payee: str | None,
    deliver_by: int | None,
    operator: str | None,
    transfer_agent: str | None,
    dismiss_operator: str | None,
    dismiss_transfer_agent: str | None,
    objects: bool,
    yes: bool,
    deployments: Path | None,
    unblock_loan: int | None = None,
) -> None:
    """Agree or object to what needs consent. Without an option: list what waits for whom.

    `borrow` and `wind_up` propose loans and sales. Agreeing to a new payee also agrees to block
    deposits to open loans, which would still pay the old one.
    """
    from rackstream.chain import roles
    from rackstream.deployment.financing_contracts import offering_of, vehicle_of
    from rackstream.operations.lending import consents
    from rackstream.operations.lending.loans import facility_of

    offices = (
        (consents.appointment, roles.OPERATOR, operator),
        (consents.appointment, roles.TRANSFER_AGENT, transfer_agent),
        (consents.dismissal, roles.OPERATOR, dismiss_operator),
        (consents.dismissal, roles.TRANSFER_AGENT, dismiss_transfer_agent),
    )
    named = (
        call_id,
        sponsor,
        payee,
        deliver_by,
        unblock_loan,
        *(account for _, _, account in offices),
    )
    chosen = sum(value is not None for value in named)
    if chosen > 1:
        raise click.UsageError("choose one call: --call or one proposal")
    record = open_record(deployments)
    system, vehicle = record.system(), vehicle_of(record, cluster_id)
    if not chosen:
        waiting = consents.pending(record, vehicle)
        for one in waiting:
            click.echo("\n".join(consents.describe(record, vehicle, one)))
        if not waiting:
            click.echo(f"cluster {cluster_id}: nothing waits for a consent")
        return
    if call_id is not None:
        known = consents.find(record, vehicle, call_id)
        call = consents.VehicleCall(str(known.target), known.data)
    elif sponsor is not None:
        call = consents.new_sponsor(vehicle, sponsor)
    elif payee is not None:
        call = consents.new_payee(offering_of(record), cluster_id, payee)
    elif deliver_by is not None:
        call = consents.later_delivery(offering_of(record), cluster_id, deliver_by)
    elif unblock_loan is not None:
        call = consents.loan_unblock(system, facility_of(vehicle, unblock_loan))
    else:
        call = next(
            propose(system, power, cluster_id, account)
            for propose, power, account in offices
            if account is not None
        )
    office = signer(account)
    blocks = [] if objects else consents.loan_blocks(system, vehicle, call)
    for each in (call, *blocks):
        click.echo("\n".join(each.describe(record, vehicle)))
    if blocks:
        click.echo("An open loan still pays the old payee: run `act` for its block without delay.")
    confirm("Object to this?" if objects else "Agree to this?", yes)
    for each in (*blocks, call):
        click.echo(consents.say(record, vehicle, each, office, agrees=not objects))
