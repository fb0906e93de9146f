"""Parses requests of OpenAI's and Anthropic's protocols, and prepares them for the model server."""

import string
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import partial
from typing import Any, Final

from pydantic_core import to_json

from rackstream.domain.errors import Incoherent, Malformed, OutOfRange, Oversized
from rackstream.domain.payments.prices import MAX_MODEL_CHARS, Price
from rackstream.domain.signing.codec import parse_uint
from rackstream.sell.gateway.inference.answer_format import AnswerFormat, CompletionFormat
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.content.attachments import Attachments, without_images
from rackstream.sell.gateway.inference.content.history import Fields, arranged, mend, parse_body
from rackstream.sell.gateway.inference.max_price import take_max_price
from rackstream.sell.gateway.inference.messages.message_request import ignored_in_message, to_chat
from rackstream.sell.gateway.inference.messages.message_writer import MessageWriter
from rackstream.sell.gateway.inference.metering import Prompt
from rackstream.sell.gateway.inference.request_fields import (
    CACHE_SALT,
    FORWARDED,
    MODEL_INPUT,
    TEXTLESS,
    forwarded,
    require_priced,
    unread,
)
from rackstream.sell.gateway.inference.responses.response_request import (
    ResponseRequest,
    ignored_in_response,
)
from rackstream.sell.gateway.inference.responses.response_writer import ResponseWriter

MAX_BODY_BYTES: Final = 32 * 1024 * 1024
"""The maximum size of a request. It fits several photos from a phone."""

MAX_TEXT_BYTES: Final = 4 * 1024 * 1024
"""The maximum size of a request's text. It fits a million tokens. It also fits 300,000 token ids,
which is OpenAI's limit for one embeddings request."""

MAX_OUTPUT_TOKENS: Final = 131_072
"""The maximum output tokens of an answer. A request that asks for more gets this limit."""

MAX_ANSWERS: Final = 64
"""The maximum number of answers to one request: the number of prompts multiplied by `n`."""

MAX_MESSAGES: Final = 4_096
"""The maximum number of messages in a chat, or of texts to embed or rerank."""

_MAX_LOGPROBS: Final = 20

_USUAL_TOKEN_BYTES: Final = 4

_PAIR_TOKENS: Final = 128
"""The most tokens of the instructions that a reranker puts around the query and one document."""

_BASE64: Final = (string.ascii_letters + string.digits + "+/").encode()

# SGLang and llama.cpp take a prompt as an object. Its other fields are images or their URLs.
_TEXT_FIELDS: Final = frozenset({"text", "prompt_string"})


class Endpoint(StrEnum):
    """The paths of the paid endpoints. Requests to `RESPONSES` and `MESSAGES` are forwarded to the
    model's server as chat completions."""

    CHAT = "/v1/chat/completions"
    RESPONSES = "/v1/responses"
    MESSAGES = "/v1/messages"
    COMPLETIONS = "/v1/completions"
    EMBEDDINGS = "/v1/embeddings"
    RERANK = "/v1/rerank"


OTHER_RERANK_PATHS: Final = ("/rerank", "/v2/rerank")
"""vLLM serves these too, for the clients of Jina and Cohere."""

_PROMPTS: Final = {
    Endpoint.CHAT: "messages",
    Endpoint.COMPLETIONS: "prompt",
    Endpoint.EMBEDDINGS: "input",
    Endpoint.RERANK: "documents",
}

_GENERATION: Final = FORWARDED | {"n", "best_of", "max_tokens", "max_completion_tokens"}
_RERANKING: Final = frozenset(
    {"query", "top_n", "truncate_prompt_tokens", "instruction", "max_tokens_per_doc"}
)
_READ: Final = {
    endpoint: names | {"model", "stream", "stream_options", _PROMPTS[endpoint]}
    for endpoint, names in (
        (Endpoint.CHAT, _GENERATION),
        (Endpoint.COMPLETIONS, _GENERATION),
        (Endpoint.EMBEDDINGS, FORWARDED),
        (Endpoint.RERANK, _RERANKING),
    )
}
_READ_WITHIN: Final = {"stream_options": {"include_usage"}}

