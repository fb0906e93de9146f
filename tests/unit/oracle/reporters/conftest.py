import pytest

from tests.support.contracts.reporters import BOND, Operators
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.features.disputes import DisputeSetup, PlanRunner


@pytest.fixture(scope="module")
def plan_runner(record):
    return PlanRunner(record.directory)


@pytest.fixture(scope="module")
def dispute_setup(
    plan_runner,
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
    system = plan_runner.system()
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
    return DisputeSetup(
        plan_runner, system, operators, cluster_id, int(first_epoch), keeper, arbiter
    )
