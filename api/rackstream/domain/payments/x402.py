"""The HTTP headers of x402, version 2: the payment terms of a request, the payment, and its result.
Each contains base64-encoded JSON:

    PAYMENT-REQUIRED   {"x402Version": 2, "error": "…", "resource": {"url": "…"},
                        "accepts": [offer, …]}
    PAYMENT-SIGNATURE  {"x402Version": 2, "accepted": offer, "payload": {…}}
    PAYMENT-RESPONSE   {"success": true, "transaction": "0x…", "network": "eip155:8453",
                        "payer": "0x…", "amount": "1000"}

    offer  {"scheme": "exact", "network": "eip155:8453", "amount": "1000", "asset": "0x…",
            "payTo": "0x…", "maxTimeoutSeconds": 60, "extra": {"name": "USDC", "version": "2"}}

The contents of `payload` and `extra` depend on the scheme; the module `eip3009` handles the scheme
`exact`. The only extension used is `payment-identifier`, the client's key for retrying a request.
Other fields, such as `resource`, are not part of the payment and are ignored. Amounts are in the
asset's smallest unit, here 10⁻⁶ dollars.
"""

import base64
import binascii
import json
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from pydantic_core import to_json

from rackstream.domain.errors import Duplicated, Incoherent, Malformed, Oversized
from rackstream.domain.signing.codec import parse_address, parse_object, parse_uint
from rackstream.domain.types import UINT32_MAX, UINT256_MAX, Address

X402_VERSION: Final = 2

PAYMENT_REQUIRED_HEADER: Final = "PAYMENT-REQUIRED"
PAYMENT_SIGNATURE_HEADER: Final = "PAYMENT-SIGNATURE"
PAYMENT_RESPONSE_HEADER: Final = "PAYMENT-RESPONSE"

MAX_HEADER_CHARACTERS: Final = 16 * 1024
"""The longest accepted header. It leaves room for a contract account's long signature, and most
servers reject longer headers anyway."""

MAX_OFFERS: Final = 32

PAYMENT_IDENTIFIER: Final = "payment-identifier"
"""The name of the x402 extension with which a client gives a payment its own identifier."""

_IDENTIFIER: Final = re.compile(r"[a-zA-Z0-9_-]{16,128}\Z")
_EXTENSIONS: Final = {
    PAYMENT_IDENTIFIER: {
        "info": {"required": False},
        "schema": {
            "$schema": "https://json-schema.org/draft/2020-12/schema",
            "type": "object",
            "properties": {
                "required": {"type": "boolean"},
                "id": {
                    "type": "string",
                    "minLength": 16,
                    "maxLength": 128,
                    "pattern": "^[a-zA-Z0-9_-]+$",
                },
            },
            "required": ["required"],
        },
    }
}

_NETWORK = re.compile(r"[-a-z0-9]{3,8}:[-_a-zA-Z0-9]{1,32}\Z")
_EIP155 = re.compile(r"eip155:([1-9][0-9]{0,15})\Z")
_SCHEME = re.compile(r"[a-z][a-z0-9-]{0,31}\Z")
_TRANSACTION = re.compile(r"(?:0x[0-9a-f]{64})?\Z")


def network_of(chain_id: int) -> str:
    """Return a chain's CAIP-2 name, such as `eip155:8453`."""
    return f"eip155:{chain_id}"


def chain_id_of(network: str) -> int:
    """The chain id in a CAIP-2 name. Raises Malformed if it is not an EVM chain."""
    found = _EIP155.match(network)
    if found is None:
        raise Malformed("network", network, "eip155:<chain id>, such as eip155:8453")
    return int(found[1])


