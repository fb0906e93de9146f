"""Defines `rackstream dev export-abis`, which compiles the contracts with ape."""

from __future__ import annotations

from importlib.util import find_spec

import click

import rackstream.features.shortcuts.commands  # noqa: F401
from rackstream.features.platform.commands import dev

__all__ = ["dev", "export_abis"]


@dev.command("export-abis")
@click.option("--check", is_flag=True, help="Only check; exit status 1 if the file is out of date.")
@click.option("--release", metavar="NAME", help="Start a new release with this name, as 1.2.0.")
def export_abis(check: bool, release: str | None) -> None:
    """Compile the contracts and write them to the file of the release in development.

    Services and installed packages read these files instead of compiling. The files of finished
    releases never change.
    """
    if find_spec("ape") is None:
        raise click.ClickException("this compiles the contracts, so it needs a checkout")
    from rackstream.chain import contract_releases
    from rackstream.deployment import contract_build
    from rackstream.deployment.artifacts import compiled, is_fresh

    newest = contract_releases.path_of(contract_releases.newest_name())
    if release is None and is_fresh():
        click.echo(f"{newest} is up to date")
    elif check:
        raise click.ClickException(
            f"{newest} differs from the compiled contracts: `rackstream dev export-abis` updates it"
        )
    else:
        click.echo(f"wrote {contract_releases.save(compiled(), release)}")
        click.echo(f"wrote {contract_build.save_sources(contract_releases.newest_name())}")
    if not check:
        contract_build.SOURCES_DIGEST.write_text(f"{contract_build.sources_digest()}\n")
