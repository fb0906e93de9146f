"""Looks up the commands of `rackstream` without running them."""

from collections.abc import Iterator, Sequence

import click

from rackstream.cli.root import COMMANDS, rackstream


def find_command(words: Sequence[str]) -> tuple[click.Command, list[str]]:
    """The command that the first words name, and the other words."""
    command: click.Command = rackstream
    rest = list(words)
    while rest and isinstance(command, click.Group):
        inner = command.get_command(click.Context(command), rest[0])
        if inner is None:
            break
        command, rest = inner, rest[1:]
    return command, rest


def verbs() -> Iterator[tuple[str, click.Command]]:
    """Every `NOUN VERB` with its command."""

    def below(path: str, group: click.Group) -> Iterator[tuple[str, click.Command]]:
        for name, command in group.commands.items():
            if isinstance(command, click.Group):
                yield from below(f"{path} {name}", command)
            else:
                yield f"{path} {name}", command

    for name, entry in COMMANDS.items():
        if entry.extra is None and isinstance(noun := find_command([name])[0], click.Group):
            yield from below(name, noun)
