"""Register a model, set its royalty, pay it out, sign a statement about it."""

from __future__ import annotations

import json
from pathlib import Path

import click

from rackstream.config_files import read_json
from rackstream.kit.cli.options import Reference, Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the model's owner; for --payout anybody")
@click.option("--name", required=True, help="The model's name for customers.")
@click.option("--owner", type=Wallet(), help="The model's owner. Default: the account that signs.")
@click.option("--register", "is_new", is_flag=True, help="Register the model for the account.")
@click.option(
    "--royalty",
    type=click.IntRange(0, 1_000),
    help="Royalty in 1/10,000 of customers' payments: 300 is 3 %.",
)
@click.option("--pay-to", type=Wallet(), help="Who receives royalties. Default: the owner.")
@click.option("--weights", type=Reference(), default=bytes(32), help="Hash of the model's weights.")
@click.option(
    "--statement",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="JSON file with licence, training data and evaluations, to sign as the model's owner.",
)
@click.option(
    "--fleet",
    type=click.Path(dir_okay=False, path_type=Path),
    help="A gateway's fleet file, for the signed statement. Default: print the statement.",
)
@click.option("--payout", is_flag=True, help="Pay out all royalties owed to their recipient.")
def cli(
    account: str | None,
    name: str,
    owner: str | None,
    is_new: bool,
    royalty: int | None,
    pay_to: str | None,
    weights: bytes,
    statement: Path | None,
    fleet: Path | None,
    payout: bool,
    deployments: Path | None,
) -> None:
    """Register a model, set its royalty, pay it out, sign a statement about it. With --name alone:
    show the model.

    A lower royalty takes effect at once, a higher one after seven days. The owner earns it only
    under quotes that name it: `rackstream run quote --model-owner`.
    """
    from rackstream.domain.payments.work import model_id_of
    from rackstream.formatting import exact_dollars, utc
    from rackstream.operations import models, quotes
    from rackstream.types import Address

    changes = is_new or royalty is not None or pay_to is not None or statement is not None
    if fleet is not None and statement is None:
        raise click.UsageError("--fleet needs --statement")
    if owner is not None and changes:
        raise click.UsageError(
            "only the owner can change a model: sign as the owner (--account) instead of --owner"
        )
    content = None if statement is None else read_json(statement)
    record = open_record(deployments)
    system = record.system()
    sender = signer(account) if changes or payout or owner is None else None
    if owner is None:
        assert sender is not None
        owner = str(sender.address)
    model_id = model_id_of(Address(owner), name)
    if is_new:
        assert sender is not None
        models.register(system, name, pay_to or owner, royalty or 0, weights, sender)
    else:
        if royalty is not None:
            system.models.setRoyalty(model_id, royalty, sender=sender)
        if pay_to is not None:
            system.models.setPayTo(model_id, pay_to, sender=sender)
    if statement is not None:
        assert sender is not None
        signed = models.sign_statement(record, system, name, content, sender)
        if fleet is None:
            click.echo(json.dumps(signed.to_json(), indent=2, ensure_ascii=False))
            return
        quotes.put_statement(fleet, signed)
        click.echo(f"statement of {utc(signed.statement.stated_at)} written to {fleet}")
    if payout:
        assert sender is not None
        payee = str(system.models.model(model_id).payTo)
        click.echo(f"{exact_dollars(models.pay_out(system, payee, sender))} paid to {payee}")
    for line in models.describe(record, system, owner, name):
        click.echo(line)
