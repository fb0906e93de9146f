"""Reads the answers of model servers: text, usage and errors.

All servers follow OpenAI's protocol, but differ in details.
`tests/support/gateway/model_servers.py` lists the servers that these rules were checked with.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from pydantic_core import from_json, to_json

from rackstream.domain.errors import UpstreamFault
from rackstream.domain.redaction import redacted
from rackstream.kit.service.web.openai_error import openai_error
from rackstream.sell.gateway.errors import Unsupported

# The output in a message or delta. vLLM and Ollama call the reasoning `reasoning`, the others
# `reasoning_content`; some releases send both.
_OUTPUTS: Final = frozenset(
    {"content", "reasoning_content", "reasoning", "refusal", "tool_calls", "function_call"}
)

# The model does not write these fields.
_LABELS: Final = frozenset({"id", "type", "index", "role"})

# Statuses that blame the request. TGI uses 422 for all such errors.
_REQUEST_ERRORS: Final = frozenset({400, 413, 422})

# llama.cpp and Ollama report these invalid requests with status 500. Other misreported errors are
# detected by retrying the request (`Upstreams.post`).
_MISREPORTED: Final = re.compile(
    r"jinja|chat template|at row \d+, column \d+|input is not supported", re.IGNORECASE
)

# TGI reports every error within a stream as 422. This maps its messages to their real status.
_TGI_FAULTS: Final = {
    "Model is overloaded": 429,
    "Request failed during generation": 424,
    "Incomplete generation": 500,
}

CONTEXT_EXCEEDED: Final = "context_length_exceeded"
"""OpenAI's code for a prompt that does not fit. Its clients then shorten the conversation."""

_FULL_CONTEXT: Final = re.compile(
    r"context[ _](length|size|window)|maximum (model|allowed) length"
    r"|`inputs` (tokens \+|must have less than)",
    re.IGNORECASE,
)

# Ollama if the model's template has no tools; vLLM and llama.cpp if started without these flags.
_NO_TOOLS: Final = re.compile(
    r"does not support tools|requires --(enable-auto-tool-choice|tool-call-parser|jinja)"
)

_NOT_IMPLEMENTED: Final = 501
_MAX_MESSAGE_CHARS: Final = 2_000


class Usage(NamedTuple):
    """Token counts. `cached` is the part of `input` that came from the model server's cache."""

    input: int
    output: int
    cached: int = 0


@dataclass(frozen=True, slots=True)
class RequestError:
    """An error from a model server that was caused by the request. `body` is in OpenAI's format."""

    status: int
    message: str
    body: bytes
    code: str = "upstream-refused"


def parse_answer(data: bytes) -> Mapping[str, Any]:
    """Parse an answer or a stream event. Raises UpstreamFault if it is not a JSON object."""
    try:
        value = from_json(data)
    except ValueError:
        raise UpstreamFault("the model server's answer is not JSON") from None
    if not isinstance(value, dict):
        raise UpstreamFault("the model server's answer is not a JSON object")
    return value


def reported_usage(answer: Mapping[str, Any]) -> Usage | None:
    """The usage in an answer or event, if any. Raises UpstreamFault if it is malformed."""
    usage = answer.get("usage")
    if not isinstance(usage, dict):
        return None
    prompt = usage.get("prompt_tokens")
    if prompt is None and "results" in answer:
        # Older versions of vLLM report only the total of a reranking.
        prompt = usage.get("total_tokens")
    completion = usage.get("completion_tokens")
    if completion is None:
        # Embeddings have no output tokens.
        completion = 0
    if type(prompt) is not int or type(completion) is not int or prompt < 0 or completion < 0:
        raise UpstreamFault(
            "in the model server's answer, the field `usage` has an invalid token count"
        )
    details = usage.get("prompt_tokens_details")
    cached = details.get("cached_tokens") if isinstance(details, dict) else None
    if type(cached) is not int or cached < 0:
        cached = 0
    return Usage(prompt, completion, cached)


def require_dimensions(answer: Mapping[str, Any], dimensions: object) -> None:
    """Raise Unsupported if embeddings are longer than requested: llama.cpp ignores `dimensions`."""
    for entry in answer.get("data") or ():
        vector = entry.get("embedding") if isinstance(entry, dict) else None
        if isinstance(vector, list | str) and type(dimensions) is int:
            # Base64 has 16 characters for three numbers.
            length = len(vector) if isinstance(vector, list) else len(vector) * 3 // 16
            if length > dimensions:
                raise Unsupported(
                    "dimensions",
                    dimensions,
                    f"this model's server returns embeddings with {length} dimensions",
                )


def covers_first_answer_only(answer: Mapping[str, Any]) -> bool:
    """Whether an answer with several choices reports the usage of only its first choice. llama.cpp
    does that, and is recognised by its field `timings`."""
    return "timings" in answer


