"""A Live cluster with two tranches, in its first epoch; and one that is to be retired."""

import pytest
from ape.api import AccountAPI

from tests.support.contracts.capital import ProceedsCluster, open_proceeds_cluster
from tests.support.contracts.revenue import IncomeCluster, open_income_cluster
from tests.support.contracts.scenario import SHARE, Scenario


@pytest.fixture(scope="module")
def income_cluster(
    scenario: Scenario, oracle_admin: AccountAPI, customer: AccountAPI, holder: AccountAPI
) -> IncomeCluster:
    return open_income_cluster(scenario, oracle_admin, customer, holder)


@pytest.fixture(scope="module")
def live_cluster(
    scenario: Scenario,
    customer: AccountAPI,
    deployer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> ProceedsCluster:
    """Live, three quarters `holder`'s and one `other_holder`'s; the deployer enforces, the customer
    pays proceeds."""
    return open_proceeds_cluster(
        scenario, customer, deployer, {holder: 300 * SHARE, other_holder: 100 * SHARE}
    )


@pytest.fixture
def retired_cluster(live_cluster: ProceedsCluster) -> ProceedsCluster:
    """Retired, its books open yet."""
    live_cluster.retire()
    return live_cluster
