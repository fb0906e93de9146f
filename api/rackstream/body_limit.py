"""Limits the size of an HTTP response's body, so that no server can exhaust its client's memory.

`limited_http` applies the limit to httpx, and `http_client` to its own responses.
"""

from __future__ import annotations

import errno
import zlib
from typing import Final

DEFAULT_MAX_BYTES: Final = 64 * 2**20

BULK_MAX_BYTES: Final = 2**30
"""The limit for bodies that grow with a cluster or its sales, such as manifests and receipts. It is
twice the size of the largest manifest file, which has a million GPUs."""

_GZIP_OR_ZLIB: Final = 32 + zlib.MAX_WBITS


class BodyTooLarge(ConnectionError):
    def __init__(self, max_bytes: int) -> None:
        super().__init__(errno.EMSGSIZE, f"the response is larger than {max_bytes} bytes")


class BodyDamaged(ConnectionError):
    """A compressed body is invalid or incomplete."""


class BodyDecoder:
    """Decompresses one body, part by part. `max_bytes` applies before and after decompression.

    `encoding` is the Content-Encoding header. Only gzip and deflate are decompressed.
    """

    def __init__(self, max_bytes: int, encoding: str = "") -> None:
        is_compressed = encoding.lower() in ("gzip", "deflate")
        self._inflater = zlib.decompressobj(_GZIP_OR_ZLIB) if is_compressed else None
        self._max_bytes = max_bytes
        self._received_bytes = 0
        self._decoded_bytes = 0

    def decode(self, part: bytes) -> bytes:
        """Return the content of the next part. Raises BodyTooLarge or BodyDamaged."""
        self._received_bytes += len(part)
        if self._inflater is not None:
            allowed_bytes = self._max_bytes - self._decoded_bytes
            try:
                # One more byte shows that the body is too large. The rest is never decompressed.
                part = self._inflater.decompress(part, allowed_bytes + 1)
            except zlib.error as error:
                raise BodyDamaged from error
        self._decoded_bytes += len(part)
        if max(self._received_bytes, self._decoded_bytes) > self._max_bytes:
            raise BodyTooLarge(self._max_bytes)
        return part

    def finish(self) -> None:
        """Raise BodyDamaged if the body ended in the middle of its compressed data."""
        if self._inflater is not None and self._received_bytes and not self._inflater.eof:
            raise BodyDamaged
