"""A holder's income, compared with the exact model of the stream."""

from fractions import Fraction

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from rackstream.domain.revenue.stream.earned_income import (
    INDEX_BITS,
    EarnedIncome,
    IncomeIndex,
    stream_end,
)
from tests.model.stream import StreamModel

START = 1_700_000_000
SHARE = 10**6

STEPS = st.lists(
    st.tuples(
        st.one_of(st.integers(0, 200_000), st.integers(0, 5_000_000)),
        st.sampled_from(["fund", "transfer", "issue", "burn all", "wait"]),
        st.integers(1, 10**12),
    ),
    max_size=40,
)


@pytest.mark.property
@example([(0, "fund", 1), (0, "transfer", 1), (1, "burn all", 1)])
@given(STEPS)
def test_earned_income__any_history__equals_the_model_to_a_millionth_of_a_unit(steps):
    model = StreamModel(START)
    index = IncomeIndex()
    now = START
    incomes = {"ann": EarnedIncome(), "bob": EarnedIncome()}

    def move(holder: str, units: int) -> None:
        incomes[holder].change(index.at(now), units)

    def change_supply(holder: str, units: int) -> None:
        # The holder first, as in the contract: the carried remainder belongs to those who stay.
        move(holder, units)
        index.change_supply(now, units)

    def issue(holder: str, units: int) -> None:
        model.issue(holder, units)
        change_supply(holder, units)

    issue("ann", 400 * SHARE)
    for seconds, what, amount in steps:
        now += seconds
        model.advance(now)
        if what == "fund" and model.supply:
            days = 1 if amount % 2 else 1 + amount // 2 % 92
            model.fund(amount, days)
            index.fund(now, amount, stream_end(now - index.behind, days))
        elif what == "transfer":
            part = amount % (model.balances["ann"] + 1)
            model.transfer("ann", "bob", part)
            move("ann", -part)
            move("bob", part)
        elif what == "issue":
            issue("ann", SHARE + amount % 10**9)
        elif what == "burn all":
            for holder in incomes:
                units = model.balances[holder]
                model.burn(holder, units)
                change_supply(holder, -units)
    for holder, income in incomes.items():
        exact = model.income(holder)
        computed = Fraction(income.until(index.at(now)), 2**INDEX_BITS)
        assert abs(exact - computed) < Fraction(1, 10**6)
