"""Decides the fate of the images, files and other attachments in a conversation.

| attachment | in the user's current turn | anywhere else |
|---|---|---|
| a user's or tool's inline image, if the model reads images | is forwarded | is forwarded |
| any other, or one that the server cannot decode | is rejected | becomes a note |

Clients resend the whole conversation, so rejecting an old attachment would fail all later requests.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from rackstream.domain.errors import InvalidInput, Malformed, Oversized
from rackstream.sell.gateway.inference.content.history import Attachment, Fields, content_of, note
from rackstream.sell.gateway.inference.content.images import IMAGE_TYPES, Image, parse_image

MAX_IMAGES: Final = 500


@dataclass(frozen=True, slots=True, eq=False)
class AttachedImage:
    """An image that is forwarded. If `is_required`, no note may replace it."""

    image: Image
    kind: str
    place: str
    is_required: bool


@dataclass(slots=True)
class Attachments:
    """The attachments of one request. `ignored` has the types of those that became notes, and
    `ignored_fields` the names of the fields that were removed from text parts. `probes` counts the
    images that were sent to a server alone, to test them."""

    reads_images: Callable[[], bool]
    image_tokens: int = 0
    images: list[AttachedImage] = field(default_factory=list)
    ignored: list[str] = field(default_factory=list)
    ignored_fields: list[str] = field(default_factory=list)
    probes: int = 0
    _images: int = 0

    def resolve(self, messages: list[Fields]) -> None:
        """Leave only text and valid inline images in the messages. Raises InvalidInput."""
        turn = None
        for number, message in enumerate(messages):
            content = message.get("content")
            if not isinstance(content, list):
                continue
            if all(map(_is_text, content)):
                message["content"] = [self._bare(part) for part in content]
                continue
            if turn is None:
                turn = _current_turn(messages)
            if not any(isinstance(part, Attachment) for part in content):
                # A chat completion's content has not been converted.
                content = content_of(content, f"messages[{number}].content")
            if isinstance(content, list):
                content = self._content(content, message.get("role"), is_current=number in turn)
            message["content"] = content

    def leave_out(self, attached: AttachedImage) -> None:
        """Replace an image that the server cannot read by a note, within its message. Raises
        Malformed if the image is required."""
        if attached.is_required:
            media_type, _, _ = attached.image.url.removeprefix("data:").partition(";")
            expected = "an intact PNG or JPEG image; this model's server cannot read this file"
            raise Malformed(attached.place, media_type, expected)
        self.images.remove(attached)
        self.ignored.append(attached.kind)
        part = attached.image.part
        part.clear()
        part.update(type="text", text=f"[{attached.kind} left out: not a readable PNG or JPEG]")

    def _bare(self, part: Fields) -> Fields:
        """Keep only a part's text. vLLM would fetch an `image_url` beside a `uuid`."""
        kind = part["type"]
        self.ignored_fields += [name for name in part if name not in ("type", kind)]
        return {"type": kind, kind: part.get(kind)}

    def _content(
        self, given: list[Fields | Attachment], role: object, *, is_current: bool
    ) -> str | list[Fields]:
        parts = [
            self._part(part, role, is_current=is_current) if isinstance(part, Attachment) else part
            for part in given
        ]
        if all(map(_is_text, parts)):
            return "\n".join(part["text"] for part in parts)
        return parts

    def _part(self, attachment: Attachment, role: object, *, is_current: bool) -> Fields:
        reads_images = self.reads_images()
        is_readable = reads_images and attachment.kind in IMAGE_TYPES and role in ("user", "tool")
        self._images += is_readable
        if self._images > MAX_IMAGES:
            raise Oversized("images", self._images, MAX_IMAGES)
        is_required = is_current and attachment.is_required
        try:
            image = _image(attachment, is_readable=is_readable)
        except InvalidInput:
            if is_required:
                raise
            self.ignored.append(attachment.kind)
            return {"type": "text", "text": note(attachment.kind, reads_images=reads_images)}
        self.image_tokens += image.max_tokens
        self.images.append(
            AttachedImage(image, attachment.kind, attachment.place, is_required=is_required)
        )
        return image.part


def without_images(message: Fields) -> Fields:
    """Copy a resolved message, keeping only its text."""
    content = message.get("content")
    if not isinstance(content, list):
        return message
    return {**message, "content": list(filter(_is_text, content)) or ""}


def _image(attachment: Attachment, *, is_readable: bool) -> Image:
    if is_readable:
        return parse_image(attachment.part, attachment.place)
    expected = "text; audio and files are not supported"
    if attachment.kind in IMAGE_TYPES:
        expected = "text; this model reads no images (see inputModalities in /v1/models)"
    raise Malformed(attachment.place, attachment.kind, expected)


def _current_turn(messages: list[Fields]) -> set[int]:
    """Return the positions of the user's messages that the model has not answered yet."""
    roles = [message.get("role") for message in messages]
    if roles[-1] == "assistant":
        # The answer continues this message.
        roles.pop()
    turn = set()
    for number in reversed(range(len(roles))):
        if roles[number] == "user":
            turn.add(number)
        elif roles[number] == "tool":
            # Some clients send a tool's image in a user message right after its result.
            return turn - {number + 1}
        elif roles[number] == "assistant":
            break
    return turn


def _is_text(part: object) -> bool:
    return isinstance(part, dict) and part.get("type") in ("text", "refusal")
