"""An import's questions, and the file that remembers their answers.

Payments never depend on that file alone: without it, the same questions are asked again.
"""

import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from pathlib import Path
from typing import Final, Self

import click
from platformdirs import user_data_path
from pydantic import BaseModel, ValidationError

from rackstream.base.files.atomic import set_aside, write_atomically
from rackstream.base.option_names import option, switch, uses_keywords
from rackstream.chain.deployments import Deployment
from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import abridged, counted

_MAX_SHOWN: Final = 20


class Topic(Enum):
    """In the order of asking. An answer can make later questions needless."""

    ACCOUNT = auto()
    SOURCE = auto()
    PAYER = auto()
    ROW = auto()
    CHANGE = auto()
    LARGE_CREDIT = auto()


@dataclass(frozen=True, slots=True)
class Question:
    """A yes books the money. `key` names the saved answer, and `subject` is its name in options.
    If it has a `refusal`, a no ends the import with that advice."""

    topic: Topic
    key: str
    subject: str
    text: str
    refusal: str | None = None

    @property
    def remedy(self) -> str:
        yes = _with_value("income" if self.topic is Topic.PAYER else "new", self.subject)
        if self.topic is Topic.SOURCE:
            yes = switch("separate_income")
        no = self.refusal or f"add {_with_value('not_income', self.subject)}"
        return f"If so, add {yes}. If not, {no}."


class Batch(BaseModel):
    """An import that was handed to a Safe. Once that is executed, the ledger has more than
    `entries` entries for the row with the hex id `row`."""

    row: str
    entries: int
    description: str


class Saved(BaseModel):
    """One cluster's file.

    Attributes:
        payers: Who paid each booked row, by its source and id.
        accepted: Each source's `ignore=` settings.
        batch: The last import that was written out instead of sent.
    """

    answers: dict[str, bool] = {}
    payers: dict[str, str] = {}
    accepted: dict[str, list[str]] = {}
    batch: Batch | None = None


class AnswersFile:
    """Reads and writes `saved`. A failure only costs questions, so it is a warning."""

    def __init__(self, path: Path, warn: Callable[[str], None]) -> None:
        self._path = path
        self._warn = warn
        self.saved = Saved()

    @classmethod
    def open(cls, deployment: Deployment, cluster_id: int, warn: Callable[[str], None]) -> Self:
        origin = deployment.origin.tx_hash[2:18] if deployment.origin else ""
        name = f"{deployment.chain_id}-{origin}-{cluster_id}.json"
        file = cls(user_data_path("rackstream") / "answers" / name, warn)
        try:
            file._read()
        except FileNotFoundError:
            pass
        except OSError as error:
            warn(f"warning: the saved answers cannot be read, so questions return: {error}")
        return file

    def _read(self) -> None:
        try:
            self.saved = Saved.model_validate_json(self._path.read_bytes())
        except ValidationError:
            self._warn(f"warning: the damaged answers are now in {set_aside(self._path)}")

    def save(self) -> None:
        if self.saved == Saved():
            return
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_atomically(self._path, self.saved.model_dump_json(indent=1).encode(), 0o600)
        except OSError as error:
            self._warn(f"warning: the answers cannot be saved, so questions will return: {error}")


@dataclass
class Answers:
    """The saved answers, and those that options give. `verdicts` maps a subject, in lower case, to
    its answer. `open` collects the questions that have none."""

    saved: Saved = field(default_factory=Saved)
    verdicts: Mapping[str, bool] = field(default_factory=dict)
    is_separate_income: bool = False
    open: dict[str, Question] = field(default_factory=dict)

    def known(self, key: str, subject: str) -> bool | None:
        """Look an answer up. An option corrects a saved answer."""
        if subject.casefold() in self.verdicts and key in self.saved.answers:
            self.saved.answers[key] = self.verdicts[subject.casefold()]
        return self.verdicts.get(subject.casefold(), self.saved.answers.get(key))

    def to(self, question: Question) -> bool | None:
        answer = self.known(question.key, question.subject)
        if answer is None and question.topic in (Topic.SOURCE, Topic.PAYER):
            answer = self.is_separate_income or None
        if answer is None or (question.refusal and not answer):
            self.open.setdefault(question.key, question)
            return None
        self.saved.answers[question.key] = answer
        return answer

    def ask(self) -> None:
        """Ask the open questions of the first topic at the terminal. Raises Conflict."""
        topic = min((question.topic for question in self.open.values()), key=lambda t: t.value)
        questions = [question for question in self.open.values() if question.topic is topic]
        choice = ""
        for number, question in enumerate(questions):
            if choice not in ("all", "none"):
                choice = _choose(question, later=len(questions) - number - 1)
            is_yes = choice in ("yes", "all")
            if choice == "stop" or (question.refusal and not is_yes):
                raise Conflict(f"nothing was sent. {question.text} {question.remedy}")
            self.saved.answers[question.key] = is_yes


def unanswered(questions: Sequence[Question], outcome: str) -> Conflict:
    texts = [f"{question.text}\n    {question.remedy}" for question in questions]
    listed = "".join(f"\n  - {text}" for text in abridged(texts, _MAX_SHOWN))
    return Conflict(
        f"{outcome}, because of {counted(len(questions), 'open question')}:{listed}\nAnswer with"
        " these options, or run `rackstream income import` at a terminal. Answers are saved",
        value=[question.subject for question in questions],
    )


def _choose(question: Question, later: int) -> str:
    choices = ["yes", "no", "stop"]
    hint = ""
    if later and not question.refusal:
        choices += ["all", "none"]
        hint = f"; all or none also answers the next {later:,}"
    short = {"y": "yes", "n": "no"}
    answer: str = click.prompt(
        f"{question.text} (yes, no, stop{hint})",
        type=click.Choice([*choices, *short], case_sensitive=False),
        show_choices=False,
        err=True,
    )
    return short.get(answer, answer)


def _with_value(keyword: str, value: str) -> str:
    if uses_keywords():
        return f"{keyword}={value!r}"
    return f"{option(keyword)} {shlex.quote(value)}"
