"""Types of the contracts that decide who may hold shares."""

from __future__ import annotations

from collections.abc import Mapping
from enum import IntEnum
from typing import Any

from rackstream.chain.abi import contract_abi
from rackstream.types import Address


class HoldingRefusal(IntEnum):
    """IHoldingRules.Refusal: why an account cannot send or receive shares."""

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


def attestation_message(
    chain_id: int, identity: Address, attestation: Mapping[str, Any]
) -> dict[str, Any]:
    """The typed data (EIP-712) that a KYC provider signs for `IdentityRegistry.attest`."""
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
