"""The signed messages of the contract InferencePayments: vouchers, locks and session keys. Also
packs vouchers for `contracts/payments/VoucherBatch.sol`. Amounts are in 10⁻⁶ dollars.

`domain` always comes from `payments_domain`, so a signature is valid for one contract on one chain.
"""

from collections.abc import Mapping, Sequence
from dataclasses import astuple, dataclass, field
from typing import Any, Final

from rackstream.domain.errors import BadSignature, OutOfRange
from rackstream.domain.signing.codec import (
    address_bytes,
    parse_address,
    parse_hex,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.signing.signatures import Signer, require_signer
from rackstream.domain.types import DAY_SECONDS, SIGNATURE_BYTES, UINT64_MAX, Address, Signature

MAX_USD6: Final = 2**56 - 1
"""The largest cumulative amount of a channel or voucher."""

MAX_LOCK_SECONDS: Final = DAY_SECONDS
"""The maximum duration of a lock on a customer's balance, in seconds."""

MAX_PARTS: Final = 127
MAX_PLACE: Final = 255


_VOUCHER_FIELDS: Final = (
    ("payer", "address"),
    ("gateway", "address"),
    ("cumulativeUsd6", "uint256"),
)

_LOCK_FIELDS: Final = (
    ("payer", "address"),
    ("key", "address"),
    ("gateway", "address"),
    ("coverUsd6", "uint256"),
    ("until", "uint256"),
)

_SESSION_FIELDS: Final = (
    ("payer", "address"),
    ("key", "address"),
    ("gateway", "address"),
    ("limitUsd6", "uint256"),
    ("expiresAt", "uint256"),
    ("nonce", "uint256"),
    ("deadline", "uint256"),
)

_BY_CONTRACT: Final = 0x80


def payments_domain(chain_id: int, inference_payments: Address) -> Eip712Domain:
    """Return the EIP-712 domain of InferencePayments, for vouchers, locks and sessions."""
    return Eip712Domain("Rackstream InferencePayments", "1", chain_id, inference_payments)


# -- signed messages ------------------------------------------------------------------------------


def voucher_message(
    domain: Eip712Domain, payer: Address, gateway: Address, cumulative_usd6: int
) -> TypedMessage:
    """Build a voucher's message. It lets `gateway` collect up to `cumulative_usd6` in total from
    the channel of the key that signs it. That key is `payer` itself or one of its session keys."""
    return TypedMessage(domain, "Voucher", _VOUCHER_FIELDS, (payer, gateway, cumulative_usd6))


def lock_message(
    domain: Eip712Domain,
    payer: Address,
    key: Address,
    gateway: Address,
    cover_usd6: int,
    until: int,
) -> TypedMessage:
    """Build the message that lets `gateway` lock `payer`'s funds for the channel of `key`. `Lock`
    explains `cover_usd6` and `until`."""
    return TypedMessage(domain, "Lock", _LOCK_FIELDS, (payer, key, gateway, cover_usd6, until))


@dataclass(frozen=True, slots=True)
class SessionAuthorization:
    """A payer authorises `key` to spend up to `limit_usd6` at `gateway`.

    Attributes:
        limit_usd6: The key's total limit, including the amounts already collected.
        expires_at: The Unix time at which the key expires. Nothing can be collected from then on.
        nonce: The payer's current nonce on chain.
        deadline: The last Unix second at which the authorisation can be submitted.
    """

    payer: Address
    key: Address
    gateway: Address
    limit_usd6: int
    expires_at: int
    nonce: int
    deadline: int

    def message(self, domain: Eip712Domain) -> TypedMessage:
        return TypedMessage(domain, "SessionAuthorization", _SESSION_FIELDS, astuple(self))


# -- vouchers -------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Voucher:
    """A signed voucher. `key` is the payer itself or one of its session keys.

    Attributes:
        cumulative_usd6: The total that the gateway may collect from this key's channel, 0 to
            MAX_USD6.
    """

    payer: Address
    key: Address
    gateway: Address
    cumulative_usd6: int
    signature: Signature = field(repr=False)

    @classmethod
    def signed(
        cls,
        domain: Eip712Domain,
        signer: Signer,
        payer: Address,
        gateway: Address,
        cumulative_usd6: int,
    ) -> Voucher:
        """Sign a voucher. Raises OutOfRange if the amount is negative or above MAX_USD6."""
        _check_usd6("cumulativeUsd6", cumulative_usd6)
        message = voucher_message(domain, payer, gateway, cumulative_usd6)
        return cls(payer, signer.address, gateway, cumulative_usd6, signer.sign(message.digest))

    @classmethod
    def from_payload(cls, payload: object, gateway: Address) -> Voucher:
        """Parse the voucher to `gateway` in a payment's JSON. The signature is not verified.

        Raises:
            Malformed: A field is missing or has the wrong format.
            OutOfRange: The amount is more than a channel can hold.
        """
        payload = parse_object(payload, "payload")
        return cls(
            parse_address(payload.get("payer"), "payer"),
            parse_address(payload.get("key"), "key"),
            gateway,
            parse_uint(payload.get("cumulativeUsd6"), "cumulativeUsd6", MAX_USD6),
            Signature(parse_hex(payload.get("signature"), "signature", SIGNATURE_BYTES)),
        )

    def payload(self) -> dict[str, Any]:
        """Encode the voucher for a payment's JSON. The gateway is omitted: the payment names it."""
        return {
            "payer": self.payer,
            "key": self.key,
            "cumulativeUsd6": str(self.cumulative_usd6),
            "signature": to_hex(self.signature),
        }

    def require_signed(self, domain: Eip712Domain) -> None:
        """Check the signature. Raises BadSignature, which names the actual signer."""
        message = voucher_message(domain, self.payer, self.gateway, self.cumulative_usd6)
        require_signer(message.digest, self.signature, self.key)


# -- locks ----------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Lock:
    """A signed permission for the gateway to lock part of the payer's balance for a channel.

    Attributes:
        cover_usd6: The amount to lock plus all that the channel has paid so far, 0 to MAX_USD6.
        until: The Unix second at which the lock expires.
    """

    payer: Address
    key: Address
    gateway: Address
    cover_usd6: int
    until: int
    signature: Signature = field(repr=False)

    @classmethod
    def signed(
        cls,
        domain: Eip712Domain,
        signer: Signer,
        payer: Address,
        gateway: Address,
        cover_usd6: int,
        until: int,
    ) -> Lock:
        """Sign a lock. Raises OutOfRange if the amount is negative or above MAX_USD6."""
        _check_usd6("coverUsd6", cover_usd6)
        message = lock_message(domain, payer, signer.address, gateway, cover_usd6, until)
        signature = signer.sign(message.digest)
        return cls(
            payer=payer,
            key=signer.address,
            gateway=gateway,
            cover_usd6=cover_usd6,
            until=until,
            signature=signature,
        )

    @classmethod
    def from_payload(cls, payload: object, voucher: Voucher) -> Lock | None:
        """Parse the optional lock beside `voucher` in a payment's JSON. The signature is not
        verified.

        Raises:
            Malformed: A field is missing or has the wrong format.
            OutOfRange: The amount is more than a channel can hold.
        """
        fields = payload.get("lock") if isinstance(payload, Mapping) else None
        if fields is None:
            return None
        fields = parse_object(fields, "lock")
        return cls(
            payer=voucher.payer,
            key=voucher.key,
            gateway=voucher.gateway,
            cover_usd6=parse_uint(fields.get("coverUsd6"), "coverUsd6", MAX_USD6),
            until=parse_uint(fields.get("until"), "until", UINT64_MAX),
            signature=Signature(parse_hex(fields.get("signature"), "signature", SIGNATURE_BYTES)),
        )

    def payload(self) -> dict[str, Any]:
        """Encode the lock for a payment's JSON. Payer, key and gateway follow from the voucher."""
        return {
            "coverUsd6": str(self.cover_usd6),
            "until": self.until,
            "signature": to_hex(self.signature),
        }

    def message(self, domain: Eip712Domain) -> TypedMessage:
        return lock_message(domain, self.payer, self.key, self.gateway, self.cover_usd6, self.until)

    def require_signed(self, domain: Eip712Domain) -> None:
        """Check the signature. Raises BadSignature, which names the actual signer."""
        require_signer(self.message(domain).digest, self.signature, self.key)


# -- packed batches -------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Split:
    """Divides a voucher's money among `Work`s. A `Work` is one model served by one cluster.

    Attributes:
        collected_usd6: The amount already collected from the channel. `parts` divides the rest.
        parts: 1 to MAX_PARTS pairs, which are paid in order. Each has an index into the batch's
            list of works, and an amount in 10⁻⁶ dollars.
    """

    collected_usd6: int
    parts: Sequence[tuple[int, int]]


Allocation = int | Split
"""A voucher's recipients: a `Split`, or the index of the one work that gets all of it."""


def pack_voucher(voucher: Voucher, allocation: Allocation) -> bytes:
    """Encode a voucher signed by a private key, for `InferencePayments.collect`.

    Raises:
        BadSignature: The signature cannot be packed: wrong length, v not 27 or 28, or s too large.
        OutOfRange: An amount, a position or the number of parts does not fit.
    """
    signature = voucher.signature
    if len(signature) != SIGNATURE_BYTES or signature[64] not in (27, 28) or signature[32] >> 7:
        raise BadSignature(
            "the voucher's signature is not canonical ECDSA: it needs 65 bytes, a low s, and a v"
            " of 27 or 28",
            value=voucher.key,
        )
    y_parity = (signature[64] - 27) << 7
    compact = signature[:32] + bytes([signature[32] | y_parity]) + signature[33:64]
    return _packed(voucher.payer, voucher.cumulative_usd6, compact, allocation, 0)


def _packed(
    payer: Address, cumulative_usd6: int, signed: bytes, allocation: Allocation, kind: int
) -> bytes:
    if isinstance(allocation, int):
        count = 0
        allocated = _place(allocation)
    else:
        count = len(allocation.parts)
        if not 1 <= count <= MAX_PARTS:
            raise OutOfRange(
                "the number of cluster and model pairs that one voucher pays for",
                count,
                1,
                MAX_PARTS,
            )
        allocated = _usd6("collectedUsd6", allocation.collected_usd6) + b"".join(
            _place(place) + _usd6("part", amount) for place, amount in allocation.parts
        )
    amount = _usd6("cumulativeUsd6", cumulative_usd6)
    return bytes([count | kind]) + address_bytes(payer) + amount + signed + allocated


def _place(place: int) -> bytes:
    if not 0 <= place <= MAX_PLACE:
        raise OutOfRange(
            "a voucher's index into the batch's list of clusters and models", place, 0, MAX_PLACE
        )
    return bytes([place])


def _usd6(name: str, amount: int) -> bytes:
    _check_usd6(name, amount)
    return amount.to_bytes(7)


def _check_usd6(name: str, amount: int) -> None:
    if not 0 <= amount <= MAX_USD6:
        raise OutOfRange(name, amount, 0, MAX_USD6)


SPARE_USD6: Final = 1_000
"""Vouchers stay this far below a spending limit if they can. That leaves room for later vouchers,
each of which must have a higher total than the one before."""


@dataclass(frozen=True, slots=True)
class ClientLimits:
    """The most that a client lets its key spend at a gateway, in total and for one request. The
    gateway sizes an answer without `max_tokens` by them."""

    total_usd6: int = MAX_USD6
    request_usd6: int = MAX_USD6

    @classmethod
    def from_payload(cls, payload: Mapping[str, Any]) -> ClientLimits:
        """Parse the optional limits beside a voucher. Raises Malformed or OutOfRange."""
        if payload.get("limits") is None:
            return NO_LIMITS
        fields = parse_object(payload["limits"], "limits")
        return cls(
            total_usd6=parse_uint(fields.get("totalUsd6"), "totalUsd6", MAX_USD6),
            request_usd6=parse_uint(fields.get("requestUsd6"), "requestUsd6", MAX_USD6),
        )

    def payload(self) -> dict[str, str]:
        return {"totalUsd6": str(self.total_usd6), "requestUsd6": str(self.request_usd6)}


NO_LIMITS: Final = ClientLimits()
