"""Keeps the old names of the `rackstream payment` and `rackstream model` commands working."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from rackstream.cli.legacy.spelling import old, same
from rackstream.features.payments.commands import models as model
from rackstream.features.payments.commands import payments as payment
from rackstream.kit.cli.options import ID, SixDecimals, UtcTime, Wallet

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run
    from rackstream.types import Address

quote = same("quote", model.quote)


@old("payments", signer="the customer; for --release anybody")
@click.option("--deposit", type=SixDecimals(), help="Dollars to deposit.")
@payment.payer_option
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
async def payments(
    run: Run,
    payer: Address | None,
    gateway: Address | None,
    limit: int | None,
    until: int | None,
    **actions: Any,
) -> None:
    """Manage a balance for inference and its session keys. Without an option: show them.

    A session key signs vouchers for one gateway: --authorise needs --gateway, --limit and --until.
    """
    given = [item for item in actions.items() if item[1] is not None and item[1] is not False]
    match given:
        case [("deposit", usd6)]:
            await payment.deposit.call(run, usd6=usd6, payer=payer, again=True)
        case [("request", usd6)]:
            await payment.request_withdrawal.call(run, usd6=usd6)
        case [("withdraw", _)]:
            await payment.withdraw.call(run)
        case [("release", _)]:
            await payment.release_lock.call(run, payer=payer)
        case [(action, _)] if gateway is None:
            raise click.UsageError(f"--{action} needs --gateway, the gateway that the key is for")
        case [("revoke", key)]:
            await payment.revoke_key.call(run, key=key, gateway=gateway)
        case [("authorise", key)]:
            if limit is None or until is None:
                raise click.UsageError("--authorise needs --limit and --until")
            await payment.session.call(run, key=key, gateway=gateway, limit=limit, until=until)
        case [(first, _), (second, _), *_]:
            raise click.UsageError(f"--{first} and --{second} exclude each other")
    await payment.balance.call(run, payer=payer)


@old("trace")
@click.option("--receipt", "receipt_id", metavar="ID", help="The answer's header Receipt-Id.")
@payment.receipt_options
@click.option("--json", "as_json", is_flag=True, help="Print JSON, with amounts as fractions.")
async def trace(run: Run, as_json: bool, **source: Any) -> None:
    """Show where the dollars of one paid request are now."""
    if as_json:
        click.echo(json.dumps((await payment.traced(run, **source)).to_json(), indent=2))
    else:
        await payment.trace.call(run, **source)


@old("sweep", signer="anybody")
@click.option("--cluster", "cluster_id", type=ID, help="Id of the cluster.")
@payment.stuck_options
@click.option("--dry-run", is_flag=True, help="Only list the payments; needs no account.")
async def sweep(run: Run, dry_run: bool, **search: Any) -> None:
    """Forward stuck payments to their cluster, and fees to the treasury."""
    await (payment.list_stuck if dry_run else payment.sweep).call(run, **search)


@old("models", signer="the model's owner; for --payout anybody")
@click.option("--name", required=True, help="The model's name for customers.")
@model.owner_option
@click.option("--register", "is_new", is_flag=True, help="Register the model for the account.")
@model.royalty_option
@model.pay_to_option
@model.weights_option
@click.option(
    "--statement",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="JSON file with licence, training data and evaluations, to sign as the model's owner.",
)
@model.fleet_option
@click.option("--payout", is_flag=True, help="Pay out all royalties owed to their recipient.")
async def models(
    run: Run,
    name: str,
    owner: Address | None,
    is_new: bool,
    royalty: int | None,
    pay_to: Address | None,
    weights: bytes,
    statement: Path | None,
    fleet: Path | None,
    payout: bool,
) -> None:
    """Register a model, set or pay out its royalty, or sign a statement about the model. With
    --name alone: show the model."""
    from rackstream.config_files import read_json
    from rackstream.features.payments.plans import register_model, set_royalty

    is_changed = royalty is not None or pay_to is not None
    if fleet is not None and statement is None:
        raise click.UsageError("--fleet needs --statement")
    if owner is not None and (is_new or is_changed or statement is not None):
        raise click.UsageError(
            "only the owner can change a model: leave out --owner, and sign as the owner with"
            " --account"
        )
    if statement is not None:
        read_json(statement)  # An unreadable file is refused before anything is sent.
    if is_new:
        await run.send(
            await register_model(run.platform, run.address, name, royalty or 0, pay_to, weights)
        )
    elif is_changed:
        await run.send(await set_royalty(run.platform, run.address, name, royalty, pay_to))
    if statement is not None:
        await model.sign_statement.call(run, name=name, statement=statement, fleet=fleet)
        if fleet is None:
            return
    if payout:
        await model.payout.call(run, name=name, owner=owner)
    await model.view.call(run, name=name, owner=owner)
