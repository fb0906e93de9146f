"""Defines `rackstream platform status`. It belongs to no feature, because it reads several."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from rackstream.own.platform.commands import platform

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run


@platform.reads("status", check="none")
async def status(run: Run) -> None:
    """Verify the deployment record, and show roles, reporters and clusters.

    Exits with status 1 if the record does not match the chain or the contracts' source code.
    """
    from rackstream.chain.deployments import path_of
    from rackstream.cli.status_report import read_status, render
    from rackstream.kit.cli.connection import require_deployed

    location = run.connection.deployments
    path = path_of(Path(location), run.platform.chain_id)
    require_deployed(run.platform, path)
    report = await read_status(run.platform, "published record" if "://" in location else str(path))
    run.show(report, *render(report))
    if report.findings:
        raise click.ClickException(
            "the deployment record differs from the chain or the sources, as shown above"
        )
