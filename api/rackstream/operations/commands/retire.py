"""Retire a cluster for good and close its share's books."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.kit.cli.options import cluster_option
from rackstream.operations.command_line import account_option, command, open_record, signer


@command
@account_option("the cluster's issuer")
@cluster_option
@click.confirmation_option(prompt="Retiring a cluster cannot be undone. Retire it?")
def cli(account: str | None, cluster_id: int, deployments: Path | None) -> None:
    """Retire a cluster for good and close its share's books.

    Afterwards shares cannot be transferred. Their holders can still claim income and proceeds.
    """
    from rackstream.operations.lifecycle.retirement import retire

    done = retire(open_record(deployments).system(), cluster_id, signer(account))
    click.echo(
        f"cluster {cluster_id}: {', '.join(done) or 'was already retired, with closed books'}"
    )
