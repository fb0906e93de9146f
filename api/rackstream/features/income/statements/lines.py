"""The lines of a statement, and a summary of the amounts that were left out."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Final

from rackstream.tables.header import shown

EPOCH: Final = date(1970, 1, 1)


@dataclass(frozen=True)
class Line:
    """One payable item of a statement: an amount earned during `days` (days since 1970).

    Attributes:
        parts: References of the lines that this line includes. Their payments count towards it.
        whole: The reference of another line that includes this one.
        aliases: Other references under which it may have been paid.
    """

    reference: str
    days: range
    usd6: int
    parts: tuple[str, ...] = ()
    whole: str | None = None
    aliases: tuple[str, ...] = field(default=(), compare=False)


@dataclass
class Summary:
    """How a file was read. Iterating gives its notes and warnings.

    Attributes:
        columns: The name of each column that was used, by its key.
        total_usd6: The file's positive amounts: the sum of the lines and of `left_out`.
        left_out: Amounts by reason.
        withdrawn: The listed references that yield no income, each with the reason.
    """

    format: str
    columns: dict[str, str] = field(default_factory=dict)
    total_usd6: int = 0
    left_out: Counter[str] = field(default_factory=Counter)
    withdrawn: dict[str, str] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    def __iter__(self) -> Iterator[str]:
        yield f"The file is read as {self.format}."
        if self.columns:
            used = ", ".join(f"{key}={shown(name)}" for key, name in self.columns.items())
            yield f"Columns: {used}."
        yield from self.notes
        yield from (f"warning: {text}" for text in self.warnings)


def describe_days(days: range) -> str:
    first, last = (EPOCH + timedelta(days=day) for day in (days[0], days[-1]))
    return str(first) if first == last else f"{first} to {last}"
