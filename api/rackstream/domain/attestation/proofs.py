"""Proofs that GPU chips exist, and the hourly challenges that the chips answer.

A challenge is a reporter's signature of an epoch's number. Chips sign a nonce, which is the hash of
the challenges of over a third of the reporters. At least one of these reporters is honest and does
not sign early, so nobody knows the nonce before the hour begins. A proof looks like this:

    {"clusterId": 1, "agent": "0x…", "epoch": 480000, "challenges": ["0x…", …],
     "certificates": ["<DER in base64>", …], "signature": "0x…",
     "reports": [{"gpu": "GPU-…+2921CE551E4EEDA3", "report": "<base64>", "certificates": [0, …]}]}
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from hashlib import sha256
from typing import Any, Final, NamedTuple

from rackstream.domain.attestation.verifier import Evidence
from rackstream.domain.errors import BadSignature, InvalidInput, Malformed, Oversized
from rackstream.domain.formatting import counted
from rackstream.domain.signing.codec import (
    parse_address,
    parse_hex,
    parse_json,
    parse_list,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage, address_word, word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer, recover, require_signer
from rackstream.domain.types import (
    SIGNATURE_BYTES,
    UINT32_MAX,
    Address,
    ClusterId,
    Digest,
    Epoch,
    Signature,
)

MAX_PROOF_BYTES: Final = 1024 * 1024
MAX_REPORTS: Final = 64

LATE_EPOCHS: Final = 2
"""Reporters accept a proof that is at most this many hours late. Without this limit, an operator
could delay its reports, rent chips briefly, and prove a whole past week with them."""

_MAX_CHALLENGES: Final = 31
_MAX_CHAIN: Final = 16
_MAX_NAME_CHARS: Final = 256
_FIELDS: Final = (
    ("clusterId", "uint32"),
    ("agent", "address"),
    ("epoch", "uint32"),
    ("contentHash", "bytes32"),
)


class TooFewChallenges(InvalidInput):
    """A proof has so few challenges that dishonest reporters could have chosen its nonce."""

    code = "too-few-challenges"


def challenge(domain: Eip712Domain, epoch: Epoch) -> TypedMessage:
    """Build the message that reporters sign once `epoch` begins. Pass the agents' `domain`."""
    return TypedMessage(domain, "Challenge", (("epoch", "uint32"),), (epoch,))


def challenges_needed(reporters: int) -> int:
    return reporters // 3 + 1


class GpuReport(NamedTuple):
    """A GPU's name in the manifest, and its chip's attestation report."""

    gpu: str
    evidence: Evidence


