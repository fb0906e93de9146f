"""Verify the deployment record, and show roles, reporters and clusters."""

from __future__ import annotations

from pathlib import Path

import click

from rackstream.operations.command_line import command


@command
def cli(deployments: Path | None) -> None:
    """Verify the deployment record, and show roles, reporters and clusters.

    Exit status 1 if the record differs from the chain or the sources.
    """
    from rackstream.chain.deployments import DIRECTORY
    from rackstream.cli.console.status import show
    from rackstream.deployment.record import Record

    if not show(Record(deployments or DIRECTORY)):
        raise click.ClickException(
            "the deployment record differs from the chain or the sources, as shown in red"
        )
