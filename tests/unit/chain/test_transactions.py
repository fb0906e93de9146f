"""Transactions compared with eth_account, and validation of remote signatures."""

from typing import Any

import pytest
import rlp
from eth_account import Account
from hypothesis import given
from hypothesis import strategies as st

from rackstream.chain.transactions import (
    Refusal,
    Transaction,
    refusal_of,
    require_signed,
    sign_transaction,
)
from rackstream.chain.views import Fees
from rackstream.domain.errors import BadSignature, Incoherent, Malformed
from rackstream.domain.signing.codec import to_address
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import UINT64_MAX
from tests.support.contracts.oracle import SECP256K1_ORDER

KEY = b"\x42" * 32
TO = to_address(b"\x22" * 20)


@given(
    chain_id=st.integers(1, 2**53),
    nonce=st.integers(0, UINT64_MAX - 1),
    to=st.binary(min_size=20, max_size=20),
    data=st.binary(max_size=300),
    gas_limit=st.integers(21_000, 2**40),
    max_fee=st.integers(0, 2**60),
    tip=st.integers(0, 2**60),
    value=st.integers(0, 2**120),
)
def test_sign_transaction__any_fields__equals_eth_account(
    chain_id, nonce, to, data, gas_limit, max_fee, tip, value
):
    signed = sign_transaction(
        Signer(KEY),
        Transaction(chain_id, nonce, to_address(to), data, gas_limit, Fees(max_fee, tip), value),
    )

    expected = Account.sign_transaction(
        {
            "type": 2,
            "chainId": chain_id,
            "nonce": nonce,
            "to": to_address(to),
            "data": data,
            "gas": gas_limit,
            "maxFeePerGas": max_fee,
            "maxPriorityFeePerGas": tip,
            "value": value,
        },
        KEY,
    )
    assert signed.raw == bytes(expected.raw_transaction)
    assert signed.hash == bytes(expected.hash)
    assert signed.nonce == nonce


REQUESTED = Transaction(31_337, 7, TO, b"\x12\x34", 90_000, Fees(2_000_000_000, 1_000_000_000), 5)
SENDER = Signer(KEY).address


def signed_by_eth_account(key: bytes = KEY, **change: Any) -> bytes:
    """The requested transaction with changed fields, signed by eth_account."""
    fields = {
        "type": 2,
        "chainId": 31_337,
        "nonce": 7,
        "to": TO,
        "data": b"\x12\x34",
        "gas": 90_000,
        "maxFeePerGas": 2_000_000_000,
        "maxPriorityFeePerGas": 1_000_000_000,
        "value": 5,
    } | change
    return bytes(Account.sign_transaction(fields, key).raw_transaction)


def with_signature(raw: bytes, **parts: Any) -> bytes:
    """The transaction with other parts of a signature, by their place from the end."""
    fields = rlp.decode(raw[1:])
    for name, part in parts.items():
        fields[{"v": -3, "r": -2, "s": -1}[name]] = part
    return raw[:1] + bytes(rlp.encode(fields))


def test_require_signed__requested_transaction__is_accepted():
    signed = require_signed(REQUESTED, signed_by_eth_account(), SENDER)
    assert signed == sign_transaction(Signer(KEY), REQUESTED)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("chainId", 1),
        ("nonce", 8),
        ("to", to_address(b"\x23" * 20)),
        ("data", b"\x12\x35"),
        ("data", b""),
        ("gas", 90_001),
        ("maxFeePerGas", 2_000_000_001),
        ("maxPriorityFeePerGas", 1),
        ("value", 6),
        ("accessList", [{"address": TO, "storageKeys": []}]),
    ],
)
def test_require_signed__changed_field__refused_by_name(field, value):
    change: dict[str, Any] = {field: value}
    raw = signed_by_eth_account(**change)
    with pytest.raises(Incoherent, match=f"transaction's {field} is not"):
        require_signed(REQUESTED, raw, SENDER)


def test_require_signed__another_sender__refused_with_both_accounts():
    other = Signer(b"\x43" * 32).address
    with pytest.raises(BadSignature, match=f"by {other}, not by {SENDER}"):
        require_signed(REQUESTED, signed_by_eth_account(b"\x43" * 32), SENDER)


def test_require_signed__s_in_the_upper_half__refused():
    raw = signed_by_eth_account()
    v, _, s = rlp.decode(raw[1:])[-3:]
    mirrored = (SECP256K1_ORDER - int.from_bytes(s)).to_bytes(32)
    with pytest.raises(BadSignature, match="high s"):
        require_signed(REQUESTED, with_signature(raw, v=b"" if v else b"\x01", s=mirrored), SENDER)


@pytest.mark.parametrize("v", [b"\x02", b"\x1b", b"\x00\x01"])
def test_require_signed__invalid_parity__refused(v):
    with pytest.raises((BadSignature, Malformed)):
        require_signed(REQUESTED, with_signature(signed_by_eth_account(), v=v), SENDER)


