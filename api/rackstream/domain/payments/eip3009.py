"""Payments of the x402 scheme `exact`: EIP-3009 authorisations of a stablecoin transfer, which
anyone may submit. Amounts are in 10⁻⁶ dollars.

The module creates the message that the payer signs, the bytes that
`contracts/payments/PaymentBatch.sol` reads, and the `payload` of an x402 payment:

    {"signature": "0x…", "authorization": {"from": "0x…", "to": "0x…", "value": "1000",
     "validAfter": "0", "validBefore": "1700000060", "nonce": "0x…32 bytes"}}
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from rackstream.domain.errors import Malformed, OutOfRange, Oversized
from rackstream.domain.payments.receipts import RECEIPT_ID_BYTES
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import (
    address_bytes,
    parse_address,
    parse_digest,
    parse_hex,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage, address_word, word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.signing.wrapped_signature import is_wrapped, unwrapped
from rackstream.domain.types import UINT256_MAX, Address, Digest

MAX_VALUE_USD6: Final = 2**56 - 1
"""The largest payment that the settler accepts."""

MAX_TIME: Final = 2**40 - 1
"""The latest Unix time that fits into the packed format of X402Settler."""

MAX_SIGNATURE_BYTES: Final = 2_048

_MAX_WRAPPED_BYTES: Final = 6_144
"""The maximum size of an ERC-6492 signature, which must fit into an HTTP header."""

AUTHORIZATION_FIELDS: Final = (
    ("from", "address"),
    ("to", "address"),
    ("value", "uint256"),
    ("validAfter", "uint256"),
    ("validBefore", "uint256"),
    ("nonce", "bytes32"),
)


@dataclass(frozen=True, slots=True)
class Authorization:
    """An EIP-3009 transfer authorisation. It is valid strictly between its two Unix times."""

    payer: Address
    to: Address
    value: int
    valid_after: int
    valid_before: int
    nonce: Digest

    def message(self, domain: Eip712Domain) -> TypedMessage:
        """Build the message that the payer signs. `domain` is the stablecoin's EIP-712 domain."""
        values = (
            self.payer,
            self.to,
            self.value,
            self.valid_after,
            self.valid_before,
            bytes(self.nonce),
        )
        return TypedMessage(domain, "TransferWithAuthorization", AUTHORIZATION_FIELDS, values)

    @property
    def entry(self) -> tuple[int, int]:
        """Encode this payment as the two 256-bit words that X402Settler emits on success."""
        payer = int.from_bytes(address_bytes(self.payer))
        return payer << 96 | self.value, int.from_bytes(self.nonce)

    @property
    def receipt_id(self) -> bytes:
        """The id of this payment's receipt, derived from payer and nonce. Payers choose their own
        nonces. Without the payer in the id, one payer could copy another's receipt id."""
        return receipt_id_of(self.payer, self.nonce)

    @property
    def unused_hash(self) -> Digest:
        """The hash to record if the payment bought nothing and so has no receipt. A payer cannot
        choose a nonce that makes this hash equal to the hash of a real receipt."""
        return unused_hash_of(self.payer, self.nonce)


def receipt_id_of(payer: Address, nonce: Digest) -> bytes:
    return keccak256(address_bytes(payer) + nonce)[:RECEIPT_ID_BYTES]


def unused_hash_of(payer: Address, nonce: Digest) -> Digest:
    return keccak256(b"unused" + address_bytes(payer) + nonce)


@dataclass(frozen=True, slots=True)
class ExactPayment:
    """An authorisation with its payer's signature, which is not verified yet.

    If the payer is a contract account, the signature can have any format. ERC-6492 lets such an
    account sign before it is deployed. `may_be_undeployed` is true for a signature of that kind.
    """

    authorization: Authorization
    signature: bytes = field(repr=False)
    may_be_undeployed: bool = field(default=False, compare=False)

    @classmethod
    def signed(
        cls, authorization: Authorization, domain: Eip712Domain, signer: Signer
    ) -> ExactPayment:
        return cls(authorization, signer.sign(authorization.message(domain).digest))

    @classmethod
    def from_payload(cls, payload: Mapping[str, Any]) -> ExactPayment:
        """Parse the `payload` of an x402 payment. Raises Malformed, OutOfRange or Oversized."""
        fields = parse_object(payload.get("authorization"), "authorization")
        authorization = Authorization(
            payer=parse_address(fields.get("from"), "from"),
            to=parse_address(fields.get("to"), "to"),
            value=parse_uint(fields.get("value"), "value", UINT256_MAX),
            valid_after=parse_uint(fields.get("validAfter"), "validAfter", UINT256_MAX),
            valid_before=parse_uint(fields.get("validBefore"), "validBefore", UINT256_MAX),
            nonce=parse_digest(fields.get("nonce"), "nonce"),
        )
        text = payload.get("signature")
        size = (len(text) - 2) // 2 if isinstance(text, str) else 0
        if size > _MAX_WRAPPED_BYTES:
            raise Oversized("bytes in the signature", size, _MAX_WRAPPED_BYTES)
        if size <= 0:
            raise Malformed("signature", text, "0x and hex digits")
        given = parse_hex(text, "signature", size)
        signature = unwrapped(given)
        if len(signature) > MAX_SIGNATURE_BYTES:
            raise Oversized("bytes in the signature", len(signature), MAX_SIGNATURE_BYTES)
        return cls(authorization, signature, is_wrapped(given))

    def to_payload(self) -> dict[str, Any]:
        auth = self.authorization
        return {
            "signature": to_hex(self.signature),
            "authorization": {
                "from": auth.payer,
                "to": auth.to,
                "value": str(auth.value),
                "validAfter": str(auth.valid_after),
                "validBefore": str(auth.valid_before),
                "nonce": to_hex(auth.nonce),
            },
        }

    def packed(self) -> bytes:
        """Encode the payment for X402Settler. Raises OutOfRange if a value does not fit."""
        auth = self.authorization
        _require("value", auth.value, MAX_VALUE_USD6)
        _require("validAfter", auth.valid_after, MAX_TIME)
        _require("validBefore", auth.valid_before, MAX_TIME)
        return (
            address_bytes(auth.payer)
            + auth.value.to_bytes(7, "big")
            + auth.valid_before.to_bytes(5, "big")
            + auth.nonce
            + auth.valid_after.to_bytes(5, "big")
            + len(self.signature).to_bytes(2, "big")
            + self.signature
        )


def credit_words(unused: Iterable[int]) -> list[int]:
    """Encode for X402Settler how much of each payment in a batch was not used."""
    return [place << 64 | amount for place, amount in enumerate(unused) if amount]


def batch_id(gateway: Address, work: Work, entries: Sequence[int]) -> Digest:
    """Compute the id by which X402Settler tracks a settled batch until its usage is reported."""
    return keccak256(
        address_word(gateway)
        + word(work.cluster_id)
        + work.model_id
        + word(128)
        + word(len(entries))
        + b"".join(map(word, entries))
    )


def _require(name: str, value: int, maximum: int) -> None:
    if value > maximum:
        raise OutOfRange(name, value, 0, maximum)
