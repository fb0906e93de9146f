"""HolderDesk.encumberWithAuthorization: a pledge by signature, with income if the owner says so."""

import ape
import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from tests.support.contracts.access import error_arguments, revert_data, state_changing
from tests.support.contracts.enforcement import NEVER
from tests.support.contracts.holder_desk import (
    OWNER_SHARES,
    TYPES,
    ZERO_ADDRESS,
    Authorization,
    DeskClusters,
    different_value,
    nonce,
    sign,
)
from tests.support.contracts.income import now
from tests.support.contracts.scenario import SHARE

ENCUMBRANCE = "EncumbranceAuthorization"
AMOUNT = 100 * SHARE


@pytest.fixture(scope="module")
def taker(
    clusters: DeskClusters, authority: ContractInstance, admin: AccountAPI, keeper: AccountAPI
) -> AccountAPI:
    authority.grantRole(roles.ENCUMBRANCER_ROLE, keeper, 0, sender=admin)
    return keeper


def _signed_pledge(
    clusters: DeskClusters, taker: AccountAPI, owner: str = "account", **fields: object
) -> tuple[Authorization, bytes]:
    """100 shares of the first cluster for ten days, without income, unless `fields` differ."""
    fields = {
        "clusterId": clusters.cluster_ids[0],
        "taker": taker.address,
        "amount": AMOUNT,
        "expiresAt": now() + 10 * 86_400,
        "assignedUnits": 0,
        "payee": ZERO_ADDRESS,
    } | fields
    return clusters.signed(ENCUMBRANCE, clusters.owner(owner), **fields)


def _revert_data_of_encumber(
    holder_desk: ContractInstance, sender: AccountAPI, signed_request: tuple[Authorization, bytes]
) -> bytes | None:
    """What the call reverts with; errors of the share come through, which the desk's ABI lacks."""
    [abi] = state_changing(holder_desk)["encumberWithAuthorization"]
    authorization, signature = signed_request
    return revert_data(
        holder_desk, abi, sender, authorization=tuple(authorization.values()), signature=signature
    )


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_encumber_with_authorization__signed__pledges_without_assigning_income(
    clusters, holder_desk, taker, relayer, owner
):
    address = clusters.owner(owner).address
    authorization, signature = _signed_pledge(clusters, taker, owner, amount=AMOUNT, nonce=nonce(1))

    receipt = holder_desk.encumberWithAuthorization(authorization, signature, sender=relayer)
    share = clusters.shares[0]
    pledge = share.encumbranceOf(address, taker)
    assert pledge.amount == AMOUNT
    assert pledge.assigned == 0
    assert pledge.expiresAt == authorization["expiresAt"]
    assert pledge.payee == ZERO_ADDRESS
    assert share.availableBalanceOf(address) == OWNER_SHARES - AMOUNT

    [event] = receipt.decode_logs(holder_desk.AuthorizationUsed)
    assert event.owner == address
    assert event.nonce == nonce(1)


@pytest.mark.parametrize("owner", ["account", "contract"])
def test_encumber_with_authorization__with_income__assigns_it_too(
    clusters, holder_desk, taker, other_holder, relayer, owner
):
    signed_request = _signed_pledge(
        clusters, taker, owner, assignedUnits=AMOUNT // 4, payee=other_holder.address
    )
    holder_desk.encumberWithAuthorization(*signed_request, sender=relayer)
    pledge = clusters.shares[0].encumbranceOf(clusters.owner(owner).address, taker)
    assert pledge.assigned == AMOUNT // 4
    assert pledge.payee == other_holder.address


def test_encumber_with_authorization__replayed__refused(clusters, holder_desk, taker, relayer):
    signed_request = _signed_pledge(clusters, taker, amount=AMOUNT)
    holder_desk.encumberWithAuthorization(*signed_request, sender=relayer)
    with ape.reverts(holder_desk.HolderDesk_NonceUsed):
        holder_desk.encumberWithAuthorization(*signed_request, sender=relayer)
    assert clusters.shares[0].encumbrances(clusters.account.address, taker) == AMOUNT


@pytest.mark.parametrize("owner", ["account", "contract"])
@pytest.mark.parametrize("field", [name for name, _ in TYPES[ENCUMBRANCE]])
def test_encumber_with_authorization__changed_after_signing__refused(
    clusters, holder_desk, taker, attacker, owner, field
):
    authorization, signature = _signed_pledge(clusters, taker, owner)
    authorization[field] = different_value(authorization[field], address=attacker.address)

    with ape.reverts(holder_desk.HolderDesk_BadSignature, owner=authorization["owner"]):
        holder_desk.encumberWithAuthorization(authorization, signature, sender=attacker)


