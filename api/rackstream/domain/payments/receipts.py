"""Receipts: the charge for one request, signed by the gateway.

The receipts of a collection are the leaves of an OpenZeppelin Merkle tree whose root is on chain. A
leaf is the receipt's EIP-712 struct hash. Nobody can present an inner node as a leaf, because the
hashed inputs differ in length: 64 bytes for a node, 512 for a leaf.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from rackstream.domain.errors import Malformed
from rackstream.domain.payments.prices import MAX_MODEL_CHARS, MAX_PRICE, Price, model_hash
from rackstream.domain.payments.vouchers import MAX_USD6
from rackstream.domain.signing.codec import (
    parse_address,
    parse_digest,
    parse_hex,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.types import UINT32_MAX, Address, ClusterId, Digest

RECEIPT_ID_BYTES: Final = 16

NOBODY: Final = Address("0x0000000000000000000000000000000000000000")
"""The placeholder `key` in receipts of x402 payments, which have no voucher."""

_FIELDS: Final = (
    ("id", "bytes32"),
    ("gateway", "address"),
    ("payer", "address"),
    ("key", "address"),
    ("promisedUsd6", "uint256"),
    ("clusterId", "uint256"),
    ("model", "bytes32"),
    ("requestHash", "bytes32"),
    ("answerHash", "bytes32"),
    ("inputTokens", "uint256"),
    ("outputTokens", "uint256"),
    ("inputPrice", "uint256"),
    ("outputPrice", "uint256"),
    ("chargeUsd6", "uint256"),
    ("servedAt", "uint256"),
)


@dataclass(frozen=True, slots=True)
class Receipt:
    """The charge for one request.

    Attributes:
        id: Sixteen bytes that the customer receives before the response: random, or a hash of the
            request's x402 payment.
        gateway: The gateway that served the request and signs the receipt.
        payer, key: The paying account, and the key that signed the voucher. They may be equal.
        promised_usd6: The voucher's cumulative amount, or for x402 the amount paid. It is zero if
            the customer sent an API key and left the signing of vouchers to the gateway.
        request_hash, answer_hash: SHA-256 of the bodies as the customer sent and received them.
        input_tokens, output_tokens: The metered tokens.
        price: The price that applied. The input price averages cached and uncached tokens.
        charge_usd6: In 10⁻⁶ dollars.
        served_at: The Unix second at which the response ended.
    """

    id: bytes
    gateway: Address
    payer: Address
    key: Address
    promised_usd6: int
    cluster_id: ClusterId
    model: str
    request_hash: Digest
    answer_hash: Digest
    input_tokens: int
    output_tokens: int
    price: Price
    charge_usd6: int
    served_at: int

    @property
    def has_own_payment(self) -> bool:
        """Whether the request has its own payment (x402) instead of a voucher."""
        return self.key == NOBODY

    def message(self, domain: Eip712Domain) -> TypedMessage:
        """The message that the gateway signs; its struct hash is the Merkle leaf. `domain` comes
        from `gateway_domain`."""
        values = (
            self.id.ljust(32, b"\0"),
            self.gateway,
            self.payer,
            self.key,
            self.promised_usd6,
            int(self.cluster_id),
            model_hash(self.model),
            self.request_hash,
            self.answer_hash,
            self.input_tokens,
            self.output_tokens,
            self.price.input,
            self.price.output,
            self.charge_usd6,
            self.served_at,
        )
        return TypedMessage(domain, "Receipt", _FIELDS, values)

    def to_json(self) -> dict[str, Any]:
        return {
            "id": self.id.hex(),
            "gateway": self.gateway,
            "payer": self.payer,
            "key": self.key,
            "promisedUsd6": str(self.promised_usd6),
            "clusterId": self.cluster_id,
            "model": self.model,
            "requestHash": to_hex(self.request_hash),
            "answerHash": to_hex(self.answer_hash),
            "inputTokens": self.input_tokens,
            "outputTokens": self.output_tokens,
            "inputPrice": self.price.input,
            "outputPrice": self.price.output,
            "chargeUsd6": str(self.charge_usd6),
            "servedAt": self.served_at,
        }

    @classmethod
    def from_json(cls, data: object) -> Receipt:
        """Parse a receipt from JSON. Raises Malformed or OutOfRange."""
        data = parse_object(data, "receipt")

        def uint(name: str, most: int) -> int:
            return parse_uint(data.get(name), name, most)

        model = data.get("model")
        if not isinstance(model, str) or len(model) > MAX_MODEL_CHARS:
            raise Malformed("model", model, f"a name of at most {MAX_MODEL_CHARS} characters")
        return cls(
            id=parse_receipt_id(data.get("id")),
            gateway=parse_address(data.get("gateway"), "gateway"),
            payer=parse_address(data.get("payer"), "payer"),
            key=parse_address(data.get("key"), "key"),
            promised_usd6=uint("promisedUsd6", MAX_USD6),
            cluster_id=ClusterId(uint("clusterId", UINT32_MAX)),
            model=model,
            request_hash=parse_digest(data.get("requestHash"), "requestHash"),
            answer_hash=parse_digest(data.get("answerHash"), "answerHash"),
            input_tokens=uint("inputTokens", UINT32_MAX),
            output_tokens=uint("outputTokens", UINT32_MAX),
            price=Price(uint("inputPrice", MAX_PRICE), uint("outputPrice", MAX_PRICE)),
            charge_usd6=uint("chargeUsd6", MAX_USD6),
            served_at=uint("servedAt", 2**40 - 1),
        )


def parse_receipt_id(text: object) -> bytes:
    """Parse an id of 32 hex digits. Raises Malformed."""
    if isinstance(text, str):
        with suppress(Malformed):
            return parse_hex(f"0x{text}", "receipt id", RECEIPT_ID_BYTES)
    raise Malformed("receipt id", text, "32 hex digits, as in the response header Receipt-Id")
