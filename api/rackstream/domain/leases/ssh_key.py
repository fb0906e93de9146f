"""SSH public keys from untrusted text.

Only a key's type and data are kept, and they are encoded again. Options, comments and further lines
therefore never reach an `authorized_keys` file. Errors do not quote the text: it may be a private
key.
"""

from base64 import b64decode, b64encode
from dataclasses import dataclass
from hashlib import sha256
from typing import Final

from rackstream.domain.errors import InvalidInput, OutOfRange, Oversized

MAX_KEY_BYTES: Final = 2_048
"""The maximum size of an SSH key that `Leases.setKey` accepts."""

_RSA_BITS: Final = (2_048, 8_192)

# For each key type, the sizes of the fields after the type's name. None allows any size.
_FIELD_SIZES: Final[dict[bytes, tuple[int | None, ...]]] = {
    b"ssh-ed25519": (32,),
    b"ecdsa-sha2-nistp256": (8, 65),
    b"ecdsa-sha2-nistp384": (8, 97),
    b"ecdsa-sha2-nistp521": (8, 133),
    b"sk-ssh-ed25519@openssh.com": (32, None),
    b"sk-ecdsa-sha2-nistp256@openssh.com": (8, 65, None),
    b"ssh-rsa": (None, None),
}


@dataclass(frozen=True, slots=True)
class SshKey:
    kind: str
    data: bytes

    @property
    def line(self) -> str:
        """The key as a line of `authorized_keys`, without a line break."""
        return f"{self.kind} {b64encode(self.data).decode()}"

    @property
    def fingerprint(self) -> str:
        """The fingerprint that `ssh-keygen -l` shows."""
        return "SHA256:" + b64encode(sha256(self.data).digest()).decode().rstrip("=")


def parse_ssh_key(text: bytes) -> SshKey:
    """Parse a public key in OpenSSH's `.pub` format. Raises InvalidInput."""
    if b"PRIVATE KEY" in text or text.startswith(b"PuTTY-User-Key-File"):
        raise InvalidInput(
            "this is a private key: give the public key, whose file name ends in .pub"
        )
    if b"BEGIN SSH2 PUBLIC KEY" in text:
        raise InvalidInput("the SSH key is in the format of RFC 4716; `ssh-keygen -i` converts it")
    if len(text) > MAX_KEY_BYTES:
        raise Oversized("bytes in the SSH key", len(text), MAX_KEY_BYTES)
    words = text.split()
    if len(text.strip().splitlines()) != 1 or len(words) < 2 or words[0] not in _FIELD_SIZES:
        kinds = b", ".join(_FIELD_SIZES).decode()
        raise InvalidInput(f"the SSH public key must be one line that begins with one of {kinds}")
    kind = words[0]
    try:
        data = b64decode(words[1], validate=True)
        fields = _fields(data, (len(kind), *_FIELD_SIZES[kind]))
    except ValueError:
        raise InvalidInput(f"the {kind.decode()} key is damaged or incomplete") from None
    if fields[0] != kind:
        raise InvalidInput(
            f"the SSH key begins with {kind.decode()}, but contains a key of another type: copy"
            f" it again from its .pub file"
        )
    if kind == b"ssh-rsa":
        bits = int.from_bytes(fields[-1]).bit_length()
        if not _RSA_BITS[0] <= bits <= _RSA_BITS[1]:
            raise OutOfRange("the RSA key's size in bits", bits, *_RSA_BITS)
    return SshKey(kind.decode(), data)


def _fields(data: bytes, sizes: tuple[int | None, ...]) -> list[bytes]:
    """Split data into fields, each prefixed with its length. Raises ValueError."""
    fields = []
    for expected in sizes:
        size = int.from_bytes(data[:4])
        if len(data) < 4 + size or expected not in (None, size):
            raise ValueError
        fields.append(data[4 : 4 + size])
        data = data[4 + size :]
    if data:
        raise ValueError
    return fields
