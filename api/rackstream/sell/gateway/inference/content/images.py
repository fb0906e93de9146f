"""Validates an inline image, and computes the most tokens that it may cost.

Only the file's header is read. The request is not paid yet, so nothing is decompressed.
"""

import base64
import struct
from collections.abc import Mapping
from math import ceil
from typing import Any, Final, NamedTuple

from rackstream.domain.errors import Malformed, Oversized
from rackstream.sell.fleet.fleet_file import DEFAULT_IMAGE_TOKENS
from rackstream.sell.fleet.model_servers import field

IMAGE_TYPES: Final = frozenset({"image_url", "input_image", "image"})
"""The type of an image's part in chat completions, Responses and Messages."""

MAX_PIXELS: Final = 8_192 * 8_192

# Some models take a token for each patch.
_PATCH_PIXELS: Final = 28
_MAX_PATCHES: Final = 16_384

_USUAL_ADDED_TOKENS: Final = 16
"""An estimate for the markers around an image, and for the enlargement of a tiny one."""

_USUAL_MAX_TOKENS: Final = 1_600
"""Limits an estimate, because many models scale large images down."""

_MAX_JPEG_SEGMENTS: Final = 1_024
_JPEG_FRAMES: Final = frozenset(range(0xC0, 0xD0)) - {0xC4, 0xC8, 0xCC}
_WEBP_SIDE: Final = 0x3FFF


class Image(NamedTuple):
    """An image as a part of a chat message, with its allowance and an estimate of its tokens."""

    part: dict[str, Any]
    max_tokens: int
    usual_tokens: int

    @property
    def url(self) -> str:
        return str(self.part["image_url"]["url"])


def parse_image(part: Mapping[str, Any], place: str) -> Image:
    """Parse an image in the form of any of the three APIs. Raises InvalidInput.

    The result is built anew, so that no other field of the part can make a server fetch a URL.
    """
    encoded = "".join(_inline_data(part, place).split())
    encoded += "=" * (-len(encoded) % 4)
    try:
        data = base64.b64decode(encoded, validate=True)
    except ValueError:
        raise Malformed(place, encoded[:40], "an image in valid base64") from None
    try:
        subtype, width, height = _header(data)
    except ValueError, struct.error:
        raise Malformed(place, encoded[:40], "a JPEG, PNG, GIF or WebP image") from None
    if not width or not height:
        raise Malformed(place, f"{width} × {height}", "an image of at least 1 × 1 pixels")
    if width * height > MAX_PIXELS:
        raise Oversized(f"pixels in the image at {place}", width * height, MAX_PIXELS)
    image = {"url": f"data:image/{subtype};base64,{encoded}"}
    detail = field(part.get("image_url"), "detail") or part.get("detail")
    if detail in ("low", "high"):
        image["detail"] = str(detail)
    patches = ceil(width / _PATCH_PIXELS) * ceil(height / _PATCH_PIXELS)
    tokens = DEFAULT_IMAGE_TOKENS + min(patches, _MAX_PATCHES)
    usual_tokens = min(patches + _USUAL_ADDED_TOKENS, _USUAL_MAX_TOKENS)
    return Image({"type": "image_url", "image_url": image}, tokens, usual_tokens)


def _inline_data(part: Mapping[str, Any], place: str) -> str:
    source = part.get("source") or part.get("image_url")
    data = field(source, "data")
    if isinstance(data, str):
        return data
    url = field(source, "url") or source
    if isinstance(url, str):
        head, _, data = url.partition(",")
        if head.lower().startswith("data:") and head.lower().endswith(";base64"):
            return data
    form = 'the URL "data:image/png;base64,…"'
    if part["type"] == "image":
        form = 'the source {"type": "base64", "media_type": "image/png", "data": "…"}'
    raise Malformed(
        place, "a link", f"an inline image, since the gateway does not download links: use {form}"
    )


def _header(data: bytes) -> tuple[str, int, int]:
    """Return a file's media subtype, width and height. Raises ValueError or struct.error."""
    if data.startswith(b"\x89PNG\r\n\x1a\n") and data[12:16] == b"IHDR":
        width, height = struct.unpack_from(">II", data, 16)
        return "png", width, height
    if data.startswith((b"GIF87a", b"GIF89a")):
        width, height = struct.unpack_from("<HH", data, 6)
        return "gif", width, height
    if data.startswith(b"\xff\xd8"):
        return "jpeg", *_jpeg_size(data)
    if data.startswith(b"RIFF") and data[8:12] == b"WEBP":
        return "webp", *_webp_size(data)
    raise ValueError("the image's format is unknown")


def _jpeg_size(data: bytes) -> tuple[int, int]:
    offset = 2
    for _ in range(_MAX_JPEG_SEGMENTS):
        # Some cameras pad their segments.
        offset = data.index(0xFF, offset)
        marker, length = struct.unpack_from(">xBH", data, offset)
        if marker in _JPEG_FRAMES:
            height, width = struct.unpack_from(">HH", data, offset + 5)
            return width, height
        has_length = 0xC0 <= marker < 0xD0 or 0xDA <= marker < 0xFF
        offset += 2 + length if has_length else 1
    raise ValueError("the image has no frame header, so its size is unknown")


def _webp_size(data: bytes) -> tuple[int, int]:
    match data[12:16]:
        case b"VP8 ":
            width, height = struct.unpack_from("<HH", data, 26)
            return width & _WEBP_SIDE, height & _WEBP_SIDE
        case b"VP8L":
            (bits,) = struct.unpack_from("<I", data, 21)
            return (bits & _WEBP_SIDE) + 1, (bits >> 14 & _WEBP_SIDE) + 1
        case b"VP8X":
            width, height = struct.unpack_from("3s3s", data, 24)
            return int.from_bytes(width, "little") + 1, int.from_bytes(height, "little") + 1
    raise ValueError("the image has no frame header, so its size is unknown")
