"""Reads a lessee's public key and the written terms of an offer."""

from __future__ import annotations

import hashlib
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Iterator
from contextlib import contextmanager
from io import BufferedReader
from pathlib import Path

from rackstream.domain.leases.ssh_key import MAX_KEY_BYTES, SshKey, parse_ssh_key
from rackstream.errors import Malformed


def read_ssh_key(path: Path) -> SshKey:
    """The public key in a file, also as Windows saves it. Raises InvalidInput."""
    with _opened(path) as file:
        text = file.read(4 * MAX_KEY_BYTES)
    if text.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):
        text = text.decode("utf-16", errors="replace").encode()
    return parse_ssh_key(text.removeprefix(BOM_UTF8))


def read_terms_hash(path: Path) -> bytes:
    """The SHA-256 of a file. Raises Malformed."""
    with _opened(path) as file:
        return hashlib.file_digest(file, "sha256").digest()


@contextmanager
def _opened(path: Path) -> Iterator[BufferedReader]:
    try:
        with path.open("rb") as file:
            yield file
    except OSError as error:
        raise Malformed("the file", str(path), f"a readable file ({error.strerror})") from None