def output_texts(choice: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the kind and text of each model output in a choice."""
    output = choice.get("delta") or choice.get("message") or choice.get("text")
    if isinstance(output, str):
        return [("text", output)]
    found: list[tuple[str, str]] = []
    if isinstance(output, dict):
        for name, value in output.items():
            if not value or name not in _OUTPUTS:
                continue
            if name == "reasoning" and output.get("reasoning_content"):
                continue
            if isinstance(value, str):
                found.append((name, value))
            else:
                found += [(name, text) for text in _texts(value)]
    return found


def begun_calls(choice: Mapping[str, Any]) -> int:
    """Count the tool calls that begin in a choice. A call begins where its function is named."""
    output = choice.get("delta") or choice.get("message")
    calls = output.get("tool_calls") if isinstance(output, dict) else None
    if not isinstance(calls, list):
        return 0
    begun = 0
    for call in calls:
        function = call.get("function") if isinstance(call, dict) else None
        if isinstance(function, dict) and function.get("name"):
            begun += 1
    return begun


def request_error(status: int, body: bytes) -> RequestError | None:
    """Parse a model server's error response. Return None unless the request caused the error.

    The customer must not see errors with other causes, for two reasons. Another server may still
    answer the request. Also, the error's body may reveal details of the operator's network.
    """
    try:
        shape = from_json(body)
    except ValueError:
        shape = None
    message, kind = _message(shape)
    if status == 500 and message is not None and _MISREPORTED.search(message):
        status = 400
    elif status == _NOT_IMPLEMENTED:
        # OpenAI's clients repeat a request after any status from 500 on.
        status = 400
    elif status not in _REQUEST_ERRORS:
        return None
    if message is None:
        # The response comes from a proxy or a web framework. HTML is not shown.
        message = body.decode(errors="replace").strip()
        if not message or "<" in message:
            message = "the model's server rejected the request"
    message = redacted(message)[:_MAX_MESSAGE_CHARS]
    error = {"message": message, "type": kind or "invalid_request_error", "param": None}
    fields = shape if isinstance(shape, dict) else {}
    if isinstance(fields.get("error"), dict):
        # Keep the server's details, but not its unredacted message.
        error.update(fields["error"], message=message)
    if _FULL_CONTEXT.search(message) or error.get("code") == CONTEXT_EXCEEDED:
        return context_error(message, error)
    response = {**fields, "error": {"code": status, **error}}
    return RequestError(status, message, to_json(response))


def context_error(reason: str, details: Mapping[str, Any] | None = None) -> RequestError:
    """Build the "prompt is too long" error. Anthropic's clients recognise it by those words."""
    message = f"prompt is too long: {reason}"
    error = {**(details or {}), **openai_error(400, CONTEXT_EXCEEDED, message)}
    return RequestError(400, message, to_json({"error": error}), CONTEXT_EXCEEDED)


def lacks_tools(message: str) -> bool:
    """Whether a model server's error says that it cannot call any tools."""
    return _NO_TOOLS.search(message) is not None


def suspected_error(status: int, body: bytes) -> RequestError | None:
    """Parse a status 500 response as if the request had caused it.

    The customer sees this error only if a retry confirms that the request is at fault. Returns None
    for other statuses, or if the server gives no reason.
    """
    try:
        message, _ = _message(from_json(body))
    except ValueError:
        return None
    if status != 500 or message is None:
        return None
    return request_error(400, to_json({"error": {"message": message}}))


def event_error(event: Mapping[str, Any]) -> int | None:
    """Return the HTTP status of the error in a stream event, or None if it has no error."""
    error = event.get("error")
    if not error:
        return None
    fields = error if isinstance(error, dict) else event
    if "http_status_code" in fields:
        message = str(fields.get("message"))
        for text, real_status in _TGI_FAULTS.items():
            if message.startswith(text):
                return real_status
        return 422
    status = fields.get("code")
    return status if type(status) is int else 500


def _message(shape: object) -> tuple[str | None, str | None]:
    """Extract an error's message and type from a response.

    Most servers put both inside `error`. TGI makes `error` the message itself. SGLang puts both at
    the top level. Servers built on FastAPI send `detail`: a text, or a list of invalid fields.
    """
    if not isinstance(shape, dict):
        return None, None
    error = shape.get("error")
    if isinstance(error, str):
        return error, shape.get("error_type")
    fields = error if isinstance(error, dict) else shape
    message = fields.get("message", fields.get("detail"))
    kind = fields.get("type")
    if isinstance(message, list):
        message = "; ".join(map(_invalid_field, message))
    if not isinstance(message, str):
        message = None
    if not isinstance(kind, str):
        kind = None
    return message, kind


def _invalid_field(entry: object) -> str:
    """Format a FastAPI validation error, such as `{"loc": ["body", "stop"], "msg": "…"}`."""
    if not isinstance(entry, dict) or "msg" not in entry:
        return str(entry)
    location = ".".join(map(str, entry.get("loc") or []))
    return f"{location}: {entry['msg']}"


def _texts(value: object) -> Iterator[str]:
    """Yield the text of all values in a nested JSON value, except the fields in `_LABELS`."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict):
        for name, item in value.items():
            if name not in _LABELS:
                yield from _texts(item)
    elif isinstance(value, list):
        for item in value:
            yield from _texts(item)
    elif value is not None:
        yield str(value)
