"""The survivors against their explanations."""

import pytest

from tests.mutation.judging import Verdict
from tests.mutation.mutants import Mutant
from tests.mutation.survivors import EXPLAINED, entry, explained, problems


def explanations_toml(*mutants: Mutant) -> str:
    return "\n".join(f"{entry(mutant)}\nwhy = 'it is the same'\n" for mutant in mutants)


def test_problems__only_survivor_is_explained__is_empty(all_mutants):
    reasons = explained(explanations_toml(all_mutants[0]))
    verdicts = [Verdict(all_mutants[0], "survived"), Verdict(all_mutants[1], "killed")]

    assert problems(verdicts, all_mutants, reasons) == []


def test_problems__unexplained_survivor__is_reported_with_the_entry_to_add(all_mutants):
    (problem,) = problems([Verdict(all_mutants[0], "survived")], all_mutants, reasons={})
    assert "does not say why" in problem
    assert problem.endswith(entry(all_mutants[0]))


@pytest.mark.parametrize("outcome", ["killed", "timeout", "invalid"])
def test_problems__explained_mutant_did_not_survive__reports_the_stale_explanation(
    all_mutants, outcome
):
    (problem,) = problems(
        [Verdict(all_mutants[0], outcome)],
        all_mutants,
        explained(explanations_toml(all_mutants[0])),
    )
    assert "is killed" in problem


def test_problems__explained_mutant_no_longer_exists__reports_the_stale_explanation(all_mutants):
    reasons = explained(explanations_toml(all_mutants[0]))

    (problem,) = problems(verdicts=[], made=all_mutants[1:], reasons=reasons)
    assert "is no more" in problem


def test_problems__explained_mutant_was_not_tried__is_empty(all_mutants):
    """The mutant still exists but has no verdict, as when it is outside the sample."""
    reasons = explained(explanations_toml(all_mutants[0]))

    assert problems(verdicts=[], made=all_mutants, reasons=reasons) == []


def test_entry__written_and_parsed_again__gives_each_mutants_key(all_mutants):
    different = {mutant.key: mutant for mutant in all_mutants}
    assert set(explained(explanations_toml(*different.values()))) == set(different)


@pytest.mark.parametrize("why", ["", "  "])
def test_explained__without_a_reason__refused(all_mutants, why):
    with pytest.raises(ValueError, match="without a reason"):
        explained(f"{entry(all_mutants[0])}\nwhy = '{why}'")


def test_explained__listed_twice__refused(all_mutants):
    with pytest.raises(ValueError, match="twice"):
        explained(explanations_toml(all_mutants[0], all_mutants[0]))


def test_explained__committed_list_of_survivors__has_a_reason_for_each():
    """`explained` parses the TOML file into a mapping from each mutant to its reason."""
    assert all(explained(EXPLAINED.read_text()).values())
