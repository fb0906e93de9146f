"""Limits the size of an HTTP response's body, so that no server can exhaust its client's memory.

`http.limited` applies the limit to httpx, and `http.pool` to its own responses.
"""

import errno
import zlib
from typing import Final

DEFAULT_MAX_BYTES: Final = 64 * 2**20

BULK_MAX_BYTES: Final = 2**30
"""The limit for bodies that grow with a cluster or its sales, such as manifests and receipts. It is
twice the size of the largest manifest file, which has a million GPUs."""

_DAMAGED: Final = "the compressed response is damaged"

_GZIP_OR_ZLIB: Final = 32 + zlib.MAX_WBITS
_RAW_DEFLATE: Final = -zlib.MAX_WBITS
_HEADER_BYTES: Final = 2
_GZIP_MAGIC: Final = b"\x1f\x8b"

_SLICE_BYTES: Final = 2**14
"""zlib copies the input that follows a gzip member. Slices keep many small members cheap."""


class BodyTooLarge(ConnectionError):
    def __init__(self, max_bytes: int) -> None:
        super().__init__(errno.EMSGSIZE, f"the response is larger than {max_bytes} bytes")


class BodyDamaged(ConnectionError):
    """A compressed body is invalid or incomplete, or its encoding is not supported."""


class BodyDecoder:
    """Decompresses one body, part by part. `max_bytes` applies before and after decompression.

    `encoding` is the Content-Encoding header. Only one layer of gzip or deflate is supported.
    """

    def __init__(self, max_bytes: int, encoding: str = "") -> None:
        names = (name.strip() for name in encoding.lower().split(","))
        self._encoding = ", ".join(name for name in names if name not in ("", "identity"))
        self._inflater: zlib._Decompress | None = None
        self._unread = b""
        self._max_bytes = max_bytes
        self._received_bytes = 0
        self._decoded_bytes = 0

    def decode(self, part: bytes) -> bytes:
        """Return the content of the next part. Raises BodyTooLarge or BodyDamaged."""
        self._received_bytes += len(part)
        if self._received_bytes > self._max_bytes:
            raise BodyTooLarge(self._max_bytes)
        if not self._encoding:
            return part
        content = []
        for start in range(0, len(part), _SLICE_BYTES):
            self._unread += part[start : start + _SLICE_BYTES]
            while self._unread and (inflater := self._current_inflater()):
                content.append(self._inflate(inflater))
        return b"".join(content)

    def finish(self) -> None:
        """Raise BodyDamaged if the body ended in the middle of its compressed data."""
        is_complete = self._inflater.eof if self._inflater else not self._unread
        if not is_complete:
            raise BodyDamaged(_DAMAGED)

    def _current_inflater(self) -> zlib._Decompress | None:
        """Return the inflater for the unread bytes; None until a member's header has arrived."""
        if self._inflater is not None and not self._inflater.eof:
            return self._inflater
        if len(self._unread) < _HEADER_BYTES:
            return None
        if self._inflater is not None and not self._unread.startswith(_GZIP_MAGIC):
            # Like gzip, ignore padding after the last member. Its start is kept to recognise it.
            self._unread = self._unread[:_HEADER_BYTES]
            return None
        self._inflater = zlib.decompressobj(_format_of(self._encoding, self._unread))
        return self._inflater

    def _inflate(self, inflater: zlib._Decompress) -> bytes:
        allowed_bytes = self._max_bytes - self._decoded_bytes
        try:
            # One more byte shows that the body is too large. The rest is never decompressed.
            content = inflater.decompress(self._unread, allowed_bytes + 1)
        except zlib.error as error:
            raise BodyDamaged(_DAMAGED) from error
        if len(content) > allowed_bytes:
            raise BodyTooLarge(self._max_bytes)
        self._decoded_bytes += len(content)
        self._unread = inflater.unused_data
        return content


def _format_of(encoding: str, data: bytes) -> int:
    """Choose zlib's `wbits`. Some servers send "deflate" without the zlib header."""
    if encoding in ("gzip", "x-gzip"):
        return _GZIP_OR_ZLIB
    if encoding != "deflate":
        raise BodyDamaged(f"the response has the unsupported encoding {encoding[:40]!r}")
    try:
        zlib.decompressobj(_GZIP_OR_ZLIB).decompress(data[:_HEADER_BYTES])
    except zlib.error:
        return _RAW_DEFLATE
    return _GZIP_OR_ZLIB
