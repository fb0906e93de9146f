"""Converts the `input` of a Responses API request into chat messages.

1. Consecutive output of the model (reasoning, text, tool calls) becomes one assistant message.
2. The output of a tool becomes a message with the role `tool`.
3. Other items, such as another provider's web search, become their text or a note (`attachments`).
"""

from collections.abc import Mapping
from typing import Any, Final

from pydantic_core import to_json

from rackstream.domain.errors import Malformed
from rackstream.sell.gateway.errors import Unsupported
from rackstream.sell.gateway.inference.content.history import (
    Attachment,
    Content,
    Fields,
    content_of,
    joined,
    string_of,
    text_of,
)
from rackstream.sell.gateway.inference.responses.tools import function_name

_READABLE: Final = "text:"


def portable_reasoning(text: str) -> str:
    """Encode reasoning as `encrypted_content`, which clients send back with their next request.

    The text is not encrypted. A prefix distinguishes it from other providers' encrypted content.
    """
    return _READABLE + text


def to_messages(instructions: object, given: object) -> list[Fields]:
    """Convert instructions and input to chat messages. Raises InvalidInput, which names the
    item."""
    if instructions is not None and not isinstance(instructions, str):
        raise Malformed("instructions", instructions, "a string")
    if isinstance(given, str) and given:
        given = [{"role": "user", "content": given}]
    if not isinstance(given, list) or not given:
        raise Malformed("input", given, "a non-empty string or list")
    messages: list[Fields] = []
    if instructions:
        messages.append({"role": "system", "content": instructions})
    for number, item in enumerate(given):
        _add_item(messages, item, f"input[{number}]")
    for message in messages:
        if "reasoning_content" in message:
            # vLLM and Ollama read this name, llama.cpp and SGLang the other.
            message["reasoning"] = message["reasoning_content"]
    return messages


def _add_item(messages: list[Fields], item: object, place: str) -> None:
    if not isinstance(item, dict):
        raise Malformed(place, item, "an object, such as a message")
    kind = str(item.get("type") or "message")
    if kind == "message":
        _add_message(messages, item, place)
    elif kind == "reasoning":
        if text := _reasoning(item, place):
            _append(_assistant(messages), "reasoning_content", text)
    elif kind in ("function_call", "custom_tool_call"):
        _assistant(messages).setdefault("tool_calls", []).append(_call(item, place))
    elif kind in ("function_call_output", "custom_tool_call_output") and item.get("call_id"):
        output = content_of(item.get("output"), f"{place}.output")
        call_id = string_of(item, "call_id", place)
        messages.append({"role": "tool", "tool_call_id": call_id, "content": output})
    elif kind == "item_reference":
        raise Unsupported(
            place,
            kind,
            "this gateway stores no items: send the item itself, not its id. In some clients,"
            " setting `store: false` does that",
        )
    elif kind != "additional_tools":
        messages.append({"role": "user", "content": _other_content(item, kind)})


def _add_message(messages: list[Fields], item: Mapping[str, Any], place: str) -> None:
    role = item.get("role")
    content = content_of(item.get("content"), f"{place}.content")
    if role == "user":
        messages.append({"role": "user", "content": content})
    elif role in ("system", "developer"):
        messages.append({"role": "system", "content": content})
    elif role == "assistant":
        _append(_assistant(messages), "content", content)
    else:
        raise Malformed(f"{place}.role", role, "user, assistant, system or developer")


def _call(item: Mapping[str, Any], place: str) -> Fields:
    if item["type"] == "function_call":
        arguments = string_of(item, "arguments", place)
    else:
        arguments = to_json({"input": string_of(item, "input", place)}).decode()
    function = {"name": function_name(item, place), "arguments": arguments}
    return {"id": string_of(item, "call_id", place), "type": "function", "function": function}


def _other_content(item: Mapping[str, Any], kind: str) -> Content:
    try:
        return content_of(item.get("content", item.get("output")), kind, is_required=False)
    except Malformed:
        return [Attachment(kind, {"type": kind}, kind, is_required=False)]


def _assistant(messages: list[Fields]) -> Fields:
    """Return the trailing assistant message. Append an empty one first if there is none."""
    if not messages or messages[-1]["role"] != "assistant":
        # llama.cpp rejects messages without content and tool calls.
        messages.append({"role": "assistant", "content": ""})
    return messages[-1]


def _append(message: Fields, name: str, content: Content) -> None:
    before = message.get(name)
    message[name] = joined(before, content) if before else content


def _reasoning(item: Mapping[str, Any], place: str) -> str:
    """Return the text of a reasoning item, or "" if another provider has encrypted it."""
    if item.get("content"):
        return text_of(item["content"], f"{place}.content")
    carried = item.get("encrypted_content")
    if isinstance(carried, str) and carried.startswith(_READABLE):
        return carried.removeprefix(_READABLE)
    return text_of(item.get("summary") or "", f"{place}.summary")
