"""Limit who can hold how much of a share."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import SixDecimals, UtcTime, cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's issuer; for --apply anybody")
@cluster_option
@click.option("--min-shares", type=SixDecimals(), help="Minimum holding of an investor.")
@click.option(
    "--max-shares", type=SixDecimals(), help="Maximum holding of an investor. 0: no limit."
)
@click.option(
    "--max-holders",
    type=click.IntRange(0, 2**32 - 1),
    help="Maximum number of investors. 0: no limit.",
)
@click.option(
    "--lock-retail", type=UtcTime(), help="Retail investors cannot send before this date."
)
@click.option("--lock-professional", type=UtcTime(), help="The same for professional investors.")
@click.option("--lock-institution", type=UtcTime(), help="The same for institutions.")
@click.option(
    "--exclude",
    multiple=True,
    type=click.IntRange(1, 999),
    help="Country to exclude, as ISO 3166-1 number. Repeatable.",
)
@click.option(
    "--admit",
    multiple=True,
    type=click.IntRange(1, 999),
    help="Country to admit again. Repeatable.",
)
@click.option("--apply", is_flag=True, help="Put scheduled limits in force after their notice.")
@click.option("--withdraw", is_flag=True, help="Withdraw scheduled limits.")
def cli(
    account: str | None,
    cluster_id: int,
    min_shares: int | None,
    max_shares: int | None,
    max_holders: int | None,
    lock_retail: int | None,
    lock_professional: int | None,
    lock_institution: int | None,
    exclude: tuple[int, ...],
    admit: tuple[int, ...],
    apply: bool,
    withdraw: bool,
    deployments: Path | None,
) -> None:
    """Limit who can hold how much of a share. Without an option: show all limits.

    Limits without an option stay as they are. Looser limits take effect at once. Tighter ones need
    seven days' notice, and then --apply. Lock-ups can only be set before shares are issued.
    """
    from rackstream.operations import limits

    record = open_record(deployments)
    system = record.system()
    locks = dict(
        zip(limits.CLASSES, (lock_retail, lock_professional, lock_institution), strict=True)
    )
    change = limits.Change(
        min_shares, max_shares, max_holders, locks, bool(exclude) or None, exclude, admit
    )
    if change.is_any:
        limits.schedule(system, cluster_id, change, signer(account))
    if withdraw:
        limits.withdraw(system, cluster_id, signer(account))
    if apply:
        limits.apply(system, cluster_id, signer(account))
    for line in limits.describe(record, cluster_id):
        click.echo(line)
