"""Counts a request's tokens, and caps the usage that the model server reports.

The customer does not pay for tokens above the cap. The cap is the number of tokens in the text,
plus an allowance for the chat template and the markup of tool calls. Without a tokenizer, each byte
counts as a token. The operator can raise the template's allowance.

The server may report no usage, for example if a stream ends early. The gateway then counts with the
tokenizer. Without one, it uses an estimate that is below any tokenizer's count. If the server
counted the prompt in advance, that count is used for the input.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from rackstream.domain.errors import UpstreamFault, UpstreamUnavailable
from rackstream.sell.gateway.inference.answers import (
    Usage,
    begun_calls,
    covers_first_answer_only,
    output_texts,
    parse_answer,
    reported_usage,
)

CountTokens = Callable[[str], int]

MESSAGE_TOKENS: Final = 16
"""The most tokens that a chat template adds to a message: role, start and end."""

TEMPLATE_TOKENS: Final = 32
"""The most tokens that a chat template adds to a prompt, unless the operator declares more."""

TOOL_CALL_TOKENS: Final = 48
"""The most tokens around a tool call's name and arguments. The server removes this markup."""

# The markers around reasoning, and the white space beside them.
_REASONING_TOKENS: Final = 8

# A deliberately high figure, so that estimated token counts are too low in every language.
_CHARS_PER_TOKEN: Final = 6


class Prompt(NamedTuple):
    """A model's input.

    Attributes:
        texts: Texts that the model reads.
        ids: The number of input tokens that were given as ids instead of text.
        messages: The number of messages or prompts.
        answers: The number of answers to each prompt.
        context: Texts that the model may read, depending on the server: tools, schemas, options.
        allowance: The most tokens that have no text here: images, or the repeats of a query.
    """

    texts: tuple[str, ...]
    ids: int
    messages: int
    answers: int = 1
    context: tuple[str, ...] = ()
    allowance: int = 0

    def text_bytes(self) -> int:
        return len("".join(self.texts + self.context).encode())

    def max_tokens(self, count: CountTokens | None = None) -> int:
        """Return an upper bound on the input tokens, including the chat template. Without a
        tokenizer, each byte counts as a token."""
        if count is None:
            return self.ids + self._template + self.text_bytes()
        return self.min_tokens(count) + self.max_added(count)

    def max_added(self, count: CountTokens) -> int:
        """Return an upper bound on the tokens that a server adds for its template, tools and
        schemas."""
        return self._template + sum(map(count, self.context))

    @property
    def _template(self) -> int:
        return TEMPLATE_TOKENS + MESSAGE_TOKENS * self.messages + self.allowance

    def min_tokens(self, count: CountTokens | None) -> int:
        """Count the input tokens, excluding the chat template. If `count` is None, estimate low."""
        if count is None:
            return self.ids + sum(map(len, self.texts)) // _CHARS_PER_TOKEN
        return self.ids + sum(map(count, self.texts))


