"""Asks a person about a table. Each answer is a layout setting, which a script gives instead."""

import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

import click

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused


class Question(NamedTuple):
    """`settings` has the layout settings for each answer. None refuses the table.
    An answer's first letter is enough, so these must differ."""

    text: str
    settings: Mapping[str, str | None]


class TableUnclear(TableRefused):
    """A table can be read once `questions` are answered. The message has the options to add."""

    def __init__(
        self, doubt: str, remedy: str, questions: Sequence[Question], value: object = None
    ) -> None:
        super().__init__(f"{doubt}\n{remedy}", value=value)
        self.doubt = doubt
        self.remedy = remedy
        self.questions = questions


class Answers:
    """Collects a person's answers. `layout` includes those given so far."""

    def __init__(self, layout: Layout, *, can_ask: bool) -> None:
        self.layout = layout
        self._can_ask = can_ask
        self._settings: list[str] = []

    def ask(self, unclear: TableUnclear) -> None:
        """Ask each question. Raises `unclear` if nobody can answer, or if an answer refuses."""
        if not self._can_ask:
            raise unclear
        click.echo(unclear.doubt[0].upper() + unclear.doubt[1:], err=True)
        for question in unclear.questions:
            setting = _answer(question)
            if setting is None or setting in self._settings:
                raise unclear
            self._settings.append(setting)
            text = f"{self.layout.text},{setting}".strip(",")
            self.layout = Layout.parse(text, self.layout.option)

    def show_option(self) -> None:
        if self._settings:
            option = f"{self.layout.option} {shlex.quote(','.join(self._settings))}"
            click.echo(f"To give these answers in advance, add {option}", err=True)


def read_asking[Result](
    read: Callable[[Layout], Result], layout: Layout, *, can_ask: bool
) -> Result:
    """Call `read`, and again with the answers to its questions. Raises what `read` raises."""
    answers = Answers(layout, can_ask=can_ask)
    while True:
        try:
            result = read(answers.layout)
        except TableUnclear as unclear:
            answers.ask(unclear)
        else:
            answers.show_option()
            return result


def _answer(question: Question) -> str | None:
    settings = {**question.settings, **{a[0]: setting for a, setting in question.settings.items()}}
    choice = click.Choice(list(settings), case_sensitive=False)
    text = f"{question.text} ({', '.join(question.settings)})"
    return settings[click.prompt(text, type=choice, show_choices=False, err=True)]
