"""TestUsd and EIP-3009: transferWithAuthorization, receiveWithAuthorization, cancelAuthorization.

Each in both forms, with v, r, s and with bytes, as USDC v2.2 offers them.
"""

from typing import Any

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain import built
from tests.support.chain.signing import mirrored
from tests.support.contracts.scenario import USD
from tests.support.contracts.usd import as_bytes, sign_usd

NONCE = b"\x05" * 32
FORMS = ["v, r, s", "bytes"]
TRANSFER = "TransferWithAuthorization"
RECEIVE = "ReceiveWithAuthorization"
KINDS = [TRANSFER, RECEIVE]


@pytest.fixture
def authorization(holder: AccountAPI, customer: AccountAPI) -> dict[str, Any]:
    now = int(chain.blocks.head.timestamp)
    return {
        "from": holder.address,
        "to": customer.address,
        "value": 8 * USD,
        "validAfter": now - 1,
        "validBefore": now + 1_000,
        "nonce": NONCE,
    }


def signed(
    usd: ContractInstance,
    signer: AccountAPI,
    kind: str,
    message: dict[str, Any],
    form: str = "bytes",
) -> list[Any]:
    """The arguments of the call: the message, and its signature in the form asked for."""
    signature = sign_usd(usd, signer, kind, message)
    return [*message.values(), *([as_bytes(signature)] if form == "bytes" else signature)]


def submit(usd: ContractInstance, kind: str, arguments: list[Any], sender: AccountAPI) -> Any:
    return getattr(usd, kind[0].lower() + kind[1:])(*arguments, sender=sender)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("kind", KINDS)
def test_authorization__presented_by_payee__pays_once(
    usd, holder, customer, authorization, kind, form
):
    """The holder starts with $100."""
    arguments = signed(usd, holder, kind, authorization, form)
    assert not usd.authorizationState(holder, NONCE)

    receipt = submit(usd, kind, arguments, sender=customer)

    assert usd.balanceOf(holder) == 100 * USD - authorization["value"]
    assert usd.balanceOf(customer) == authorization["value"]
    assert usd.authorizationState(holder, NONCE)
    [event] = receipt.decode_logs(usd.AuthorizationUsed)
    assert event.authorizer == holder.address
    assert event.nonce == NONCE
    with ape.reverts("FiatTokenV2: authorization is used or canceled"):
        submit(usd, kind, arguments, sender=customer)


def test_transfer_with_authorization__presented_by_anybody__pays_the_payee(
    usd, holder, customer, relayer, authorization
):
    arguments = signed(usd, holder, TRANSFER, authorization)
    submit(usd, TRANSFER, arguments, sender=relayer)
    assert usd.balanceOf(customer) == authorization["value"]


def test_receive_with_authorization__presented_by_another__refused(
    usd, holder, relayer, authorization
):
    arguments = signed(usd, holder, RECEIVE, authorization)
    with ape.reverts("FiatTokenV2: caller must be the payee"):
        submit(usd, RECEIVE, arguments, sender=relayer)


@pytest.mark.parametrize("kind", KINDS)
def test_authorization__signed_as_the_other_kind__refused(
    usd, holder, customer, authorization, kind
):
    [other] = set(KINDS) - {kind}
    arguments = signed(usd, holder, other, authorization)
    with ape.reverts("FiatTokenV2: invalid signature"):
        submit(usd, kind, arguments, sender=customer)


def test_transfer_with_authorization__front_run__pays_the_payee_and_refuses_the_second_call(
    usd, holder, customer, attacker, authorization
):
    arguments = signed(usd, holder, TRANSFER, authorization)
    submit(usd, TRANSFER, arguments, sender=attacker)
    with ape.reverts("FiatTokenV2: authorization is used or canceled"):
        submit(usd, TRANSFER, arguments, sender=customer)
    assert usd.balanceOf(customer) == authorization["value"]
    assert usd.balanceOf(attacker) == 0


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("field", ["from", "to", "value", "validAfter", "validBefore", "nonce"])
def test_authorization__changed_after_signing__refused(
    usd, holder, customer, attacker, authorization, kind, field
):
    usd.transfer(attacker, 20 * USD, sender=holder)  # As "from", it could afford the payment.
    *_, signature = signed(usd, holder, kind, authorization)
    other_values = {
        "from": attacker,
        "to": attacker,
        "value": authorization["value"] + 1,
        "validAfter": authorization["validAfter"] - 1,
        "validBefore": authorization["validBefore"] + 1,
        "nonce": b"\x06" * 32,
    }
    tampered = authorization | {"to": customer} | {field: other_values[field]}

    with ape.reverts("FiatTokenV2: invalid signature"):
        submit(usd, kind, [*tampered.values(), signature], sender=tampered["to"])