WITHOUT_OUTPUT: Final = frozenset({Endpoint.EMBEDDINGS, Endpoint.RERANK})
"""The endpoints whose models write no tokens."""


@dataclass(frozen=True, slots=True)
class InferenceRequest:
    """A parsed request.

    Attributes:
        endpoint: The model server's endpoint to which the request is sent.
        body: The bytes that the customer sent.
        max_tokens: Maximum output of each answer; None if the customer set no limit. It is 0 for
            embeddings, reranking, and a request that only fills the server's cache.
        answers: The number of answers, for all prompts together.
        wants_usage: Whether the customer wants the usage at the end of a stream.
        response: The original request, if it was made to the Responses API.
        counted_input: The model server's count of the input tokens; None if no count was requested.
        counted_text: The same for a request with images, without them.
        is_message: Whether the original request was made to Anthropic's Messages API.
        template_tokens: An allowance for servers whose template or images take more tokens.
        ignored_tools: The types of the request's tools that are not passed on to the model.
        ignored_fields: The names of the request's fields that have no effect.
        context_tokens: The model's longest context, which limits the allowance for images.
        client_salt: The client's own `cache_salt`, if any.
        max_price: The highest price that the customer accepts, if there is a limit.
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
    attachments: Attachments = field(repr=False, compare=False)
    response: ResponseRequest | None = None
    counted_input: int | None = None
    counted_text: int | None = None
    is_message: bool = False
    template_tokens: int = 0
    ignored_tools: Sequence[str] = ()
    ignored_fields: Sequence[str] = ()
    context_tokens: int | None = None
    client_salt: object = field(default=None, repr=False)
    max_price: Price | None = None
    max_input: int = field(init=False)

    def __post_init__(self) -> None:
        limit = self.prompt.max_tokens() + self.template_tokens
        if self.counted_text is not None:
            limit = min(self.counted_text + self.prompt.allowance + self.template_tokens, limit)
        if self.counted_input is not None:
            limit = min(self.counted_input, limit)
        elif self.context_tokens is not None:
            limit = min(self.context_tokens, limit)
        object.__setattr__(self, "max_input", limit)

    @classmethod
    def parse(
        cls, endpoint: Endpoint, body: bytes, reads_images: Callable[[str], bool] = lambda _: False
    ) -> InferenceRequest:
        """Parse a request body. `reads_images` tells whether a model does. Raises InvalidInput,
        which names the field."""
        fields = _fields_of(body)
        max_price, ignored_fields = take_max_price(fields)
        ignored_fields += _ignored_fields(endpoint, fields, body)
        client_salt = fields.get(CACHE_SALT)
        response = None
        is_message = endpoint is Endpoint.MESSAGES
        ignored: Sequence[str] = ()
        if endpoint is Endpoint.RESPONSES:
            response = ResponseRequest.parse(fields)
            fields = response.chat
            ignored = response.tools.ignored
        elif is_message:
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
        attachments = Attachments(partial(reads_images, model))
        if endpoint in (Endpoint.CHAT, Endpoint.RESPONSES, Endpoint.MESSAGES):
            fields["messages"] = _conversation(endpoint, fields.get("messages"), attachments)
            endpoint = Endpoint.CHAT
        parts, prompts = _parts(endpoint, fields.get(_PROMPTS[endpoint]))
        max_tokens: int | None = 0
        answers = answers_per_prompt = 1
        if endpoint not in WITHOUT_OUTPUT:
            answers_per_prompt = _answers_per_prompt(fields, prompts)
            answers = prompts * answers_per_prompt
            max_tokens = _output_limit(fields, is_message=is_message)
        elif stream:
            raise Incoherent(
                "embeddings and rankings cannot be streamed: leave out the field `stream`",
                value=stream,
            )
        if endpoint is Endpoint.RERANK:
            prompt = _pairs(fields)
        else:
            prompt = _prompt(parts, fields, answers_per_prompt, allowance=attachments.image_tokens)
        if len(body) > MAX_TEXT_BYTES:
            _require_text_size(prompt.text_bytes())
        return cls(
            endpoint=endpoint,
            body=body,
            model=model,
            is_stream=stream,
            max_tokens=max_tokens,
            answers=answers,
            wants_usage=bool(options.get("include_usage")),
            prompt=prompt,
            fields=fields,
            response=response,
            is_message=is_message,
            ignored_tools=ignored,
            ignored_fields=ignored_fields + attachments.ignored_fields,
            attachments=attachments,
            client_salt=client_salt,
            max_price=max_price,
        )

    @property
    def may_have_no_text(self) -> bool:
        return any(map(self.fields.get, TEXTLESS))

    @property
    def has_images(self) -> bool:
        """Whether the request came with images to forward, even if notes have replaced them."""
        return self.attachments.image_tokens > 0

    @property
    def ignored_content(self) -> Sequence[str]:
        """The types of the attachments that were replaced by notes."""
        return self.attachments.ignored

    def without_images(self) -> InferenceRequest:
        if not self.has_images:
            return self
        return replace(
            self,
            fields={**self.fields, "messages": list(map(without_images, self.fields["messages"]))},
            prompt=self.prompt._replace(allowance=0),
            attachments=Attachments(self.attachments.reads_images),
        )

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

    def expected_usage(self, usual_output: int) -> Usage:
        """The tokens that the request probably uses, if answers have `usual_output` tokens."""
        tokens = self.counted_input or self.counted_text
        if tokens is None:
            tokens = self.prompt.ids + self.prompt.text_bytes() // _USUAL_TOKEN_BYTES
        for attached in self.attachments.images:
            tokens += attached.image.usual_tokens
        output = usual_output if self.max_tokens is None else min(usual_output, self.max_tokens)
        return Usage(tokens, output * self.answers)

    def for_upstream(
        self,
        model: str,
        *,
        max_tokens: int | None,
        is_counted: bool,
        salt: str | None = None,
        skips_cache: bool = False,
    ) -> bytes:
        """Build the body for the model server. `model` is that server's own name for the model.

        `max_tokens` is the output limit that was paid for; None sends no limit. `is_counted` means
        that the gateway counts tokens itself. If not, the server is asked for usage in every stream
        event. `salt` names the prefix cache that the server may use. `skips_cache` tells llama.cpp
        to use none.
        """
        fields = forwarded(
            self.fields, _RERANKING if self.endpoint is Endpoint.RERANK else FORWARDED
        )
        name = _PROMPTS[self.endpoint]
        fields |= {"model": model, name: self.fields[name]}
        if self.endpoint not in WITHOUT_OUTPUT:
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
        if skips_cache:
            fields["cache_prompt"] = False
        return to_json(fields)


def _fields_of(body: bytes) -> Fields:
    if len(body) > MAX_TEXT_BYTES:
        # Parsed lists and objects take many times their size in memory, unlike an image's string.
        _require_text_size(len(body.translate(None, _BASE64)))
    fields = parse_body(body)
    if not isinstance(fields, dict):
        raise Malformed("body", body[:100], "a JSON object")
    require_priced(fields)
    return fields


def _require_text_size(size: int) -> None:
    if size > MAX_TEXT_BYTES:
        raise Oversized("bytes of text in the request", size, MAX_TEXT_BYTES)


def _ignored_fields(endpoint: Endpoint, fields: Fields, body: bytes) -> list[str]:
    if endpoint is Endpoint.RESPONSES:
        return ignored_in_response(fields)
    if endpoint is Endpoint.MESSAGES:
        # Any block or tool can have this hint.
        hints = ["cache_control"] if b'"cache_control":' in body else []
        return ignored_in_message(fields) + hints
    return unread(fields, _READ[endpoint], _READ_WITHIN)


def _conversation(endpoint: Endpoint, given: object, attachments: Attachments) -> list[Fields]:
    """Validate chat messages, and bring them into a form that model servers accept."""
    if not (given and isinstance(given, list) and all(isinstance(item, dict) for item in given)):
        raise Malformed("messages", given, "a list of one or more messages")
    attachments.resolve(given)
    messages = given if endpoint is Endpoint.CHAT else arranged(given)
    if len(messages) > MAX_MESSAGES:
        raise Oversized("messages", len(messages), MAX_MESSAGES)
    mend(messages)
    return messages


def _parts(endpoint: Endpoint, given: object) -> tuple[list[Any], int]:
    """Validate the prompt field. Returns the field's parts and its number of prompts."""
    name = _PROMPTS[endpoint]
    if isinstance(given, str) and given:
        return [given], 1
    if not isinstance(given, list) or not given:
        raise Malformed(name, given, "a non-empty string or list")
    if endpoint is Endpoint.CHAT:
        return given, 1
    if type(given[0]) is int:
        # A list of token ids is a single prompt.
        return [given], 1
    maximum = MAX_ANSWERS if endpoint is Endpoint.COMPLETIONS else MAX_MESSAGES
    if len(given) > maximum:
        raise Oversized(f"entries in `{name}`", len(given), maximum)
    for part in given:
        if isinstance(part, dict) and not part.keys() <= _TEXT_FIELDS:
            raise Malformed(name, part, "text")
    return given, len(given)


