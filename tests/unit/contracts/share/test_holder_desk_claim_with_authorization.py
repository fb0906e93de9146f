"""HolderDesk.claimWithAuthorization: what an owner signed is claimed by a relayer."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.chain import built
from tests.support.chain.signing import mirrored, signed
from tests.support.contracts.holder_desk import (
    DUE_PER_CLUSTER,
    TYPES,
    ZERO_ADDRESS,
    Authorization,
    DeskClusters,
    desk_message,
    nonce,
    sign,
)
from tests.support.contracts.income import now
from tests.support.contracts.usd import as_bytes

CLAIM = "ClaimAuthorization"
OTHER_CHAIN_ID = 8_453


def _signed_claim(
    clusters: DeskClusters, recipient: AccountAPI | str, owner: str = "account", **fields: object
) -> tuple[Authorization, bytes]:
    """Of all clusters, unless `fields` say otherwise."""
    fields = {"clusterIds": list(clusters.cluster_ids)} | fields
    to = str(getattr(recipient, "address", recipient))
    return clusters.signed(CLAIM, clusters.owner(owner), recipient=to, **fields)


def _claimed_per_cluster(clusters: DeskClusters, owner: str) -> list[int]:
    return [int(share.claimedUsd6(owner)) for share in clusters.shares]


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_claim_with_authorization__signed__pays_the_recipient_and_nobody_else(
    clusters, holder_desk, stablecoin, payee, relayer, owner
):
    address = clusters.owner(owner).address
    receipt = holder_desk.claimWithAuthorization(
        *_signed_claim(clusters, payee, owner, nonce=nonce(1)), sender=relayer
    )
    assert receipt.return_value == [DUE_PER_CLUSTER] * 3
    assert stablecoin.balanceOf(payee) == 3 * DUE_PER_CLUSTER
    assert stablecoin.balanceOf(address) == stablecoin.balanceOf(relayer) == 0
    assert _claimed_per_cluster(clusters, address) == [DUE_PER_CLUSTER] * 3

    [event] = receipt.decode_logs(holder_desk.AuthorizationUsed)
    assert event.owner == address
    assert event.nonce == nonce(1)
    assert holder_desk.isNonceUsed(address, nonce(1))
    assert receipt.decode_logs(holder_desk.ClaimSkipped) == []


@pytest.mark.parametrize(
    ("owner", "paid_to_payee"), [("account", DUE_PER_CLUSTER), ("contract", 0)]
)
def test_claim_with_authorization__without_a_recipient__pays_the_payee_of_each_share(
    clusters, holder_desk, stablecoin, holder, payee, relayer, owner, paid_to_payee
):
    """Only the account has set a payee, and only in the first of the three clusters."""
    clusters.shares[0].setPayee(payee, sender=holder)
    address = clusters.owner(owner).address
    holder_desk.claimWithAuthorization(
        *_signed_claim(clusters, ZERO_ADDRESS, owner), sender=relayer
    )

    assert stablecoin.balanceOf(payee) == paid_to_payee
    assert stablecoin.balanceOf(address) == 3 * DUE_PER_CLUSTER - paid_to_payee


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_claim_with_authorization__replayed__refused(clusters, holder_desk, payee, relayer, owner):
    signed_request = _signed_claim(clusters, payee, owner, nonce=nonce(1))
    holder_desk.claimWithAuthorization(*signed_request, sender=relayer)
    with ape.reverts(
        holder_desk.HolderDesk_NonceUsed, owner=clusters.owner(owner).address, nonce=nonce(1)
    ):
        holder_desk.claimWithAuthorization(*signed_request, sender=relayer)


def test_claim_with_authorization__nonces_in_any_order__each_counts_once(
    clusters, holder_desk, payee, relayer
):
    for number, cluster_id in zip((9, 2, 5), clusters.cluster_ids, strict=True):
        signed_request = _signed_claim(
            clusters, payee, clusterIds=[cluster_id], nonce=nonce(number)
        )
        holder_desk.claimWithAuthorization(*signed_request, sender=relayer)
    assert _claimed_per_cluster(clusters, clusters.account.address) == [DUE_PER_CLUSTER] * 3
    assert all(holder_desk.isNonceUsed(clusters.account.address, nonce(n)) for n in (9, 2, 5))
    assert not holder_desk.isNonceUsed(clusters.account.address, nonce(1))


def test_claim_with_authorization__two_owners_use_the_same_nonce__both_accepted(
    clusters, holder_desk, payee, relayer
):
    for owner in ("account", "contract"):
        holder_desk.claimWithAuthorization(
            *_signed_claim(clusters, payee, owner, nonce=nonce(1)), sender=relayer
        )
    assert holder_desk.isNonceUsed(clusters.contract.address, nonce(1))


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("field", [name for name, _ in TYPES[CLAIM]])
def test_claim_with_authorization__changed_after_signing__refused(
    clusters, holder_desk, other_holder, attacker, owner, field
):
    authorization, signature = _signed_claim(clusters, attacker, owner)
    authorization[field] = {
        "owner": other_holder.address,
        "recipient": other_holder.address,
        "clusterIds": list(clusters.cluster_ids[:2]),
        "nonce": nonce(2),
        "deadline": authorization["deadline"] + 1,
    }[field]
    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=authorization["owner"]):
        holder_desk.claimWithAuthorization(authorization, signature, sender=attacker)


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_claim_with_authorization__signed_by_somebody_else__refused(
    clusters, holder_desk, attacker, owner
):
    authorization, _ = _signed_claim(clusters, attacker, owner)
    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=clusters.owner(owner).address):
        holder_desk.claimWithAuthorization(
            authorization, sign(holder_desk, attacker, CLAIM, authorization), sender=attacker
        )


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("wrong", ["empty", "short", "high s value", "of zeros"])
def test_claim_with_authorization__malformed_signature__refused(
    clusters, holder_desk, payee, owner, wrong
):
    authorization, signature = _signed_claim(clusters, payee, owner)
    vrs = signed(clusters.owner(owner).signer, desk_message(holder_desk, CLAIM, authorization))
    changed = {
        "empty": b"",
        "short": signature[:-1],
        "high s value": as_bytes(mirrored(*vrs)),
        "of zeros": bytes(65),
    }[wrong]
    with ape.reverts(holder_desk.HolderDesk_BadSignature):
        holder_desk.claimWithAuthorization(authorization, changed, sender=payee)

    # The intact signature is accepted.
    holder_desk.claimWithAuthorization(authorization, signature, sender=payee)


def test_claim_with_authorization__owner_is_the_zero_address__refused(
    clusters, holder_desk, attacker
):
    authorization, _ = _signed_claim(clusters, attacker, owner="account")
    authorization["owner"] = ZERO_ADDRESS
    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=ZERO_ADDRESS):
        holder_desk.claimWithAuthorization(authorization, bytes(65), sender=attacker)


def test_claim_with_authorization__signed_as_a_delegation__refused(clusters, holder_desk, attacker):
    """A claim and a delegation have the same field types, so only the type hash differs."""
    delegation, signature = clusters.signed(
        "DelegationAuthorization",
        clusters.account,
        clusterIds=list(clusters.cluster_ids),
        delegatee=attacker.address,
    )
    claim = delegation | {"recipient": delegation["delegatee"]}
    with ape.reverts(holder_desk.HolderDesk_BadSignature):
        holder_desk.claimWithAuthorization(
            {name: claim[name] for name, _ in TYPES[CLAIM]}, signature, sender=attacker
        )


def test_claim_with_authorization__at_the_deadline__accepted(clusters, holder_desk, payee, relayer):
    deadline = now() + 100
    signed_request = _signed_claim(clusters, payee, deadline=deadline, nonce=nonce(1))
    chain.pending_timestamp = deadline
    holder_desk.claimWithAuthorization(*signed_request, sender=relayer)
    assert holder_desk.isNonceUsed(clusters.account.address, nonce(1))


def test_claim_with_authorization__after_the_deadline__refused(
    clusters, holder_desk, payee, relayer
):
    deadline = now() + 100
    signed_request = _signed_claim(clusters, payee, deadline=deadline, nonce=nonce(1))
    chain.pending_timestamp = deadline + 1
    with ape.reverts(holder_desk.HolderDesk_Expired, deadline=deadline, now_=deadline + 1):
        holder_desk.claimWithAuthorization(*signed_request, sender=relayer)
    assert not holder_desk.isNonceUsed(clusters.account.address, nonce(1))


def test_claim_with_authorization__signed_for_another_desk_or_chain__refused(
    clusters, holder_desk, scenario, payee
):
    authorization, _ = _signed_claim(clusters, payee)
    other_desk = scenario.deployer.deploy(built.HolderDesk, scenario.system.registry)
    signer = clusters.account.signer
    elsewhere = [
        desk_message(other_desk, CLAIM, authorization),
        desk_message(holder_desk, CLAIM, authorization, chain_id=OTHER_CHAIN_ID),
    ]
    for message in elsewhere:
        with ape.reverts(holder_desk.HolderDesk_BadSignature):
            holder_desk.claimWithAuthorization(
                authorization, as_bytes(signed(signer, message)), sender=payee
            )


def test_claim_with_authorization__desk_that_the_shares_do_not_know__claims_nothing(
    clusters, scenario, payee
):
    other_desk = scenario.deployer.deploy(built.HolderDesk, scenario.system.registry)
    authorization, _ = _signed_claim(clusters, payee)
    signature = sign(other_desk, clusters.account.signer, CLAIM, authorization)
    with ape.reverts(other_desk.HolderDesk_NothingToClaim):
        other_desk.claimWithAuthorization(authorization, signature, sender=payee)


def test_claim_with_authorization__stablecoin_paused__refused_and_usable_later(
    clusters, holder_desk, stablecoin, deployer, payee, relayer
):
    signed_request = _signed_claim(clusters, payee, nonce=nonce(1))
    stablecoin.pause(sender=deployer)
    with ape.reverts(holder_desk.HolderDesk_NothingToClaim, owner=clusters.account.address):
        holder_desk.claimWithAuthorization(*signed_request, sender=relayer)

    stablecoin.unpause(sender=deployer)
    assert not holder_desk.isNonceUsed(clusters.account.address, nonce(1))

    # The same authorization is now accepted.
    holder_desk.claimWithAuthorization(*signed_request, sender=relayer)


def test_claim_with_authorization__frozen_in_one_cluster__pays_the_others(
    clusters, holder_desk, payee, relayer
):
    clusters.freeze(clusters.shares[1], clusters.account.address)
    receipt = holder_desk.claimWithAuthorization(*_signed_claim(clusters, payee), sender=relayer)
    assert receipt.return_value == [DUE_PER_CLUSTER, 0, DUE_PER_CLUSTER]
    [event] = receipt.decode_logs(holder_desk.ClaimSkipped)
    assert event.clusterId == clusters.cluster_ids[1]
    assert event.owner == clusters.account.address


def test_claim_with_authorization__owner_recovered_in_one_cluster__refused(
    clusters, holder_desk, payee, attacker
):
    """A thief may have the key of the lost wallet."""
    clusters.recover(clusters.shares[2], clusters.account.address, payee)
    with ape.reverts(
        holder_desk.HolderDesk_OwnerRecovered,
        clusterId=clusters.cluster_ids[2],
        owner=clusters.account.address,
        successor=payee.address,
    ):
        holder_desk.claimWithAuthorization(*_signed_claim(clusters, attacker), sender=attacker)


def test_claim_with_authorization__recipient_is_a_share__refused(clusters, holder_desk, relayer):
    recipient = clusters.shares[1].address
    with ape.reverts(holder_desk.HolderDesk_InvalidRecipient, recipient=recipient):
        holder_desk.claimWithAuthorization(*_signed_claim(clusters, recipient), sender=relayer)


def test_claim_with_authorization__recipient_is_the_desk__refused(clusters, holder_desk, relayer):
    recipient = holder_desk.address
    with ape.reverts(holder_desk.HolderDesk_InvalidRecipient, recipient=recipient):
        holder_desk.claimWithAuthorization(*_signed_claim(clusters, recipient), sender=relayer)


def test_claim_with_authorization__more_clusters_than_allowed__refused(
    clusters, holder_desk, payee
):
    too_many = [clusters.cluster_ids[0]] * 65
    with ape.reverts(holder_desk.HolderDesk_TooManyClusters, count=65, limit=64):
        holder_desk.claimWithAuthorization(
            *_signed_claim(clusters, payee, clusterIds=too_many), sender=payee
        )


@pytest.mark.parametrize("gas", [250_000, 330_000, 370_000, 400_000])
def test_claim_with_authorization__too_little_gas__refused_and_still_usable(
    clusters, holder_desk, payee, attacker, gas
):
    """A relayer cannot use up an authorization and pay nothing, or a part."""
    signed_request = _signed_claim(clusters, payee)
    with ape.reverts(holder_desk.HolderDesk_TooLittleGas):
        holder_desk.claimWithAuthorization(*signed_request, gas=gas, sender=attacker)
    receipt = holder_desk.claimWithAuthorization(*signed_request, sender=attacker)
    assert receipt.return_value == [DUE_PER_CLUSTER] * 3
