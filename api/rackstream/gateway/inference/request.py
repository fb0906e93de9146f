"""Parses requests of OpenAI's and Anthropic's protocols, and prepares them for the model server.

Unknown fields are not forwarded, because they could make the model read or write tokens that are
not charged. They do not cause an error either, because official clients add fields with every
release. Model servers ignore unknown fields too.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final

from pydantic_core import to_json

from rackstream.domain.payments.prices import MAX_MODEL_CHARS
from rackstream.domain.signing.codec import parse_uint
from rackstream.errors import Incoherent, InvalidInput, Malformed, OutOfRange, Oversized
from rackstream.gateway.inference.answer_format import AnswerFormat, CompletionFormat
from rackstream.gateway.inference.answers import Usage
from rackstream.gateway.inference.history import mend, parse_body
from rackstream.gateway.inference.messages.message_request import to_chat
from rackstream.gateway.inference.messages.message_writer import MessageWriter
from rackstream.gateway.inference.metering import Prompt
from rackstream.gateway.inference.responses.response_request import ResponseRequest
from rackstream.gateway.inference.responses.response_writer import ResponseWriter

MAX_BODY_BYTES: Final = 4 * 1024 * 1024
"""The maximum size of a request. It fits a million tokens as text. It also fits 300,000 token ids,
which is OpenAI's limit for one embeddings request."""

MAX_OUTPUT_TOKENS: Final = 131_072
"""The maximum output tokens of an answer. A request that asks for more gets this limit."""

MAX_ANSWERS: Final = 64
"""The maximum number of answers to one request: the number of prompts multiplied by `n`."""

MAX_MESSAGES: Final = 4_096
"""The maximum number of messages in a chat, or of texts in an embeddings request."""

CACHE_SALT: Final = "cache_salt"

_MAX_LOGPROBS: Final = 20

_TEXT_PARTS: Final = frozenset({"text", "refusal"})


class Endpoint(StrEnum):
    """The paths of the paid endpoints. Requests to `RESPONSES` and `MESSAGES` are forwarded to the
    model's server as chat completions."""

    CHAT = "/v1/chat/completions"
    RESPONSES = "/v1/responses"
    MESSAGES = "/v1/messages"
    COMPLETIONS = "/v1/completions"
    EMBEDDINGS = "/v1/embeddings"


_PROMPTS: Final = {
    Endpoint.CHAT: "messages",
    Endpoint.COMPLETIONS: "prompt",
    Endpoint.EMBEDDINGS: "input",
}

# These fields are forwarded, and the model may read them besides the prompt.
_MODEL_INPUT: Final = frozenset(
    {
        "tools",
        "tool_choice",
        "functions",
        "function_call",
        "response_format",
        "suffix",
        "chat_template_kwargs",
        "documents",
        "reasoning_effort",
        "reasoning",
        "thinking",
        "structured_outputs",
        "guided_json",
        "guided_regex",
        "guided_choice",
        "guided_grammar",
        "json_schema",
        "grammar",
        "regex",
        "ebnf",
    }
)

# These fields are forwarded. They only affect which tokens the model chooses.
_SAMPLING: Final = frozenset(
    {
        "temperature",
        "top_p",
        "top_k",
        "min_p",
        "stop",
        "seed",
        "presence_penalty",
        "frequency_penalty",
        "repetition_penalty",
        "repeat_penalty",
        "logit_bias",
        "logprobs",
        "top_logprobs",
        "parallel_tool_calls",
        "ignore_eos",
        "min_tokens",
        "stop_token_ids",
        "bad_words",
        "thinking_token_budget",
        "truncate_prompt_tokens",
        "add_generation_prompt",
        "continue_final_message",
    }
)

# These fields can make a model write tokens without text, such as the end of the sequence.
_TEXTLESS: Final = ("logit_bias", "ignore_eos")

_EMBEDDING: Final = frozenset({"dimensions", "encoding_format"})

_FORWARDED: Final = _MODEL_INPUT | _SAMPLING | _EMBEDDING