def test_encumber_with_authorization__signed_by_somebody_else__refused(
    clusters, holder_desk, taker, attacker
):
    authorization, _ = _signed_pledge(clusters, taker)
    signature = sign(holder_desk, attacker, ENCUMBRANCE, authorization)
    with ape.reverts(holder_desk.HolderDesk_BadSignature):
        holder_desk.encumberWithAuthorization(authorization, signature, sender=attacker)


def test_encumber_with_authorization__after_the_deadline__refused(
    clusters, holder_desk, taker, relayer
):
    authorization, signature = _signed_pledge(clusters, taker, deadline=now() - 1)
    with ape.reverts(holder_desk.HolderDesk_Expired, deadline=authorization["deadline"]):
        holder_desk.encumberWithAuthorization(authorization, signature, sender=relayer)


def test_encumber_with_authorization__too_few_unfrozen_shares__refused_and_usable_later(
    clusters, holder_desk, taker, holder, relayer
):
    share = clusters.shares[0]
    signed_request = _signed_pledge(clusters, taker, amount=AMOUNT)
    clusters.freeze(share, holder.address, OWNER_SHARES - AMOUNT + 1)
    refusal = _revert_data_of_encumber(holder_desk, relayer, signed_request)
    assert error_arguments(
        refusal, "ERC7943InsufficientUnfrozenBalance(address,uint256,uint256)"
    ) == (holder.address.lower(), AMOUNT, AMOUNT - 1)

    clusters.freeze(share, holder.address, 0)
    # The same authorization is now accepted.
    holder_desk.encumberWithAuthorization(*signed_request, sender=relayer)


def test_encumber_with_authorization__taker_without_the_role__refused(
    clusters, holder_desk, attacker
):
    refusal = _revert_data_of_encumber(holder_desk, attacker, _signed_pledge(clusters, attacker))
    assert error_arguments(refusal, "ClusterShare_NotAnEncumbrancer(address)") == (
        attacker.address.lower(),
    )


def test_encumber_with_authorization__expiry_in_the_past__refused(clusters, holder_desk, taker):
    refusal = _revert_data_of_encumber(
        holder_desk, taker, _signed_pledge(clusters, taker, expiresAt=now() - 5)
    )
    assert error_arguments(refusal, "ClusterShare_ExpiryInPast(uint256,uint256)")


def test_encumber_with_authorization__assigns_more_than_it_pledges__refused(
    clusters, holder_desk, taker, relayer
):
    share = clusters.shares[0]
    signed_request = _signed_pledge(
        clusters, taker, amount=AMOUNT, assignedUnits=AMOUNT + 1, payee=relayer.address
    )
    with ape.reverts(share.ClusterShare_AssignmentOverEncumbrance, units=AMOUNT + 1, limit=AMOUNT):
        holder_desk.encumberWithAuthorization(*signed_request, sender=relayer)
    assert share.encumbrances(clusters.account.address, taker) == 0


def test_encumber_with_authorization__recovered_owner__refused(
    clusters, holder_desk, taker, relayer
):
    clusters.recover(clusters.shares[0], clusters.account.address, relayer)
    with ape.reverts(
        holder_desk.HolderDesk_OwnerRecovered,
        clusterId=clusters.cluster_ids[0],
        successor=relayer.address,
    ):
        holder_desk.encumberWithAuthorization(*_signed_pledge(clusters, taker), sender=taker)


def test_encumber_with_authorization__cluster_without_a_share__refused(
    clusters, holder_desk, taker
):
    proposed = clusters.scenario.register_cluster()
    with ape.reverts(holder_desk.HolderDesk_NoShare, clusterId=proposed):
        holder_desk.encumberWithAuthorization(
            *_signed_pledge(clusters, taker, clusterId=proposed), sender=taker
        )


def test_encumber_for__by_anybody_but_the_desk__refused(clusters, taker, attacker, holder):
    share = clusters.shares[0]
    for caller in (attacker, holder, clusters.enforcement):
        with ape.reverts(share.ClusterShare_NotTheDesk, account=caller.address):
            share.encumberFor(holder, taker, AMOUNT, NEVER, 0, ZERO_ADDRESS, sender=caller)
