"""Converts a Responses API request into a chat completion request.

Settings are renamed where the two APIs differ. Unknown fields are dropped, because they might make
the model server use tokens that are not charged. If a known field is unsupported and would change
the answer, the request is rejected with an error that names the field.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from rackstream.domain.errors import Malformed, Oversized
from rackstream.domain.signing.codec import parse_list, parse_object, parse_uint
from rackstream.sell.gateway.errors import Unsupported
from rackstream.sell.gateway.inference.content.history import Fields
from rackstream.sell.gateway.inference.request_fields import FORWARDED, unread
from rackstream.sell.gateway.inference.responses.conversation import to_messages
from rackstream.sell.gateway.inference.responses.tools import Tools

_WHOLE_CONVERSATION: Final = (
    "this gateway stores no responses: send the whole conversation as input"
)
_REJECTED: Final = {
    "previous_response_id": _WHOLE_CONVERSATION,
    "conversation": _WHOLE_CONVERSATION,
    "prompt": "this gateway stores no prompts: send the text as instructions and input",
    "background": "this gateway stores no responses: set `stream` to true for long answers",
    "context_management": "shorten the input instead",
    "moderation": "this gateway has no moderation model",
    "top_logprobs": "use /v1/chat/completions for log probabilities",
}

_READ: Final = (FORWARDED - {"response_format", "reasoning_effort"}) | {
    *_REJECTED,
    "model",
    "input",
    "instructions",
    "stream",
    "max_output_tokens",
    "text",
    "include",
    "metadata",
}
_READ_WITHIN: Final = {"text": {"format"}, "reasoning": {"effort"}}

_REASONING: Final = "reasoning.encrypted_content"
_LOGPROBS: Final = "message.output_text.logprobs"
_ADDING_TOOLS: Final = ("additional_tools", "tool_search_output")

# OpenAI's limits. Responses repeat the metadata, which is not paid for.
_MAX_METADATA: Final = 16
_MAX_METADATA_CHARS: Final = 512


@dataclass(frozen=True, slots=True)
class ResponseRequest:
    """A parsed Responses API request.

    Attributes:
        chat: The fields of the equivalent chat completion request.
        settings: The request's settings that are echoed in the response.
        has_portable_reasoning: Whether the client sends reasoning back as `encrypted_content`.
    """

    chat: Fields = field(repr=False)
    settings: Mapping[str, Any] = field(repr=False)
    has_portable_reasoning: bool
    tools: Tools = field(repr=False)

    @classmethod
    def parse(cls, fields: Mapping[str, Any]) -> ResponseRequest:
        """Parse a Responses API request. Fields named in FORWARDED are copied unchanged into the
        chat completion. Raises InvalidInput, which names the field."""
        for name, advice in _REJECTED.items():
            if fields.get(name):
                raise Unsupported(name, fields[name], advice)
        include = parse_list(fields.get("include") or [], "include")
        if _LOGPROBS in include:
            raise Unsupported("include", _LOGPROBS, _REJECTED["top_logprobs"])
        limit = fields.get("max_output_tokens")
        if limit is not None and limit != -1:
            parse_uint(limit, "max_output_tokens")
        tools = Tools(_given_tools(fields))
        text_format = _object(fields, "text").get("format") or {"type": "text"}
        effort = _object(fields, "reasoning").get("effort")
        chat = {name: value for name, value in fields.items() if name in FORWARDED}
        chat |= {
            "model": fields.get("model"),
            "messages": to_messages(fields.get("instructions"), fields.get("input")),
            "stream": fields.get("stream"),
            "max_completion_tokens": limit,
            "reasoning_effort": effort,
            "reasoning": None,
            "response_format": _response_format(text_format),
            **tools.for_chat(fields.get("tool_choice")),
        }
        settings = _settings(fields) | {
            "reasoning": {"effort": effort, "summary": None},
            "text": {"format": text_format},
            "tools": tools.offered,
        }
        return cls(chat, settings, has_portable_reasoning=_REASONING in include, tools=tools)


def ignored_in_response(fields: Mapping[str, Any]) -> list[str]:
    """Name the request's fields that `ResponseRequest.parse` does not use."""
    return unread(fields, _READ, _READ_WITHIN)


def _settings(fields: Mapping[str, Any]) -> Fields:
    parallel = fields.get("parallel_tool_calls")
    if parallel is None:
        parallel = True
    return {
        "instructions": fields.get("instructions"),
        "max_output_tokens": fields.get("max_output_tokens"),
        "metadata": _metadata(fields.get("metadata")),
        "model": fields.get("model"),
        "parallel_tool_calls": parallel,
        "previous_response_id": None,
        "store": False,
        "temperature": fields.get("temperature"),
        "tool_choice": fields.get("tool_choice") or "auto",
        "top_p": fields.get("top_p"),
        "truncation": "disabled",
    }


def _object(fields: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    return parse_object(fields.get(name) or {}, name)


def _given_tools(fields: Mapping[str, Any]) -> list[object]:
    """Collect the tools in the request's `tools` field, and any that its `input` items add."""
    tools = parse_list(fields.get("tools") or [], "tools").copy()
    given = fields.get("input")
    if not isinstance(given, list):
        return tools
    for item in given:
        if isinstance(item, dict) and item.get("type") in _ADDING_TOOLS:
            tools += parse_list(item.get("tools"), "input.tools")
    return tools


def _response_format(text_format: object) -> Fields | None:
    kind = text_format.get("type") if isinstance(text_format, dict) else None
    if kind == "text":
        return None
    if kind == "json_object":
        return {"type": kind}
    if kind == "json_schema" and isinstance(text_format, dict):
        schema = {
            name: text_format[name]
            for name in ("name", "description", "schema", "strict")
            if text_format.get(name) is not None
        }
        return {"type": "json_schema", "json_schema": schema}
    raise Malformed("text.format", text_format, "type text, json_object or json_schema")


def _metadata(given: object) -> Fields:
    if given is None:
        return {}
    if not isinstance(given, dict) or not all(isinstance(text, str) for text in given.values()):
        raise Malformed("metadata", given, "an object of strings")
    if len(given) > _MAX_METADATA:
        raise Oversized("entries in `metadata`", len(given), _MAX_METADATA)
    longest = max(map(len, [*given.keys(), *given.values()]), default=0)
    if longest > _MAX_METADATA_CHARS:
        raise Oversized("characters in an entry of `metadata`", longest, _MAX_METADATA_CHARS)
    return given