def test_require_signed__number_with_leading_zeros__refused():
    """The chain accepts only the shortest encoding of a signature's `r`."""

    def r_signed_by(key: bytes) -> bytes:
        *_, r, _s = rlp.decode(signed_by_eth_account(key)[1:])
        return r

    keys = (bytes([number]) * 32 for number in range(1, 256))
    key = next(key for key in keys if len(r_signed_by(key)) < 32)
    padded = with_signature(signed_by_eth_account(key), r=r_signed_by(key).rjust(32, b"\0"))

    with pytest.raises(Malformed, match="shortest"):
        require_signed(REQUESTED, padded, Signer(key).address)


@pytest.mark.parametrize(
    "raw",
    [
        pytest.param(b"", id="empty"),
        pytest.param(b"\x02", id="only the type"),
        pytest.param(b"\x02\xc0", id="no fields"),
        pytest.param(b"\x02\xff\xff", id="invalid RLP"),
        pytest.param(b"\x01" + signed_by_eth_account()[1:], id="type 1"),
        pytest.param(signed_by_eth_account() + b"\0", id="a byte too long"),
        pytest.param(signed_by_eth_account()[:-1], id="a byte too short"),
        pytest.param(with_signature(signed_by_eth_account(), r=[b"\x01"]), id="r is a list"),
        pytest.param(with_signature(signed_by_eth_account(), s=bytes(33)), id="s is too long"),
        pytest.param(b"\x02" + rlp.encode(b"\x01" * 12), id="a string instead of a list"),
    ],
)
def test_require_signed__malformed_or_of_another_type__refused(raw):
    with pytest.raises(Malformed):
        require_signed(REQUESTED, raw, SENDER)


@given(st.binary(max_size=200))
def test_require_signed__any_bytes__refused(data):
    for raw in (data, b"\x02" + data, b"\x02" + rlp.encode([data] * 12)):
        with pytest.raises((Malformed, Incoherent)):
            require_signed(REQUESTED, raw, SENDER)


def test_request__any_transaction__is_in_json_rpc_format():
    fees = Fees(max_fee=0x77359400, max_priority_fee=0x3B9ACA00)
    transaction = Transaction(
        chain_id=0x7A69, nonce=7, to=TO, data=b"\x12\x34", gas_limit=0x15F90, fees=fees, value=5
    )

    assert transaction.request(SENDER) == {
        "from": SENDER,
        "to": TO,
        "data": "0x1234",
        "accessList": [],
        "type": "0x2",
        "chainId": "0x7a69",
        "nonce": "0x7",
        "gas": "0x15f90",
        "maxFeePerGas": "0x77359400",
        "maxPriorityFeePerGas": "0x3b9aca00",
        "value": "0x5",
    }


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        # geth and OP-stack nodes; newer nethermind
        ("already known", Refusal.ALREADY_KNOWN),
        ("replacement transaction underpriced", Refusal.REPLACEMENT_UNDERPRICED),
        ("transaction underpriced: gas tip cap 0, minimum needed 1", Refusal.UNDERPRICED),
        ("max fee per gas less than block base fee: address 0x2…", Refusal.UNDERPRICED),
        ("transaction gas price below minimum: gas tip cap 0", Refusal.UNDERPRICED),
        ("transaction priority fee below minimum required priority fee 1", Refusal.UNDERPRICED),
        ("nonce too low: next nonce 8, tx nonce 7", Refusal.NONCE_TOO_LOW),
        ("insufficient funds for gas * price + value: balance 0", Refusal.INSUFFICIENT_FUNDS),
        ("intrinsic gas too low", Refusal.OTHER),
        # erigon
        ("ALREADY_EXISTS: already known", Refusal.ALREADY_KNOWN),
        ("ALREADY_EXISTS: existing txn with same hash", Refusal.ALREADY_KNOWN),
        ("INTERNAL_ERROR: could not replace existing tx", Refusal.REPLACEMENT_UNDERPRICED),
        ("FEE_TOO_LOW: underpriced", Refusal.UNDERPRICED),
        ("FEE_TOO_LOW: fee too low", Refusal.UNDERPRICED),
        ("INVALID: nonce too low", Refusal.NONCE_TOO_LOW),
        ("INTERNAL_ERROR: insufficient funds", Refusal.INSUFFICIENT_FUNDS),
        # older nethermind
        ("AlreadyKnown", Refusal.ALREADY_KNOWN),
        ("ReplacementNotAllowed", Refusal.REPLACEMENT_UNDERPRICED),
        ("FeeTooLowToCompete", Refusal.UNDERPRICED),
        ("OldNonce", Refusal.NONCE_TOO_LOW),
        ("InsufficientFunds, Account balance: 0", Refusal.INSUFFICIENT_FUNDS),
        # reth and anvil
        ("txpool is full", Refusal.OTHER),
        ("transaction already imported", Refusal.ALREADY_KNOWN),
        (
            "Tx: [0x2…] insufficient gas price to replace existing transaction",
            Refusal.REPLACEMENT_UNDERPRICED,
        ),
        ("Insufficient funds for gas * price + value", Refusal.INSUFFICIENT_FUNDS),
    ],
)
def test_refusal_of__messages_of_each_node__are_classified(message, expected):
    assert refusal_of(message) is expected
