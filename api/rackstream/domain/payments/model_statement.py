"""An owner's statement about a registered model: weights, licence, training data, evaluations.

The signed statement supplements the ModelRegistry, which has only a hash of the weights. As JSON:

    {"name": "llama-3-70b", "owner": "0x…20 bytes", "weightsHash": "0x…32 bytes",
     "files": ["0x…32 bytes"], "revision": "…", "licence": "apache-2.0", "trainingData": "…",
     "evaluations": [{"name": "MMLU", "resultHash": "0x…32 bytes"}], "statedAt": 1700000000,
     "signature": "0x…65 bytes"}

In the signed message, each text (as UTF-8) and each list is replaced by its keccak256 hash.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from rackstream.domain.errors import Incoherent, Malformed, Oversized
from rackstream.domain.payments.prices import MAX_MODEL_CHARS
from rackstream.domain.payments.work import model_id_of
from rackstream.domain.signing.codec import (
    parse_address,
    parse_digest,
    parse_hex,
    parse_list,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import require_signer
from rackstream.domain.types import SIGNATURE_BYTES, ZERO_DIGEST, Address, Digest, Signature

MAX_TEXT_CHARS: Final = 4_096
MAX_ENTRIES: Final = 1_024
"""The maximum number of files in a statement. The same limit applies to its evaluations."""

_FIELDS: Final = (
    ("modelId", "bytes32"),
    ("weightsHash", "bytes32"),
    ("files", "bytes32"),
    ("revision", "bytes32"),
    ("licence", "bytes32"),
    ("trainingData", "bytes32"),
    ("evaluations", "bytes32"),
    ("statedAt", "uint256"),
)


def model_domain(chain_id: int, model_registry: Address) -> Eip712Domain:
    return Eip712Domain("Rackstream Model", "1", chain_id, model_registry)


@dataclass(frozen=True, slots=True)
class Evaluation:
    """An evaluation's name, and the SHA-256 of the file with its results."""

    name: str
    result_hash: Digest


@dataclass(frozen=True, slots=True)
class ModelStatement:
    """An owner's description of a registered model: weights, licence, training data, evaluations.

    Attributes:
        name, owner: Identify the registered model.
        weights_hash: The hash in the ModelRegistry; zero if the owner registered none.
        files: The SHA-256 of each file with weights, as model servers load them.
        revision: The commit in the repository that the weights come from; may be empty.
        licence: An SPDX identifier or the licence's text.
        training_data: What the model was trained on, in the owner's words.
        stated_at: The statement's Unix time. A newer statement replaces an older one.
    """

    name: str
    owner: Address
    weights_hash: Digest
    files: tuple[Digest, ...]
    revision: str
    licence: str
    training_data: str
    evaluations: tuple[Evaluation, ...]
    stated_at: int

    @property
    def model_id(self) -> Digest:
        return model_id_of(self.owner, self.name)

    def message(self, domain: Eip712Domain) -> TypedMessage:
        """Build the message that the owner signs. `domain` comes from `model_domain`."""
        evaluations = b"".join(_hashed(item.name) + item.result_hash for item in self.evaluations)
        values = (
            self.model_id,
            self.weights_hash,
            keccak256(b"".join(self.files)),
            _hashed(self.revision),
            _hashed(self.licence),
            _hashed(self.training_data),
            keccak256(evaluations),
            self.stated_at,
        )
        return TypedMessage(domain, "ModelStatement", _FIELDS, values)

    def to_json(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "owner": self.owner,
            "weightsHash": to_hex(self.weights_hash),
            "files": [to_hex(file) for file in self.files],
            "revision": self.revision,
            "licence": self.licence,
            "trainingData": self.training_data,
            "evaluations": [
                {"name": result.name, "resultHash": to_hex(result.result_hash)}
                for result in self.evaluations
            ],
            "statedAt": self.stated_at,
        }

    @classmethod
    def from_json(cls, data: object) -> ModelStatement:
        """Parse a statement. Only name, owner, licence and time are required. Raises Malformed,
        OutOfRange or Oversized.
        """
        data = parse_object(data, "statement")
        name = _text(data, "name")
        if not 0 < len(name) <= MAX_MODEL_CHARS:
            raise Malformed("name", name, f"a name of 1 to {MAX_MODEL_CHARS} characters")
        if not _text(data, "licence"):
            raise Malformed("licence", data.get("licence"), "a licence such as apache-2.0")
        return cls(
            name=name,
            owner=parse_address(data.get("owner"), "owner"),
            weights_hash=parse_digest(data.get("weightsHash", to_hex(ZERO_DIGEST)), "weightsHash"),
            files=tuple(parse_digest(entry, "files") for entry in _entries(data, "files")),
            revision=_text(data, "revision"),
            licence=_text(data, "licence"),
            training_data=_text(data, "trainingData"),
            evaluations=tuple(_evaluation(entry) for entry in _entries(data, "evaluations")),
            stated_at=parse_uint(data.get("statedAt"), "statedAt", 2**40 - 1),
        )


