"""Signatures of contract accounts that may not be deployed yet (ERC-6492).

A wrapped signature is the ABI encoding of (factory, calldata, signature), followed by a fixed
32-byte suffix. Calling the factory with that calldata deploys the account.
"""

from typing import Final

from rackstream.domain.errors import Malformed
from rackstream.domain.signing.codec import to_hex

_MARK: Final = bytes.fromhex("6492" * 16)
_WORD: Final = 32


def is_wrapped(signature: bytes) -> bool:
    return signature.endswith(_MARK)


def unwrapped(signature: bytes) -> bytes:
    """Remove a signature's ERC-6492 wrapper, if it has one. Raises Malformed."""
    if not is_wrapped(signature):
        return signature
    content = signature[: -len(_MARK)]
    # The signature is the third ABI value. Its word is the offset of its length and bytes.
    place = int.from_bytes(content[2 * _WORD : 3 * _WORD])
    start = place + _WORD
    size = int.from_bytes(content[place:start])
    if len(content) < 3 * _WORD or start > len(content) or not 0 < size <= len(content) - start:
        raise Malformed("signature", to_hex(signature), "an ERC-6492 signature")
    return content[start : start + size]
