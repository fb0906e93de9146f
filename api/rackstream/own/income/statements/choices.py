"""The user's settings for facts that a table leaves open."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from rackstream.domain.errors import Malformed


class Condition(NamedTuple):
    """One `--where`: it keeps or drops the rows that have a value in a column."""

    column: str
    value: str
    keeps: bool

    @classmethod
    def parse(cls, text: str) -> Condition:
        column, sign, value = map(str.strip, text.partition("="))
        if not sign or not column.removesuffix("!"):
            raise Malformed("--where", text, "COLUMN=VALUE or COLUMN!=VALUE")
        return cls(column.removesuffix("!").strip(), value, not column.endswith("!"))

    def __str__(self) -> str:
        sign = "=" if self.keeps else "!="
        return f"--where {shlex.quote(self.column + sign + self.value)}"

    def names(self, cell: str) -> bool:
        return cell.casefold() == self.value.casefold()


def passes(cell: str, conditions: Sequence[Condition]) -> bool:
    """Whether a cell meets the conditions on its column. Values to keep are alternatives."""
    named = [condition.keeps for condition in conditions if condition.names(cell)]
    return all(named) if named else not any(condition.keeps for condition in conditions)


@dataclass(frozen=True)
class Choices:
    """The options of `income import` that affect how a table is read.

    Attributes:
        days: The number of days covered by a row that states no period. They end on the row's date.
        verdicts: Maps a cell's text, in lower case, to whether rows with that text count as income.
        source: The name of the file's source. By default, that is its format or its columns.
        accepted: The saved `ignore=` settings, by the source's id in hex.
        adds_instalments: Whether to add up rows that have the same reference.
    """

    days: int = 1
    verdicts: Mapping[str, bool] = field(default_factory=dict)
    adds_instalments: bool = False
    conditions: Sequence[Condition] = ()
    source: str = ""
    accepted: Mapping[str, Sequence[str]] = field(default_factory=dict)


NO_CHOICES: Final = Choices()