_UNPRICED: Final = frozenset(
    {
        "audio",
        "web_search_options",
        "prompt_embeds",
        "input_ids",
        "chat_template",
        "use_beam_search",
        "echo",
        "prompt_logprobs",
    }
)
"""Fields that request unpriced or uncounted input or output. A request with one is rejected,
because ignoring the field would change the answer."""

_EMPTY: Final[tuple[object, ...]] = (None, [], {}, {"type": "text"})

_ONLY_WITH_TOOLS: Final = frozenset({"tools", "tool_choice", "parallel_tool_calls"})

_RENDERER_ARGUMENTS: Final = frozenset(
    {
        "chat_template",
        "messages",
        "conversation",
        "tools",
        "documents",
        "tokenize",
        "padding",
        "truncation",
        "max_length",
        "return_tensors",
        "return_dict",
        "tokenizer_kwargs",
        "add_generation_prompt",
        "continue_final_message",
        "return_assistant_tokens_mask",
    }
)
"""Names that `chat_template_kwargs` must not set. On some servers, they would let a customer pass
unbilled messages or replace the template."""

_SPECIAL_TOKENS: Final = ("_token", "_tokens")
"""`chat_template_kwargs` must not set names with these suffixes. For example, templates repeat
`eos_token` after each message. If a customer set it to a long text, the model would read that text
many times, but the gateway would bill it only once."""


