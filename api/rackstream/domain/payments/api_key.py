"""Encodes a payer's session key as an API key for language-model clients.

An API key is `rk_` followed by three fields in base64url: the payer (20 bytes), the session's
private key (32 bytes) and a checksum (4 bytes). The checksum is the start of the keccak256 of the
first two fields. It distinguishes a mistyped key from a key that is not authorised.

The key's spending limit, gateway and expiry are stored on chain by `InferencePayments.authorise`.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Final

from rackstream.domain.errors import BadApiKey, KeyRefused
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address

PREFIX: Final = "rk_"
API_KEY_CHARS: Final = 78

_PAYER_BYTES: Final = 20
_CHECKED_BYTES: Final = _PAYER_BYTES + 32
_CHECK_BYTES: Final = 4


class ApiKey:
    """A payer and one of its session keys. Its repr and errors do not contain the private key.

    Raises:
        KeyRefused: `secret` is not a secp256k1 private key.
    """

    __slots__ = ("_secret", "payer", "signer")

    def __init__(self, payer: Address, secret: bytes) -> None:
        self.payer = payer
        self.signer = Signer(secret)
        self._secret = secret

    @classmethod
    def parse(cls, text: str) -> ApiKey:
        """Parse an API key. Raises BadApiKey, whose message does not contain the key."""
        if len(text) != API_KEY_CHARS or not text.startswith(PREFIX):
            raise BadApiKey(
                f"the API key has the wrong format: it must be {PREFIX} followed by"
                f" {API_KEY_CHARS - len(PREFIX)} characters"
            )
        try:
            content = urlsafe_b64decode(text.removeprefix(PREFIX) + "=")
        except ValueError:
            raise BadApiKey("the API key is not base64url: copy it again") from None
        # The decoder skips invalid characters and ignores the last two bits.
        if _encoded(content) != text:
            raise BadApiKey("the API key is not base64url: copy it again")
        checked = content[:_CHECKED_BYTES]
        check = content[_CHECKED_BYTES:]
        if keccak256(checked)[:_CHECK_BYTES] != check:
            raise BadApiKey("the API key was miscopied: its checksum is wrong. Copy the key again")
        try:
            return cls(to_address(checked[:_PAYER_BYTES]), checked[_PAYER_BYTES:])
        except KeyRefused as refusal:
            raise BadApiKey(
                f"the API key contains no valid signing key: {refusal.message}"
            ) from None

    def text(self) -> str:
        """The API key as text. It is a secret."""
        checked = address_bytes(self.payer) + self._secret
        return _encoded(checked + keccak256(checked)[:_CHECK_BYTES])

    def __repr__(self) -> str:
        return f"ApiKey(payer={self.payer}, key={self.signer.address})"


def _encoded(content: bytes) -> str:
    return PREFIX + urlsafe_b64encode(content).decode().rstrip("=")
