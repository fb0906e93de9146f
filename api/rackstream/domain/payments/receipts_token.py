"""Bearer tokens with which customers list their receipts. Each is valid at one gateway.

A token that the payer signed covers all of the payer's receipts. A token that a session key signed
covers only the receipts that this key paid for. The gateway never needs the signer's private key.

A token is `rr_` followed by these fields in base64url: payer (20 bytes), signer's address (20),
expiry in Unix time (5) and signature (65). If the signer is a contract, the signature can be
longer, and only that contract can check it (ERC-1271).
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from dataclasses import dataclass, field
from typing import Final

from rackstream.domain.errors import BadApiKey, BadSignature
from rackstream.domain.formatting import duration, utc
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.signing.signatures import Signer, require_signer
from rackstream.domain.types import SIGNATURE_BYTES, Address, Digest

PREFIX: Final = "rr_"

MAX_TOKEN_SECONDS: Final = 3_600
"""The maximum number of seconds for which a token is valid."""

_FIELDS: Final = (
    ("payer", "address"),
    ("gateway", "address"),
    ("expiresAt", "uint256"),
)

_TIME_BYTES: Final = 5
_BYTES: Final = 20 + 20 + _TIME_BYTES + SIGNATURE_BYTES
_MAX_BYTES: Final = 4_096


@dataclass(frozen=True, slots=True)
class ReceiptsToken:
    """A token for listing the receipts of `payer`. `key` is the signer's address. If the signer is
    a session key, the token covers only the receipts that this session key paid for."""

    payer: Address
    key: Address
    expires_at: int
    signature: bytes = field(repr=False)

    @classmethod
    def signed(
        cls, domain: Eip712Domain, signer: Signer, payer: Address, gateway: Address, expires_at: int
    ) -> ReceiptsToken:
        """Sign a token. `domain` comes from `gateway_domain`. The gateway rejects a token that
        expires in more than MAX_TOKEN_SECONDS."""
        signature = signer.sign(receipts_request(domain, payer, gateway, expires_at).digest)
        return cls(payer, signer.address, expires_at, signature)

    @classmethod
    def parse(cls, text: str) -> ReceiptsToken:
        """Parse a token without checking its signature. Raises BadApiKey, which omits the token."""
        encoded = text.removeprefix(PREFIX)
        try:
            content = urlsafe_b64decode(encoded + "=" * (-len(encoded) % 4))
        except ValueError:
            content = b""
        payer = content[:20]
        key = content[20:40]
        expiry = content[40 : 40 + _TIME_BYTES]
        most = _MAX_BYTES if payer == key else _BYTES
        if not text.startswith(PREFIX) or not _BYTES <= len(content) <= most:
            raise BadApiKey(
                f"a receipts token must be {PREFIX}, followed by {_BYTES} bytes in base64url"
            )
        signature = content[40 + _TIME_BYTES :]
        return cls(to_address(payer), to_address(key), int.from_bytes(expiry), signature)

    def text(self) -> str:
        """The token as text. It must be kept secret until it expires."""
        content = (
            address_bytes(self.payer)
            + address_bytes(self.key)
            + self.expires_at.to_bytes(_TIME_BYTES)
            + self.signature
        )
        return PREFIX + urlsafe_b64encode(content).decode().rstrip("=")

    def digest(self, domain: Eip712Domain, gateway: Address) -> Digest:
        return receipts_request(domain, self.payer, gateway, self.expires_at).digest

    def require_current(self, now: int) -> None:
        """Check the expiry. Raises BadApiKey."""
        if not now < self.expires_at <= now + MAX_TOKEN_SECONDS:
            raise BadApiKey(
                f"the access token for receipts must expire within the next"
                f" {duration(MAX_TOKEN_SECONDS)}, but its expiry time is {utc(self.expires_at)}:"
                f" check your clock, and sign a new token",
                value=self.expires_at,
                limit=now + MAX_TOKEN_SECONDS,
            )

    def require_signed(self, domain: Eip712Domain, gateway: Address) -> None:
        """Check that the address `key` signed the token. Raises BadApiKey."""
        try:
            require_signer(self.digest(domain, gateway), self.signature, self.key)
        except BadSignature as error:
            raise BadApiKey(
                f"the access token for receipts is not valid for this gateway: {error.message}"
            ) from None


def receipts_request(
    domain: Eip712Domain, payer: Address, gateway: Address, expires_at: int
) -> TypedMessage:
    """Build the message that a payer or session key signs. `domain` is from `gateway_domain`."""
    return TypedMessage(domain, "ReceiptsRequest", _FIELDS, (payer, gateway, expires_at))
