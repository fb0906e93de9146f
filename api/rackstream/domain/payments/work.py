"""Identifies what a payment is for: a cluster and a model. Mirrors `contracts/types/Work.sol`."""

from typing import Final, NamedTuple

from rackstream.domain.signing.eip712 import address_word, word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address, ClusterId, Digest

NO_MODEL: Final = Digest(bytes(32))
"""The model id of a payment that names no registered model, and so owes no royalty."""


class Work(NamedTuple):
    """The cluster and model that a payment is for. Sorts as the contract requires."""

    cluster_id: ClusterId
    model_id: Digest = NO_MODEL


def model_id_of(owner: Address, name: str) -> Digest:
    """Compute a model's id in the ModelRegistry: `keccak256(abi.encode(owner, name))`."""
    text = name.encode()
    padding = bytes(-len(text) % 32)
    return keccak256(address_word(owner) + word(64) + word(len(text)) + text + padding)
