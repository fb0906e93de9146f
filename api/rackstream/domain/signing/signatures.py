"""secp256k1 signatures of digests, in the form that OpenZeppelin's ECDSA accepts.

They use libsecp256k1: signing takes about 30 µs, recovering the signer 50 µs.
"""

from typing import TYPE_CHECKING, Any

from btclib_secp256k1 import keys, recovery

from rackstream.domain.errors import BadSignature, KeyRefused
from rackstream.domain.signing.codec import to_address
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address, Digest, Signature

if TYPE_CHECKING:
    from eth_account.messages import SignableMessage

_HALF_ORDER = 0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0
_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141


class Signer:
    """A private key that signs digests. Its repr and errors do not contain the key."""

    __slots__ = ("_key", "address")

    def __init__(self, key: bytes) -> None:
        if len(key) != 32 or not 0 < int.from_bytes(key, "big") < _ORDER:
            raise KeyRefused(
                "the key is not a secp256k1 private key (32 bytes, below the curve's order)"
            )
        self._key = bytes(key)
        self.address = _address_of(keys.pubkey_from_prvkey(self._key, compressed=False))

    @classmethod
    def from_hex(cls, text: str) -> Signer:
        """Parse a hex key, with or without `0x`. Raises KeyRefused, which never quotes `text`."""
        try:
            key = bytes.fromhex(text.removeprefix("0x"))
        except ValueError:
            raise KeyRefused(
                "the key is not hexadecimal: a private key has 64 hex digits"
            ) from None
        return cls(key)

    @classmethod
    def from_keystore(cls, keystore: str, password: str) -> Signer:
        """Decrypt the text of a Web3 Secret Storage (version 3) file.

        Raises:
            KeyRefused: Not such a file, or the wrong password.
        """
        # Imported here because it takes half a second and only keystores need it.
        from eth_account import Account

        try:
            key: Any = Account.decrypt(keystore, password)
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
            # eth_account does not validate the file's structure, so it can raise any of these.
            raise KeyRefused(
                f"the keystore cannot be opened ({error}): check the password and the file"
            ) from None
        return cls(bytes(key))

    def sign(self, digest: Digest) -> Signature:
        """Sign a digest; returns r, s and v in 65 bytes. Signing is deterministic (RFC 6979)."""
        signed, parity = recovery.sign(digest, self._key, verify=False)
        return Signature(signed + bytes([27 + parity]))

    def sign_message(self, message: "SignableMessage") -> Signature:
        """Sign an EIP-191 message. eth_account would do it in Python, and not in constant time."""
        return self.sign(keccak256(b"\x19" + message.version + message.header + message.body))

    def __repr__(self) -> str:
        return f"Signer({self.address})"


def recover(digest: Digest, signature: bytes) -> Address:
    """Recover the address that signed `digest`.

    Raises:
        BadSignature: Not 65 bytes, v not 27 or 28, s in the upper half of the order (a second valid
            encoding of the same signature), or not a point on the curve.
    """
    if len(signature) != 65:
        raise BadSignature(
            f"the signature has {len(signature)} bytes, 65 expected", value=len(signature), limit=65
        )
    if signature[64] not in (27, 28):
        raise BadSignature(
            f"the signature's v is {signature[64]}, but must be 27 or 28", value=signature[64]
        )
    if int.from_bytes(signature[32:64], "big") > _HALF_ORDER:
        raise BadSignature(
            "the signature is not canonical ECDSA: it has a high s value, which EIP-2 forbids"
        )
    try:
        public_key = recovery.recover(digest, signature[:64], signature[64] - 27, compressed=False)
    except ValueError:
        raise BadSignature("no account can be recovered from the signature") from None
    return _address_of(public_key)


def require_signer(digest: Digest, signature: bytes, claimed: Address) -> None:
    """Check that `claimed` signed `digest`. Raises BadSignature, naming the real signer."""
    signer = recover(digest, signature)
    if signer != claimed:
        raise BadSignature(
            f"wrong signature: the message appears to be signed by {signer}, not by {claimed}",
            value=signer,
            limit=claimed,
        )


def _address_of(public_key: bytes) -> Address:
    return to_address(keccak256(public_key[1:])[12:])
