"""Reads a lessee's public SSH key."""

from __future__ import annotations

from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from pathlib import Path

from rackstream.domain.leases.ssh_key import MAX_KEY_BYTES, SshKey, parse_ssh_key
from rackstream.errors import Malformed


def read_ssh_key(path: Path) -> SshKey:
    """Read a public key from a file, including one saved on Windows. Raises InvalidInput."""
    try:
        with path.open("rb") as file:
            text = file.read(4 * MAX_KEY_BYTES)
    except OSError as error:
        raise Malformed("the file", str(path), f"a readable file ({error.strerror})") from None
    if text.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):
        text = text.decode("utf-16", errors="replace").encode()
    return parse_ssh_key(text.removeprefix(BOM_UTF8))
