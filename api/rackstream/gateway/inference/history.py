"""Rewrites a chat history into a form that every model server accepts.

Clients resend the whole conversation with each request. If the gateway rejected an unsupported
part, every later request would fail too, so it converts the part instead. The conversion always
gives the same text, so that the server can reuse its cache of the prompt's prefix.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from pydantic_core import from_json, to_json

from rackstream.domain.signing.codec import parse_json
from rackstream.errors import Malformed

Fields = dict[str, Any]


def parse_body(body: bytes) -> object:
    """Parse a request's JSON, or raise Malformed. Unpaired UTF-16 surrogates are replaced by `?`.
    JavaScript clients produce them when they cut a tool's result in the middle of a character."""
    try:
        return parse_json(body, "body")
    except Malformed:
        if b"\\ud" in body.lower():
            with suppress(ValueError, RecursionError):
                text = json.dumps(json.loads(body), ensure_ascii=False)
                return parse_json(text.encode(errors="replace"), "body")
        raise


def note(kind: str) -> str:
    """Return the placeholder text for unsupported content, such as an image."""
    return f"[{kind[:40]} left out: this model reads only text]"


def text_of(content: object, place: str, *, is_question: bool = False) -> str:
    """Extract the text of a message's content, which is a string or a list of parts.

    Images and files become placeholders. If `is_question` is set, they raise Malformed instead,
    because the model could not answer without them.
    """
    if isinstance(content, str):
        return content
    if not isinstance(content, list) or not all(isinstance(part, dict) for part in content):
        raise Malformed(place, content, "a string or a list of parts")
    texts = []
    for part in content:
        kind = part.get("type")
        text = part.get("text", part.get("refusal", part.get("tool_name")))
        if not isinstance(text, str):
            if is_question or not isinstance(kind, str) or kind.endswith("text"):
                raise Malformed(place, part, "text; images, audio and files are not supported")
            text = note(kind)
        texts.append(text)
    return "\n".join(texts)


def is_question(before: list[Fields], is_last: bool) -> bool:
    """Whether a user message is the newest question. `before` are the preceding messages. A message
    right after a tool's result does not count, because some clients use such a message to send an
    image that the tool returned."""
    if before and before[-1].get("role") == "tool":
        return False
    return is_last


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
            messages[-1]["content"] += f"\n\n{message['content']}"
        elif role == "tool" and last_role == "user" and len(messages) > 1:
            messages.insert(-1, message)
        else:
            messages.append(message)
    return messages


def mend(messages: list[Fields]) -> None:
    """Replace the parts of earlier messages that servers reject: content other than text, and tool
    call arguments that are not a JSON object, for example because they were cut off."""
    for number, message in enumerate(messages):
        content = message.get("content")
        calls = message.get("tool_calls")
        if isinstance(content, list) and not all(_is_text(part) for part in content):
            is_last = message.get("role") == "user" and number == len(messages) - 1
            is_new = is_question(before=messages[-2:-1], is_last=is_last)
            message["content"] = text_of(content, "content", is_question=is_new)
        if not isinstance(calls, list):
            continue
        for call in calls:
            function = call.get("function") if isinstance(call, dict) else None
            if isinstance(function, dict) and isinstance(function.get("arguments"), str):
                function["arguments"] = _arguments(function["arguments"])


def _is_text(part: object) -> bool:
    return isinstance(part, dict) and part.get("type") in ("text", "refusal")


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
