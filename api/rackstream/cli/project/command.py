"""Defines `rackstream new`."""

import shlex
from pathlib import Path

import click

from rackstream.kit.cli.nouns import PlainCommand


@click.command(cls=PlainCommand)
@click.argument("folder", type=click.Path(file_okay=False, path_type=Path))
def new(folder: Path) -> None:
    """Write an ape project into FOLDER: a deploy script, the console, a cluster file, a contract
    and its tests.

    The project gets Rackstream from the same place as this installation: a wheel, a clone or a git
    URL. Install it with uv. No existing file is changed.
    """
    from rackstream.cli.project.files import project_files, write_files
    from rackstream.cli.project.origin import own_origin

    write_files(folder, project_files(own_origin()))
    click.echo(f"The project is in {folder}. Its README lists what to try. To install it:")
    click.echo(f"  cd {shlex.quote(str(folder))} && uv sync && . .venv/bin/activate")
