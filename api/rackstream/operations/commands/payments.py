"""Manage a balance for inference and its session keys."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, UtcTime, Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the customer; for --release anybody")
@click.option("--deposit", type=SixDecimals(), help="Dollars to deposit.")
@click.option("--for", "payer", type=Wallet(), help="Customer. Default: the account that signs.")
@click.option(
    "--request", type=SixDecimals(), help="Dollars to withdraw from tomorrow on. 0 cancels it."
)
@click.option("--withdraw", is_flag=True, help="Withdraw what was requested one to two days ago.")
@click.option("--release", is_flag=True, help="Return the rest of expired locks to the balance.")
@click.option("--authorise", type=Wallet(), help="Session key that can sign vouchers.")
@click.option("--revoke", type=Wallet(), help="Session key to revoke.")
@click.option("--gateway", type=Wallet(), help="Account of the gateway for which the key is.")
@click.option("--limit", type=SixDecimals(), help="Dollars that the key can spend in total.")
@click.option("--until", type=UtcTime(), help="Expiry of the key, in UTC.")
def cli(
    account: str | None,
    deposit: int | None,
    payer: str | None,
    request: int | None,
    withdraw: bool,
    release: bool,
    authorise: str | None,
    revoke: str | None,
    gateway: str | None,
    limit: int | None,
    until: int | None,
    deployments: Path | None,
) -> None:
    """Manage a balance for inference and its session keys. Without an option: show them.

    A session key signs vouchers for one gateway: --authorise needs --gateway, --limit and --until.
    """
    from rackstream.formatting import exact_dollars, utc
    from rackstream.operations import payments

    acts = (
        deposit is not None, request is not None, withdraw, release, bool(authorise), bool(revoke)
    )  # fmt: skip
    if sum(acts) > 1:
        raise click.UsageError(
            "--deposit, --request, --withdraw, --release, --authorise and --revoke exclude each"
            " other"
        )
    if (authorise or revoke) and gateway is None:
        raise click.UsageError("--authorise and --revoke need the key's --gateway")
    if authorise and (limit is None or until is None):
        raise click.UsageError("--authorise needs --limit and --until")
    customer = signer(account)
    record = open_record(deployments)
    system = record.system()
    if deposit is not None:
        arrived = payments.deposit(system, deposit, payer or str(customer.address), customer)
        click.echo(f"{exact_dollars(arrived)} deposited")
    elif request is not None:
        due_at = payments.request_withdrawal(system, request, customer)
        click.echo(
            f"withdrawal requested; possible from {utc(due_at)}" if due_at else "request cancelled"
        )
    elif withdraw:
        click.echo(f"{exact_dollars(payments.withdraw(system, customer))} withdrawn")
    elif release:
        whose = payer or str(customer.address)
        freed = payments.release(record, system, whose, customer)
        click.echo(
            f"{exact_dollars(freed)} returned to the balance" if freed else "no lock has expired"
        )
    elif authorise:
        system.payments.authorise(authorise, gateway, limit, until, sender=customer)
    elif revoke:
        system.payments.revoke(revoke, gateway, sender=customer)
    for line in payments.describe(record, system, payer or str(customer.address)):
        click.echo(line)
