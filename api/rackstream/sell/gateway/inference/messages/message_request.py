"""Converts a request of Anthropic's Messages API into a chat completion.

1. System messages and non-text content follow the rules in `history` and `attachments`.
2. A `tool_result` becomes a message with the role `tool`, before the user's text.
3. Unknown fields and hints such as `cache_control` are ignored: they are not forwarded. An
   unsupported field that would change the answer is rejected, and the error names it.
4. Tools that Anthropic defines, such as `web_search`, are left out. If `tool_choice` demands such a
   tool, the request is rejected.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from pydantic_core import to_json

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.signing.codec import parse_list, parse_object
from rackstream.sell.gateway.errors import OWN_TOOLS, Unsupported
from rackstream.sell.gateway.inference.content.history import Fields, content_of, joined, string_of
from rackstream.sell.gateway.inference.request_fields import unread

_SAME: Final = ("model", "max_tokens", "stream", "temperature", "top_p", "top_k")
_READ: Final = frozenset(
    {
        *_SAME,
        "messages",
        "system",
        "tools",
        "tool_choice",
        "stop_sequences",
        "mcp_servers",
        "output_config",
        "thinking",
    }
)
_READ_WITHIN: Final = {"output_config": {"format"}, "thinking": {"type"}}
_CHOICES: Final = {"auto": "auto", "any": "required", "none": "none"}
_OWN_TYPES: Final = (None, "custom")

# Claude Code begins the system prompt with this line, which differs in each request.
_BILLING_LINE: Final = re.compile(r"\Ax-anthropic-billing-header:.*\n?")


def to_chat(fields: Mapping[str, Any]) -> tuple[Fields, list[str]]:
    """Convert a Messages API request to a chat completion request. Also return the types of the
    tools that were dropped. Raises InvalidInput, which names the field."""
    if fields.get("container"):
        raise Unsupported("container", "container", OWN_TOOLS)
    messages = _messages(fields.get("system"), fields.get("messages"))
    given = [parse_object(tool, "tools") for tool in _list(fields, "tools")]
    tools = [_tool(tool) for tool in given if tool.get("type") in _OWN_TYPES]
    hosted = [tool for tool in given if tool.get("type") not in _OWN_TYPES]
    if fields.get("mcp_servers"):
        hosted.append({"type": "mcp_servers"})
    chat = {name: fields.get(name) for name in _SAME} | {
        "messages": messages,
        "stop": _list(fields, "stop_sequences"),
        "tools": tools,
        **_tool_choice(_object(fields, "tool_choice"), tools, hosted),
    }
    output_config = _object(fields, "output_config")
    if output := _object(output_config, "format"):
        schema = {"name": "answer", "schema": _object(output, "schema")}
        chat["response_format"] = {"type": "json_schema", "json_schema": schema}
    if _object(fields, "thinking").get("type") == "disabled":
        chat["chat_template_kwargs"] = {"enable_thinking": False}
    if messages[-1]["role"] == "assistant":
        # The answer continues this text.
        chat |= {"continue_final_message": True, "add_generation_prompt": False}
    return chat, [str(tool["type"]) for tool in hosted]


def ignored_in_message(fields: Mapping[str, Any]) -> list[str]:
    """Name the request's fields that `to_chat` does not use."""
    return unread(fields, _READ, _READ_WITHIN)


def _messages(instructions: object, given: object) -> list[Fields]:
    if not isinstance(given, list) or not given:
        raise Malformed("messages", given, "a list of one or more messages")
    system = content_of(instructions or "", "system")
    if not isinstance(system, str):
        raise Malformed("system", instructions, "text")
    system = _BILLING_LINE.sub("", system)
    messages: list[Fields] = []
    if system:
        messages.append({"role": "system", "content": system})
    for number, message in enumerate(given):
        place = f"messages[{number}]"
        role = message.get("role") if isinstance(message, dict) else None
        if role == "system":
            content = content_of(message.get("content"), f"{place}.content")
            messages.append({"role": role, "content": content})
        elif role == "user":
            blocks = _blocks(message.get("content"), f"{place}.content")
            messages += _user(blocks, place)
        elif role == "assistant":
            blocks = _blocks(message.get("content"), f"{place}.content")
            messages.append(_assistant(blocks, place))
        else:
            raise Malformed(f"{place}.role", role, "user, assistant or system")
    return messages


