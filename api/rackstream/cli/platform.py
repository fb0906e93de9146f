"""Adds to `rackstream platform` the subcommands that need a compiler or several features."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from rackstream.cli.status import status
from rackstream.own.platform.commands import platform
from rackstream.own.platform.deploy_command import deploy

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

platform.commands = {"deploy": deploy, "status": status, **platform.commands}

__all__ = ["platform"]


@platform.reads("export-sources")
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path("out/sources"),
    show_default=True,
    help="Output folder, with one for each contract.",
)
async def export_sources(run: Run, out: Path) -> None:
    """Export the files that Etherscan and Sourcify need to verify contracts. Uploads nothing."""
    from rackstream.cli import explorer_files

    creations, skipped = await explorer_files.read_creations(run.platform)
    folders = [str(explorer_files.write_files(creation, out)) for creation in creations]
    for name in skipped:
        run.warn(f"Skipped {name}: the node has no transaction that created it from a release.")
    run.show({"folders": folders, "skipped": skipped}, *folders)


@platform.reads("export-abis")
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path("out/abis"),
    show_default=True,
    help="Output folder.",
)
async def export_abis(run: Run, out: Path) -> None:
    """Export the contracts' addresses and ABIs, as JSON and as TypeScript."""
    from rackstream.cli import abi_files

    document, skipped = await abi_files.read_document(run.platform)
    files = [str(path) for path in abi_files.write_files(document, out)]
    for reason in skipped:
        run.warn(f"Skipped {reason}.")
    run.show({"files": files, "skipped": skipped}, *files)
