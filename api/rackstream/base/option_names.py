"""Spells an option for a message: `--min-shares` in a terminal, and `min_shares` in Python."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Literal

Spelling = Literal["flags", "keywords"]

_spelling: ContextVar[Spelling | None] = ContextVar("spelling", default=None)


@contextmanager
def spelled_as(spelling: Spelling) -> Iterator[None]:
    """Choose the spelling for the `with` block. The outermost choice wins, so a command that calls
    the library still names its own flags."""
    token = _spelling.set(_spelling.get() or spelling)
    try:
        yield
    finally:
        _spelling.reset(token)


def uses_keywords() -> bool:
    """Whether the user called a Python function, and not a command."""
    return _spelling.get() == "keywords"


def option(keyword: str, *, flag: str | None = None) -> str:
    """Name an option that takes a value. Pass `flag` if the command has another name for it."""
    if uses_keywords():
        return keyword
    return flag or f"--{keyword.replace('_', '-')}"


def switch(keyword: str) -> str:
    """Say how an option without a value is turned on: `--again` or `again=True`."""
    return f"{keyword}=True" if uses_keywords() else option(keyword)
