import json
from dataclasses import replace

import pytest
from eth_account import Account
from eth_account.messages import encode_typed_data

from rackstream.domain.errors import BadSignature, Incoherent, Malformed, Oversized
from rackstream.domain.payments.model_statement import (
    Evaluation,
    ModelStatement,
    SignedModelStatement,
    model_domain,
)
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import ZERO_DIGEST, Signature

OWNER = Signer(b"\x05" * 32)
DOMAIN = model_domain(31_337, Signer(b"\x01" * 32).address)
WEIGHTS = keccak256(b"weights")
STATEMENT = ModelStatement(
    name="llama-3-70b",
    owner=OWNER.address,
    weights_hash=WEIGHTS,
    files=(keccak256(b"1"), keccak256(b"2")),
    revision="e985a63cdc139290c5f700ff1929f0b5942cced2",
    licence="apache-2.0",
    training_data="Licensed books, 2010–2024",
    evaluations=(Evaluation("MMLU", keccak256(b"results")),),
    stated_at=1_700_000_000,
)
SIGNED = SignedModelStatement(STATEMENT, OWNER.sign(STATEMENT.message(DOMAIN).digest))


def test_from_json__encoded_statement__returns_it():
    back = SignedModelStatement.from_json(json.loads(json.dumps(SIGNED.to_json())))
    assert back == SIGNED
    back.verify(DOMAIN, OWNER.address, WEIGHTS)  # Does not raise.


def test_message__signed_by_a_wallet__has_the_same_signature():
    message = encode_typed_data(full_message=STATEMENT.message(DOMAIN).typed_data())
    signed = Account.sign_message(message, b"\x05" * 32)
    assert Signature(bytes(signed.signature)) == SIGNED.signature


@pytest.mark.parametrize(
    "changes",
    [
        {"name": "other"},
        {"weights_hash": ZERO_DIGEST},
        {"files": STATEMENT.files[::-1]},
        {"revision": ""},
        {"licence": "mit"},
        {"training_data": "Anything"},
        {"evaluations": ()},
        {"stated_at": 1},
    ],
    ids=str,
)
def test_verify__any_field_changed__is_refused(changes):
    changed = replace(SIGNED, statement=replace(STATEMENT, **changes))
    with pytest.raises(BadSignature):
        changed.verify(DOMAIN, OWNER.address, changed.statement.weights_hash)


def test_verify__other_owner_or_weights_than_registered__is_refused():
    with pytest.raises(Incoherent, match="the model's owner is"):
        SIGNED.verify(DOMAIN, DOMAIN.verifying_contract, WEIGHTS)
    with pytest.raises(Incoherent, match="registered hash is 0x0000"):
        SIGNED.verify(DOMAIN, OWNER.address, ZERO_DIGEST)


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"licence": ""}, Malformed),
        ({"name": ""}, Malformed),
        ({"trainingData": "x" * 4_097}, Oversized),
        ({"trainingData": "\ud800"}, Malformed),
        ({"files": ["0x12"]}, Malformed),
        ({"evaluations": [{"name": "MMLU"}]}, Malformed),
        ({"evaluations": [None] * 1_025}, Oversized),
        ({"signature": "0x"}, Malformed),
    ],
    ids=range(8),
)
def test_from_json__invalid_field__is_refused(changes, error):
    with pytest.raises(error):
        SignedModelStatement.from_json(SIGNED.to_json() | changes)
