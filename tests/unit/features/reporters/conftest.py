import pytest

from tests.support.court import Clerk, Court
from tests.support.reporters import BOND, Operators
from tests.support.scenario import SHARE, USD, Scenario


@pytest.fixture(scope="module")
def clerk(record):
    return Clerk(record.directory)


@pytest.fixture(scope="module")
def court(
    clerk,
    deployer,
    registrar,
    kyc_provider,
    issuer,
    operator,
    trustee,
    holder,
    other_holder,
    customer,
    keeper,
    arbiter,
    oracle_admin,
):
    system = clerk.system()
    scenario = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    accounts = (holder, other_holder, customer)
    for account in accounts:
        system.stablecoin.mint(account, BOND, sender=deployer)
        system.stablecoin.approve(system.reporter_registry, BOND, sender=account)
    system.stablecoin.mint(keeper, 1_000 * USD, sender=deployer)
    operators = Operators(system, system.reporter_registry, system.oracle, accounts, oracle_admin)
    operators.set_up()
    system.oracle.setDisputeWindow(3_600, sender=oracle_admin)
    cluster_id, _ = scenario.live_cluster([holder], [1_000 * SHARE])
    first_epoch, _ = system.registry.epochRange(cluster_id)
    return Court(clerk, system, operators, cluster_id, int(first_epoch), keeper, arbiter)
