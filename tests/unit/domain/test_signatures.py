import json

import pytest
from eth_account import Account
from eth_account.messages import encode_defunct
from eth_keys.datatypes import PrivateKey
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import BadSignature, KeyRefused
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer, recover, require_signer
from rackstream.domain.types import Digest
from tests.support.search import searched

CURVE_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
keys = st.integers(min_value=1, max_value=CURVE_ORDER - 1).map(lambda key: key.to_bytes(32, "big"))
digests = st.binary(min_size=32, max_size=32).map(Digest)
DIGEST = keccak256(b"something")


@pytest.mark.property
@searched(100)
@given(keys, digests)
def test_sign__any_key_and_digest__equals_eth_keys(key, digest):
    signer = Signer(key)
    reference = PrivateKey(key)
    expected = reference.sign_msg_hash(digest).to_bytes()
    assert str(signer.address) == reference.public_key.to_checksum_address()
    assert signer.sign(digest) == expected[:64] + bytes([27 + expected[64]])
    assert recover(digest, signer.sign(digest)) == signer.address


def test_sign_message__text__equals_eth_account():
    key = b"\x01" * 32
    message = encode_defunct(text="Zoë signs in")
    assert Signer(key).sign_message(message) == Account.sign_message(message, key).signature


def test_recover__another_digest__is_another_account():
    signer = Signer(b"\x01" * 32)
    assert recover(keccak256(b"else"), signer.sign(DIGEST)) != signer.address


def test_recover__upper_half_s__is_refused():
    signature = Signer(b"\x01" * 32).sign(DIGEST)
    flipped = CURVE_ORDER - int.from_bytes(signature[32:64], "big")
    other = signature[:32] + flipped.to_bytes(32, "big") + bytes([27 + 28 - signature[64]])
    with pytest.raises(BadSignature, match="high s"):
        recover(DIGEST, other)


@pytest.mark.parametrize("v", [0, 1, 26, 29, 255])
def test_recover__other_v__is_refused(v):
    signature = Signer(b"\x01" * 32).sign(DIGEST)
    with pytest.raises(BadSignature, match=f"v is {v}, but must be 27 or 28"):
        recover(DIGEST, signature[:64] + bytes([v]))


@pytest.mark.parametrize("length", [0, 64, 66])
def test_recover__other_length__is_refused(length):
    with pytest.raises(BadSignature, match=f"has {length} bytes, 65 expected"):
        recover(DIGEST, bytes(length))


@pytest.mark.parametrize("rs", [bytes(64), b"\xff" * 32 + bytes(31) + b"\x01"])
def test_recover__not_on_the_curve__is_refused(rs):
    with pytest.raises(BadSignature, match="no account can be recovered"):
        recover(DIGEST, rs + b"\x1b")


def test_require_signer__another_account__is_refused_naming_both():
    signer = Signer(b"\x01" * 32)
    other = Signer(b"\x02" * 32)
    require_signer(DIGEST, signer.sign(DIGEST), signer.address)  # Does not raise.
    with pytest.raises(BadSignature, match=f"signed by {signer.address}, not by {other.address}"):
        require_signer(DIGEST, signer.sign(DIGEST), other.address)


@pytest.mark.parametrize("key", [bytes(32), CURVE_ORDER.to_bytes(32, "big"), b"\x01" * 31, b""])
def test_signer__invalid_key__is_refused_without_showing_it(key):
    with pytest.raises(KeyRefused) as refused:
        Signer(key)
    assert key.hex() not in str(refused.value) or not key


def test_from_hex__not_hex__is_refused_without_showing_it():
    with pytest.raises(KeyRefused) as refused:
        Signer.from_hex("0xsecret")
    assert "secret" not in str(refused.value)


def test_from_hex__with_and_without_prefix__is_the_same():
    assert Signer.from_hex("0x" + "01" * 32).address == Signer.from_hex("01" * 32).address


def test_repr__of_a_signer__shows_the_account_only():
    signer = Signer(b"\x01" * 32)
    assert repr(signer) == f"Signer({signer.address})"


def test_from_keystore__right_password__opens_it():
    keystore = json.dumps(Account.encrypt(b"\x01" * 32, "word", kdf="pbkdf2", iterations=2))
    assert Signer.from_keystore(keystore, "word").address == Signer(b"\x01" * 32).address
    with pytest.raises(KeyRefused, match="cannot be opened"):
        Signer.from_keystore(keystore, "other")


@pytest.mark.parametrize("text", ["", "{}", "[]", '{"crypto": 1, "version": 3}'])
def test_from_keystore__not_a_keystore__is_refused(text):
    with pytest.raises(KeyRefused, match="cannot be opened"):
        Signer.from_keystore(text, "word")
