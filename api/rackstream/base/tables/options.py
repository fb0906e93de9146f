"""Defines the command-line option that describes the layout of a user's table."""

from collections.abc import Callable
from typing import Any

import click

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused


def layout_option[Command: Callable[..., Any]](
    example: str, name: str = "--layout"
) -> Callable[[Command], Command]:
    """Create the repeatable click option `--layout`, which passes a `Layout` to the command."""

    def parse(_: click.Context, __: click.Parameter, texts: tuple[str, ...]) -> Layout:
        try:
            return Layout.parse(",".join(texts), name)
        except TableRefused as error:
            raise click.UsageError(error.message) from None

    return click.option(
        name,
        multiple=True,
        callback=parse,
        metavar="KEY=VALUE,…",
        help=f"The file's layout, if it cannot be detected: {example}. See docs/files.md.",
    )
