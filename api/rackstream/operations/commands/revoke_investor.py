"""Revoke an investor's attestations."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet
from rackstream.operations.command_line import (
    account_option,
    command,
    confirm,
    open_record,
    signer,
    yes_option,
)


@command
@account_option("compliance")
@click.option("--wallet", type=Wallet(), required=True, help="A wallet of the investor.")
@click.option("--only-wallet", is_flag=True, help="Revoke this wallet, not the investor's others.")
@yes_option
def cli(
    account: str | None, wallet: str, only_wallet: bool, yes: bool, deployments: Path | None
) -> None:
    """Revoke an investor's attestations, for all of the investor's wallets.

    They can no longer receive shares. They keep their shares and income, and a KYC provider can
    admit them again.
    """
    from rackstream.operations.admission import investor_of

    officer = signer(account)
    system = open_record(deployments).system()
    identity = system.identity
    investor = investor_of(system, wallet)
    wallets = [wallet] if only_wallet else [str(one) for one in identity.walletsOf(investor)]
    for one in wallets:
        click.echo(one)
    confirm("These wallets will not be able to receive shares. Revoke their attestations?", yes)
    if only_wallet:
        identity.revokeWallet(wallet, sender=officer)
    else:
        identity.revokeInvestor(investor, sender=officer)
    click.echo(f"revoked; they belong to investor 0x{investor.hex()}")
