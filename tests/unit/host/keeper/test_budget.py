"""Which tasks the budget allows, and the warning about a deadline."""

from dataclasses import replace

import pytest

from rackstream.chain.plan import Step
from rackstream.host.keeper.budget import Budget, Capacity
from rackstream.kit.tasks import Deadline, Task

DAY = 86_400
GWEI = 10**9
STEP = Step(None, b"", "", gas=10)
ALLOTMENT = Task("allot", STEP, deadline=Deadline(7 * DAY - 1, "the first", "allot 1"))
TASKS = ALLOTMENT, Task("distribute", STEP), Task("refund", STEP, can_wait=True)
UNUSED = Budget(limit_wei=100 * GWEI, spent_wei=0, distributions_wei=0, has_reserve=True)
CAPACITY = Capacity(
    budget=UNUSED, balance_wei=10**18, gas_price=GWEI, max_gas_price=GWEI, starts_at=0
)


@pytest.mark.parametrize(
    ("others", "distributions", "allowed"),
    [
        pytest.param(49, 0, ["allot", "distribute", "refund"], id="others below half"),
        pytest.param(50, 0, ["distribute"], id="others used their half"),
        pytest.param(29, 70, ["allot", "distribute"], id="too little left for tasks that can wait"),
        pytest.param(30, 70, [], id="all spent"),
    ],
)
def test_allows__fees_so_far__half_stays_for_distributions(others, distributions, allowed):
    """The day's budget is 100 gwei. The first two values are what has been spent, in gwei. The
    refund can wait, so it is allowed only while less than half is spent in total."""
    spent = (others + distributions) * GWEI
    budget = replace(UNUSED, spent_wei=spent, distributions_wei=distributions * GWEI)

    assert [task.purpose for task in TASKS if budget.allows(task)] == allowed


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        # Half of the suggested budget pays for all 350 gwei in one day.
        ({"starts_at": DAY}, "set RACKSTREAM_KEEPER_DAY_GWEI to 700."),
        ({"balance_wei": 349 * GWEI}, "Its account has only"),
        ({"max_gas_price": GWEI - 1}, "MAX_FEE_GWEI"),
        ({"starts_at": 7 * DAY - 60, "gas_price": 1}, "Too little time"),
    ],
)
def test_warnings__one_limit_is_too_low__name_it(change, cause):
    """35 allotments of 10 gwei each just fit into seven days, at half of a budget of 100 gwei."""
    assert not list(CAPACITY.warnings([ALLOTMENT] * 35))

    (warning,) = replace(CAPACITY, **change).warnings([ALLOTMENT] * 35)

    assert cause in warning


def test_warnings__two_offerings_fit_only_alone__name_the_later():
    """The budget allows 35 allotments before the deadline, and each offering needs 20."""
    earlier = replace(ALLOTMENT, deadline=Deadline(6 * DAY, "the second", "allot 2"))
    later = replace(ALLOTMENT, deadline=Deadline(7 * DAY - 1, "the first", "allot 1"))

    (warning,) = CAPACITY.warnings([later, earlier] * 20)

    assert warning.endswith("`allot 1`")
