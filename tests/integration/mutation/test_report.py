"""The figures of a trial."""

from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction

import pytest

from tests.mutation.judging import Verdict
from tests.mutation.mutants import Mutant
from tests.mutation.report import Report


def report(all_mutants: Sequence[Mutant], *outcomes: str) -> Report:
    verdicts = [
        Verdict(mutant, outcome) for mutant, outcome in zip(all_mutants, outcomes, strict=False)
    ]
    return Report(all_mutants, verdicts, {all_mutants[0].key: "it is the same"})


def test_score__invalid_mutant__is_not_counted(all_mutants):
    """A timeout counts as killed, so two of the three valid mutants are killed."""
    assert report(all_mutants, "killed", "timeout", "survived", "invalid").score == Fraction(2, 3)


@pytest.mark.parametrize(("survived", "enough"), [(1, True), (2, False)])
def test_is_enough__ten_mutants__requires_nine_killed(all_mutants, survived, enough):
    outcomes = ["survived"] * survived + ["killed"] * (10 - survived)
    assert report(all_mutants, *outcomes).is_enough is enough


def test_is_enough__survivor_outside_the_required_classes__does_not_count(all_mutants):
    logic, constant = (replace(all_mutants[0], operator=name) for name in ("boolean", "constant"))
    of_all = report([logic, constant], "killed", "survived")

    assert not of_all.is_enough
    assert replace(of_all, classes={"boolean"}).is_enough


def test_json__survivors__with_their_reasons_or_none(all_mutants):
    """`report` has an explanation only for the first mutant."""
    document = report(all_mutants, "survived", "survived", "killed").json()
    assert {survivor["now"]: survivor["why"] for survivor in document["survivors"]} == {
        all_mutants[0].now: "it is the same",
        all_mutants[1].now: None,
    }
    assert document["made"] == len(all_mutants)
    assert document["tried"] == 3
    assert document["killed"] == 1
    assert document["killedPercent"] == 33.3
    assert sum(counts["made"] for counts in document["byOperator"].values()) == len(all_mutants)


def test_tables__by_file_and_operator__one_row_each_and_their_sum(all_mutants):
    """All mutants come from one file. Each table ends with a row of totals."""
    by_file, by_operator = report(all_mutants, "killed").tables()
    assert by_file.row_count == 2
    assert by_operator.row_count == len({mutant.operator for mutant in all_mutants}) + 1