@dataclass(frozen=True, slots=True)
class Offer:
    """One way to pay for a request. x402 calls this "payment requirements".

    Attributes:
        network: The chain's CAIP-2 name.
        amount: In the asset's smallest unit.
        max_timeout_seconds: How long the payer's signature should be valid.
        extra: Defined by the scheme; JSON.
    """

    scheme: str
    network: str
    amount: int
    asset: Address
    pay_to: Address
    max_timeout_seconds: int
    extra: Mapping[str, Any] = field(default_factory=dict)

    def is_accepted_by(self, accepted: Offer) -> bool:
        """Whether `accepted`, the client's copy, equals this offer. Ignores keys added to
        `extra`."""
        return self._terms == accepted._terms and all(
            name in accepted.extra and accepted.extra[name] == value
            for name, value in self.extra.items()
        )

    @property
    def _terms(self) -> tuple[object, ...]:
        return (
            self.scheme,
            self.network,
            self.amount,
            self.asset,
            self.pay_to,
            self.max_timeout_seconds,
        )

    def to_json(self) -> dict[str, Any]:
        return {
            "scheme": self.scheme,
            "network": self.network,
            "amount": str(self.amount),
            "asset": self.asset,
            "payTo": self.pay_to,
            "maxTimeoutSeconds": self.max_timeout_seconds,
            "extra": dict(self.extra),
        }

    @classmethod
    def from_json(cls, data: object, name: str = "offer") -> Offer:
        """Parse the JSON. Raises Malformed or OutOfRange."""
        fields = parse_object(data, name)
        return cls(
            scheme=_matching(fields.get("scheme"), f"{name}.scheme", _SCHEME, "a scheme's name"),
            network=_network(fields.get("network"), f"{name}.network"),
            amount=parse_uint(fields.get("amount"), f"{name}.amount", UINT256_MAX),
            asset=parse_address(fields.get("asset"), f"{name}.asset"),
            pay_to=parse_address(fields.get("payTo"), f"{name}.payTo"),
            max_timeout_seconds=parse_uint(
                fields.get("maxTimeoutSeconds"), f"{name}.maxTimeoutSeconds", UINT32_MAX
            ),
            extra=parse_object(_or(fields.get("extra"), {}), f"{name}.extra"),
        )


@dataclass(frozen=True, slots=True)
class PaymentRequired:
    """The price of a request and the ways to pay it.

    Attributes:
        error: Why a payment is missing or was rejected.
        url: The requested URL.
        accepts: 1 to 32 offers.
    """

    error: str
    url: str
    accepts: tuple[Offer, ...]

    def to_json(self) -> dict[str, Any]:
        return {
            "x402Version": X402_VERSION,
            "error": self.error,
            "resource": {"url": self.url},
            "accepts": [offer.to_json() for offer in self.accepts],
            "extensions": _EXTENSIONS,
        }

    def to_header(self) -> str:
        return encode_header(self.to_json())

    @classmethod
    def from_header(cls, text: str) -> PaymentRequired:
        """Parse the PAYMENT-REQUIRED header. Raises Malformed, Oversized, OutOfRange or
        Incoherent."""
        fields = decode_header(text, PAYMENT_REQUIRED_HEADER)
        _require_version(fields)
        accepts = fields.get("accepts")
        if not isinstance(accepts, list) or not accepts:
            raise Malformed("accepts", accepts, "a list of offers")
        if len(accepts) > MAX_OFFERS:
            raise Oversized("x402 payment offers", len(accepts), MAX_OFFERS)
        resource = parse_object(_or(fields.get("resource"), {}), "resource")
        return cls(
            error=_text(_or(fields.get("error"), ""), "error"),
            url=_text(_or(resource.get("url"), ""), "resource.url"),
            accepts=tuple(
                Offer.from_json(offer, f"accepts[{at}]") for at, offer in enumerate(accepts)
            ),
        )


@dataclass(frozen=True, slots=True)
class Payment:
    """A client's unverified payment for a request. x402 calls this a "payment payload".

    Attributes:
        accepted: The client's copy of the offer that it chose. The copy may have been altered.
        payload: Defined by the scheme; JSON.
        identifier: The payment's identifier, if the client chose one.
    """

    accepted: Offer
    payload: Mapping[str, Any]
    identifier: str | None = None

    def to_json(self) -> dict[str, Any]:
        return {
            "x402Version": X402_VERSION,
            "accepted": self.accepted.to_json(),
            "payload": dict(self.payload),
        }

    def to_header(self) -> str:
        return encode_header(self.to_json())

    @classmethod
    def from_json(cls, data: object) -> Payment:
        """Parse the JSON. Raises Malformed, OutOfRange or Incoherent."""
        fields = parse_object(data, "payment")
        _require_version(fields)
        return cls(
            accepted=Offer.from_json(fields.get("accepted"), "accepted"),
            payload=parse_object(fields.get("payload"), "payload"),
            identifier=_identifier(fields),
        )

    @classmethod
    def from_header(cls, text: str) -> Payment:
        """Parse the PAYMENT-SIGNATURE header. Raises Malformed, Oversized, OutOfRange or
        Incoherent."""
        return cls.from_json(decode_header(text, PAYMENT_SIGNATURE_HEADER))


def _identifier(payment: Mapping[str, Any]) -> str | None:
    """Parse the payment's identifier. Return None if the extension or its `id` is missing."""
    if payment.get("extensions") is None:
        return None
    extensions = parse_object(payment["extensions"], "extensions")
    extension = parse_object(_or(extensions.get(PAYMENT_IDENTIFIER), {}), PAYMENT_IDENTIFIER)
    found = parse_object(_or(extension.get("info"), {}), f"{PAYMENT_IDENTIFIER}.info").get("id")
    if found is None:
        return None
    return _matching(
        found,
        f"{PAYMENT_IDENTIFIER}.id",
        _IDENTIFIER,
        "16 to 128 letters, digits, hyphens or underscores",
    )