def _answers_per_prompt(fields: Fields, prompts: int) -> int:
    """Validate the fields that multiply the output, and return `n`."""
    answers = _number(fields, ("n",), MAX_ANSWERS) or 1
    if prompts * answers > MAX_ANSWERS:
        raise Oversized("answers requested (prompts times `n`)", prompts * answers, MAX_ANSWERS)
    if fields.get("best_of") not in (None, 1):
        raise Incoherent(
            "best_of is not supported: remove it from the request", value=fields["best_of"]
        )
    for name in ("logprobs", "top_logprobs"):
        if fields.get(name) not in (None, False, True):
            parse_uint(fields[name], name, _MAX_LOGPROBS)
    return answers


def _pairs(fields: Fields) -> Prompt:
    """Validate a request to rerank. The model reads query and instruction with each document."""
    query = fields.get("query")
    if not isinstance(query, str) or not query:
        raise Malformed("query", query, "a non-empty string")
    documents = fields["documents"]
    if not isinstance(documents, list) or not all(isinstance(text, str) for text in documents):
        raise Malformed("documents", documents, "a list of strings")
    if fields.get("top_n") is not None:
        # For vLLM, 0 means all documents. For llama.cpp, it means none.
        fields["top_n"] = min(parse_uint(fields["top_n"], "top_n"), len(documents)) or None
    instruction = fields.get("instruction") or ""
    if not isinstance(instruction, str):
        raise Malformed("instruction", instruction, "a string")
    repeated = len((query + instruction).encode()) * (len(documents) - 1)
    allowance = repeated + _PAIR_TOKENS * len(documents)
    return Prompt(
        texts=(query, *documents), ids=0, messages=0, context=(instruction,), allowance=allowance
    )