@dataclass(frozen=True, slots=True)
class InferenceRequest:
    """A parsed request.

    Attributes:
        endpoint: The model server's endpoint to which the request is sent.
        body: The bytes that the customer sent.
        max_tokens: Maximum output of each answer; None if the customer set no limit. It is 0 for
            embeddings, and for a request that only fills the server's cache.
        answers: The number of answers, for all prompts together.
        wants_usage: Whether the customer wants the usage at the end of a stream.
        response: The original request, if it was made to the Responses API.
        counted_input: The model server's count of the input tokens; None if no count was requested.
        is_message: Whether the original request was made to Anthropic's Messages API.
        template_tokens: An allowance for servers whose chat template adds more tokens than usual.
        ignored_tools: The types of the request's tools that are not passed on to the model.
        client_salt: The client's own `cache_salt`, if any.
        max_input: The most input tokens that the request can use.
    """

    endpoint: Endpoint
    body: bytes = field(repr=False)
    model: str
    is_stream: bool
    max_tokens: int | None
    answers: int
    wants_usage: bool
    prompt: Prompt = field(repr=False)
    fields: Mapping[str, Any] = field(repr=False)
    response: ResponseRequest | None = None
    counted_input: int | None = None
    is_message: bool = False
    template_tokens: int = 0
    ignored_tools: Sequence[str] = ()
    client_salt: object = field(default=None, repr=False)
    max_input: int = field(init=False)

    def __post_init__(self) -> None:
        limit = self.prompt.max_tokens() + self.template_tokens
        if self.counted_input is not None:
            limit = min(self.counted_input, limit)
        object.__setattr__(self, "max_input", limit)

    @classmethod
    def parse(cls, endpoint: Endpoint, body: bytes) -> InferenceRequest:
        """Parse a request body. Raises InvalidInput, which names the field."""
        fields = parse_body(body)
        if not isinstance(fields, dict):
            raise Malformed("body", body[:100], "an object")
        _require_priced(fields)
        client_salt = fields.get(CACHE_SALT)
        response = None
        is_message = endpoint is Endpoint.MESSAGES
        ignored: Sequence[str] = ()
        if endpoint is Endpoint.RESPONSES:
            response = ResponseRequest.parse(fields, _FORWARDED)
            endpoint = Endpoint.CHAT
            fields = response.chat
            ignored = response.tools.ignored
        elif is_message:
            endpoint = Endpoint.CHAT
            fields, ignored = to_chat(fields)
        model = fields.get("model")
        if not isinstance(model, str) or not 0 < len(model) <= MAX_MODEL_CHARS:
            raise Malformed("model", model, "a model's name")
        stream = fields.get("stream") or False
        if not isinstance(stream, bool):
            raise Malformed("stream", stream, "true or false")
        options = fields.get("stream_options") or {}
        if not isinstance(options, dict):
            raise Malformed("stream_options", options, "an object")
        answers_per_prompt = 1
        given = fields.get(_PROMPTS[endpoint])
        parts, prompts = _parts(endpoint, given)
        max_tokens: int | None
        if endpoint is Endpoint.EMBEDDINGS:
            if stream:
                raise Incoherent("embeddings cannot be streamed", value=stream)
            answers = 1
            max_tokens = 0
        else:
            answers_per_prompt = _number(fields, ("n",), MAX_ANSWERS) or 1
            answers = prompts * answers_per_prompt
            if answers > MAX_ANSWERS:
                raise Oversized("answers", answers, MAX_ANSWERS)
            if fields.get("best_of") not in (None, 1):
                raise Incoherent("best_of is not supported", value=fields["best_of"])
            max_tokens = _output_limit(fields, is_message=is_message)
            for name in ("logprobs", "top_logprobs"):
                if fields.get(name) not in (None, False, True):
                    parse_uint(fields[name], name, _MAX_LOGPROBS)
        given_input = [fields[name] for name in _MODEL_INPUT & fields.keys()]
        context = [to_json(value).decode() for value in given_input if value is not None]
        return cls(
            endpoint=endpoint,
            body=body,
            model=model,
            is_stream=stream,
            max_tokens=max_tokens,
            answers=answers,
            wants_usage=bool(options.get("include_usage")),
            prompt=_prompt(parts, context, answers_per_prompt),
            fields=fields,
            response=response,
            is_message=is_message,
            ignored_tools=ignored,
            client_salt=client_salt,
        )

    @property
    def may_have_no_text(self) -> bool:
        return any(map(self.fields.get, _TEXTLESS))

    def answer_format(self, receipt_id: bytes, now: int) -> AnswerFormat:
        """Create the formatter that encodes the answer in the API that the customer called."""
        if self.is_message:
            last = self.fields["messages"][-1]
            prefill = last["content"] if last["role"] == "assistant" else ""
            tokens = self.counted_input or max(self.prompt.min_tokens(None), 1)
            return MessageWriter(
                model=self.model,
                receipt_id=receipt_id.hex(),
                prefill=prefill,
                input_tokens=tokens,
                is_empty=self.max_tokens == 0,
            )
        if self.response is not None:
            return ResponseWriter(self.response, receipt_id.hex(), now)
        return CompletionFormat(self.model, self.wants_usage)

    def max_usage(self, output_tokens: int) -> Usage:
        """The most tokens that the request can use, if each answer has at most `output_tokens`."""
        return Usage(self.max_input, output_tokens * self.answers)

    def for_upstream(
        self, model: str, *, max_tokens: int | None, is_counted: bool, salt: str | None = None
    ) -> bytes:
        """Build the body for the model server. `model` is that server's own name for the model.

        `max_tokens` is the output limit that was paid for; None sends no limit. `is_counted` means
        that the gateway counts tokens itself. If not, the server is asked for usage in every stream
        event. `salt` names the prefix cache that the server may use.
        """
        # Some servers reject null and empty values, options for tools without tools, or the default
        # response format, `text`.
        left_out = frozenset() if self.fields.get("tools") else _ONLY_WITH_TOOLS
        fields = {
            name: value
            for name, value in self.fields.items()
            if name in _FORWARDED and name not in left_out and value not in _EMPTY
        }
        name = _PROMPTS[self.endpoint]
        fields |= {"model": model, name: self.fields[name]}
        if self.endpoint is not Endpoint.EMBEDDINGS:
            if max_tokens is not None:
                # Servers reject 0, or take it for no limit.
                fields["max_tokens"] = max_tokens or 1
            if self.fields.get("n") is not None:
                fields["n"] = self.fields["n"]
        if self.is_stream:
            fields["stream"] = True
            fields["stream_options"] = {"include_usage": True}
            if not is_counted:
                fields["stream_options"]["continuous_usage_stats"] = True
        if salt is not None:
            fields[CACHE_SALT] = salt
        return to_json(fields)


