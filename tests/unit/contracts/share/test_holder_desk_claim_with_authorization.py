"""HolderDesk.claimWithAuthorization: what an owner signed is claimed by a relayer."""

from __future__ import annotations

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.chain import built
from tests.support.chain.signing import mirrored, signed
from tests.support.contracts.holder_desk import (
    EARNED,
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


def _claim(
    clusters: DeskClusters, recipient: AccountAPI | str, owner: str = "account", **fields: object
) -> tuple[Authorization, bytes]:
    """Of all clusters, unless `fields` say otherwise."""
    fields = {"clusterIds": list(clusters.cluster_ids)} | fields
    to = str(getattr(recipient, "address", recipient))
    return clusters.signed(CLAIM, clusters.owner(owner), recipient=to, **fields)


def _claimed(clusters: DeskClusters, owner: str) -> list[int]:
    return [int(share.claimedUsd6(owner)) for share in clusters.shares]


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_claim_with_authorization__signed__pays_the_recipient_and_nobody_else(
    clusters, holder_desk, stablecoin, keeper, relayer, owner
):
    address = clusters.owner(owner).address
    receipt = holder_desk.claimWithAuthorization(*_claim(clusters, keeper, owner), sender=relayer)
    assert receipt.return_value == [EARNED - 1] * 3
    assert stablecoin.balanceOf(keeper) == 3 * (EARNED - 1)
    assert stablecoin.balanceOf(address) == stablecoin.balanceOf(relayer) == 0
    assert _claimed(clusters, address) == [EARNED - 1] * 3
    [event] = receipt.decode_logs(holder_desk.AuthorizationUsed)
    assert event.owner == address
    assert event.nonce == nonce(1)
    assert holder_desk.isNonceUsed(address, nonce(1))
    assert receipt.decode_logs(holder_desk.ClaimSkipped) == []


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_claim_with_authorization__without_a_recipient__pays_the_payee_of_each_share(
    clusters, holder_desk, stablecoin, holder, keeper, relayer, owner
):
    clusters.shares[0].setPayee(keeper, sender=holder)
    address = clusters.owner(owner).address
    holder_desk.claimWithAuthorization(*_claim(clusters, ZERO_ADDRESS, owner), sender=relayer)
    paid_to_payee = EARNED - 1 if owner == "account" else 0
    assert stablecoin.balanceOf(keeper) == paid_to_payee
    assert stablecoin.balanceOf(address) == 3 * (EARNED - 1) - paid_to_payee


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_claim_with_authorization__brought_again__refused(
    clusters, holder_desk, keeper, relayer, owner
):
    arguments = _claim(clusters, keeper, owner)
    holder_desk.claimWithAuthorization(*arguments, sender=relayer)
    with ape.reverts(
        holder_desk.HolderDesk_NonceUsed, owner=clusters.owner(owner).address, nonce=nonce(1)
    ):
        holder_desk.claimWithAuthorization(*arguments, sender=relayer)


def test_claim_with_authorization__nonces_in_any_order__each_counts_once(
    clusters, holder_desk, keeper, relayer
):
    for number, cluster_id in zip((9, 2, 5), clusters.cluster_ids, strict=True):
        arguments = _claim(clusters, keeper, clusterIds=[cluster_id], nonce=nonce(number))
        holder_desk.claimWithAuthorization(*arguments, sender=relayer)
    assert _claimed(clusters, clusters.account.address) == [EARNED - 1] * 3
    assert [holder_desk.isNonceUsed(clusters.account.address, nonce(n)) for n in (1, 2, 5, 9)] == [
        False,
        True,
        True,
        True,
    ]


def test_claim_with_authorization__nonce_of_another_owner__counts_for_each(
    clusters, holder_desk, keeper, relayer
):
    for owner in ("account", "contract"):
        holder_desk.claimWithAuthorization(*_claim(clusters, keeper, owner), sender=relayer)
    assert holder_desk.isNonceUsed(clusters.contract.address, nonce(1))


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("field", [name for name, _ in TYPES[CLAIM]])
def test_claim_with_authorization__changed_after_signing__refused(
    clusters, holder_desk, other_holder, attacker, owner, field
):
    authorization, signature = _claim(clusters, attacker, owner)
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
    authorization, _ = _claim(clusters, attacker, owner)
    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=clusters.owner(owner).address):
        holder_desk.claimWithAuthorization(
            authorization, sign(holder_desk, attacker, CLAIM, authorization), sender=attacker
        )


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("wrong", ["empty", "short", "in the upper half", "of zeros"])
def test_claim_with_authorization__signature_in_another_form__refused(
    clusters, holder_desk, keeper, owner, wrong
):
    authorization, signature = _claim(clusters, keeper, owner)
    vrs = signed(clusters.owner(owner).signer, desk_message(holder_desk, CLAIM, authorization))
    changed = {
        "empty": b"",
        "short": signature[:-1],
        "in the upper half": as_bytes(mirrored(*vrs)),
        "of zeros": bytes(65),
    }[wrong]
    with ape.reverts(holder_desk.HolderDesk_BadSignature):
        holder_desk.claimWithAuthorization(authorization, changed, sender=keeper)
    holder_desk.claimWithAuthorization(authorization, signature, sender=keeper)


def test_claim_with_authorization__of_nobody__refused(clusters, holder_desk, attacker):
    authorization, _ = _claim(clusters, attacker, owner="account")
    authorization["owner"] = ZERO_ADDRESS
    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=ZERO_ADDRESS):
        holder_desk.claimWithAuthorization(authorization, bytes(65), sender=attacker)