def _output_limit(fields: Mapping[str, Any], *, is_message: bool) -> int | None:
    """Parse the customer's limit on an answer's tokens; None if there is no limit."""
    if is_message and fields["max_tokens"] == 0:
        # In Anthropic's API, such a request only fills the server's cache.
        return 0
    limit = _number(fields, ("max_completion_tokens", "max_tokens"), 2**63 - 1)
    if limit is None:
        return None
    return min(limit, MAX_OUTPUT_TOKENS)


def _prompt(parts: list[Any], fields: Fields, answers: int, *, allowance: int) -> Prompt:
    given_input = [fields[name] for name in MODEL_INPUT & fields.keys()]
    context = [to_json(value).decode() for value in given_input if value is not None]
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
        texts=tuple(texts),
        ids=ids,
        messages=len(parts),
        answers=answers,
        context=tuple(context),
        allowance=allowance,
    )


def _message(message: Mapping[str, Any]) -> list[str]:
    """Extract a message's texts, after its attachments are resolved."""
    texts: list[str] = []
    for name, value in message.items():
        if name == "reasoning" and value == message.get("reasoning_content"):
            # Two names for the same text; each server reads one of them.
            continue
        if name == "content" and isinstance(value, list):
            for part in value:
                if part["type"] == "image_url":
                    continue
                text = part[part["type"]]
                if not isinstance(text, str):
                    raise Malformed("content", part, "a part whose text is a string")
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
