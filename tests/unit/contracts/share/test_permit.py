"""ClusterShare.permit: an allowance by signature (ERC-2612)."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, cast

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape_ethereum.provider import Web3Provider

from tests.support.chain.signing import mirrored, permit_message, signed
from tests.support.contracts.holder_desk import different_value
from tests.support.contracts.income import UINT256_MAX, deploy_open_share, now
from tests.support.contracts.scenario import YEAR_SECONDS

ZERO_ADDRESS = "0x" + "00" * 20
OTHER_CHAIN_ID = 8_453
PERMIT_VALUE = 7


def _signed_permit(
    share: ContractInstance,
    owner: AccountAPI,
    spender: AccountAPI,
    signer: AccountAPI | None = None,
    **changes: int,
) -> tuple[Any, ...]:
    """The arguments of `permit`, by default for `PERMIT_VALUE` and valid for ten minutes."""
    permit = {
        "value": PERMIT_VALUE,
        "nonce": share.nonces(owner),
        "deadline": now() + 600,
    } | changes
    message = permit_message(share, owner=owner.address, spender=spender.address, **permit)
    deadline = permit["deadline"]
    return (
        owner.address,
        spender.address,
        permit["value"],
        deadline,
        *signed(signer or owner, message),
    )


def test_permit__signed_by_the_owner__allows_once(share, holder, spender, relayer):
    arguments = _signed_permit(share, holder, spender, value=PERMIT_VALUE)
    share.permit(*arguments, sender=relayer)
    assert share.allowance(holder, spender) == PERMIT_VALUE
    assert share.nonces(holder) == 1
    with ape.reverts(share.ERC2612InvalidSigner, owner=holder.address):
        share.permit(*arguments, sender=relayer)


def test_permit__existing_allowance__replaces_it_and_can_be_spent(
    share, holder, other_holder, spender
):
    share.approve(spender, 1_000, sender=holder)
    receipt = share.permit(
        *_signed_permit(share, holder, spender, value=PERMIT_VALUE), sender=spender
    )
    [event] = receipt.decode_logs(share.Approval)
    assert event.owner == holder.address
    assert event.spender == spender.address
    assert event.value == PERMIT_VALUE

    share.transferFrom(holder, other_holder, PERMIT_VALUE, sender=spender)
    assert share.allowance(holder, spender) == 0


@pytest.mark.parametrize("value", [0, UINT256_MAX])
def test_permit__zero_or_unlimited_value__sets_that_allowance(share, holder, spender, value):
    share.approve(spender, 1_000, sender=holder)
    share.permit(*_signed_permit(share, holder, spender, value=value), sender=spender)
    assert share.allowance(holder, spender) == value


def test_permit__two_signed_in_advance__accepted_only_in_nonce_order(
    share, holder, spender, other_holder
):
    first = _signed_permit(share, holder, spender, value=1, nonce=0)
    second = _signed_permit(share, holder, spender, value=2, nonce=1)
    with ape.reverts(share.ERC2612InvalidSigner):
        share.permit(*second, sender=spender)

    share.permit(*first, sender=spender)
    share.permit(*second, sender=spender)
    assert share.allowance(holder, spender) == 2
    assert share.nonces(holder) == 2
    assert share.nonces(other_holder) == 0


def test_permit__front_run_by_an_attacker__sets_the_signed_allowance_once(
    share, holder, spender, attacker
):
    arguments = _signed_permit(share, holder, spender, value=PERMIT_VALUE)
    share.permit(*arguments, sender=attacker)
    with ape.reverts(share.ERC2612InvalidSigner):
        share.permit(*arguments, sender=spender)
    assert share.allowance(holder, spender) == PERMIT_VALUE
    assert share.allowance(holder, attacker) == 0


@pytest.mark.parametrize("field", ["owner", "spender", "value", "deadline"])
def test_permit__changed_after_signing__refused(share, holder, spender, attacker, field):
    owner, signed_spender, value, deadline, *signature = _signed_permit(share, holder, spender)
    changed = {"owner": owner, "spender": signed_spender, "value": value, "deadline": deadline}
    changed[field] = different_value(changed[field], address=attacker.address)
    with ape.reverts(share.ERC2612InvalidSigner, owner=changed["owner"]):
        share.permit(*changed.values(), *signature, sender=attacker)
    assert share.nonces(holder) == share.nonces(attacker) == 0


def test_permit__owner_is_the_zero_address__refused_whatever_the_signature_recovers_to(
    share, holder, spender
):
    _, signed_spender, value, deadline, v, r, s = _signed_permit(share, holder, spender)
    with ape.reverts(share.ERC2612InvalidSigner, owner=ZERO_ADDRESS):
        share.permit(ZERO_ADDRESS, signed_spender, value, deadline, v, r, s, sender=spender)
    # v of neither 27 nor 28 recovers to the zero address.
    with ape.reverts(share.ECDSAInvalidSignature):
        share.permit(ZERO_ADDRESS, signed_spender, value, deadline, 29, r, s, sender=spender)


@pytest.mark.parametrize("wrong", ["v of neither parity", "s in the upper half", "r of zero"])
def test_permit__malformed_signature__refused_and_the_valid_one_still_works(
    share, holder, spender, wrong
):
    *permit, v, r, s = _signed_permit(share, holder, spender)
    signature, error = {
        "v of neither parity": ((v + 27, r, s), share.ECDSAInvalidSignature),
        "s in the upper half": (mirrored(v, r, s), share.ECDSAInvalidSignatureS),
        "r of zero": ((v, b"\0" * 32, s), share.ECDSAInvalidSignature),
    }[wrong]
    with ape.reverts(error):
        share.permit(*permit, *signature, sender=spender)

    share.permit(*permit, v, r, s, sender=spender)
    assert share.allowance(holder, spender) == PERMIT_VALUE


def test_permit__signed_by_somebody_else__refused(share, holder, attacker):
    with ape.reverts(share.ERC2612InvalidSigner, signer=attacker.address, owner=holder.address):
        share.permit(*_signed_permit(share, holder, attacker, signer=attacker), sender=attacker)


def test_permit__at_the_deadline__accepted(share, holder, spender):
    deadline = now() + 100
    arguments = _signed_permit(share, holder, spender, deadline=deadline)
    chain.pending_timestamp = deadline
    share.permit(*arguments, sender=spender)
    assert share.allowance(holder, spender) == PERMIT_VALUE


def test_permit__after_the_deadline__refused(share, holder, spender):
    deadline = now() + 100
    arguments = _signed_permit(share, holder, spender, deadline=deadline)
    chain.pending_timestamp = deadline + 1
    with ape.reverts(share.ERC2612ExpiredSignature, deadline=deadline):
        share.permit(*arguments, sender=spender)
    assert share.allowance(holder, spender) == 0


def test_permit__maximum_deadline__still_valid_after_100_years(share, holder, spender):
    arguments = _signed_permit(share, holder, spender, deadline=UINT256_MAX)
    chain.pending_timestamp = now() + 100 * YEAR_SECONDS
    share.permit(*arguments, sender=spender)
    assert share.allowance(holder, spender) == PERMIT_VALUE


@pytest.mark.parametrize("nonce", [1, 5])
def test_permit__another_nonce__refused(share, holder, spender, nonce):
    with ape.reverts(share.ERC2612InvalidSigner):
        share.permit(*_signed_permit(share, holder, spender, nonce=nonce), sender=spender)


def test_permit__signed_for_another_share__refused(share, held_share, holder, spender):
    other = deploy_open_share(held_share.scenario, held_share.cluster_id, spender)
    with ape.reverts(share.ERC2612InvalidSigner):
        share.permit(*_signed_permit(other, holder, spender), sender=spender)


def test_permit__signed_for_another_chain__refused(share, holder, spender):
    with ape.reverts(share.ERC2612InvalidSigner):
        share.permit(
            *_signed_permit(share, holder, spender, chain_id=OTHER_CHAIN_ID), sender=spender
        )


def test_permit__fork_changes_the_chain_id__valid_only_on_the_signed_chain(share, holder, spender):
    for_this_chain = _signed_permit(share, holder, spender, chain_id=chain.chain_id)
    for_other_chain = _signed_permit(share, holder, spender, chain_id=OTHER_CHAIN_ID)
    with _node_with_chain_id(OTHER_CHAIN_ID):
        share.permit.call(*for_other_chain, sender=spender)  # Does not revert.
        with ape.reverts(share.ERC2612InvalidSigner):
            share.permit.call(*for_this_chain, sender=spender)

    share.permit(*for_this_chain, sender=spender)
    assert share.allowance(holder, spender) == PERMIT_VALUE


def test_domain_separator__here_and_on_another_chain__equals_eip712s(share, holder):
    permit = {"owner": holder.address, "spender": holder.address}
    permit |= {"value": 0, "nonce": 0, "deadline": 0}
    for_this_chain = permit_message(share, **permit).header
    assert share.DOMAIN_SEPARATOR() == for_this_chain
    with _node_with_chain_id(OTHER_CHAIN_ID):
        for_other_chain = permit_message(share, chain_id=OTHER_CHAIN_ID, **permit).header
        assert share.DOMAIN_SEPARATOR() == for_other_chain != for_this_chain


def test_eip712_domain__as_deployed__has_name_version_chain_and_contract(share):
    fields, name, version, chain_id, contract, salt, extensions = share.eip712Domain()

    assert fields == b"\x0f"  # A bit each for name, version, chain and contract.
    assert name == share.name()
    assert version == "1"
    assert chain_id == chain.chain_id
    assert contract == share.address
    assert salt == b"\0" * 32
    assert extensions == []


@contextmanager
def _node_with_chain_id(chain_id: int) -> Iterator[None]:
    """The node's chain by another id, as after a split; a snapshot does not put that back."""
    before = chain.chain_id
    provider = cast(Web3Provider, chain.provider)
    provider.make_request("anvil_setChainId", [chain_id])
    try:
        yield
    finally:
        provider.make_request("anvil_setChainId", [before])
