from dataclasses import replace
from typing import Any

import pytest
from eth_abi.abi import encode
from eth_account import Account
from eth_account.messages import encode_typed_data
from eth_utils.crypto import keccak
from x402.mechanisms.evm.constants import ERC6492_MAGIC_VALUE
from x402.mechanisms.evm.erc6492 import parse_erc6492_signature

from rackstream.domain.errors import Malformed, OutOfRange, Oversized
from rackstream.domain.payments.eip3009 import (
    MAX_SIGNATURE_BYTES,
    MAX_TIME,
    MAX_VALUE_USD6,
    Authorization,
    ExactPayment,
    batch_id,
    credit_words,
)
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import to_address, to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import ClusterId, Digest
from tests.support.contracts.usd import TYPES
from tests.support.contracts.x402 import Authorization as Reference

KEY = b"\x05" * 32
SIGNER = Signer(KEY)
TO = to_address(b"\x0b" * 20)
DOMAIN = Eip712Domain("USDC", "2", 84532, to_address(b"\x0a" * 20))
AUTHORIZATION = Authorization(SIGNER.address, TO, 1_000, 7, 1_700_000_060, Digest(b"\x09" * 32))
PAYMENT = ExactPayment.signed(AUTHORIZATION, DOMAIN, SIGNER)


def payload_with(**fields: object) -> dict[str, Any]:
    payload = PAYMENT.to_payload()
    return {**payload, "authorization": {**payload["authorization"], **fields}}


def test_signed__by_a_key__equals_eth_account():
    kind = "TransferWithAuthorization"
    message = encode_typed_data(
        domain_data={
            "name": "USDC",
            "version": "2",
            "chainId": 84532,
            "verifyingContract": DOMAIN.verifying_contract,
        },
        message_types={kind: [{"name": name, "type": type_} for name, type_ in TYPES[kind]]},
        message_data={
            "from": SIGNER.address,
            "to": TO,
            "value": 1_000,
            "validAfter": 7,
            "validBefore": 1_700_000_060,
            "nonce": b"\x09" * 32,
        },
    )
    assert PAYMENT.signature == bytes(Account.sign_message(message, KEY).signature)


def test_from_payload__output_of_to_payload__is_the_same():
    assert ExactPayment.from_payload(PAYMENT.to_payload()) == PAYMENT
    long = replace(PAYMENT, signature=b"\x01" * 2_048)
    assert ExactPayment.from_payload(long.to_payload()) == long


@pytest.mark.parametrize(
    "fields",
    [
        {"from": "0x"},
        {"to": None},
        {"value": "-1"},
        {"value": 1.5},
        {"validAfter": ""},
        {"validBefore": "soon"},
        {"nonce": "0x00"},
    ],
)
def test_from_payload__invalid_field__is_refused_by_name(fields):
    with pytest.raises(Malformed) as refused:
        ExactPayment.from_payload(payload_with(**fields))
    assert [refused.value.field] == list(fields)


@pytest.mark.parametrize("signature", [None, "", "0x", "0x0", "0xzz", 5])
def test_from_payload__no_signature__is_refused(signature):
    with pytest.raises(Malformed, match="signature"):
        ExactPayment.from_payload({**PAYMENT.to_payload(), "signature": signature})


def test_from_payload__signature_too_long__is_refused():
    with pytest.raises(Oversized, match="the limit is 2,048"):
        ExactPayment.from_payload({**PAYMENT.to_payload(), "signature": "0x" + "01" * 2_049})


def erc6492_wrapped(signature: bytes, deployment: bytes = b"\x0c" * 400) -> bytes:
    """The signature of a smart wallet that may not be deployed yet (ERC-6492)."""
    return encode(["address", "bytes", "bytes"], [TO, deployment, signature]) + ERC6492_MAGIC_VALUE


@pytest.mark.parametrize("size", [1, 65, 321, MAX_SIGNATURE_BYTES])
def test_from_payload__wrapped_signature__is_the_wallets_own(size):
    given = erc6492_wrapped(b"\x0e" * size)
    payment = ExactPayment.from_payload({**PAYMENT.to_payload(), "signature": to_hex(given)})
    assert payment.signature == parse_erc6492_signature(given).inner_signature == b"\x0e" * size
    assert payment.may_be_undeployed
    assert not PAYMENT.may_be_undeployed


@pytest.mark.parametrize(
    "given",
    [
        ERC6492_MAGIC_VALUE,
        b"\x01" * 65 + ERC6492_MAGIC_VALUE,
        b"\xff" * 96 + ERC6492_MAGIC_VALUE,
        erc6492_wrapped(b""),
        erc6492_wrapped(b"\x0e" * 65)[:200] + ERC6492_MAGIC_VALUE,
    ],
    ids=["only the suffix", "not ABI-encoded", "wrong offsets", "empty signature", "truncated"],
)
def test_from_payload__wrapped_wrongly__is_refused(given):
    with pytest.raises(Malformed, match="ERC-6492"):
        ExactPayment.from_payload({**PAYMENT.to_payload(), "signature": to_hex(given)})


def test_from_payload__value_above_uint256__is_refused():
    with pytest.raises(OutOfRange, match="value"):
        ExactPayment.from_payload(payload_with(value=str(2**256)))


def test_packed__any_payment__has_the_settlers_format():
    reference = Reference(SIGNER.address, TO, 1_000, b"\x09" * 32, 7, 1_700_000_060)
    assert PAYMENT.packed() == reference.packed(PAYMENT.signature)
    assert list(AUTHORIZATION.entry) == reference.entry


@pytest.mark.parametrize(
    ("field", "maximum"),
    [("value", MAX_VALUE_USD6), ("valid_after", MAX_TIME), ("valid_before", MAX_TIME)],
)
def test_packed__value_too_large__is_refused(field, maximum):
    def payment_with(value: int) -> ExactPayment:
        return replace(PAYMENT, authorization=replace(AUTHORIZATION, **{field: value}))

    payment_with(maximum).packed()  # Does not raise.
    with pytest.raises(OutOfRange):
        payment_with(maximum + 1).packed()


def test_credit_words__fully_used_payments__are_omitted():
    """Each word has the payment's index above its 64-bit credit."""
    assert credit_words([5, 0, 7]) == [5, 2 << 64 | 7]


def test_batch_id__any_entries__equals_soliditys():
    entries = [*AUTHORIZATION.entry, 0, 0]
    work = Work(ClusterId(9), Digest(b"\x03" * 32))
    types = ["address", "(uint32,bytes32)", "uint256[]"]
    assert batch_id(TO, work, entries) == keccak(encode(types, [TO, work, entries]))
