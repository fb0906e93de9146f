"""Attest to which investor a wallet belongs, so that it can receive shares."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import Wallet
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("a KYC provider")
@click.option("--wallet", type=Wallet(), required=True, help="The investor's wallet.")
@click.option(
    "--investor-id",
    metavar="HEX",
    help="The investor's id, 16 bytes. Or use --reference and --salt.",
)
@click.option("--reference", help="The provider's reference for the investor; hashed with --salt.")
@click.option(
    "--salt", help="The provider's secret. The same salt and reference give the same investor id."
)
@click.option(
    "--country", type=click.IntRange(1, 999), required=True, help="ISO 3166-1 number, as 528."
)
@click.option(
    "--class",
    "investor_class",
    type=click.Choice(["retail", "professional", "institution"]),
    required=True,
    help="Class of investor. A share can have a lock-up for each.",
)
@click.option(
    "--days",
    type=click.IntRange(1, 3_650),
    default=365,
    show_default=True,
    help="How long the attestation is valid.",
)
@click.option("--renew", is_flag=True, help="Attest again even if the wallet is admitted.")
def cli(
    account: str | None,
    wallet: str,
    investor_id: str | None,
    reference: str | None,
    salt: str | None,
    country: int,
    investor_class: str,
    days: int,
    renew: bool,
    deployments: Path | None,
) -> None:
    """Attest to which investor a wallet belongs, so that it can receive shares."""
    from rackstream.deployment.network import newest_time
    from rackstream.domain.signing.codec import parse_hex
    from rackstream.operations import admission as attestations

    provider = signer(account)
    if investor_id is not None:
        investor = parse_hex(investor_id, "investor id", 16)
    elif reference and salt:
        investor = attestations.investor_id_of(reference, salt)
    else:
        raise click.UsageError("--investor-id is required, or --reference and --salt")
    system = open_record(deployments).system()
    now = newest_time()
    admission = attestations.Admission(
        wallet,
        investor,
        country,
        attestations.InvestorClass[investor_class.upper()],
        now,
        now + days * 86_400,
    )
    if not renew and attestations.is_admitted(system, admission):
        click.echo(
            f"{wallet} is already admitted as investor 0x{investor.hex()}; --renew attests again"
        )
        return
    attestations.admit(system, admission, provider)
    click.echo(f"{wallet} is admitted as investor 0x{investor.hex()} for {days} days")
