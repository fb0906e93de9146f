"""The registrar accepts only facilities that were created from the released code."""

import pytest
from ape import chain

from rackstream.chain.abi import contract_abi
from rackstream.domain.errors import Conflict
from rackstream.finance.offerings import creation
from rackstream.own.clusters.offering_terms import LoanLimits
from tests.support.contracts.financing_contracts import LoanCeiling, deploy_facility
from tests.support.contracts.raising import found_cluster
from tests.support.contracts.scenario import USD, Scenario
from tests.support.contracts.system import instance


@pytest.fixture(scope="module")
def founded(record, deployer, registrar, kyc_provider, issuer, operator, trustee):
    system = record.system()
    scenario = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    vehicle, cluster_id, _ = found_cluster(scenario, issuer)
    ceiling = LoanCeiling(1_000 * USD, 1_200)
    return deploy_facility(system, vehicle, cluster_id, "L", ceiling, issuer), vehicle, cluster_id


def require_genuine_facility(record, facility, vehicle, cluster_id):
    arguments = facility.address, vehicle.address, cluster_id, LoanLimits(1_000 * USD, 1_200)
    record.read(lambda platform: creation.require_genuine_facility(platform, *arguments))


def test_require_genuine_facility__made_for_another_cluster__is_refused(record, founded):
    facility, vehicle, cluster_id = founded
    require_genuine_facility(record, facility, vehicle, cluster_id)  # Accepted for its own cluster.

    with pytest.raises(Conflict, match="is not a genuine Facility"):
        require_genuine_facility(record, facility, vehicle, cluster_id + 1)


@pytest.mark.parametrize("emits_event", [False, True])
def test_require_genuine_facility__same_code_with_forged_storage__is_refused(
    record, founded, issuer, emits_event
):
    """A hand-written constructor sets the total supply to 1, may emit the genuine constructor's
    event, and returns a copy of the genuine code."""
    genuine, vehicle, cluster_id = founded
    topic = contract_abi("Facility").events["AuthorityUpdated"].topic
    event = f"7f{topic.hex()}60205fa1" if emits_event else ""
    set_total_supply = "6001600255"
    address = f"73{genuine.address[2:]}"
    return_its_code = f"{address}3b805f5f{address}3c5ff3"
    forgery = {"from": issuer.address, "data": f"0x{event}{set_total_supply}{return_its_code}"}
    sent = chain.provider.make_request("eth_sendTransaction", [forgery])
    forged = instance("Facility", chain.provider.get_receipt(sent).contract_address)
    assert forged.code == genuine.code
    assert forged.totalSupply() == 1

    with pytest.raises(Conflict, match="is not a genuine Facility"):
        require_genuine_facility(record, forged, vehicle, cluster_id)