@dataclass(frozen=True, slots=True)
class PaymentResponse:
    """The result of a payment. x402 calls this a "settle response".

    Attributes:
        transaction: The hash of the settling transaction. Empty if there is none, as for a voucher.
        amount: The charge, if known.
        error_reason: An error code of x402, if the payment failed.
    """

    success: bool
    network: str
    transaction: str = ""
    payer: Address | None = None
    amount: int | None = None
    error_reason: str | None = None
    error_message: str | None = None

    def to_json(self) -> dict[str, Any]:
        fields = {
            "success": self.success,
            "transaction": self.transaction,
            "network": self.network,
            "payer": self.payer,
            "amount": None if self.amount is None else str(self.amount),
            "errorReason": self.error_reason,
            "errorMessage": self.error_message,
        }
        return {name: value for name, value in fields.items() if value is not None}

    def to_header(self) -> str:
        return encode_header(self.to_json())

    @classmethod
    def from_header(cls, text: str) -> PaymentResponse:
        """Parse the PAYMENT-RESPONSE header. Raises Malformed, Oversized or OutOfRange."""
        fields = decode_header(text, PAYMENT_RESPONSE_HEADER)
        success = fields.get("success")
        payer = fields.get("payer")
        amount = fields.get("amount")
        if not isinstance(success, bool):
            raise Malformed("success", success, "true or false")
        reason = fields.get("errorReason")
        message = fields.get("errorMessage")
        return cls(
            success=success,
            network=_network(fields.get("network"), "network"),
            transaction=_matching(
                fields.get("transaction"), "transaction", _TRANSACTION, "a transaction's hash"
            ),
            payer=None if payer is None else parse_address(payer, "payer"),
            amount=None if amount is None else parse_uint(amount, "amount", UINT256_MAX),
            error_reason=None if reason is None else _text(reason, "errorReason"),
            error_message=None if message is None else _text(message, "errorMessage"),
        )


def encode_header(data: Mapping[str, Any]) -> str:
    return base64.b64encode(to_json(data)).decode()


def decode_header(text: str, name: str) -> Mapping[str, Any]:
    """Decode the JSON object in a header.

    Raises:
        Oversized: The header has more than 16,384 characters.
        Malformed: It is not padded standard base64 of a JSON object in UTF-8, contains NaN or
            Infinity, or is nested too deeply.
        Duplicated: A key occurs twice, which parsers interpret differently.
    """
    if len(text) > MAX_HEADER_CHARACTERS:
        raise Oversized(f"characters in {name}", len(text), MAX_HEADER_CHARACTERS)
    try:
        decoded = base64.b64decode(text, validate=True).decode()
    except binascii.Error, ValueError:
        raise Malformed(name, text, "base64 of UTF-8") from None
    return parse_json(decoded, name)


def parse_json(text: str, name: str) -> Mapping[str, Any]:
    """Parse a JSON object. Raises Malformed or Duplicated."""
    try:
        data = _DECODER.decode(text)
    except ValueError, RecursionError:
        raise Malformed(name, text, "JSON") from None
    return parse_object(data, name)


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) < len(pairs):
        raise Duplicated("the JSON key", Counter(name for name, _ in pairs).most_common(1)[0][0])
    return fields


def _refuse_constant(name: str) -> None:
    raise ValueError(name)


# The decoder is created once, because every request needs it.
_DECODER: Final = json.JSONDecoder(object_pairs_hook=_unique, parse_constant=_refuse_constant)


def _require_version(fields: Mapping[str, Any]) -> None:
    version = fields.get("x402Version")
    if type(version) is not int or version != X402_VERSION:
        raise Incoherent(
            f"x402Version is {version!r}, but only {X402_VERSION} is supported",
            value=version,
            limit=X402_VERSION,
        )


def _or(value: object, default: object) -> object:
    return default if value is None else value


def _text(value: object, name: str) -> str:
    if not isinstance(value, str):
        raise Malformed(name, value, "a string")
    return value


def _matching(value: object, name: str, pattern: re.Pattern[str], expected: str) -> str:
    if not isinstance(value, str) or pattern.match(value) is None:
        raise Malformed(name, value, expected)
    return value


def _network(value: object, name: str) -> str:
    return _matching(value, name, _NETWORK, "a network id such as eip155:8453 (CAIP-2)")