@pytest.mark.parametrize("kind", KINDS)
def test_authorization__signed_by_another__refused(usd, attacker, customer, authorization, kind):
    arguments = signed(usd, attacker, kind, authorization)
    with ape.reverts("FiatTokenV2: invalid signature"):
        submit(usd, kind, arguments, sender=customer)


@pytest.mark.parametrize("kind", KINDS)
def test_authorization__signed_for_another_token__refused(
    usd, deployer, holder, customer, authorization, kind
):
    other = deployer.deploy(built.TestUsd)
    arguments = signed(other, holder, kind, authorization)
    with ape.reverts("FiatTokenV2: invalid signature"):
        submit(usd, kind, arguments, sender=customer)


@pytest.mark.parametrize("wrong", ["s in the upper half", "v of neither parity", "too short"])
def test_authorization__malformed_signature__refused_and_the_valid_one_still_works(
    usd, holder, customer, authorization, wrong
):
    message = list(authorization.values())
    v, r, s = sign_usd(usd, holder, TRANSFER, authorization)
    malformed = {
        "s in the upper half": as_bytes(mirrored(v, r, s)),
        "v of neither parity": as_bytes((v + 27, r, s)),
        "too short": r + s,
    }[wrong]
    with ape.reverts("FiatTokenV2: invalid signature"):
        submit(usd, TRANSFER, [*message, malformed], sender=customer)

    submit(usd, TRANSFER, [*message, as_bytes((v, r, s))], sender=customer)
    assert usd.balanceOf(customer) == authorization["value"]


def test_authorization__from_the_zero_address__refused(usd, holder, customer, authorization):
    authorization |= {"from": "0x" + "00" * 20, "value": 0}
    *message, signature = signed(usd, holder, TRANSFER, authorization)
    # v of neither 27 nor 28 recovers to the zero address.
    for presented in (signature, signature[:64] + b"\x1d"):
        with ape.reverts("FiatTokenV2: invalid signature"):
            submit(usd, TRANSFER, [*message, presented], sender=customer)


def test_authorization__nonce_used_by_the_other_kind__refused(usd, holder, customer, authorization):
    transfer, receive = (signed(usd, holder, kind, authorization) for kind in KINDS)
    submit(usd, RECEIVE, receive, sender=customer)
    with ape.reverts("FiatTokenV2: authorization is used or canceled"):
        submit(usd, TRANSFER, transfer, sender=customer)
    assert usd.balanceOf(customer) == authorization["value"]


def test_authorization__same_nonce_of_two_payers__both_are_accepted(
    usd, holder, other_holder, customer, authorization
):
    usd.transfer(other_holder, authorization["value"], sender=holder)
    for payer in (holder, other_holder):
        message = authorization | {"from": payer.address}
        submit(usd, TRANSFER, signed(usd, payer, TRANSFER, message), sender=customer)
    assert usd.balanceOf(customer) == 2 * authorization["value"]


@pytest.mark.parametrize("kind", KINDS)
def test_authorization__more_than_the_balance__refused_and_not_used_up(
    usd, deployer, holder, customer, authorization, kind
):
    """The holder starts with $100."""
    authorization |= {"value": 101 * USD}
    arguments = signed(usd, holder, kind, authorization)
    with ape.reverts("ERC20: transfer amount exceeds balance"):
        submit(usd, kind, arguments, sender=customer)
    assert not usd.authorizationState(holder, NONCE)

    usd.mint(holder, USD, sender=deployer)
    submit(usd, kind, arguments, sender=customer)
    assert usd.balanceOf(customer) == 101 * USD