class _Choice:
    """Accumulates the output and the reported token count of one choice in an answer."""

    __slots__ = (
        "bytes",
        "calls",
        "chars",
        "count",
        "counted",
        "finish_reason",
        "has_reasoning",
        "pieces",
        "prompt",
        "reported",
        "texts",
    )

    def __init__(self, prompt: int, count: CountTokens | None) -> None:
        self.prompt = prompt
        self.count = count
        self.calls = 0
        self.pieces = 0
        self.chars = 0
        self.bytes = 0
        self.texts: dict[str, list[str]] = {}
        # The sum over the pieces, each tokenized separately.
        self.counted = 0
        self.reported: int | None = None
        self.finish_reason: object = None
        self.has_reasoning = False

    def add(self, texts: Sequence[tuple[str, str]]) -> None:
        if texts:
            self.pieces += 1
        for kind, text in texts:
            if not self.has_reasoning:
                self.has_reasoning = kind.startswith("reasoning")
            self.chars += len(text)
            self.bytes += len(text.encode())
            if self.count is not None:
                self.texts.setdefault(kind, []).append(text)
                self.counted += self.count(text)

    def textless(self, has_tools: bool) -> int:
        """Return an upper bound on the output tokens that have no text, such as tool call
        markup."""
        tokens = self.calls * TOOL_CALL_TOKENS
        if has_tools and self.finish_reason == "length":
            # A call that the token limit cuts before its name is not reported.
            tokens += TOOL_CALL_TOKENS
        if self.has_reasoning:
            tokens += _REASONING_TOKENS
        if self.finish_reason == "stop" and self.bytes > 0:
            # One token marks the end of the answer.
            tokens += 1
        return tokens

    def so_far(self) -> int:
        """Quickly estimate the tokens so far. Without a tokenizer the estimate is low, but at least
        one token for each streamed piece."""
        if self.count is not None:
            return self.counted
        return max(self.pieces, self.chars // _CHARS_PER_TOKEN)

    def total(self) -> int:
        if self.count is None or all(len(texts) == 1 for texts in self.texts.values()):
            return self.so_far()
        return sum(self.count("".join(texts)) for texts in self.texts.values())


class Meter:
    """Counts the billable tokens of one answer, whole or streamed.

    The result never exceeds `max_usage`, which the payment covers. `counted_input` is the server's
    own count of the prompt, if known. `template_tokens` is the size that the operator declared for
    the chat template. Without a tokenizer, the text's length normally caps the output tokens. Set
    `may_have_no_text` to lift that cap for requests that can produce tokens without text.
    """

    __slots__ = (
        "_cached",
        "_choices",
        "_count",
        "_finished",
        "_fixed_cached",
        "_has_tools",
        "_inputs",
        "_is_counted",
        "_is_whole",
        "_max_usage",
        "_may_have_no_text",
        "_prompt",
        "_prompt_tokens",
        "_template_tokens",
        "_total",
        "has_begun",
    )

    def __init__(
        self,
        prompt: Prompt,
        max_usage: Usage,
        count: CountTokens | None,
        counted_input: int | None = None,
        *,
        may_have_no_text: bool = False,
        has_tools: bool = False,
        template_tokens: int = 0,
        cached_tokens: int | None = None,
    ) -> None:
        """`cached_tokens` replaces the server's own count."""
        self._fixed_cached = cached_tokens
        self._has_tools = has_tools
        self._template_tokens = template_tokens
        self._cached: dict[int, int] = {}
        self._may_have_no_text = may_have_no_text
        self._prompt = prompt
        self._max_usage = max_usage
        self._count = count
        # Counted once and only on demand: for a long prompt this takes longer than everything else.
        self._prompt_tokens = counted_input
        self._is_counted = counted_input is not None
        self._total: Usage | None = None
        self._choices: dict[int, _Choice] = {}
        # The reported input, by prompt.
        self._inputs: dict[int, int] = {}
        # The choices that have finished since the last event with only a usage.
        self._finished: list[_Choice] = []
        self._is_whole = False
        self.has_begun = False
        """Whether the model has produced any output."""

    def take_answer(self, body: bytes) -> None:
        """Add a whole answer. Raises UpstreamFault if it is not JSON or reports no usage, or
        UpstreamUnavailable if it was aborted."""
        answer = parse_answer(body)
        choices = self._take_choices(answer)
        usage = reported_usage(answer)
        if usage is None:
            raise UpstreamFault("the model server's answer reports no token usage")
        self._is_whole = True
        if not covers_first_answer_only(answer):
            self._report(usage, choices)
            return
        self._report(usage, choices[:1])
        for choice in choices[1:]:
            # Answers that reached the same limit have the same length.
            if choice.finish_reason == choices[0].finish_reason == "length":
                choice.reported = usage.output

    @property
    def lacks_input(self) -> bool:
        """Whether neither the server nor a tokenizer has counted the input tokens."""
        return not self._inputs and self._count is None and not self._is_counted

    def take_input(self, tokens: int) -> None:
        """Record an input token count that was queried separately from the answer."""
        self._prompt_tokens = max(tokens, self._counted_prompt())
        self._total = None

    def take_event(self, event: Mapping[str, Any]) -> None:
        """Add one event of a stream. Raises UpstreamFault if its usage is malformed, or
        UpstreamUnavailable if it aborts the answer."""
        choices = self._take_choices(event)
        usage = reported_usage(event)
        if usage is None:
            return
        if not choices:
            # vLLM, SGLang, TGI and Ollama report the usage of all choices at the end; llama.cpp
            # that of each choice when it has finished.
            choices = self._finished
            self._finished = []
        self._report(usage, choices or list(self._choices.values()))

    def _take_choices(self, answer: Mapping[str, Any]) -> list[_Choice]:
        self._total = None
        found: list[_Choice] = []
        choices = answer.get("choices")
        if not isinstance(choices, list):
            return found
        shapes = [shape for shape in choices if isinstance(shape, dict)]
        # When vLLM and SGLang shut down, they end answers this way, with status 200 and no error.
        if any(shape.get("finish_reason") == "abort" for shape in shapes):
            raise UpstreamUnavailable("the model's server aborted the answer")
        for shape in shapes:
            index = shape.get("index")
            if type(index) is not int:
                index = 0
            choice = self._choice(index)
            texts = output_texts(shape)
            choice.add(texts)
            if self._has_tools:
                choice.calls += begun_calls(shape)
            if texts:
                self.has_begun = True
            found.append(choice)
            if shape.get("finish_reason"):
                choice.finish_reason = shape["finish_reason"]
                self._finished.append(choice)
        return found

    def _choice(self, index: int) -> _Choice:
        choice = self._choices.get(index)
        if choice is None:
            choice = _Choice(index // self._prompt.answers, self._count)
            self._choices[index] = choice
        return choice

    def _report(self, usage: Usage, choices: list[_Choice]) -> None:
        """Record the usage that the server reported for these choices together. Zeros are ignored,
        because Ollama reports zeros until its last event."""
        if not choices:
            choices = [self._choice(0)]
        # The first choice gets the whole usage, so that the sum over all choices is right.
        first, *others = choices
        if usage.input:
            self._inputs |= {choice.prompt: 0 for choice in others}
            self._inputs[first.prompt] = usage.input
            self._cached[first.prompt] = max(usage.cached, self._cached.get(first.prompt, 0))
        if usage.output:
            first.reported = usage.output
            for choice in others:
                choice.reported = 0

    @property
    def is_complete(self) -> bool:
        """Whether all choices that have begun are finished."""
        if self._is_whole:
            return True
        if not self._choices:
            return False
        return all(choice.finish_reason for choice in self._choices.values())

    @property
    def is_chargeable(self) -> bool:
        """Whether the answer has any output, or is complete. A request that fails before that costs
        nothing, even if the server has read the prompt."""
        return self.has_begun or self.is_complete

    def so_far(self) -> Usage:
        """Estimate the usage so far, for an interim receipt while the answer streams."""
        return self._usage(_Choice.so_far)

    def total(self) -> Usage:
        """Return the billable usage of everything that was delivered."""
        if self._total is None:
            self._total = self._usage(_Choice.total)
        return self._total

    def _usage(self, tokens_of: Callable[[_Choice], int]) -> Usage:
        if not self.is_chargeable:
            return Usage(0, 0)
        output = 0
        limit = 0
        for choice in self._choices.values():
            counted = tokens_of(choice)
            if choice.reported is None:
                output += counted
            else:
                output += choice.reported
            if self._count is None:
                limit += choice.bytes + choice.textless(self._has_tools)
            else:
                limit += counted
        if self._may_have_no_text and self._count is None:
            limit = output
        input_tokens = self._input()
        output_tokens = min(output, limit, self._max_usage.output)
        cached = sum(self._cached.values()) if self._fixed_cached is None else self._fixed_cached
        return Usage(input_tokens, output_tokens, min(cached, input_tokens))

    def _input(self) -> int:
        """Return the server's count of the input, capped by the most that the prompt can have."""
        claimed = sum(self._inputs.values())
        limit = self._max_usage.input
        if any(choice.prompt not in self._inputs for choice in self._choices.values()):
            # The server has not reported the input of every prompt.
            return min(max(claimed, self._counted_prompt()), limit)
        if self._count is not None and claimed > self._counted_prompt():
            if self._is_counted:
                # The server's own count includes the template, so count the texts alone.
                text_tokens = self._prompt.min_tokens(self._count)
            else:
                text_tokens = self._counted_prompt()
            added_tokens = self._prompt.max_added(self._count) + self._template_tokens
            limit = min(limit, text_tokens + added_tokens)
        return min(claimed, limit)

    def _counted_prompt(self) -> int:
        if self._prompt_tokens is None:
            self._prompt_tokens = self._prompt.min_tokens(self._count)
        return self._prompt_tokens

    def is_overclaimed(self) -> bool:
        """Whether the model server reported more tokens than the gateway charges for."""
        total = self.total()
        # The end of an answer is a token without text.
        output = sum((choice.reported or 0) - 1 for choice in self._choices.values())
        return output > total.output or sum(self._inputs.values()) > total.input
