"""Builds the output items of a response, and the events that announce and complete each item."""

from dataclasses import dataclass, field
from typing import Any, Final

from rackstream.sell.gateway.inference.content.history import Fields
from rackstream.sell.gateway.inference.responses.conversation import portable_reasoning
from rackstream.sell.gateway.inference.responses.tools import free_text


@dataclass(frozen=True, slots=True)
class Form:
    """The JSON template for one kind of output item, such as text or a function call.

    Attributes:
        prefix: The prefix of the item's id.
        item: The item without its text.
        part: The part of the item's content that holds the text; None for function calls.
        events: The name prefix of the events that carry the text.
        text: The field that holds the text.
        details: Other fields of these events.
    """

    prefix: str
    item: Fields
    part: Fields | None
    events: str
    text: str
    details: Fields


_MESSAGE: Final = {"type": "message", "role": "assistant"}

TEXT: Final = Form(
    prefix="msg",
    item=_MESSAGE,
    part={"type": "output_text", "annotations": []},
    events="response.output_text",
    text="text",
    details={"logprobs": []},
)
REFUSAL: Final = Form(
    prefix="msg",
    item=_MESSAGE,
    part={"type": "refusal"},
    events="response.refusal",
    text="refusal",
    details={},
)
REASONING: Final = Form(
    prefix="rs",
    item={"type": "reasoning", "summary": []},
    part={"type": "reasoning_text"},
    events="response.reasoning_text",
    text="text",
    details={},
)
FUNCTION_CALL: Final = Form(
    prefix="fc",
    item={"type": "function_call"},
    part=None,
    events="response.function_call_arguments",
    text="arguments",
    details={},
)
CUSTOM_CALL: Final = Form(
    prefix="ctc",
    item={"type": "custom_tool_call"},
    part=None,
    events="response.custom_tool_call_input",
    text="input",
    details={},
)


@dataclass(slots=True)
class OutputItem:
    """One item of a response's output, built up as the model writes. `details` holds extra JSON
    fields, such as a tool call's name."""

    form: Form
    response_id: str
    index: int
    details: Fields = field(default_factory=dict)
    is_portable: bool = False
    status: str = "in_progress"
    _texts: list[str] = field(default_factory=list)

    @property
    def id(self) -> str:
        return f"{self.form.prefix}_{self.response_id}_{self.index}"

    def to_json(self) -> Fields:
        """Return the item as JSON, with the text received so far."""
        text = self._text()
        shape = self.form.item | self.details | {"id": self.id, "status": self.status}
        if self.form.part is None:
            return shape | {self.form.text: text}
        if self.is_portable and text:
            shape["encrypted_content"] = portable_reasoning(text)
        shape["content"] = [self._part(text)] if text else []
        return shape

    def begin(self) -> list[Fields]:
        """Return the events that announce the item."""
        events = [self._event("response.output_item.added", item=self.to_json())]
        if self.form.part is not None:
            events.append(self._text_event("response.content_part.added", part=self._part("")))
        return events

    def write(self, text: str) -> list[Fields]:
        """Add text and return its delta event. A custom tool call gets no event until `end`."""
        self._texts.append(text)
        return [] if self.form is CUSTOM_CALL else [self._delta(text)]

    def end(self, status: str) -> list[Fields]:
        """Return the events that complete the item."""
        self.status = status
        text = self._text()
        whole = {self.form.text: text} | self.form.details
        events = [self._delta(text)] if self.form is CUSTOM_CALL else []
        events.append(self._text_event(f"{self.form.events}.done", **whole))
        if self.form.part is not None:
            events.append(self._text_event("response.content_part.done", part=self._part(text)))
        return [*events, self._event("response.output_item.done", item=self.to_json())]

    def _text(self) -> str:
        text = "".join(self._texts)
        return free_text(text) if self.form is CUSTOM_CALL else text

    def _delta(self, text: str) -> Fields:
        return self._text_event(f"{self.form.events}.delta", delta=text, **self.form.details)

    def _part(self, text: str) -> Fields:
        return (self.form.part or {}) | {self.form.text: text}

    def _event(self, name: str, **fields: Any) -> Fields:
        return {"type": name, "output_index": self.index} | fields

    def _text_event(self, name: str, **fields: Any) -> Fields:
        place = {} if self.form.part is None else {"content_index": 0}
        return self._event(name, item_id=self.id, **place, **fields)
