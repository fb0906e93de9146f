"""Pay the operator a cluster's operating cost, as far as it is final and covered."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's operator")
@cluster_option
@click.option("--payee", type=Wallet(), help="Who receives the money. Default: the operator.")
def cli(account: str | None, cluster_id: int, payee: str | None, deployments: Path | None) -> None:
    """Pay the operator a cluster's operating cost, as far as it is final and covered."""
    from rackstream.formatting import exact_dollars
    from rackstream.operations.income import withdraw_operating_cost

    operator = signer(account)
    system = open_record(deployments).system()
    to = payee or str(operator.address)
    paid = withdraw_operating_cost(system, cluster_id, to, operator)
    click.echo(
        f"{exact_dollars(paid)} paid to {to}" if paid else "there is no final cost to withdraw yet"
    )
