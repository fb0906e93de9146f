"""Finds the images that a server cannot read, after it has rejected a paid request.

A file's header does not show whether the rest is damaged, or whether this server knows the format.
The server's error does not say which image it means. So each image is sent alone.
"""

import re
from http import HTTPStatus
from typing import Final

from cachetools import FIFOCache

from rackstream.sell.fleet.model_servers import Kind, probe
from rackstream.sell.gateway.inference.answers import (
    CONTEXT_EXCEEDED,
    request_error,
    suspected_error,
)
from rackstream.sell.gateway.inference.content.attachments import Attachments
from rackstream.sell.gateway.inference.content.images import Image
from rackstream.sell.gateway.inference.fleet import ServedModel
from rackstream.sell.gateway.inference.upstream import Upstreams

MAX_PROBES: Final = 16
"""The limit for one request, over all its attempts. Nobody pays for probes."""

_MAX_REMEMBERED: Final = 10_000
_ABOUT_IMAGES: Final = re.compile(r"image|png|jpe?g|gif|webp|process inputs", re.IGNORECASE)


def blames_image(code: str, message: str) -> bool:
    """Whether a server's error may mean that it cannot decode an image."""
    return code != CONTEXT_EXCEEDED and _ABOUT_IMAGES.search(message) is not None


class ImageCheck:
    """Remembers its verdicts by checksum, because each turn of a conversation sends the same images
    again. A request that has used up its probes therefore gets further when it is repeated."""

    def __init__(self, upstreams: Upstreams) -> None:
        self._upstreams = upstreams
        self._unreadable: FIFOCache[int, bool] = FIFOCache(_MAX_REMEMBERED)

    async def leave_out_unreadable(
        self, served: ServedModel, attachments: Attachments, salt: str | None
    ) -> bool:
        """Replace unreadable images by notes, and return whether there were any. Raises Malformed
        for one in the current turn, or UpstreamUnavailable."""
        newest_first = attachments.images[::-1]
        for attached in newest_first:
            checksum = hash((served.upstream.url, served.upstream_model, salt, attached.image.url))
            is_unreadable = self._unreadable.get(checksum)
            if is_unreadable is None and attachments.probes < MAX_PROBES:
                attachments.probes += 1
                is_unreadable = await self._is_unreadable(served, attached.image, salt)
            if is_unreadable is not None:
                self._unreadable[checksum] = is_unreadable
            if is_unreadable:
                attachments.leave_out(attached)
        return len(attachments.images) < len(newest_first)

    async def _is_unreadable(
        self, served: ServedModel, image: Image, salt: str | None
    ) -> bool | None:
        """Send the image alone. Return None if the server fails for another reason."""
        messages = [{"role": "user", "content": [image.part, {"type": "text", "text": "a"}]}]
        path, question = probe(Kind.CHAT, served.upstream_model, messages=messages, cache_salt=salt)
        status, body = await self._upstreams.read(served.upstream, path, question)
        if status == HTTPStatus.OK:
            return False
        error = request_error(status, body) or suspected_error(status, body)
        return True if error and blames_image(error.code, error.message) else None