def _user(blocks: list[Fields], place: str) -> Iterator[Fields]:
    """Convert a user's blocks: a message for each tool result, then one for the other blocks."""
    results = [block for block in blocks if block.get("type") == "tool_result"]
    for result in results:
        content = content_of(result.get("content") or "", f"{place}.content")
        if result.get("is_error"):
            content = joined("Error:", content, " ")
        yield {
            "role": "tool",
            "tool_call_id": string_of(result, "tool_use_id", place),
            "content": content,
        }
    others = [block for block in blocks if block.get("type") != "tool_result"]
    if others or not results:
        content = content_of(others, f"{place}.content")
        yield {"role": "user", "content": content}


def _assistant(blocks: list[Fields], place: str) -> Fields:
    calls = []
    thoughts = []
    others = []
    for block in blocks:
        if block.get("type") == "tool_use":
            arguments = to_json(_object(block, "input")).decode()
            function = {"name": string_of(block, "name", place), "arguments": arguments}
            calls.append(
                {"id": string_of(block, "id", place), "type": "function", "function": function}
            )
        elif block.get("type") == "thinking":
            thoughts.append(string_of(block, "thinking", place))
        elif block.get("type") != "redacted_thinking":
            others.append(block)
    message: Fields = {"role": "assistant", "content": content_of(others, f"{place}.content")}
    if calls:
        message["tool_calls"] = calls
    if thoughts:
        # vLLM and Ollama read the first name, llama.cpp and SGLang the second.
        message["reasoning"] = message["reasoning_content"] = "\n\n".join(thoughts)
    return message


def _tool(tool: Mapping[str, Any]) -> Fields:
    name = string_of(tool, "name", "tools")
    function = {"name": name, "parameters": _object(tool, "input_schema")}
    return {
        "type": "function",
        "function": function | {"description": tool.get("description") or ""},
    }


def _tool_choice(
    choice: Mapping[str, Any], tools: list[Fields], hosted: list[Mapping[str, Any]]
) -> Fields:
    if not choice:
        return {}
    fields: Fields = {"parallel_tool_calls": not choice.get("disable_parallel_tool_use")}
    kind = str(choice.get("type"))
    name = choice.get("name")
    needs_hosted_tool = kind == "any" and not tools
    for tool in hosted:
        is_named = kind == "tool" and tool.get("name") == name
        if is_named or needs_hosted_tool:
            raise Unsupported("tool_choice", tool["type"], OWN_TOOLS)
    if kind == "tool":
        named = [tool for tool in tools if tool["function"]["name"] == name]
        if not named:
            raise Incoherent(f"tool_choice names {name!r}, which is not in tools", value=name)
        # llama.cpp ignores a choice by name.
        return fields | {"tools": named, "tool_choice": "required"}
    if kind not in _CHOICES:
        raise Malformed("tool_choice.type", kind, "auto, any, tool or none")
    return fields | {"tool_choice": _CHOICES[kind]}


def _blocks(content: object, place: str) -> list[Fields]:
    if isinstance(content, str):
        return [{"type": "text", "text": content}]
    if not isinstance(content, list) or not all(isinstance(block, dict) for block in content):
        raise Malformed(place, content, "a string or a list of blocks")
    return content


def _object(fields: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    return parse_object(fields.get(name) or {}, name)


def _list(fields: Mapping[str, Any], name: str) -> list[object]:
    return parse_list(fields.get(name) or [], name)
