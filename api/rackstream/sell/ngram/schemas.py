"""Models of requests in OpenAI's format.

A request is rejected if it uses an unsupported OpenAI field that would change the answer. Any other
unknown field is ignored, as in vLLM.
"""

import re
from functools import lru_cache
from typing import Annotated, Any, Final, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from rackstream.domain.errors import InvalidInput, Malformed, expectation_in
from rackstream.domain.payments.tokenizer import count_chat_tokens, count_tokens

TEXT_TOKENS: Final = 16
"""The default maximum number of tokens in a text completion, as in OpenAI's API."""

DEFAULT_DIMENSIONS: Final = 256

_SEED = Annotated[int, Field(ge=-(2**63), lt=2**63)]
_STOP = Annotated[str, Field(min_length=1, max_length=256)]

# A line break with no white space beside it is a token of its own.
_LINE_BREAK: Final = re.compile(r"\n(?<=\S\n)(?=\S)")
_MAX_CACHED_CHARACTERS: Final = 4_096
_count_cached = lru_cache(maxsize=2_048)(count_tokens)


@lru_cache(maxsize=16)
def _count_prompt(text: str) -> int:
    """Count tokens line by line, with caches. Prompts share many lines, and a gateway asks for a
    prompt's token count just before it sends the same prompt."""
    lines = _LINE_BREAK.split(text)
    tokens = len(lines) - 1
    for line in lines:
        count = _count_cached if len(line) <= _MAX_CACHED_CHARACTERS else count_tokens
        tokens += count(line)
    return tokens


class ContextTooLong(InvalidInput):
    """The request exceeds the context length. `code` has the value that OpenAI's clients expect."""

    code = "context_length_exceeded"

    def __init__(self, prompt_tokens: int, answer_tokens: int, limit: int) -> None:
        total = prompt_tokens + answer_tokens
        super().__init__(
            f"the prompt has {prompt_tokens} tokens and the response may have {answer_tokens}:"
            f" {total} in total, but the limit is {limit}. Shorten the prompt, or set a lower"
            f" max_tokens",
            value=total,
            limit=limit,
        )


class RequestNotSupported(InvalidInput):
    code = "unsupported_parameter"

    def __init__(self, field: str) -> None:
        super().__init__(f"this model does not support the requested {field}", value=field)
        self.field = field


class _Body(BaseModel):
    model_config = ConfigDict(extra="ignore", strict=True)

    @classmethod
    def parse(cls, body: bytes) -> Self:
        """Parse a request. Raises Malformed with the first invalid field."""
        try:
            return cls.model_validate_json(body)
        except ValidationError as error:
            first = error.errors(include_url=False, include_context=False)[0]
            field = ".".join(map(str, first["loc"])) or "body"
            raise Malformed(field, first["input"], expectation_in(first["msg"])) from None


class StreamOptions(_Body):
    include_usage: bool | None = None


class _Generating(_Body):
    """The fields of both chat and text completions. With `ignore_eos`, the model never ends
    early."""

    model: str
    max_tokens: Annotated[int, Field(ge=1)] | None = None
    temperature: Annotated[float, Field(ge=0, le=2)] | None = None
    seed: _SEED | None = None
    stop: _STOP | Annotated[list[_STOP], Field(max_length=4)] | None = None
    stream: bool | None = None
    stream_options: StreamOptions | None = None
    ignore_eos: bool = False
    n: int | None = None

    @model_validator(mode="before")
    @classmethod
    def _possible(cls, data: Any) -> Any:
        for name, harmless in _UNSUPPORTED.items():
            if isinstance(data, dict) and data.get(name) not in harmless:
                raise RequestNotSupported(name)
        return data

    @property
    def stops(self) -> tuple[str, ...]:
        return (self.stop,) if isinstance(self.stop, str) else tuple(self.stop or ())

    @property
    def includes_usage(self) -> bool:
        return self.stream_options is not None and bool(self.stream_options.include_usage)


_UNSUPPORTED: Final[dict[str, tuple[Any, ...]]] = {
    "n": (None, 1),
    "best_of": (None, 1),
    "logprobs": (None, False),
    "top_logprobs": (None, 0),
    "echo": (None, False),
    "suffix": (None, ""),
    "tools": (None, []),
    "functions": (None, []),
    "response_format": (None, {"type": "text"}),
}
"""Maps each unsupported field to the values that are accepted because they have no effect."""


class TextPart(_Body):
    type: Literal["text"]
    text: str


class Message(_Body):
    role: Annotated[str, Field(min_length=1, max_length=64)]
    content: str | list[TextPart] | None = None

    @property
    def text(self) -> str:
        if isinstance(self.content, list):
            return "".join(part.text for part in self.content)
        return self.content or ""


class ChatRequest(_Generating):
    messages: Annotated[list[Message], Field(min_length=1)]
    max_completion_tokens: Annotated[int, Field(ge=1)] | None = None

    @property
    def prompt_text(self) -> str:
        return self.messages[-1].text

    @property
    def prompt_tokens(self) -> int:
        return count_chat_tokens(message.text for message in self.messages)

    @property
    def limit(self) -> int | None:
        """The maximum number of tokens in the answer, or None if it may fill the context."""
        return self.max_completion_tokens or self.max_tokens


class TextRequest(_Generating):
    prompt: str | Annotated[list[str], Field(min_length=1, max_length=1)]

    @property
    def prompt_text(self) -> str:
        return self.prompt if isinstance(self.prompt, str) else self.prompt[0]

    @property
    def prompt_tokens(self) -> int:
        return _count_prompt(self.prompt_text)

    @property
    def limit(self) -> int:
        return self.max_tokens or TEXT_TOKENS


class EmbeddingsRequest(_Body):
    model: str
    input: str | Annotated[list[str], Field(min_length=1, max_length=2_048)]
    dimensions: Annotated[int, Field(ge=8, le=4_096)] | None = None
    encoding_format: Literal["float", "base64"] = "float"

    @property
    def texts(self) -> list[str]:
        return [self.input] if isinstance(self.input, str) else self.input


class TokenizeRequest(_Body):
    """A request to count the tokens of either a prompt or chat messages."""

    model: str | None = None
    prompt: str | None = None
    messages: Annotated[list[Message], Field(min_length=1)] | None = None

    @property
    def count(self) -> int:
        """Count the tokens. Raises Malformed unless exactly one of prompt and messages is set."""
        if (self.prompt is None) == (self.messages is None):
            raise Malformed("prompt", self.prompt, "either a prompt or messages")
        if self.messages is not None:
            return count_chat_tokens(message.text for message in self.messages)
        return _count_prompt(self.prompt or "")


def check_context(prompt_tokens: int, limit: int, context_tokens: int) -> None:
    """Raise ContextTooLong if the prompt and the answer together exceed the context length."""
    if prompt_tokens + limit > context_tokens:
        raise ContextTooLong(prompt_tokens, limit, context_tokens)
