"""Defines the types used by the contracts that decide who may hold and move shares."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.views import Attestation
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import DAY_SECONDS, UINT64_MAX, Address

WHOLE: Final = UINT64_MAX
"""The amount that freezes a whole wallet: its current and future shares, and its income."""

NEVER: Final = 2**40 - 1
"""The expiry time for a pledge that never expires. Only the pledge's taker can end it."""

UNTIL_DELIVERY: Final = (2**16 - 1) * DAY_SECONDS
"""The end of the lock-up that lasts until a Vehicle records the delivery. See Vehicle.LOCKED."""

NOT_ADMITTED: Final = "not admitted"
"""Replaces the contract's own phrase in the reason for a refused transfer."""

DELIVERY_LOCK: Final = (
    "the GPUs’ delivery is recorded. Once all GPUs have passed their test, or the delivery date is"
    " over, anybody can do that with `rackstream offering pay-supplier`"
)
"""That end, as words to follow "locked until"."""

TEST_COUNTRY: Final = 528
"""The country code given to investors who are admitted without a check on test platforms."""


class InvestorClass(IntEnum):
    """The legal category of an investor. A share can have a different lock-up for each."""

    RETAIL = 1
    PROFESSIONAL = 2
    INSTITUTION = 3


class OrderKind(IntEnum):
    """The kind of a legal order. Mirrors the enum IEnforcement.OrderKind."""

    FORCED_TRANSFER = 0
    RECOVERY = 1


class OrderStatus(IntEnum):
    """The stage of a legal order. Mirrors the enum IEnforcement.OrderStatus."""

    NONE = 0
    PROPOSED = 1
    CONFIRMED = 2
    EXECUTED = 3
    CANCELLED = 4


@dataclass(frozen=True, slots=True)
class Order:
    """A legal order to move shares (IEnforcement.Order). `amount` is 0 for a wallet recovery.
    An open order with a `dismissed_agent` waits until a transfer agent in office adopts it."""

    order_id: int
    cluster_id: int
    kind: OrderKind
    status: OrderStatus
    executable_at: int
    expires_at: int
    amount: int
    owner: Address
    to: Address
    reference: bytes
    dismissed_agent: Address | None = None


@dataclass(frozen=True, slots=True)
class HoldingLimits:
    """Limits on who may hold a share (IHoldingRules.HoldingLimits); 0 means no limit.
    `locked_until_day` is the end of each investor class's lock-up, in days since 1970."""

    min_holding: int
    max_holding: int
    max_holders: int
    locked_until_day: tuple[int, ...]
    excludes_countries: bool


class HoldingRefusal(IntEnum):
    """The reason why an account cannot send or receive shares (IHoldingRules.Refusal)."""

    NONE = 0
    SENDER_BLOCKED = 1
    SENDER_LOCKED = 2
    RECEIVER_NOT_ATTESTED = 3
    RECEIVER_BLOCKED = 4
    COUNTRY_EXCLUDED = 5
    SENDER_BELOW_MINIMUM = 6
    RECEIVER_BELOW_MINIMUM = 7
    RECEIVER_ABOVE_MAXIMUM = 8
    TOO_MANY_HOLDERS = 9


def investor_id_of(reference: str, salt: str) -> bytes:
    """Derive a pseudonymous investor id by hashing the KYC provider's salt and reference.

    Only the provider knows the salt, so nobody else can find an investor by guessing references.
    """
    return keccak256(keccak256(salt.encode()) + reference.encode())[:16]


def attestation_struct(attestation: Attestation) -> dict[str, Any]:
    """Convert an attestation to a dict with the Solidity struct's field names."""
    return {
        "wallet": attestation.wallet,
        "investorId": attestation.investor_id,
        "country": attestation.country,
        "investorClass": int(attestation.investor_class),
        "issuedAt": attestation.issued_at,
        "expiresAt": attestation.expires_at,
    }


def attestation_message(
    chain_id: int, identity: Address, attestation: Mapping[str, Any]
) -> dict[str, Any]:
    """Build the EIP-712 typed data that a KYC provider signs for `IdentityRegistry.attest`."""
    struct = contract_abi("IdentityRegistry").functions["attest"].entry["inputs"][0]
    fields = [{"name": part["name"], "type": part["type"]} for part in struct["components"]]
    return {
        "domain": {
            "name": "Rackstream IdentityRegistry",
            "version": "1",
            "chainId": chain_id,
            "verifyingContract": identity,
        },
        "types": {"Attestation": fields},
        "primaryType": "Attestation",
        "message": dict(attestation),
    }
