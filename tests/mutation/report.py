"""What a trial found: tables for people, the same as JSON for programs."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Any

from rich.table import Table

from tests.mutation.judging import Verdict
from tests.mutation.mutants import Mutant
from tests.mutation.survivors import Key

REQUIRED = Fraction(9, 10)
_OUTCOMES = ("killed", "timeout", "survived", "invalid")


@dataclass(frozen=True)
class Report:
    """All mutants that were made, the verdicts on those that were tried, and known reasons.
    If `classes` are given, only their mutants must be killed."""

    made: Sequence[Mutant]
    verdicts: Sequence[Verdict]
    reasons: Mapping[Key, str]
    classes: Collection[str] = ()

    @property
    def score(self) -> Fraction:
        """The part of the compiling mutants that was killed, survivors explained or not."""
        return _score(self.verdicts)

    @property
    def required_score(self) -> Fraction:
        """The score of the classes that must be killed."""
        return _score(self._required())

    def required_score_of(self, stage: str) -> Fraction:
        """The same, counting only the mutants that one stage killed."""
        return _score(
            replace(verdict, outcome="survived")
            if verdict.is_killed and verdict.stage != stage
            else verdict
            for verdict in self._required()
        )

    @property
    def is_enough(self) -> bool:
        return self.required_score >= REQUIRED

    def tables(self) -> list[Table]:
        """By file and by class of operator."""
        return [
            self._table("file", lambda mutant: mutant.file),
            self._table("class", lambda mutant: mutant.operator),
        ]

    def json(self) -> dict[str, Any]:
        return {
            "made": len(self.made),
            "tried": len(self.verdicts),
            **_counts(self.verdicts),
            "killedPercent": _percent(self.score),
            "requiredKilledPercent": _percent(self.required_score),
            "byFile": self._groups(lambda mutant: mutant.file),
            "byOperator": self._groups(lambda mutant: mutant.operator),
            "survivors": [
                {**_described(verdict.mutant), "why": self.reasons.get(verdict.mutant.key)}
                for verdict in self._ordered()
                if verdict.outcome == "survived"
            ],
            "mutants": [
                {
                    **_described(verdict.mutant),
                    "outcome": verdict.outcome,
                    "stage": verdict.stage,
                    "by": verdict.by,
                }
                for verdict in self._ordered()
            ],
        }

    def _required(self) -> list[Verdict]:
        return [
            verdict
            for verdict in self.verdicts
            if not self.classes or verdict.mutant.operator in self.classes
        ]

    def _ordered(self) -> list[Verdict]:
        return sorted(self.verdicts, key=lambda one: (one.mutant.file, one.mutant.change.start))

    def _groups(self, name_of: Callable[[Mutant], str]) -> dict[str, dict[str, Any]]:
        names = sorted({name_of(mutant) for mutant in self.made})
        groups = {}
        for name in names:
            verdicts = [verdict for verdict in self.verdicts if name_of(verdict.mutant) == name]
            groups[name] = {
                "made": sum(name_of(mutant) == name for mutant in self.made),
                "tried": len(verdicts),
                **_counts(verdicts),
                "killedPercent": _percent(_score(verdicts)) if verdicts else None,
            }
        return groups

    def _table(self, title: str, name_of: Callable[[Mutant], str]) -> Table:
        table = Table(show_edge=False, pad_edge=False)
        table.add_column(title, no_wrap=True)
        for column in ("made", "tried", *_OUTCOMES, "killed %"):
            table.add_column(column, justify="right")
        groups = self._groups(name_of)
        for name, group in groups.items():
            table.add_row(
                name.removeprefix("contracts/").removeprefix("api/rackstream/"), *_cells(group)
            )
        table.add_section()
        table.add_row("all", *_cells(self.json()))
        return table


def _cells(group: Mapping[str, Any]) -> list[str]:
    percent = group["killedPercent"]
    numbers = [str(group[name]) for name in ("made", "tried", *_OUTCOMES)]
    return [*numbers, "" if percent is None else str(percent)]


def _counts(verdicts: Iterable[Verdict]) -> dict[str, int]:
    counts = Counter(verdict.outcome for verdict in verdicts)
    return {outcome: counts[outcome] for outcome in _OUTCOMES}


def _score(verdicts: Iterable[Verdict]) -> Fraction:
    valid = [verdict for verdict in verdicts if verdict.outcome != "invalid"]
    return (
        Fraction(sum(verdict.is_killed for verdict in valid), len(valid)) if valid else Fraction(1)
    )


def _percent(part: Fraction) -> float:
    """With one decimal, rounded down."""
    return int(part * 1000) / 10


def _described(mutant: Mutant) -> dict[str, Any]:
    return {
        "name": mutant.name,
        "file": mutant.file,
        "line": mutant.line,
        "where": mutant.where,
        "operator": mutant.operator,
        "was": mutant.was,
        "now": mutant.now,
    }