@pytest.mark.parametrize(
    ("bound", "reason"), [("validAfter", "not yet valid"), ("validBefore", "expired")]
)
def test_authorization__exactly_at_a_time_bound__refused(
    usd, holder, customer, authorization, bound, reason
):
    authorization |= {"validAfter": authorization["validBefore"] - 500}
    arguments = signed(usd, holder, TRANSFER, authorization)
    chain.pending_timestamp = authorization[bound]
    with ape.reverts(f"FiatTokenV2: authorization is {reason}"):
        submit(usd, TRANSFER, arguments, sender=customer)


@pytest.mark.parametrize(("bound", "offset"), [("validAfter", 1), ("validBefore", -1)])
def test_authorization__a_second_inside_a_time_bound__pays(
    usd, holder, customer, authorization, bound, offset
):
    # Both bounds must lie in the future. `validBefore` is 1,000 seconds away.
    authorization |= {"validAfter": authorization["validBefore"] - 500}
    arguments = signed(usd, holder, TRANSFER, authorization)
    chain.pending_timestamp = authorization[bound] + offset
    submit(usd, TRANSFER, arguments, sender=customer)
    assert usd.balanceOf(customer) == authorization["value"]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("party", ["from", "to"])
def test_authorization__party_blacklisted__refused(
    usd, deployer, holder, customer, authorization, kind, party
):
    arguments = signed(usd, holder, kind, authorization)
    usd.blacklist(authorization[party], sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        submit(usd, kind, arguments, sender=customer)


@pytest.mark.parametrize("kind", KINDS)
def test_authorization__paused__refused(usd, deployer, holder, customer, authorization, kind):
    arguments = signed(usd, holder, kind, authorization)
    usd.pause(sender=deployer)
    with ape.reverts("Pausable: paused"):
        submit(usd, kind, arguments, sender=customer)


def test_authorization__payer_is_a_contract__its_owners_signature_counts(
    usd, deployer, holder, customer, authorization
):
    wallet = deployer.deploy(built.ERC1271Wallet, holder)
    usd.transfer(wallet, authorization["value"], sender=holder)
    authorization |= {"from": wallet.address}
    arguments = signed(usd, holder, TRANSFER, authorization)
    submit(usd, TRANSFER, arguments, sender=customer)
    assert usd.balanceOf(customer) == authorization["value"]


@pytest.mark.parametrize("form", FORMS)
def test_cancel_authorization__signed_by_authorizer__can_no_longer_be_used(
    usd, holder, customer, relayer, authorization, form
):
    message = {"authorizer": holder.address, "nonce": NONCE}
    cancel = signed(usd, holder, "CancelAuthorization", message, form)

    receipt = usd.cancelAuthorization(*cancel, sender=relayer)

    [event] = receipt.decode_logs(usd.AuthorizationCanceled)
    assert event.authorizer == holder.address
    assert event.nonce == NONCE
    arguments = signed(usd, holder, TRANSFER, authorization, form)
    with ape.reverts("FiatTokenV2: authorization is used or canceled"):
        submit(usd, TRANSFER, arguments, sender=customer)
    with ape.reverts("FiatTokenV2: authorization is used or canceled"):
        usd.cancelAuthorization(*cancel, sender=relayer)


def test_cancel_authorization__signed_by_another__refused(usd, holder, attacker):
    message = {"authorizer": holder.address, "nonce": NONCE}
    cancel = signed(usd, attacker, "CancelAuthorization", message)
    with ape.reverts("FiatTokenV2: invalid signature"):
        usd.cancelAuthorization(*cancel, sender=attacker)


def test_cancel_authorization__used_already__refused(usd, holder, customer, authorization):
    submit(usd, TRANSFER, signed(usd, holder, TRANSFER, authorization), sender=customer)
    message = {"authorizer": holder.address, "nonce": NONCE}
    cancel = signed(usd, holder, "CancelAuthorization", message)
    with ape.reverts("FiatTokenV2: authorization is used or canceled"):
        usd.cancelAuthorization(*cancel, sender=holder)


def test_cancel_authorization__same_nonce_of_another_payer__not_touched(
    usd, holder, attacker, customer, authorization
):
    message = {"authorizer": attacker.address, "nonce": NONCE}
    cancel = signed(usd, attacker, "CancelAuthorization", message)
    usd.cancelAuthorization(*cancel, sender=attacker)
    submit(usd, TRANSFER, signed(usd, holder, TRANSFER, authorization), sender=customer)
    assert usd.balanceOf(customer) == authorization["value"]
