"""Sentences about income and claims."""

from __future__ import annotations

from typing import Final

from rackstream.chain.explain import Reverts

NOTHING_TO_CLAIM: Final = "There is nothing to claim yet."

REVERTS: Final[Reverts] = {
    "ClusterShare_NothingToClaim": NOTHING_TO_CLAIM,
    "ClusterShare_IncomeFrozen": (
        "An order has frozen this address and holds its income. The income stays yours."
    ),
    "ClusterShare_InvalidPayee": "The share’s own contract cannot be paid. Choose another address.",
    "HolderDesk_TooLittleGas": (
        "The transaction had too little gas. Claim again with the gas limit that your wallet"
        " suggests."
    ),
}
