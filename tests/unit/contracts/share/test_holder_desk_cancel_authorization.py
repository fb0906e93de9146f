"""HolderDesk.cancelAuthorization: what an owner signed and no longer means."""

import ape

from tests.support.chain import built
from tests.support.contracts.holder_desk import nonce


def test_cancel_authorization__before_it_is_used__makes_it_invalid(
    clusters, holder_desk, holder, relayer
):
    signed_request = clusters.signed(
        "ClaimAuthorization",
        clusters.account,
        nonce=nonce(1),
        recipient=relayer.address,
        clusterIds=list(clusters.cluster_ids),
    )
    receipt = holder_desk.cancelAuthorization(nonce(1), sender=holder)
    [event] = receipt.decode_logs(holder_desk.AuthorizationCancelled)
    assert event.owner == holder.address
    assert event.nonce == nonce(1)
    assert holder_desk.isNonceUsed(holder, nonce(1))
    with ape.reverts(holder_desk.HolderDesk_NonceUsed, owner=holder.address, nonce=nonce(1)):
        holder_desk.claimWithAuthorization(*signed_request, sender=relayer)


def test_cancel_authorization__by_somebody_else__cancels_only_the_callers_nonce(
    holder_desk, holder, attacker
):
    holder_desk.cancelAuthorization(nonce(1), sender=attacker)
    assert holder_desk.isNonceUsed(attacker, nonce(1))
    assert not holder_desk.isNonceUsed(holder, nonce(1))


def test_cancel_authorization__twice__refused(holder_desk, holder):
    holder_desk.cancelAuthorization(nonce(1), sender=holder)
    with ape.reverts(holder_desk.HolderDesk_NonceUsed, owner=holder.address, nonce=nonce(1)):
        holder_desk.cancelAuthorization(nonce(1), sender=holder)


def test_cancel_authorization__by_a_contract__cancels_the_contracts_nonce(
    clusters, holder_desk, holder
):
    wallet = built.ERC1271Wallet.at(clusters.contract.address)
    data = holder_desk.cancelAuthorization.encode_input(nonce(1))
    wallet.execute(holder_desk, data, sender=holder)
    assert holder_desk.isNonceUsed(wallet, nonce(1))
    assert not holder_desk.isNonceUsed(holder, nonce(1))
