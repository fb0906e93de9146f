"""The gas of the market, in a ledger of its own. `make gas` updates it."""

import json
from pathlib import Path

import pytest
from ape import chain
from ape.api import AccountAPI

from tests.gas.operations_market import LIMITS, measure_leases, measure_share_loans, measure_trades
from tests.support.contracts.market_contracts import open_markets
from tests.support.contracts.scenario import Scenario

LEDGER = Path(__file__).with_name("ledger_market.json")


@pytest.fixture(scope="module")
def gas(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    newcomer: AccountAPI,
) -> dict[str, int]:
    """Each operation's gas, whole transactions."""
    markets = open_markets(scenario, oracle_admin, (holder, other_holder))
    with chain.isolate():
        loans = measure_share_loans(markets, holder, other_holder, newcomer)
    trades = measure_trades(markets, holder, other_holder, newcomer)
    return loans | trades | measure_leases(markets, holder, other_holder)


def test_ledger__every_market_operation__costs_what_is_written(gas, updating):
    if updating:
        LEDGER.write_text(json.dumps(gas, indent=2, sort_keys=True) + "\n", encoding="ascii")
    assert gas == json.loads(LEDGER.read_text(encoding="ascii"))


@pytest.mark.parametrize("operation", sorted(LIMITS))
def test_ledger__market_operation_with_a_limit__stays_below(gas, operation):
    assert gas[operation] <= LIMITS[operation]
