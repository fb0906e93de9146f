"""Keeps the old command names working, such as `ape run claim`.

Ape has no setting for aliases. But it loads every script while it looks for a name, and click then
retries an unknown name after calling `token_normalize_func`. This file uses that second lookup.
"""

from pathlib import Path

import click

from rackstream.cli.legacy.run import cli


def _add_aliases(context: click.Context) -> None:
    scripts = context.command

    def find_alias(context: click.Context, name: str) -> click.Command | None:
        # Later lookups in this process are ape's own again.
        del vars(scripts)["get_command"]
        return cli.get_command(context, Path(name).stem)

    def before_retry(name: str) -> str:
        context.token_normalize_func = None
        # A script that ape has found inherits this function, and calls it for each option.
        if context.invoked_subcommand is None:
            vars(scripts)["get_command"] = find_alias
        return name

    context.token_normalize_func = before_retry


if (_context := click.get_current_context(silent=True)) is not None:
    _add_aliases(_context)
