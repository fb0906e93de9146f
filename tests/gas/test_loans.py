"""The gas of loans, on a chain of their own. The ledger is updated like the other one."""

import json
from pathlib import Path

import pytest
from ape.api import AccountAPI

from tests.gas.operations_loans import LIMITS, measure
from tests.gas.operations_money import Actors
from tests.support.contracts.scenario import Scenario

LEDGER = Path(__file__).with_name("ledger_loans.json")
START = 2_000_000_000 // 86_400 * 86_400


@pytest.fixture(scope="module")
def gas(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    customer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    relayer: AccountAPI,
    keeper: AccountAPI,
    admin: AccountAPI,
) -> dict[str, int]:
    """Each operation's gas, whole transactions."""
    actors = Actors(oracle_admin, customer, holder, other_holder, relayer, keeper, admin)
    return dict(sorted(measure(scenario, actors, START).items()))


def test_ledger__every_operation_on_a_loan__costs_what_is_written(gas, updating):
    if updating:
        LEDGER.write_text(json.dumps(gas, indent=2) + "\n", encoding="ascii")
    assert gas == json.loads(LEDGER.read_text(encoding="ascii"))


@pytest.mark.parametrize("operation", sorted(LIMITS))
def test_ledger__operation_on_a_loan_with_a_limit__stays_below(gas, operation):
    assert gas[operation] <= LIMITS[operation]
