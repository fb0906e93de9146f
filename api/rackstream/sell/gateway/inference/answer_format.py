"""Defines the formats in which a model server's answer is sent to the customer."""

from collections.abc import Mapping
from typing import Any, Final, Protocol

from pydantic_core import to_json

from rackstream.domain.errors import RackstreamError
from rackstream.kit.service.web.openai_error import openai_error
from rackstream.kit.service.web.problems import status_of
from rackstream.sell.gateway.inference.answers import Usage, parse_answer
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered

_DONE: Final = b"data: [DONE]\n\n"

# The fields that all events of a stream share.
_HEAD: Final = ("id", "object", "created", "model", "system_fingerprint")


class AnswerFormat(Protocol):
    """Encodes a model server's answer for the customer, whole or as a stream. The receipt's hash
    covers the encoded bytes. `usage` is the charged token count."""

    def whole(self, body: bytes, usage: Usage) -> bytes:
        """Encode an answer that is not streamed."""

    def event(self, event: Mapping[str, Any], data: bytes) -> bytes:
        """Encode one streamed event. `event` is the parsed form of the JSON in `data`."""

    def end(self, usage: Usage) -> bytes:
        """Encode the end of a complete stream."""

    def failure(self, error: BaseException, usage: Usage) -> bytes:
        """Encode the end of a stream that failed."""


class CompletionFormat:
    """Relays a model server's answer, with the model's public name and the charged usage.

    A model server may report usage in every stream event, but clients would add these reports up.
    So the customer gets the usage only in the last event, and only if the request asked for it.
    """

    def __init__(self, model: str, wants_usage: bool) -> None:
        self._model = model
        self._wants_usage = wants_usage
        self._last_event: Mapping[str, Any] = {}
        self._usage_details: Mapping[str, Any] = {}

    def whole(self, body: bytes, usage: Usage) -> bytes:
        answer = parse_answer(body)
        shown = {"model": self._model, "usage": _charged(answer["usage"], usage)}
        shown |= _output_timings(answer)
        is_unchanged = shown.items() <= answer.items()
        if is_unchanged:
            return body
        return to_json({**answer, **shown})

    def event(self, event: Mapping[str, Any], data: bytes) -> bytes:
        usage = event.get("usage")
        if usage:
            self._usage_details = usage
        has_other_name = event.get("model", self._model) != self._model
        if usage or has_other_name or "timings" in event:
            event = {name: value for name, value in event.items() if name != "usage"}
            event |= _output_timings(event)
            event["model"] = self._model
            data = to_json(event)
        self._last_event = event
        # Official clients expect a choice in every event but the last.
        if not event.get("choices"):
            return b""
        return b"data: " + data + b"\n\n"

    def end(self, usage: Usage) -> bytes:
        if not self._wants_usage:
            return _DONE
        event = {name: self._last_event[name] for name in _HEAD if name in self._last_event}
        event["choices"] = []
        event["usage"] = _charged({"completion_tokens": 0, **self._usage_details}, usage)
        return b"data: " + to_json(event) + b"\n\n" + _DONE

    def failure(self, error: BaseException, usage: Usage) -> bytes:
        return b"data: " + to_json({"error": openai_error(*shown_error(error))}) + b"\n\n"


def shown_error(error: BaseException) -> tuple[int, str, str]:
    """Return the status, code and message of an error that ends a stream."""
    if isinstance(error, UpstreamAnswered):
        return error.status, error.reason, error.message
    if isinstance(error, RackstreamError):
        return status_of(error), error.code, error.message
    return 500, "internal-error", "internal error"


def _output_timings(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Reduce llama.cpp's timings to the output's. The prompt's would tell what others have sent."""
    timings = answer.get("timings")
    if not isinstance(timings, dict):
        return {}
    return {"timings": {name: timings[name] for name in timings if name.startswith("predicted")}}


def _charged(claimed: Mapping[str, Any], usage: Usage) -> dict[str, Any]:
    """Return the server's usage object with its token counts replaced by the charged counts."""
    shown = {**claimed, "prompt_tokens": usage.input, "total_tokens": usage.input + usage.output}
    if "completion_tokens" in claimed or usage.output:
        shown["completion_tokens"] = usage.output
    details = claimed.get("prompt_tokens_details")
    details = details if isinstance(details, dict) else {}
    if usage.cached or details.get("cached_tokens"):
        shown["prompt_tokens_details"] = details | {"cached_tokens": usage.cached}
    return shown
