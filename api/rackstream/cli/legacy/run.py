"""Runs legacy commands: `rackstream run NAME`, or `ape run NAME` in a source checkout."""

from __future__ import annotations

from importlib import import_module
from typing import cast

import click
from ape.cli import verbosity_option

from rackstream.cli.spellings import OLD_SPELLINGS
from rackstream.deployment import ape_project
from rackstream.kit.cli.nouns import SETTINGS, Group


def old_command(name: str) -> click.Command:
    module = import_module(f"rackstream.cli.legacy.{OLD_SPELLINGS[name].feature}")
    return cast(click.Command, getattr(module, name))


class _OldCommands(Group):
    """Imports a command only when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted(OLD_SPELLINGS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in OLD_SPELLINGS:
            return None
        command = old_command(cmd_name)
        if all(parameter.name != "verbosity" for parameter in command.params):
            verbosity_option()(command)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands, and their current names"):
            formatter.write_dl([(name, OLD_SPELLINGS[name].now) for name in sorted(OLD_SPELLINGS)])


@click.group(cls=_OldCommands, context_settings=SETTINGS)
def cli() -> None:
    """Run a command by its old name. These aliases ignore profiles.

    Without --network, a command starts a temporary local chain, which ends with the command. For
    the chain of `rackstream up`: --network ethereum:local:http://127.0.0.1:8545
    """
    ape_project.configure()
