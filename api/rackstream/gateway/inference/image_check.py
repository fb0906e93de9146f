"""Finds the images that a server cannot read, after it has rejected a paid request.

A file's header does not show whether the rest is damaged, or whether this server knows the format.
The server's error does not say which image it means. So each image is sent alone.
"""

from __future__ import annotations

import re
from collections import OrderedDict
from http import HTTPStatus
from typing import Final

from rackstream.fleet.model_servers import Kind, probe
from rackstream.gateway.inference.answers import CONTEXT_EXCEEDED, request_error, suspected_error
from rackstream.gateway.inference.content.attachments import Attachments
from rackstream.gateway.inference.content.images import Image
from rackstream.gateway.inference.fleet import ServedModel
from rackstream.gateway.inference.upstream import Upstreams

_MAX_REMEMBERED: Final = 10_000
_ABOUT_IMAGES: Final = re.compile(r"image|png|jpe?g|gif|webp|process inputs", re.IGNORECASE)


def blames_image(code: str, message: str) -> bool:
    """Whether a server's error may mean that it cannot decode an image."""
    return code != CONTEXT_EXCEEDED and _ABOUT_IMAGES.search(message) is not None


class ImageCheck:
    """Remembers checksums of readable images, because testing those takes GPU time, and each turn
    of a conversation sends them again."""

    def __init__(self, upstreams: Upstreams) -> None:
        self._upstreams = upstreams
        self._readable: OrderedDict[int, None] = OrderedDict()

    async def leave_out_unreadable(
        self, served: ServedModel, attachments: Attachments, salt: str | None
    ) -> bool:
        """Replace unreadable images by notes, and return whether there were any. Raises Malformed
        for one in the current turn, or UpstreamUnavailable."""
        newest_first = attachments.images[::-1]
        for attached in newest_first:
            if await self._is_unreadable(served, attached.image, salt):
                attachments.leave_out(attached)
        return len(attachments.images) < len(newest_first)

    async def _is_unreadable(self, served: ServedModel, image: Image, salt: str | None) -> bool:
        checksum = hash((served.upstream.url, served.upstream_model, salt, image.url))
        if checksum in self._readable:
            self._readable.move_to_end(checksum)
            return False
        messages = [{"role": "user", "content": [image.part, {"type": "text", "text": "a"}]}]
        path, question = probe(Kind.CHAT, served.upstream_model, messages=messages, cache_salt=salt)
        status, body = await self._upstreams.read(served.upstream, path, question)
        if status == HTTPStatus.OK:
            self._readable[checksum] = None
            if len(self._readable) > _MAX_REMEMBERED:
                self._readable.popitem(last=False)
            return False
        error = request_error(status, body) or suspected_error(status, body)
        return error is not None and blames_image(error.code, error.message)
