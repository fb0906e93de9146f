"""Converts a chat completion into a Responses API answer, whole or as a stream.

1. Reasoning, text and function calls become items of the output, in the order in which they begin.
2. An item of text ends where another item begins. Function calls end with the response, because
   servers may write several at a time.
3. The response is incomplete if the model stopped at the token limit or at a content filter.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from pydantic_core import to_json

from rackstream.sell.gateway.inference.answer_format import shown_error
from rackstream.sell.gateway.inference.answers import CONTEXT_EXCEEDED, Usage, parse_answer
from rackstream.sell.gateway.inference.content.history import Fields
from rackstream.sell.gateway.inference.responses.output_items import (
    CUSTOM_CALL,
    FUNCTION_CALL,
    REASONING,
    REFUSAL,
    TEXT,
    Form,
    OutputItem,
)
from rackstream.sell.gateway.inference.responses.response_request import ResponseRequest

_INCOMPLETE: Final = {"length": "max_output_tokens", "content_filter": "content_filter"}

# vLLM and Ollama call it `reasoning`, llama.cpp and SGLang `reasoning_content`; some send both.
_TEXTS: Final = (
    (REASONING, ("reasoning_content", "reasoning")),
    (TEXT, ("content",)),
    (REFUSAL, ("refusal",)),
)


class ResponseWriter:
    """Formats an answer for `/v1/responses`. The response's id contains the receipt id."""

    def __init__(self, request: ResponseRequest, receipt_id: str, created_at: int) -> None:
        self._request = request
        self._id = receipt_id
        self._created_at = created_at
        self._items: list[OutputItem] = []
        self._text: OutputItem | None = None
        self._calls: dict[object, OutputItem] = {}
        self._finish: object = None
        self._claimed: Mapping[str, Any] = {}
        self._sequence = 0

    def whole(self, completion: bytes, usage: Usage) -> bytes:
        self._take(parse_answer(completion))
        last_event = self._end(usage)[-1]
        return to_json(last_event["response"])

    def event(self, event: Mapping[str, Any], data: bytes) -> bytes:
        return self._encoded(self._take(event))

    def end(self, usage: Usage) -> bytes:
        return self._encoded(self._end(usage))

    def failure(self, error: BaseException, usage: Usage) -> bytes:
        status, code, message = shown_error(error)
        if code != CONTEXT_EXCEEDED:
            # Clients repeat a request after `server_error`.
            code = "invalid_prompt" if status in (400, 413, 422) else "server_error"
        for item in self._items:
            if item.status == "in_progress":
                item.status = "incomplete"
        response = self._response("failed", usage) | {"error": {"code": code, "message": message}}
        return self._encoded([{"type": "response.failed", "response": response}])

    def _encoded(self, events: Iterable[Fields]) -> bytes:
        if not self._sequence:
            response = self._response("in_progress", None)
            events = [
                {"type": "response.created", "response": response},
                {"type": "response.in_progress", "response": response},
                *events,
            ]
        encoded = bytearray()
        for event in events:
            shape = event | {"sequence_number": self._sequence}
            encoded += f"event: {event['type']}\ndata: ".encode() + to_json(shape) + b"\n\n"
            self._sequence += 1
        return bytes(encoded)

    def _take(self, piece: Mapping[str, Any]) -> list[Fields]:
        """Add the output in a server's answer or event. Returns the events for the client."""
        if piece.get("usage"):
            self._claimed = piece["usage"]
        events: list[Fields] = []
        for choice in piece.get("choices") or ():
            output = choice.get("delta") or choice.get("message") or {}
            for form, names in _TEXTS:
                for name in names:
                    if output.get(name):
                        events += self._write(form, output[name])
                        break
            for position, call in enumerate(output.get("tool_calls") or ()):
                events += self._call(call.get("index", position), call)
            if choice.get("finish_reason"):
                self._finish = choice["finish_reason"]
        return events

    def _write(self, form: Form, text: str) -> list[Fields]:
        events: list[Fields] = []
        if self._text is None or self._text.form is not form:
            events += self._end_text()
            self._text = self._begin(form, {})
            events += self._text.begin()
        return events + self._text.write(text)

    def _call(self, index: object, call: Mapping[str, Any]) -> list[Fields]:
        function = call.get("function") or {}
        name = function.get("name")
        call_id = call.get("id")
        events: list[Fields] = []
        item = self._calls.get(index)
        # Some servers send index 0 for all calls, others a new id with each piece of a call.
        if item is None or (name and call_id and call_id != item.details["call_id"]):
            events += self._end_text()
            call_id = str(call_id or f"call_{self._id}_{len(self._items)}")
            called = self._request.tools.calls.get(str(name), {"name": name or ""})
            form = CUSTOM_CALL if called.get("type") == "custom_tool_call" else FUNCTION_CALL
            item = self._begin(form, called | {"call_id": call_id})
            self._calls[index] = item
            events += item.begin()
        arguments = function.get("arguments")
        if isinstance(arguments, dict):
            # Older releases of TGI send an object.
            arguments = to_json(arguments).decode()
        if arguments:
            events += item.write(arguments)
        return events

    def _begin(self, form: Form, details: Fields) -> OutputItem:
        is_portable = form is REASONING and self._request.has_portable_reasoning
        item = OutputItem(
            form=form,
            response_id=self._id,
            index=len(self._items),
            details=details,
            is_portable=is_portable,
        )
        self._items.append(item)
        return item

    def _end_text(self) -> list[Fields]:
        item = self._text
        self._text = None
        return [] if item is None else item.end("completed")

    def _end(self, usage: Usage) -> list[Fields]:
        reason = _INCOMPLETE.get(str(self._finish))
        status = "completed" if reason is None else "incomplete"
        events: list[Fields] = []
        for item in self._items:
            if item.status == "in_progress":
                # Only the last item can have been cut off.
                item_status = status if item is self._items[-1] else "completed"
                events += item.end(item_status)
        response = self._response(status, usage)
        if reason is not None:
            response["incomplete_details"] = {"reason": reason}
        return [*events, {"type": f"response.{status}", "response": response}]

    def _response(self, status: str, usage: Usage | None) -> Fields:
        """Build the response object. `usage` is None at a stream's start, which shows no output."""
        output = []
        usage_json = None
        if usage is not None:
            output = [item.to_json() for item in self._items]
            usage_json = _usage(usage, self._claimed)
        return {
            "id": f"resp_{self._id}",
            "object": "response",
            "created_at": self._created_at,
            "status": status,
            "error": None,
            "incomplete_details": None,
            **self._request.settings,
            "output": output,
            "usage": usage_json,
        }


def _usage(usage: Usage, claimed: Mapping[str, Any]) -> Fields:
    """Format the charged usage, and add the reasoning tokens that the server reports."""
    details = claimed.get("completion_tokens_details")
    count = details.get("reasoning_tokens") if isinstance(details, dict) else None
    if not count:
        # SGLang reports the count at the top level.
        count = claimed.get("reasoning_tokens")
    reasoning = count if type(count) is int and count > 0 else 0
    return {
        "input_tokens": usage.input,
        "input_tokens_details": {
            "cached_tokens": usage.cached,
            "cache_write_tokens": 0,
        },
        "output_tokens": usage.output,
        "output_tokens_details": {"reasoning_tokens": min(reasoning, usage.output)},
        "total_tokens": usage.input + usage.output,
    }
