"""HolderDesk.delegateWithAuthorization: votes of many clusters by one signature."""

import ape
import pytest
from ape.api import AccountAPI

from tests.support.contracts.holder_desk import (
    OWNER_SHARES,
    TYPES,
    ZERO_ADDRESS,
    Authorization,
    DeskClusters,
    nonce,
    sign,
)
from tests.support.contracts.income import delegate, now

DELEGATION = "DelegationAuthorization"


def _signed_delegation(
    clusters: DeskClusters, delegatee: AccountAPI | str, owner: str = "account", **fields: object
) -> tuple[Authorization, bytes]:
    """In the first two clusters, unless `fields` differ."""
    fields = {"clusterIds": list(clusters.cluster_ids[:2])} | fields
    to = str(getattr(delegatee, "address", delegatee))
    return clusters.signed(DELEGATION, clusters.owner(owner), delegatee=to, **fields)


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_delegate_with_authorization__signed_for_two_of_three_clusters__delegates_in_those(
    clusters, holder_desk, delegatee, relayer, owner
):
    address = clusters.owner(owner).address
    signed_request = _signed_delegation(
        clusters, delegatee, owner, clusterIds=list(clusters.cluster_ids[:2]), nonce=nonce(1)
    )

    receipt = holder_desk.delegateWithAuthorization(*signed_request, sender=relayer)

    assert [share.getVotes(delegatee) for share in clusters.shares] == [
        OWNER_SHARES,
        OWNER_SHARES,
        0,
    ]
    assert [share.delegates(address) for share in clusters.shares] == [
        delegatee.address,
        delegatee.address,
        ZERO_ADDRESS,
    ]
    assert len(receipt.decode_logs(clusters.shares[0].DelegateChanged)) == 2
    assert holder_desk.isNonceUsed(address, nonce(1))


def test_delegate_with_authorization__to_the_zero_address__removes_the_votes(
    clusters, holder_desk, holder, delegatee
):
    delegate(clusters.shares[0], delegatee, sender=holder)
    holder_desk.delegateWithAuthorization(
        *_signed_delegation(clusters, ZERO_ADDRESS), sender=delegatee
    )
    assert clusters.shares[0].getVotes(delegatee) == 0


def test_delegate_with_authorization__replayed__refused(clusters, holder_desk, delegatee, holder):
    signed_request = _signed_delegation(clusters, delegatee)
    holder_desk.delegateWithAuthorization(*signed_request, sender=delegatee)
    delegate(clusters.shares[0], holder, sender=holder)
    with ape.reverts(holder_desk.HolderDesk_NonceUsed):
        holder_desk.delegateWithAuthorization(*signed_request, sender=delegatee)
    assert clusters.shares[0].delegates(holder) == holder.address


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("field", [name for name, _ in TYPES[DELEGATION]])
def test_delegate_with_authorization__changed_after_signing__refused(
    clusters, holder_desk, delegatee, attacker, owner, field
):
    authorization, signature = _signed_delegation(
        clusters, delegatee, owner, clusterIds=list(clusters.cluster_ids[:2])
    )
    authorization[field] = {
        "owner": attacker.address,
        "clusterIds": list(clusters.cluster_ids),
        "delegatee": attacker.address,
        "nonce": nonce(2),
        "deadline": authorization["deadline"] + 1,
    }[field]
    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=authorization["owner"]):
        holder_desk.delegateWithAuthorization(authorization, signature, sender=attacker)


def test_delegate_with_authorization__signed_by_somebody_else__refused(
    clusters, holder_desk, attacker
):
    authorization, _ = _signed_delegation(clusters, attacker)
    signature = sign(holder_desk, attacker, DELEGATION, authorization)
    with ape.reverts(holder_desk.HolderDesk_BadSignature):
        holder_desk.delegateWithAuthorization(authorization, signature, sender=attacker)


def test_delegate_with_authorization__after_the_deadline__refused(clusters, holder_desk, delegatee):
    with ape.reverts(holder_desk.HolderDesk_Expired):
        holder_desk.delegateWithAuthorization(
            *_signed_delegation(clusters, delegatee, deadline=now() - 1), sender=delegatee
        )


def test_delegate_with_authorization__more_clusters_than_allowed__refused(
    clusters, holder_desk, delegatee
):
    too_many = [clusters.cluster_ids[0]] * 65
    with ape.reverts(holder_desk.HolderDesk_TooManyClusters, count=65, limit=64):
        holder_desk.delegateWithAuthorization(
            *_signed_delegation(clusters, delegatee, clusterIds=too_many), sender=delegatee
        )


def test_delegate_with_authorization__owner_recovered_in_one_cluster__refused(
    clusters, holder_desk, delegatee, attacker
):
    clusters.recover(clusters.shares[1], clusters.account.address, delegatee)
    with ape.reverts(holder_desk.HolderDesk_OwnerRecovered, clusterId=clusters.cluster_ids[1]):
        holder_desk.delegateWithAuthorization(
            *_signed_delegation(clusters, attacker), sender=attacker
        )
    assert clusters.shares[0].getVotes(attacker) == 0


def test_delegate_for__by_anybody_but_the_desk__refused(clusters, attacker, holder):
    share = clusters.shares[0]
    for caller in (attacker, holder, clusters.enforcement):
        with ape.reverts(share.ClusterShare_NotTheDesk, account=caller.address):
            share.delegateFor(holder, attacker, sender=caller)
