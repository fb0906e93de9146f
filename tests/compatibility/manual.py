"""Selects the statements about the interface whose names the manual shows."""

import re
from collections.abc import Iterable
from pathlib import Path

PAGES = ("README.md", "SECURITY.md", "docs/**/*.md", "examples/*.py", "examples/*.toml")

_GRAMMAR = re.compile(
    r"^(has|reads|needs|takes|says|function|event|error|writes) |^may be .*"
    r"| (is|takes) (a flag|a value|.* by default)$| as argument \d+$| may stand several times$"
    r"|argument \d+|\(.*|\b(body|2\d\d)\b| takes (string|integer|number|boolean|array|object|null)$"
)
"""The parts of a statement that are no names."""


def shown(statements: Iterable[str], root: Path) -> list[str]:
    """The statements whose names all occur in the manual of the checkout at `root`.

    A name counts wherever it stands, and in any spelling: the manual says that `--min-dollars` is
    also `min_dollars=`. So this keeps more than the manual promises, never less.
    """
    known = _names(" ".join(page.read_text() for name in PAGES for page in root.glob(name)))
    lines = set(statements)
    offers = {line for line in lines if not is_demand(line) and _names_of(line) <= known}
    # A demand that the record lacked would later count as new.
    subjects = {subject_of(line) for line in offers}
    demands = {line for line in lines if is_demand(line) and subject_of(line) in subjects}
    answers = {line for line in lines if ": may be " in line and _names_of(line) <= known}
    return sorted(offers | demands | answers)


def subject_of(line: str) -> str:
    return line.partition(": ")[0]


def is_demand(line: str) -> bool:
    """Whether the statement asks something of the user: to give a value, or to expect one."""
    return line.partition(": ")[2].startswith(("needs ", "may be "))


def _names_of(line: str) -> set[str]:
    subject, _, statement = line.partition(": ")
    # The manual names a method, but seldom its class. It names a field, but not its route's parts.
    member = re.search(r"(?:^|\.)([a-z]\w*)$", subject)
    return _names(_GRAMMAR.sub(" ", statement)) | _names(member[1] if member else "")


def _names(text: str) -> set[str]:
    return {re.sub("[-_]", "", word).lower() for word in re.findall(r"\w[\w-]*", text)}
