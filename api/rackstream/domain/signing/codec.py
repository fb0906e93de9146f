"""Converts ids, addresses and integers to and from JSON."""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from pydantic_core import from_json

from rackstream.domain.errors import Malformed, MistypedAddress, OutOfRange
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import JSON_SAFE_INTEGER, UINT64_MAX, Address, Digest, GpuId

_BYTE_ORDER_MARK = b"\xef\xbb\xbf"
_HEX = re.compile(r"0x[0-9a-fA-F]*\Z")
_ADDRESS = re.compile(r"0x[0-9a-fA-F]{40}\Z")
_AN_ADDRESS = "an address (0x and 40 hex digits)"
_DECIMAL = re.compile(r"(?:0|[1-9][0-9]{0,77})\Z")
_CASE_BIT = bytes.maketrans(b"0123456789abcdef", bytes(8) + b"\x20" * 8)


def to_hex(data: bytes) -> str:
    return "0x" + data.hex()


def parse_hex(text: object, field: str, size: int) -> bytes:
    """Parse `0x` followed by exactly `size` bytes in hex. Raises Malformed."""
    if not isinstance(text, str) or len(text) != 2 + 2 * size or _HEX.match(text) is None:
        raise Malformed(field, text, f"0x and {2 * size} hex digits")
    return bytes.fromhex(text[2:])


def parse_digest(text: object, field: str) -> Digest:
    """Parse `0x` followed by 64 hex digits. Raises Malformed."""
    return Digest(parse_hex(text, field, 32))


def reference_of(text: str) -> bytes:
    """Encode a payment's reference in 32 bytes. Text that starts with 0x is read as hexadecimal.

    Other text is padded with zeros. Raises ValueError if the reference does not fit.
    """
    if text.startswith("0x"):
        word = bytes.fromhex(text[2:])
        if len(word) != 32:
            raise ValueError(
                f"the reference {text} has {len(word)} bytes, but a hexadecimal one must have 32"
            )
        return word
    encoded = text.encode()
    if len(encoded) > 32:
        raise ValueError(
            f"the reference {text!r} has {len(encoded)} bytes, but may have at most 32"
        )
    return encoded.ljust(32, b"\0")


def gpu_id_of(uuid: str) -> GpuId:
    """A GPU's id: the keccak256 of its UTF-8 UUID. GPUs of a trace use their `identity` as UUID."""
    return GpuId(keccak256(uuid.encode()))


@lru_cache(maxsize=4_096)
def to_address(account: bytes) -> Address:
    """Convert a 20-byte account to an address with an EIP-55 checksum."""
    if len(account) != 20:
        raise Malformed("account", account, "20 bytes")
    plain = account.hex().encode()
    mask = int.from_bytes(keccak256(plain)[:20].hex().encode().translate(_CASE_BIT))
    # All 40 characters at once. Only letters have the bit above the case bit.
    text = int.from_bytes(plain)
    return Address("0x" + (text ^ (text >> 1 & mask)).to_bytes(40).decode())


def parse_address(text: object, field: str) -> Address:
    """Parse an address; returns it with EIP-55 checksum.

    An address in only lower or only upper case is accepted. In mixed case its checksum must match.

    Raises:
        Malformed: Not an address.
        MistypedAddress: Its checksum is wrong.
    """
    if not isinstance(text, str):
        raise Malformed(field, text, _AN_ADDRESS)
    return _parse_address(text, field)


@lru_cache(maxsize=4_096)
def _parse_address(text: str, field: str) -> Address:
    if _ADDRESS.match(text) is None:
        raise Malformed(field, text, _AN_ADDRESS)
    address = to_address(bytes.fromhex(text[2:]))
    if text != address and text[2:] not in (text[2:].lower(), text[2:].upper()):
        raise MistypedAddress(field, text)
    return address


@lru_cache(maxsize=4_096)
def address_bytes(address: Address) -> bytes:
    return bytes.fromhex(address[2:])


def json_integer(value: int) -> int | str:
    """Encode an integer for JSON: as a number up to 2^53 − 1, as a string above."""
    return value if -JSON_SAFE_INTEGER <= value <= JSON_SAFE_INTEGER else str(value)


def parse_uint(value: object, field: str, maximum: int = UINT64_MAX) -> int:
    """Parse an integer from JSON: a number up to 2^53 − 1, or a string of decimal digits without
    sign or leading zeros.

    Raises:
        Malformed: Any other value.
        OutOfRange: Negative, or above `maximum`.
    """
    if isinstance(value, str) and _DECIMAL.match(value) is not None:
        number = int(value)
    elif isinstance(value, int) and not isinstance(value, bool):
        if value > JSON_SAFE_INTEGER:
            raise Malformed(
                field,
                value,
                f"the number in quotes, because JSON numbers above {JSON_SAFE_INTEGER} lose"
                f" precision",
            )
        number = value
    else:
        raise Malformed(field, value, "an integer")
    if not 0 <= number <= maximum:
        raise OutOfRange(field, number, 0, maximum)
    return number


def parse_json(body: bytes, what: str) -> Any:
    """The JSON value in `body`, which may begin with a byte order mark. Raises Malformed."""
    try:
        # pydantic limits the nesting depth; the `json` module only fails when the stack overflows.
        return from_json(body.removeprefix(_BYTE_ORDER_MARK))
    except ValueError as error:
        raise Malformed(what, body, f"JSON ({error})") from None


def parse_object(value: object, field: str) -> Mapping[str, Any]:
    """Return `value` if it is a JSON object. Raises Malformed."""
    # `dict` comes first because its check is quicker.
    if not isinstance(value, (dict, Mapping)):
        raise Malformed(field, value, "an object")
    return value


def parse_list(value: object, field: str) -> list[Any]:
    """Return `value` if it is a JSON array. Raises Malformed."""
    if not isinstance(value, list):
        raise Malformed(field, value, "a list")
    return value
