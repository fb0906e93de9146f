"""Converts a chat completion into a message of Anthropic's API, whole or as a stream.

Reasoning, text and tool calls become content blocks, in the order in which they begin. A stream
reports the charged usage in its final `message_delta` event, because the usage is not known
earlier. As in Anthropic's API, `input_tokens` excludes cached tokens.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from pydantic_core import from_json, to_json

from rackstream.kit.service.web.anthropic_error import anthropic_error
from rackstream.sell.gateway.inference.answer_format import shown_error
from rackstream.sell.gateway.inference.answers import Usage, parse_answer, reported_usage
from rackstream.sell.gateway.inference.content.history import Fields

_STOP_REASONS: Final = {"length": "max_tokens", "content_filter": "refusal"}

_LLAMA_CPP_BUILD: Final = re.compile(r"b\d+-")

# Maps a block's type to the type of its deltas and the field that holds their content.
_DELTAS: Final = {
    "text": ("text_delta", "text"),
    "thinking": ("thinking_delta", "thinking"),
    "tool_use": ("input_json_delta", "partial_json"),
}


@dataclass(slots=True)
class _Block:
    index: int
    head: Fields
    pieces: list[str] = field(default_factory=list)

    def write(self, text: str) -> Fields:
        self.pieces.append(text)
        kind, name = _DELTAS[self.head["type"]]
        delta = {"type": kind, name: text}
        return {"type": "content_block_delta", "index": self.index, "delta": delta}

    def to_json(self) -> Fields:
        kind = self.head["type"]
        text = "".join(self.pieces)
        if kind != "tool_use":
            return self.head | {kind: text}
        try:
            # The token limit may have cut the arguments.
            arguments = from_json(text, allow_partial=True)
        except ValueError:
            arguments = None
        if not isinstance(arguments, dict):
            arguments = {}
        return self.head | {"input": arguments}


class MessageWriter:
    """Formats an answer as an Anthropic message, whose id contains the receipt id.

    `prefill` is text that the customer gave as the start of the answer; it is left out of the
    output. `input_tokens` is the count for a stream's first event, used if the model server has not
    reported a count yet. `is_empty` means that the customer wants no output. See `AnswerFormat`.
    """

    def __init__(
        self,
        model: str,
        receipt_id: str,
        prefill: str = "",
        input_tokens: int = 0,
        *,
        is_empty: bool = False,
    ) -> None:
        self._first_usage = Usage(input_tokens, 0)
        self._is_empty = is_empty
        self._prefill = prefill
        self._model = model
        self._id = receipt_id
        self._blocks: list[_Block] = []
        self._calls: dict[object, tuple[object, _Block]] = {}
        self._last_choice: Mapping[str, Any] = {}
        self._has_started = False

    def whole(self, body: bytes, usage: Usage) -> bytes:
        self._take(parse_answer(body))
        content = [block.to_json() for block in self._blocks]
        return to_json(self._message(usage) | {"content": content} | self._stop())

    def event(self, event: Mapping[str, Any], data: bytes) -> bytes:
        if not self._has_started:
            usage = reported_usage(event)
            if usage is not None and usage.input:
                self._first_usage = Usage(usage.input, 0, min(usage.cached, usage.input))
        return self._started(self._take(event))

    def end(self, usage: Usage) -> bytes:
        delta = {"type": "message_delta", "delta": self._stop(), "usage": _usage(usage)}
        return self._started([*self._end_block(), delta, {"type": "message_stop"}])

    def failure(self, error: BaseException, usage: Usage) -> bytes:
        status, _, message = shown_error(error)
        return _encoded([anthropic_error(status, message)])

    def _started(self, events: list[Fields]) -> bytes:
        """Encode events. The stream's first events are preceded by `message_start`."""
        if not self._has_started:
            self._has_started = True
            events = [
                {"type": "message_start", "message": self._message(self._first_usage)},
                *events,
            ]
        return _encoded(events)

    def _take(self, piece: Mapping[str, Any]) -> list[Fields]:
        """Add the output in a server's answer or event. Returns the events for the client."""
        if self._is_empty:
            self._last_choice = {"finish_reason": "length"}
            return []
        events: list[Fields] = []
        for choice in piece.get("choices") or ():
            output = choice.get("delta") or choice.get("message") or {}
            if text := output.get("reasoning_content") or output.get("reasoning"):
                events += self._write({"type": "thinking", "thinking": "", "signature": ""}, text)
            text = output.get("content") or output.get("refusal")
            if text and self._prefill:
                if _LLAMA_CPP_BUILD.match(str(piece.get("system_fingerprint"))):
                    # Only llama.cpp repeats the prefill.
                    text = text.removeprefix(self._prefill)
                self._prefill = ""
            if text:
                events += self._write({"type": "text", "text": ""}, text)
            for position, call in enumerate(output.get("tool_calls") or ()):
                events += self._call(call.get("index", position), call)
            if choice.get("finish_reason"):
                self._last_choice = choice
        return events

    def _write(self, head: Fields, text: str) -> list[Fields]:
        events: list[Fields] = []
        if not self._blocks or self._blocks[-1].head != head:
            events = self._begin(head)
        events.append(self._blocks[-1].write(text))
        return events

    def _call(self, index: object, call: Mapping[str, Any]) -> list[Fields]:
        function = call.get("function") or {}
        name = function.get("name")
        call_id = call.get("id")
        arguments = function.get("arguments")
        events: list[Fields] = []
        known_id, block = self._calls.get(index, (None, None))
        # Some servers send index 0 for all calls, others a new id with each piece of a call.
        names_another_call = name and call_id and call_id != known_id
        if block is None or names_another_call:
            # Generate an id, because clients need unique ids and some servers repeat theirs.
            own_id = f"toolu_{self._id}_{len(self._blocks)}"
            events = self._begin(
                {"type": "tool_use", "id": own_id, "name": name or "", "input": {}}
            )
            block = self._blocks[-1]
            self._calls[index] = call_id, block
        if isinstance(arguments, dict):
            arguments = to_json(arguments).decode()
        if arguments:
            events.append(block.write(arguments))
        return events

    def _begin(self, head: Fields) -> list[Fields]:
        start = {"type": "content_block_start", "index": len(self._blocks), "content_block": head}
        events = [*self._end_block(), start]
        self._blocks.append(_Block(len(self._blocks), head))
        return events

    def _end_block(self) -> list[Fields]:
        if not self._blocks:
            return []
        return [{"type": "content_block_stop", "index": self._blocks[-1].index}]

    def _stop(self) -> Fields:
        choice = self._last_choice
        reason = _STOP_REASONS.get(str(choice.get("finish_reason")))
        # Only vLLM and SGLang say which sequence ended the answer.
        matched = choice.get("stop_reason") or choice.get("matched_stop")
        if reason is None and not self._calls and isinstance(matched, str):
            return {"stop_reason": "stop_sequence", "stop_sequence": matched}
        if reason is None:
            reason = "tool_use" if self._calls else "end_turn"
        return {"stop_reason": reason, "stop_sequence": None}

    def _message(self, usage: Usage) -> Fields:
        return {
            "id": f"msg_{self._id}",
            "type": "message",
            "role": "assistant",
            "model": self._model,
            "content": [],
            "stop_reason": None,
            "stop_sequence": None,
            "usage": _usage(usage),
        }


def _usage(usage: Usage) -> Fields:
    return {
        "input_tokens": usage.input - usage.cached,
        "cache_read_input_tokens": usage.cached,
        "cache_creation_input_tokens": 0,
        "output_tokens": usage.output,
    }


def _encoded(events: Iterable[Mapping[str, object]]) -> bytes:
    return b"".join(
        f"event: {event['type']}\ndata: ".encode() + to_json(event) + b"\n\n" for event in events
    )
