"""HolderDesk.claimMany: income of many clusters at once, by anyone, to the owner's payees."""

import ape
import pytest
from ape.api import ReceiptAPI
from ape.contracts import ContractInstance
from eth_abi.abi import decode, encode
from eth_utils.crypto import keccak

from tests.support.contracts.holder_desk import DUE_PER_CLUSTER

MAX_CLUSTERS = 64
UNKNOWN_CLUSTER = 10_000


def _skipped_claims(
    holder_desk: ContractInstance, receipt: ReceiptAPI
) -> list[tuple[int, str, bytes]]:
    """Cluster, owner and reason of each claim that was skipped."""
    events = receipt.decode_logs(holder_desk.ClaimSkipped)
    return [(event.clusterId, event.owner, bytes(event.reason)) for event in events]


def test_claim_many__income_in_three_clusters__pays_each_payee_and_returns_the_amounts(
    clusters, holder_desk, stablecoin, holder, payee, relayer
):
    first, second, third = clusters.shares
    second.setPayee(payee, sender=holder)
    receipt = holder_desk.claimMany(holder, clusters.cluster_ids, sender=relayer)

    assert receipt.return_value == [DUE_PER_CLUSTER] * 3
    assert stablecoin.balanceOf(holder) == 2 * DUE_PER_CLUSTER
    assert stablecoin.balanceOf(payee) == DUE_PER_CLUSTER
    assert [share.claimedUsd6(holder) for share in (first, second, third)] == [DUE_PER_CLUSTER] * 3
    assert _skipped_claims(holder_desk, receipt) == []


def test_claim_many__nothing_to_claim_in_one__zero_and_no_event(
    clusters, holder_desk, holder, relayer
):
    clusters.shares[1].claim(sender=holder)
    receipt = holder_desk.claimMany(holder, clusters.cluster_ids, sender=relayer)
    assert receipt.return_value == [DUE_PER_CLUSTER, 0, DUE_PER_CLUSTER]
    assert _skipped_claims(holder_desk, receipt) == []


def test_claim_many__by_somebody_who_never_held__zeros(clusters, holder_desk, attacker):
    receipt = holder_desk.claimMany(attacker, clusters.cluster_ids, sender=attacker)
    assert receipt.return_value == [0, 0, 0]
    assert list(receipt.events) == []


def test_claim_many__fully_frozen_in_one_cluster__skips_it_and_logs_the_reason(
    clusters, holder_desk, holder, relayer
):
    clusters.freeze(clusters.shares[0], holder.address)
    receipt = holder_desk.claimMany(holder, clusters.cluster_ids, sender=relayer)
    assert receipt.return_value == [0, DUE_PER_CLUSTER, DUE_PER_CLUSTER]
    reason = keccak(text="ClusterShare_IncomeFrozen(address)")[:4]
    reason += encode(["address"], [holder.address])
    assert _skipped_claims(holder_desk, receipt) == [
        (clusters.cluster_ids[0], holder.address, reason)
    ]


def test_claim_many__payee_blacklisted_in_one_cluster__skips_it_and_logs_the_reason(
    clusters, holder_desk, stablecoin, deployer, holder, payee, relayer
):
    clusters.shares[2].setPayee(payee, sender=holder)
    stablecoin.blacklist(payee, sender=deployer)

    receipt = holder_desk.claimMany(holder, clusters.cluster_ids, sender=relayer)
    assert receipt.return_value == [DUE_PER_CLUSTER, DUE_PER_CLUSTER, 0]
    [(cluster_id, _, reason)] = _skipped_claims(holder_desk, receipt)
    assert cluster_id == clusters.cluster_ids[2]
    assert decode(["string"], reason[4:]) == ("Blacklistable: account is blacklisted",)
    assert clusters.shares[2].claimableUsd6(holder) == DUE_PER_CLUSTER