def _parts(endpoint: Endpoint, given: object) -> tuple[list[Any], int]:
    """Validate the prompt field. Returns the field's parts and its number of prompts."""
    name = _PROMPTS[endpoint]
    if isinstance(given, str) and given and endpoint is not Endpoint.CHAT:
        return [given], 1
    if not isinstance(given, list) or not given:
        is_chat = endpoint is Endpoint.CHAT
        expected = "a list of messages" if is_chat else "a non-empty string or list"
        raise Malformed(name, given, expected)
    if endpoint is Endpoint.CHAT:
        if len(given) > MAX_MESSAGES:
            raise Oversized("messages", len(given), MAX_MESSAGES)
        if not all(isinstance(message, dict) for message in given):
            raise Malformed(name, given, "a list of messages")
        # A first question, with or without instructions, has no history.
        if len(given) > 2 or not isinstance(given[0].get("content"), str):
            mend(given)
        return given, 1
    if type(given[0]) is int:
        # A list of token ids is a single prompt.
        return [given], 1
    maximum = MAX_ANSWERS if endpoint is Endpoint.COMPLETIONS else MAX_MESSAGES
    if len(given) > maximum:
        raise Oversized(f"entries of {name}", len(given), maximum)
    return given, len(given)


def _output_limit(fields: Mapping[str, Any], *, is_message: bool) -> int | None:
    """Parse the customer's limit on an answer's tokens; None if there is no limit."""
    if is_message and fields["max_tokens"] == 0:
        # In Anthropic's API, such a request only fills the server's cache.
        return 0
    limit = _number(fields, ("max_completion_tokens", "max_tokens"), 2**63 - 1)
    if limit is None:
        return None
    return min(limit, MAX_OUTPUT_TOKENS)


def _require_priced(fields: Mapping[str, Any]) -> None:
    """Raise InvalidInput for fields that ask for something that has no price."""
    for name in sorted(_UNPRICED & fields.keys()):
        if fields[name] is not None and fields[name] is not False:
            raise InvalidInput(f"{name!r} is not supported", value=name)
    if (fields.get("modalities") or ["text"]) != ["text"]:
        raise Malformed("modalities", fields["modalities"], '["text"]: models write only text')
    variables = fields.get("chat_template_kwargs") or {}
    if not isinstance(variables, dict):
        raise Malformed("chat_template_kwargs", variables, "an object")
    for name in variables:
        if name in _RENDERER_ARGUMENTS or name.endswith(_SPECIAL_TOKENS):
            raise InvalidInput(f"{name!r} is not supported in chat_template_kwargs", value=name)


def _prompt(parts: list[Any], context: list[str], answers: int) -> Prompt:
    texts: list[str] = []
    ids = 0
    for part in parts:
        if isinstance(part, str):
            texts.append(part)
        elif isinstance(part, list) and set(map(type, part)) == {int}:
            ids += len(part)
        elif isinstance(part, dict):
            texts += _message(part)
        else:
            raise Malformed("prompt", part, "texts, token ids or messages")
    return Prompt(
        texts=tuple(texts), ids=ids, messages=len(parts), answers=answers, context=tuple(context)
    )


def _message(message: Mapping[str, Any]) -> list[str]:
    """Extract a message's texts. Images, audio and files raise Malformed: they have no price."""
    texts: list[str] = []
    for name, value in message.items():
        if name == "reasoning" and value == message.get("reasoning_content"):
            # Two names for the same text; each server reads one of them.
            continue
        if name == "content" and isinstance(value, list):
            for part in value:
                kind = part.get("type") if isinstance(part, dict) else None
                is_text = isinstance(kind, str) and kind in _TEXT_PARTS
                text = part.get(kind) if is_text else None
                if not isinstance(text, str):
                    raise Malformed("content", part, "parts of type text")
                texts.append(text)
        elif isinstance(value, str):
            texts.append(value)
        elif value is not None:
            texts.append(to_json(value).decode())
    return texts


def _number(fields: Mapping[str, Any], names: tuple[str, ...], maximum: int) -> int | None:
    """Parse the first of the fields `names` that is set, as an integer from 1 to `maximum`. Return
    None if none is set. A value of -1 (no limit) counts as not set."""
    for name in names:
        value = fields.get(name)
        if value is not None and value != -1:
            number = parse_uint(value, name, maximum)
            if number == 0:
                raise OutOfRange(name, number, 1, maximum)
            return number
    return None
