"""HolderDesk.approveWithAuthorization: an allowance by signature, also of a smart account."""

import ape
import pytest
from ape.api import AccountAPI

from tests.support.contracts.access import error_arguments, revert_data, state_changing
from tests.support.contracts.holder_desk import (
    TYPES,
    ZERO_ADDRESS,
    Authorization,
    DeskClusters,
    different_value,
    nonce,
    sign,
)
from tests.support.contracts.income import UINT256_MAX, now
from tests.support.contracts.scenario import SHARE

ALLOWANCE = "AllowanceAuthorization"


def _signed_approval(
    clusters: DeskClusters, spender: AccountAPI | str, owner: str = "account", **fields: object
) -> tuple[Authorization, bytes]:
    """Of seven shares of the first cluster, unless `fields` differ."""
    fields = {
        "clusterId": clusters.cluster_ids[0],
        "spender": str(getattr(spender, "address", spender)),
        "amount": 7 * SHARE,
    } | fields
    return clusters.signed(ALLOWANCE, clusters.owner(owner), **fields)


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("amount", [7 * SHARE, 0, UINT256_MAX])
def test_approve_with_authorization__signed__sets_only_that_allowance(
    clusters, holder_desk, spender, relayer, owner, amount
):
    address = clusters.owner(owner).address
    first, second, _ = clusters.shares
    signed_request = _signed_approval(
        clusters, spender, owner, clusterId=clusters.cluster_ids[0], amount=amount, nonce=nonce(1)
    )
    receipt = holder_desk.approveWithAuthorization(*signed_request, sender=relayer)
    assert first.allowance(address, spender) == amount
    assert second.allowance(address, spender) == first.allowance(address, relayer) == 0

    [event] = receipt.decode_logs(first.Approval)
    assert event.owner == address
    assert event.spender == spender.address
    assert event.value == amount
    assert holder_desk.isNonceUsed(address, nonce(1))


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_approve_with_authorization__signed__allowance_can_be_spent(
    clusters, holder_desk, other_holder, spender, owner
):
    address = clusters.owner(owner).address
    share = clusters.shares[0]
    holder_desk.approveWithAuthorization(
        *_signed_approval(clusters, spender, owner, amount=7 * SHARE), sender=spender
    )
    before = share.balanceOf(other_holder)
    share.transferFrom(address, other_holder, 7 * SHARE, sender=spender)

    assert share.balanceOf(other_holder) == before + 7 * SHARE
    assert share.allowance(address, spender) == 0


def test_approve_with_authorization__replayed__refused(clusters, holder_desk, spender, relayer):
    signed_request = _signed_approval(clusters, spender)
    holder_desk.approveWithAuthorization(*signed_request, sender=relayer)
    with ape.reverts(holder_desk.HolderDesk_NonceUsed):
        holder_desk.approveWithAuthorization(*signed_request, sender=relayer)


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("field", [name for name, _ in TYPES[ALLOWANCE]])
def test_approve_with_authorization__changed_after_signing__refused(
    clusters, holder_desk, spender, attacker, owner, field
):
    authorization, signature = _signed_approval(clusters, spender, owner)
    authorization[field] = different_value(authorization[field], address=attacker.address)

    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=authorization["owner"]):
        holder_desk.approveWithAuthorization(authorization, signature, sender=attacker)


def test_approve_with_authorization__signed_by_somebody_else__refused(
    clusters, holder_desk, attacker
):
    authorization, _ = _signed_approval(clusters, attacker, "contract")
    signature = sign(holder_desk, attacker, ALLOWANCE, authorization)
    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=clusters.contract.address):
        holder_desk.approveWithAuthorization(authorization, signature, sender=attacker)


def test_approve_with_authorization__after_the_deadline__refused(clusters, holder_desk, spender):
    with ape.reverts(holder_desk.HolderDesk_Expired):
        holder_desk.approveWithAuthorization(
            *_signed_approval(clusters, spender, deadline=now() - 1), sender=spender
        )


def test_approve_with_authorization__spender_is_the_zero_address__refused(
    clusters, holder_desk, spender
):
    authorization, signature = _signed_approval(clusters, ZERO_ADDRESS)
    [abi] = state_changing(holder_desk)["approveWithAuthorization"]
    refusal = revert_data(
        holder_desk, abi, spender, authorization=tuple(authorization.values()), signature=signature
    )
    assert error_arguments(refusal, "ERC20InvalidSpender(address)") == (ZERO_ADDRESS,)


def test_approve_with_authorization__recovered_owner__refused(
    clusters, holder_desk, spender, attacker
):
    clusters.recover(clusters.shares[0], clusters.account.address, spender)
    with ape.reverts(holder_desk.HolderDesk_OwnerRecovered, owner=clusters.account.address):
        holder_desk.approveWithAuthorization(*_signed_approval(clusters, attacker), sender=attacker)
    # The owner can still approve in the other clusters.
    signed_request = _signed_approval(clusters, spender, clusterId=clusters.cluster_ids[1])
    holder_desk.approveWithAuthorization(*signed_request, sender=spender)


def test_approve_for_and_claim_to__by_anybody_but_the_desk__refused(clusters, attacker, holder):
    share = clusters.shares[0]
    for caller in (attacker, holder, clusters.enforcement):
        with ape.reverts(share.ClusterShare_NotTheDesk, account=caller.address):
            share.approveFor(holder, attacker, 1, sender=caller)
        with ape.reverts(share.ClusterShare_NotTheDesk, account=caller.address):
            share.claimTo(holder, attacker, sender=caller)