def test_claim_with_authorization__signed_as_another_kind__refused(clusters, holder_desk, attacker):
    """The fields of a claim and of a delegation are of the same types."""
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


@pytest.mark.parametrize("late", [0, 1])
def test_claim_with_authorization__around_its_deadline__good_until_the_second_itself(
    clusters, holder_desk, keeper, relayer, late
):
    deadline = now() + 100
    arguments = _claim(clusters, keeper, deadline=deadline)
    chain.pending_timestamp = deadline + late
    if late:
        with ape.reverts(holder_desk.HolderDesk_Expired, deadline=deadline, now_=deadline + 1):
            holder_desk.claimWithAuthorization(*arguments, sender=relayer)
    else:
        holder_desk.claimWithAuthorization(*arguments, sender=relayer)
    assert holder_desk.isNonceUsed(clusters.account.address, nonce(1)) == (not late)


def test_claim_with_authorization__signed_for_another_desk_or_chain__refused(
    clusters, holder_desk, scenario, keeper
):
    authorization, _ = _claim(clusters, keeper)
    other = scenario.deployer.deploy(built.HolderDesk, scenario.system.registry)
    signer = clusters.account.signer
    elsewhere = [
        desk_message(other, CLAIM, authorization),
        desk_message(holder_desk, CLAIM, authorization, chain_id=OTHER_CHAIN_ID),
    ]
    for message in elsewhere:
        with ape.reverts(holder_desk.HolderDesk_BadSignature):
            holder_desk.claimWithAuthorization(
                authorization, as_bytes(signed(signer, message)), sender=keeper
            )


def test_claim_with_authorization__shares_of_another_desk__serve_their_own_alone(
    clusters, scenario, keeper
):
    other = scenario.deployer.deploy(built.HolderDesk, scenario.system.registry)
    authorization, _ = _claim(clusters, keeper)
    signature = sign(other, clusters.account.signer, CLAIM, authorization)
    with ape.reverts(other.HolderDesk_NothingToClaim):
        other.claimWithAuthorization(authorization, signature, sender=keeper)


def test_claim_with_authorization__nothing_to_claim__refused_and_can_be_brought_later(
    clusters, holder_desk, stablecoin, deployer, keeper, relayer
):
    arguments = _claim(clusters, keeper)
    stablecoin.pause(sender=deployer)
    with ape.reverts(holder_desk.HolderDesk_NothingToClaim, owner=clusters.account.address):
        holder_desk.claimWithAuthorization(*arguments, sender=relayer)
    stablecoin.unpause(sender=deployer)
    assert not holder_desk.isNonceUsed(clusters.account.address, nonce(1))
    holder_desk.claimWithAuthorization(*arguments, sender=relayer)


def test_claim_with_authorization__one_frozen__the_others_paid(
    clusters, holder_desk, keeper, relayer
):
    clusters.freeze(clusters.shares[1], clusters.account.address)
    receipt = holder_desk.claimWithAuthorization(*_claim(clusters, keeper), sender=relayer)
    assert receipt.return_value == [EARNED - 1, 0, EARNED - 1]
    [event] = receipt.decode_logs(holder_desk.ClaimSkipped)
    assert event.clusterId == clusters.cluster_ids[1]
    assert event.owner == clusters.account.address


def test_claim_with_authorization__owner_recovered_in_one__refused_whole(
    clusters, holder_desk, keeper, attacker
):
    """Whoever has the key of a lost wallet."""
    clusters.recover(clusters.shares[2], clusters.account.address, keeper)
    with ape.reverts(
        holder_desk.HolderDesk_OwnerRecovered,
        clusterId=clusters.cluster_ids[2],
        owner=clusters.account.address,
        successor=keeper.address,
    ):
        holder_desk.claimWithAuthorization(*_claim(clusters, attacker), sender=attacker)


@pytest.mark.parametrize("lost_in", ["a share", "the desk"])
def test_claim_with_authorization__recipient_that_would_lose_it__refused(
    clusters, holder_desk, relayer, lost_in
):
    recipient = clusters.shares[1].address if lost_in == "a share" else holder_desk.address
    with ape.reverts(holder_desk.HolderDesk_InvalidRecipient, recipient=recipient):
        holder_desk.claimWithAuthorization(*_claim(clusters, recipient), sender=relayer)


def test_claim_with_authorization__more_clusters_than_allowed__refused(
    clusters, holder_desk, keeper
):
    too_many = [clusters.cluster_ids[0]] * 65
    with ape.reverts(holder_desk.HolderDesk_TooManyClusters, count=65, limit=64):
        holder_desk.claimWithAuthorization(
            *_claim(clusters, keeper, clusterIds=too_many), sender=keeper
        )


@pytest.mark.parametrize("gas", [250_000, 330_000, 370_000, 400_000])
def test_claim_with_authorization__with_too_little_gas__refused_and_good_with_enough(
    clusters, holder_desk, keeper, attacker, gas
):
    """A relayer cannot use up an authorization and pay nothing, or a part."""
    arguments = _claim(clusters, keeper)
    with ape.reverts(holder_desk.HolderDesk_TooLittleGas):
        holder_desk.claimWithAuthorization(*arguments, gas=gas, sender=attacker)
    receipt = holder_desk.claimWithAuthorization(*arguments, sender=attacker)
    assert receipt.return_value == [EARNED - 1] * 3
