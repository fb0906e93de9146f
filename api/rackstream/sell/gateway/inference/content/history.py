"""Rewrites a chat history into a form that every model server accepts.

Clients resend the whole conversation with each request. If the gateway rejected an unsupported
part, every later request would fail too, so it converts the part instead. The conversion always
gives the same text, so that the server can reuse its cache of the prompt's prefix.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from pydantic_core import from_json, to_json

from rackstream.domain.errors import Malformed
from rackstream.domain.signing.codec import parse_json
from rackstream.sell.gateway.inference.content.images import IMAGE_TYPES

Fields = dict[str, Any]

_COMPRESSIONS: Final = {b"\x1f\x8b": "gzip", b"\x28\xb5": "zstd", b"\x78\x9c": "deflate"}


class Attachment(NamedTuple):
    """A part of a message that is not text. Unless `is_required`, a note can always replace it."""

    kind: str
    part: Fields
    place: str
    is_required: bool = True


Content = str | list[Fields | Attachment]


def parse_body(body: bytes) -> object:
    """Parse a request's JSON, or raise Malformed. Unpaired UTF-16 surrogates are replaced by `?`.
    JavaScript clients produce them when they cut a tool's result in the middle of a character."""
    try:
        return parse_json(body, "body")
    except Malformed:
        if compression := _COMPRESSIONS.get(body[:2]):
            raise Malformed(
                "Content-Encoding", compression, "none: send the body uncompressed"
            ) from None
        if b"\\ud" in body.lower():
            with suppress(ValueError, RecursionError):
                text = json.dumps(json.loads(body), ensure_ascii=False)
                return parse_json(text.encode(errors="replace"), "body")
        raise


def note(kind: str, *, reads_images: bool = False) -> str:
    """Return the placeholder text for unsupported content, such as a file."""
    readable = "text and inline images" if reads_images else "text"
    return f"[{kind[:40]} left out: this model reads only {readable}]"


def content_of(content: object, place: str, *, is_required: bool = True) -> Content:
    """Parse a message's content. The result is a string unless it has attachments."""
    if isinstance(content, str):
        return content
    if not isinstance(content, list) or not all(isinstance(part, dict) for part in content):
        raise Malformed(place, content, "a string or a list of parts")
    parts: list[Fields | Attachment] = []
    for part in content:
        kind = part.get("type")
        text = part.get("text", part.get("refusal", part.get("tool_name")))
        # Some clients fill the unused fields of an image's part with empty values.
        if isinstance(text, str) and str(kind) not in IMAGE_TYPES:
            parts.append({"type": "text", "text": text})
        elif isinstance(kind, str) and not kind.endswith("text"):
            parts.append(Attachment(kind, part, place, is_required))
        else:
            raise Malformed(place, part, "a text part or an image part")
    texts = [part["text"] for part in parts if isinstance(part, dict)]
    return "\n".join(texts) if len(texts) == len(parts) else parts


def text_of(content: object, place: str) -> str:
    """Extract the text of content that cannot have images. Attachments become notes."""
    parts = _parts_of(content_of(content, place))
    return "\n".join(part["text"] if isinstance(part, dict) else note(part.kind) for part in parts)


def joined(first: Content, second: Content, separator: str = "\n\n") -> Content:
    """Concatenate two contents. The separator stands only between plain strings."""
    if isinstance(first, str) and isinstance(second, str):
        return first + separator + second
    return _parts_of(first) + _parts_of(second)


def _parts_of(content: Content) -> list[Fields | Attachment]:
    return [{"type": "text", "text": content}] if isinstance(content, str) else content


def arranged(given: list[Fields]) -> list[Fields]:
    """Merge and reorder messages so that all chat templates accept them.

    1. System messages at the start are merged. Later ones are wrapped in a tag and added to the
       adjacent user message or tool result, because many templates reject or move them.
    2. Consecutive messages of the user become one.
    3. A tool's result comes before any text that was added while the tool ran.
    """
    messages: list[Fields] = []
    for message in given:
        role = message["role"]
        last_role = messages[-1]["role"] if messages else None
        if role == "system" and last_role not in (None, "system"):
            role = "tool" if last_role == "tool" else "user"
            text = f"<system-reminder>\n{message['content']}\n</system-reminder>"
            message = {"role": role, "content": text}
        can_merge = role != "assistant" and "tool_call_id" not in message
        if role == last_role and can_merge:
            messages[-1]["content"] = joined(messages[-1]["content"], message["content"])
        elif role == "tool" and last_role == "user" and len(messages) > 1:
            messages.insert(-1, message)
        else:
            messages.append(message)
    return messages


def mend(messages: list[Fields]) -> None:
    """Replace tool call arguments that are not a JSON object, for example because they were cut
    off. Servers reject them."""
    for message in messages:
        calls = message.get("tool_calls")
        if not isinstance(calls, list):
            continue
        for call in calls:
            function = call.get("function") if isinstance(call, dict) else None
            if isinstance(function, dict) and isinstance(function.get("arguments"), str):
                function["arguments"] = _arguments(function["arguments"])


def _arguments(text: str) -> str:
    with suppress(ValueError):
        if isinstance(from_json(text, allow_inf_nan=False), dict):
            return text
    if not text.strip():
        return "{}"
    return to_json({"invalid_arguments": text}).decode()


def string_of(fields: Mapping[str, Any], name: str, place: str) -> str:
    """Return the string field `name`. Raises Malformed if it is missing or not a string."""
    value = fields.get(name)
    if not isinstance(value, str):
        raise Malformed(f"{place}.{name}", value, "a string")
    return value
