"""Asks a person about a table. Each answer is a layout setting, which a script gives instead."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, TypeVar

import click

from rackstream.errors import TableRefused
from rackstream.tables.layout import Layout

_Result = TypeVar("_Result")


class Question(NamedTuple):
    """`settings` has the layout settings for each answer. None refuses the table."""

    text: str
    settings: Mapping[str, str | None]


class TableUnclear(TableRefused):
    """A table can be read once `questions` are answered. The message has the options to add."""

    def __init__(
        self, doubt: str, remedy: str, questions: Sequence[Question], value: object = None
    ) -> None:
        super().__init__(f"{doubt}\n{remedy}", value=value)
        self.doubt = doubt
        self.questions = questions


def read_asking(read: Callable[[Layout], _Result], layout: Layout, *, can_ask: bool) -> _Result:
    """Call `read`, and again with the answers to its questions. Raises what `read` raises."""
    answers: list[str] = []
    while True:
        try:
            result = read(Layout.parse(",".join([layout.text, *answers]).strip(","), layout.option))
        except TableUnclear as unclear:
            if not can_ask:
                raise
            click.echo(unclear.doubt[0].upper() + unclear.doubt[1:], err=True)
            for text, settings in unclear.questions:
                choice = click.Choice(list(settings), case_sensitive=False)
                setting = settings[click.prompt(text, type=choice, err=True)]
                if setting is None or setting in answers:
                    raise
                answers.append(setting)
        else:
            if answers:
                option = f"{layout.option} {shlex.quote(','.join(answers))}"
                click.echo(f"To give these answers in advance, add {option}", err=True)
            return result
