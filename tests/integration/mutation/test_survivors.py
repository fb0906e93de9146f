"""The survivors against their explanations."""

from __future__ import annotations

import pytest

from tests.mutation.judging import Verdict
from tests.mutation.mutants import Mutant
from tests.mutation.survivors import EXPLAINED, entry, explained, problems


def listed(*mutants: Mutant) -> str:
    return "\n".join(f"{entry(mutant)}\nwhy = 'it is the same'\n" for mutant in mutants)


def test_problems__survivor_explained__none(all_mutants):
    reasons = explained(listed(all_mutants[0]))
    assert (
        problems(
            [Verdict(all_mutants[0], "survived"), Verdict(all_mutants[1], "killed")],
            all_mutants,
            reasons,
        )
        == []
    )


def test_problems__survivor_not_explained__named_as_an_entry(all_mutants):
    (problem,) = problems([Verdict(all_mutants[0], "survived")], all_mutants, {})
    assert "does not say why" in problem
    assert problem.endswith(entry(all_mutants[0]))


@pytest.mark.parametrize("outcome", ["killed", "timeout", "invalid"])
def test_problems__explained_mutant_is_no_survivor__stale(all_mutants, outcome):
    (problem,) = problems(
        [Verdict(all_mutants[0], outcome)], all_mutants, explained(listed(all_mutants[0]))
    )
    assert "is killed" in problem


def test_problems__explained_mutant_is_not_made_any_more__stale(all_mutants):
    (problem,) = problems([], all_mutants[1:], explained(listed(all_mutants[0])))
    assert "is no more" in problem


def test_problems__explained_mutant_outside_the_sample__none(all_mutants):
    assert problems([], all_mutants, explained(listed(all_mutants[0]))) == []


def test_entry__every_mutant__read_back_as_its_key(all_mutants):
    different = {mutant.key: mutant for mutant in all_mutants}
    assert set(explained(listed(*different.values()))) == set(different)


@pytest.mark.parametrize("why", ["", "  "])
def test_explained__without_a_reason__refused(all_mutants, why):
    with pytest.raises(ValueError, match="without a reason"):
        explained(f"{entry(all_mutants[0])}\nwhy = '{why}'")


def test_explained__listed_twice__refused(all_mutants):
    with pytest.raises(ValueError, match="twice"):
        explained(listed(all_mutants[0], all_mutants[0]))


def test_explained__the_committed_list__can_be_read():
    assert all(explained(EXPLAINED.read_text()).values())
