"""Waterfall.appendTranche: debt is ranked before anybody can have bought."""

import ape
import pytest
from ape.contracts import ContractInstance

from rackstream.chain.roles import ISSUER
from tests.support.chain import built
from tests.support.contracts.scenario import Scenario


@pytest.fixture
def proposed_id(scenario: Scenario) -> int:
    return scenario.register_cluster()


def _deploy_tranche(scenario: Scenario, cluster_id: int) -> ContractInstance:
    tranche: ContractInstance = scenario.deployer.deploy(built.TestTranche, cluster_id)
    return tranche


def test_append_tranche__while_proposed__listed_by_seniority(
    waterfall, scenario, issuer, proposed_id
):
    first = _deploy_tranche(scenario, proposed_id)
    second = _deploy_tranche(scenario, proposed_id)
    waterfall.appendTranche(proposed_id, first, sender=issuer)
    receipt = waterfall.appendTranche(proposed_id, second, sender=issuer)

    [event] = receipt.decode_logs(waterfall.TrancheAppended)
    assert event.clusterId == proposed_id
    assert event.tranche == second.address
    assert event.seniority == 1
    tranches, assigned, paid = waterfall.tranches(proposed_id)
    assert list(tranches) == [first.address, second.address]
    assert list(assigned) == [0, 0]
    assert list(paid) == [0, 0]


def test_append_tranche__fifth__refused(waterfall, scenario, issuer, proposed_id):
    for _ in range(4):
        waterfall.appendTranche(proposed_id, _deploy_tranche(scenario, proposed_id), sender=issuer)
    with ape.reverts(waterfall.Waterfall_TooManyTranches, clusterId=proposed_id, limit=4):
        waterfall.appendTranche(proposed_id, _deploy_tranche(scenario, proposed_id), sender=issuer)


def test_append_tranche__twice__refused(waterfall, scenario, issuer, proposed_id):
    tranche = _deploy_tranche(scenario, proposed_id)
    waterfall.appendTranche(proposed_id, tranche, sender=issuer)
    with ape.reverts(waterfall.Waterfall_TrancheKnown, tranche=tranche.address):
        waterfall.appendTranche(proposed_id, tranche, sender=issuer)


def test_append_tranche__of_another_cluster__refused(waterfall, scenario, issuer, proposed_id):
    tranche = _deploy_tranche(scenario, proposed_id + 1)
    with ape.reverts(
        waterfall.Waterfall_TrancheOfAnotherCluster,
        tranche=tranche.address,
        trancheClusterId=proposed_id + 1,
        clusterId=proposed_id,
    ):
        waterfall.appendTranche(proposed_id, tranche, sender=issuer)


def test_append_tranche__address_is_not_a_contract__refused(
    waterfall, issuer, attacker, proposed_id
):
    # There is no error to name: Solidity reverts without data if the callee has no code.
    with ape.reverts():
        waterfall.appendTranche(proposed_id, attacker, sender=issuer)


def test_append_tranche__cluster_in_funding__refused(waterfall, scenario, issuer, proposed_id):
    scenario.open_funding(proposed_id)
    with ape.reverts(waterfall.Waterfall_TooLateForDebt, clusterId=proposed_id):
        waterfall.appendTranche(proposed_id, _deploy_tranche(scenario, proposed_id), sender=issuer)


def test_append_tranche__cluster_is_live__refused(
    waterfall, registry, scenario, issuer, holder, proposed_id
):
    share = scenario.open_funding(proposed_id)
    scenario.issue(share, [holder], [10**6])
    registry.goLive(proposed_id, sender=issuer)
    with ape.reverts(waterfall.Waterfall_TooLateForDebt, clusterId=proposed_id):
        waterfall.appendTranche(proposed_id, _deploy_tranche(scenario, proposed_id), sender=issuer)


def test_append_tranche__not_the_issuer__refused(waterfall, scenario, other_issuer, proposed_id):
    scenario.register_cluster(issuer=other_issuer)
    with ape.reverts(
        waterfall.Authorised_MissingPower,
        account=other_issuer.address,
        power=ISSUER,
        clusterId=proposed_id,
    ):
        waterfall.appendTranche(
            proposed_id, _deploy_tranche(scenario, proposed_id), sender=other_issuer
        )
