"""Which mutants are tried."""

from collections import Counter

import pytest

from tests.mutation.sampling import sample


def test_sample__size_missing_or_too_large__returns_all_mutants(all_mutants):
    assert sample(all_mutants, size=None) == list(all_mutants)
    assert sample(all_mutants, len(all_mutants) + 1) == list(all_mutants)


def test_sample__repeated__depends_only_on_the_seed(all_mutants):
    assert sample(all_mutants, size=30) == sample(all_mutants, size=30)
    assert sample(all_mutants, size=30) != sample(all_mutants, size=30, seed="another")


@pytest.mark.parametrize("size", [1, 20, 60])
def test_sample__any_size__is_a_subset_of_a_larger_sample(all_mutants, size):
    chosen = sample(all_mutants, size)
    assert len(chosen) == size
    assert {mutant.name for mutant in chosen} < {
        mutant.name for mutant in sample(all_mutants, size + 20)
    }


def test_sample__half_of_the_mutants__takes_about_half_from_each_operator(all_mutants):
    made = Counter(mutant.operator for mutant in all_mutants)
    chosen = Counter(mutant.operator for mutant in sample(all_mutants, len(all_mutants) // 2))
    assert max(abs(2 * chosen[operator] - made[operator]) for operator in made) <= 3