@dataclass(frozen=True)
class Proof:
    """One agent's GPU attestation reports for an epoch. Its methods take an `agent_domain`."""

    cluster_id: ClusterId
    agent: Address
    epoch: Epoch
    challenges: Sequence[Signature]
    reports: Sequence[GpuReport] = ()
    signature: bytes = b""

    def nonce(self, domain: Eip712Domain) -> bytes:
        """The nonce that the chips must sign. It does not depend on `reports`."""
        return keccak256(
            word(domain.chain_id)
            + address_word(domain.verifying_contract)
            + word(self.cluster_id)
            + address_word(self.agent)
            + word(self.epoch)
            + b"".join(sorted(self.challenges))
        )

    def digest(self, domain: Eip712Domain) -> Digest:
        """Return the digest that the agent signs. It is also the proof's id."""
        values = (self.cluster_id, self.agent, self.epoch, self._content_hash)
        return TypedMessage(domain, "Proof", _FIELDS, values).digest

    def signed_by(self, signer: Signer, domain: Eip712Domain) -> Proof:
        return replace(self, signature=signer.sign(self.digest(domain)))

    def verify(self, domain: Eip712Domain) -> Digest:
        """Check the agent's signature, and return the proof's id. Raises BadSignature."""
        digest = self.digest(domain)
        require_signer(digest, self.signature, self.agent)
        return digest

    def check_challenges(
        self, domain: Eip712Domain, reporter_sets: Iterable[Collection[Address]]
    ) -> None:
        """Raise TooFewChallenges unless over a third of the reporters signed a challenge. If the
        hour has several `reporter_sets`, it is enough that one set meets this threshold. Invalid
        challenges are ignored, so that one lying reporter cannot spoil every proof."""
        digest = challenge(domain, self.epoch).digest
        signers = set[Address]()
        for signature in self.challenges:
            with suppress(BadSignature):
                signers.add(recover(digest, signature))
        found = 0
        needed = 1
        for reporters in reporter_sets:
            found = len(signers.intersection(reporters))
            needed = challenges_needed(len(reporters))
            if found >= needed:
                return
        raise TooFewChallenges(
            f"the hardware proof for epoch {self.epoch} answers the challenges of only"
            f" {counted(found, 'reporter')}, but needs {needed}",
            value=found,
            limit=needed,
        )

    def to_json(self) -> bytes:
        """Encode the proof as one line of JSON, in which each certificate occurs once."""
        document = {
            "clusterId": self.cluster_id,
            "agent": self.agent,
            "epoch": self.epoch,
            "challenges": list(map(to_hex, self.challenges)),
            "certificates": [b64encode(der).decode() for der in self._certificates],
            "reports": [
                {
                    "gpu": gpu,
                    "report": b64encode(evidence.report).decode(),
                    "certificates": [self._certificates[der] for der in evidence.certificates],
                }
                for gpu, evidence in self.reports
            ],
            "signature": to_hex(self.signature),
        }
        return json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()

    @cached_property
    def _certificates(self) -> Mapping[bytes, int]:
        used = dict.fromkeys(der for _, evidence in self.reports for der in evidence.certificates)
        return {der: number for number, der in enumerate(used)}

    @cached_property
    def _content_hash(self) -> bytes:
        hashes = {der: sha256(der).digest() for der in self._certificates}
        parts = [b"".join(self.challenges)]
        for gpu, (report, certificates) in self.reports:
            parts += gpu.encode(), report, b"".join(hashes[der] for der in certificates)
        return sha256(b"".join(sha256(part).digest() for part in parts)).digest()


def parse_proof(body: bytes) -> Proof:
    """Parse a proof without verifying it. Raises Malformed, OutOfRange or Oversized."""
    if len(body) > MAX_PROOF_BYTES:
        raise Oversized("bytes in the hardware proof", len(body), MAX_PROOF_BYTES)
    document = parse_json(body, "proof")
    entries = _list(document, "reports", MAX_REPORTS)
    listed = _list(document, "certificates", MAX_REPORTS * _MAX_CHAIN)
    certificates = [_base64(text, "certificates") for text in listed]
    return Proof(
        cluster_id=ClusterId(parse_uint(document.get("clusterId"), "clusterId", UINT32_MAX)),
        agent=parse_address(document.get("agent"), "agent"),
        epoch=Epoch(parse_uint(document.get("epoch"), "epoch", UINT32_MAX)),
        challenges=[
            Signature(parse_hex(text, "challenges", SIGNATURE_BYTES))
            for text in _list(document, "challenges", _MAX_CHALLENGES)
        ],
        reports=[_report(entry, certificates) for entry in entries],
        signature=parse_hex(document.get("signature"), "signature", SIGNATURE_BYTES),
    )


def _report(entry: Any, certificates: Sequence[bytes]) -> GpuReport:
    chain = tuple(
        certificates[parse_uint(number, "certificates", len(certificates) - 1)]
        for number in _list(entry, "certificates", _MAX_CHAIN)
    )
    gpu = entry.get("gpu")
    if not (isinstance(gpu, str) and len(gpu) <= _MAX_NAME_CHARS and gpu.isprintable()):
        raise Malformed("gpu", gpu, "a GPU's name as in the manifest")
    return GpuReport(gpu, Evidence(_base64(entry.get("report"), "report"), chain))


def _list(document: object, field: str, limit: int) -> list[Any]:
    value = parse_list(document.get(field) if isinstance(document, Mapping) else None, field)
    if len(value) > limit:
        raise Oversized(field, len(value), limit)
    return value


def _base64(text: object, field: str) -> bytes:
    if isinstance(text, str):
        with suppress(ValueError):
            return b64decode(text, validate=True)
    raise Malformed(field, text, "base64")