@dataclass(frozen=True, slots=True)
class SignedModelStatement:
    """A statement with its owner's signature. Call `verify` before trusting it."""

    statement: ModelStatement
    signature: Signature = field(repr=False)

    def verify(self, domain: Eip712Domain, owner: Address, registered_weights: Digest) -> None:
        """Check the signature, and that owner and weights match the model's ModelRegistry entry.

        `registered_weights` is zero if no hash is registered. Raises BadSignature or Incoherent.
        """
        stated = self.statement
        if stated.owner != owner:
            raise Incoherent(
                f"the statement about the model {stated.name!r} is signed by {stated.owner}, but"
                f" the model's owner is {owner}",
                value=stated.owner,
                limit=owner,
            )
        self.require_signed(domain)
        if stated.weights_hash != registered_weights:
            raise Incoherent(
                f"the owner's statement about the model {stated.name!r} gives the weights' hash"
                f" as {to_hex(stated.weights_hash)}, but the registered hash is"
                f" {to_hex(registered_weights)}",
                value=to_hex(stated.weights_hash),
                limit=to_hex(registered_weights),
            )

    def require_signed(self, domain: Eip712Domain) -> None:
        """Check that the statement is signed by its `owner`. Raises BadSignature."""
        require_signer(self.statement.message(domain).digest, self.signature, self.statement.owner)

    def to_json(self) -> dict[str, Any]:
        return {**self.statement.to_json(), "signature": to_hex(self.signature)}

    @classmethod
    def from_json(cls, data: object) -> SignedModelStatement:
        """Parse a signed statement. Raises Malformed, OutOfRange or Oversized."""
        statement = ModelStatement.from_json(data)
        assert isinstance(data, Mapping)
        signature = parse_hex(data.get("signature"), "signature", SIGNATURE_BYTES)
        return cls(statement, Signature(signature))


def _hashed(text: str) -> Digest:
    return keccak256(text.encode())


def _text(data: Mapping[str, Any], name: str) -> str:
    text = data.get(name, "")
    # JSON can contain lone surrogates, which UTF-8 cannot encode.
    if not isinstance(text, str) or any("\ud800" <= char <= "\udfff" for char in text):
        raise Malformed(name, text, "a string")
    if len(text) > MAX_TEXT_CHARS:
        raise Oversized(f"characters in the field {name}", len(text), MAX_TEXT_CHARS)
    return text


def _entries(data: Mapping[str, Any], name: str) -> list[Any]:
    entries = parse_list(data.get(name, []), name)
    if len(entries) > MAX_ENTRIES:
        raise Oversized(name, len(entries), MAX_ENTRIES)
    return entries


def _evaluation(data: object) -> Evaluation:
    if not isinstance(data, Mapping):
        raise Malformed("evaluation", data, "an object with name and resultHash")
    return Evaluation(_text(data, "name"), parse_digest(data.get("resultHash"), "resultHash"))
