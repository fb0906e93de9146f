"""Register a reporter's operator with its key and bond, or replace the key."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the operator")
@click.option("--key", type=Wallet(), required=True, help="Address of the reporter key.")
@click.option(
    "--possession",
    required=True,
    help="Proof by the key, printed by `rackstream oracle possession --operator ADDRESS`.",
)
@click.option("--bond", type=SixDecimals(), help="Bond in dollars. Default: the minimum.")
def cli(
    account: str | None, key: str, possession: str, bond: int | None, deployments: Path | None
) -> None:
    """Register a reporter's operator with its key and bond, or replace the key.

    A new key of a registered operator takes effect at once if the operator is not in the active
    set. Otherwise anybody can activate it a day later: `rackstream run set_reporters --activate`.
    """
    from rackstream.domain.signing.codec import parse_hex
    from rackstream.operations.reporting import reporters

    operator = signer(account)
    system = open_record(deployments).system()
    proof = parse_hex(possession, "possession", 65)
    if reporters.read_operator(system, str(operator.address)).is_registered:
        if bond is not None:
            raise click.UsageError(
                f"{operator.address} is already registered: `rackstream run bond --add` adds to its"
                " bond"
            )
        system.reporter_registry.scheduleSigner(key, proof, sender=operator)
    else:
        needed = int(system.reporter_registry.MINIMUM_BOND_USD6())
        reporters.register(system, operator, key, proof, needed if bond is None else bond)
    click.echo(reporters.describe_operator(system, str(operator.address)))