def test_claim_many__stablecoin_paused__nothing_paid_and_nothing_lost(
    clusters, holder_desk, stablecoin, deployer, holder, relayer
):
    stablecoin.pause(sender=deployer)
    receipt = holder_desk.claimMany(holder, clusters.cluster_ids, sender=relayer)
    assert receipt.return_value == [0, 0, 0]

    skipped = receipt.decode_logs(holder_desk.ClaimSkipped)
    assert [event.clusterId for event in skipped] == list(clusters.cluster_ids)

    stablecoin.unpause(sender=deployer)

    receipt = holder_desk.claimMany(holder, clusters.cluster_ids, sender=relayer)
    assert receipt.return_value == [DUE_PER_CLUSTER] * 3


def test_claim_many__owner_recovered_in_one_cluster__that_income_goes_to_the_successor(
    clusters, holder_desk, holder, newcomer, relayer
):
    clusters.recover(clusters.shares[0], holder.address, newcomer)
    receipt = holder_desk.claimMany(holder, clusters.cluster_ids, sender=relayer)
    assert receipt.return_value == [0, DUE_PER_CLUSTER, DUE_PER_CLUSTER]
    receipt = holder_desk.claimMany(newcomer, clusters.cluster_ids, sender=relayer)
    assert receipt.return_value == [DUE_PER_CLUSTER, 0, 0]


def test_claim_many__no_clusters__returns_an_empty_list(holder_desk, holder, relayer):
    assert holder_desk.claimMany(holder, [], sender=relayer).return_value == []


def test_claim_many__one_cluster_repeated_up_to_the_limit__pays_once(
    clusters, holder_desk, holder, relayer
):
    receipt = holder_desk.claimMany(
        holder, [clusters.cluster_ids[0]] * MAX_CLUSTERS, sender=relayer
    )
    assert receipt.return_value == [DUE_PER_CLUSTER, *[0] * (MAX_CLUSTERS - 1)]


def test_claim_many__more_than_allowed__refused(clusters, holder_desk, holder, relayer):
    assert holder_desk.MAX_CLUSTERS() == MAX_CLUSTERS
    too_many = [clusters.cluster_ids[0]] * (MAX_CLUSTERS + 1)
    with ape.reverts(
        holder_desk.HolderDesk_TooManyClusters, count=MAX_CLUSTERS + 1, limit=MAX_CLUSTERS
    ):
        holder_desk.claimMany(holder, too_many, sender=relayer)


def test_claim_many__cluster_without_a_share__refused(
    clusters, holder_desk, scenario, holder, relayer
):
    proposed = scenario.register_cluster()
    with ape.reverts(holder_desk.HolderDesk_NoShare, clusterId=proposed):
        holder_desk.claimMany(holder, [*clusters.cluster_ids, proposed], sender=relayer)


def test_claim_many__no_such_cluster__refused(clusters, holder_desk, registry, holder, relayer):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=UNKNOWN_CLUSTER):
        holder_desk.claimMany(holder, [clusters.cluster_ids[0], UNKNOWN_CLUSTER], sender=relayer)
    assert clusters.shares[0].claimedUsd6(holder) == 0


@pytest.mark.parametrize("gas", [150_000, 250_000, 340_000])
def test_claim_many__too_little_gas_for_a_claim__refused_instead_of_skipped(
    clusters, holder_desk, holder, relayer, gas
):
    with ape.reverts(holder_desk.HolderDesk_TooLittleGas):
        holder_desk.claimMany(holder, clusters.cluster_ids, gas=gas, sender=relayer)
    assert [share.claimedUsd6(holder) for share in clusters.shares] == [0, 0, 0]


def test_claim_many__one_more_cluster__costs_less_gas_than_a_separate_claim(
    clusters, holder_desk, holder, other_holder
):
    """Each owner already has stablecoin, because a first balance costs extra gas."""
    gas_used = []
    for count, owner in enumerate((clusters.contract.address, holder, other_holder), start=1):
        clusters.scenario.give_usd(owner, 1)
        receipt = holder_desk.claimMany(owner, clusters.cluster_ids[:count], sender=other_holder)
        gas_used.append(receipt.gas_used)
    separate_claim_gas = clusters.shares[2].claim(sender=holder).gas_used

    one_cluster, two_clusters, three_clusters = gas_used
    assert 0 < two_clusters - one_cluster < separate_claim_gas
    assert 0 < three_clusters - two_clusters < separate_claim_gas
