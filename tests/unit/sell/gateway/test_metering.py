"""The charged usage if an upstream reports it correctly, reports it wrongly, or breaks off."""

import json
from typing import Any

import pytest

from rackstream.domain.errors import UpstreamFault, UpstreamUnavailable
from rackstream.domain.payments.tokenizer import count_tokens
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.metering import (
    MESSAGE_TOKENS,
    TEMPLATE_TOKENS,
    CountTokens,
    Meter,
    Prompt,
)
from tests.support.gateway.model_servers import (
    DIALECTS,
    Dialect,
    End,
    LlamaCpp,
    Ollama,
    Play,
    Sglang,
    Tgi,
    Vllm,
    stream_data,
)

MAX_USAGE = Usage(input=100, output=50)
PROMPT = Prompt(("five six seven eight nine",), ids=0, messages=1)
PROMPT_TOKENS = 5
TEXT = "one two three four"


def meter_of(count: CountTokens | None) -> Meter:
    return Meter(PROMPT, MAX_USAGE, count)


def event(text: str | None = None, usage: dict[str, object] | None = None) -> dict[str, Any]:
    document: dict[str, Any] = {"choices": []}
    if text is not None:
        document["choices"] = [{"index": 0, "delta": {"content": text}}]
    if usage is not None:
        document["usage"] = usage
    return document


def answer(text: str, usage: object) -> bytes:
    return json.dumps(
        {"choices": [{"message": {"role": "assistant", "content": text}}], "usage": usage}
    ).encode()


def usage(prompt: object, completion: object) -> dict[str, object]:
    return {"prompt_tokens": prompt, "completion_tokens": completion}


@pytest.mark.parametrize(
    ("claimed", "tokenizer", "charged", "is_overclaimed"),
    [
        (usage(prompt=10, completion=4), count_tokens, Usage(input=10, output=4), False),
        (usage(prompt=10, completion=40), count_tokens, Usage(input=10, output=4), True),
        (usage(prompt=10, completion=3), count_tokens, Usage(input=10, output=3), False),
        (usage(prompt=10, completion=40), None, Usage(input=10, output=len(TEXT)), True),
        (usage(prompt=10**6, completion=4), None, Usage(input=MAX_USAGE.input, output=4), True),
        (
            usage(prompt=10**6, completion=4),
            count_tokens,
            Usage(input=PROMPT_TOKENS + TEMPLATE_TOKENS + MESSAGE_TOKENS, output=4),
            True,
        ),
    ],
)
def test_total__reported_usage__is_capped(claimed, tokenizer, charged, is_overclaimed):
    """TEXT has 4 tokens. Without a tokenizer, each of its bytes may be a token."""
    meter = meter_of(tokenizer)
    meter.take_answer(answer(TEXT, claimed))
    assert meter.total() == charged
    assert meter.is_overclaimed() is is_overclaimed


@pytest.mark.parametrize(("claimed", "charged"), [(33, 33), (900, len("f{}") + 48)])
def test_total__tool_call__pays_for_its_markup_within_a_bound(claimed, charged):
    """A tool call may cost up to 48 tokens more than its bytes."""
    meter = Meter(PROMPT, Usage(input=100, output=1_000), count=None, has_tools=True)
    message = {"tool_calls": [{"function": {"name": "f", "arguments": "{}"}}]}
    document = {"choices": [{"message": message}], "usage": usage(prompt=10, completion=claimed)}
    meter.take_answer(json.dumps(document).encode())

    assert meter.total() == Usage(input=10, output=charged)


def test_total__no_output_but_forty_tokens_reported__charges_only_the_input():
    meter = meter_of(count=None)
    meter.take_answer(answer("", usage(prompt=10, completion=40)))
    assert meter.total() == Usage(input=10, output=0)


@pytest.mark.parametrize(
    ("count", "charged"),
    [
        (count_tokens, Usage(input=PROMPT_TOKENS, output=4)),
        (None, Usage(input=25 // 6, output=18 // 6)),
    ],
)
def test_total__stream_interrupted__charges_input_and_output_so_far(count, charged):
    """Without a tokenizer, 6 bytes count as a token. The prompt has 25 bytes, the text 18."""
    meter = meter_of(count)
    for text in ("one two", " three four"):
        meter.take_event(event(text))
    assert meter.total() == meter.so_far() == charged


def test_total__request_allows_tokens_without_text__charges_the_reported_usage():
    meter = Meter(PROMPT, MAX_USAGE, count=None, may_have_no_text=True)
    meter.take_answer(answer("", usage(prompt=10, completion=40)))
    assert meter.total() == Usage(input=10, output=40)


def test_total__stream_interrupted_after_the_server_counted__charges_that_input():
    meter = Meter(PROMPT, MAX_USAGE, count=None, counted_input=9)
    meter.take_event(event("one"))
    assert meter.total() == Usage(input=9, output=1)


def test_total__tokens_split_across_pieces__uses_reported_count():
    meter = meter_of(count=None)
    for _ in range(40):
        meter.take_event(event("x"))
    meter.take_event(event(usage=usage(prompt=7, completion=10)))

    assert meter.total() == Usage(input=7, output=10)


def test_so_far__while_it_streams__never_above_the_total():
    """The gateway uses its own count of the input, until the server reports 7."""
    meter = meter_of(count_tokens)
    for number, text in enumerate(["one", " two", " three"], start=1):
        meter.take_event(event(text))
        assert meter.so_far() == Usage(input=PROMPT_TOKENS, output=number)
    meter.take_event(event(usage=usage(prompt=7, completion=3)))

    assert meter.so_far() == meter.total() == Usage(input=7, output=3)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"[]",
        b"{",
        b'{"choices": []}',
        answer(TEXT, usage(prompt="1", completion=2)),
        answer(TEXT, usage(prompt=-1, completion=2)),
        answer(TEXT, usage(prompt=1.5, completion=2)),
        answer(TEXT, usage(prompt=True, completion=2)),
    ],
)
def test_take_answer__invalid__is_an_upstream_fault(body):
    with pytest.raises(UpstreamFault):
        meter_of(count=None).take_answer(body)


def test_take_event__tool_calls_and_reasoning__count_as_output():
    meter = meter_of(count_tokens)
    delta = {"tool_calls": [{"function": {"name": "add", "arguments": "one two"}}]}
    meter.take_event({"choices": [{"delta": delta}]})
    meter.take_event({"choices": [{"delta": {"reasoning_content": "so"}}]})

    assert meter.total().output >= 3


def test_total__no_output_and_no_usage__costs_nothing():
    meter = meter_of(count_tokens)
    assert meter.so_far() == meter.total() == Usage(input=0, output=0)


def test_total__embeddings__charges_the_input():
    meter = meter_of(count_tokens)
    meter.take_answer(json.dumps({"data": [], "usage": {"prompt_tokens": 5}}).encode())
    assert meter.total() == Usage(input=5, output=0)


def meter_after_stream(dialect: Dialect, play: Play, **fields: Any) -> Meter:
    """A meter that has read a stream of this server."""
    asked = {"stream_options": {"include_usage": True, "continuous_usage_stats": True}} | fields
    answers = fields.get("n", 1)
    meter = Meter(
        Prompt(("p" * 600,), ids=0, messages=1, answers=answers),
        Usage(input=1_000, output=1_000),
        count=None,
    )
    path = "completions" if "prompt" in fields else "chat/completions"
    for data in stream_data(dialect, path, asked, play):
        if data != b"[DONE]":
            meter.take_event(json.loads(data))
    return meter


@pytest.mark.parametrize(
    ("dialect", "output_tokens"),
    [
        pytest.param(Vllm(), 2 * 5, id="vllm"),
        pytest.param(Sglang(), 2 * 5, id="sglang"),
        # llama.cpp reports the first answer only: the other one is estimated.
        pytest.param(LlamaCpp(), 5 + len("one two three four") // 6, id="llama.cpp"),
        pytest.param(Ollama(), 5, id="ollama ignores n"),
        pytest.param(Tgi(), 5, id="tgi ignores n"),
    ],
)
@pytest.mark.parametrize(
    ("path", "asked"), [("chat/completions", {"n": 2}), ("completions", {"n": 2, "prompt": "hi"})]
)
def test_total__two_whole_answers_from_any_server__charges_each(
    dialect, output_tokens, path, asked
):
    """The server's double reports 7 tokens per prompt and 5 per answer."""
    meter = Meter(Prompt(("hi",), ids=0, messages=1, answers=2), MAX_USAGE, count=None)
    meter.take_answer(json.dumps(dialect.whole(path, asked, Play())).encode())

    assert meter.total() == Usage(input=7, output=output_tokens)
    assert not meter.is_overclaimed()


@pytest.mark.parametrize(
    ("dialect", "answers"),
    [
        pytest.param(Vllm(), 2, id="vllm"),
        pytest.param(Sglang(), 2, id="sglang"),
        pytest.param(LlamaCpp(), 2, id="llama.cpp"),
        pytest.param(Ollama(), 1, id="ollama ignores n"),
        pytest.param(Tgi(), 1, id="tgi ignores n"),
    ],
)
@pytest.mark.parametrize("fields", [{}, {"prompt": "hi"}], ids=["chat", "completions"])
def test_total__two_streamed_answers_from_any_server__charges_each(dialect, answers, fields):
    """The server's double reports 7 tokens per prompt and 5 per answer."""
    total = meter_after_stream(dialect, Play(), n=2, **fields).total()

    assert total == Usage(input=7, output=5 * answers)


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_total__batch_of_prompts_from_any_server__charges_all_input(dialect):
    """The double reports 7 tokens per prompt and 5 per answer. An estimate is bytes // 6."""
    prompts = ["a", "b" * 240, "c" * 240]
    meter = Meter(
        Prompt(tuple(prompts), ids=0, messages=3), Usage(input=1_000, output=100), count=None
    )
    document = dialect.whole("completions", {"prompt": prompts}, Play())
    meter.take_answer(json.dumps(document).encode())
    # llama.cpp reports the first prompt only.
    expected = len("".join(prompts)) // 6 if dialect.name == "llama.cpp" else 3 * 7

    assert meter.total().input == expected
    assert meter_after_stream(dialect, Play(), prompt=prompts).total() == Usage(
        input=3 * 7, output=3 * 5
    )


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
@pytest.mark.parametrize("path", ["chat/completions", "completions"])
def test_total__stream_cut_before_any_text__costs_nothing(dialect, path):
    asked = {"prompt": "hi"} if path == "completions" else {}
    meter = meter_after_stream(dialect, Play(text=(), end=End.CUT, events=1), **asked)
    if meter.is_complete:
        # A completion without text is a single event: the model had nothing to say.
        assert path == "completions"
        return

    assert meter.so_far() == meter.total() == Usage(input=0, output=0)


@pytest.mark.parametrize(
    ("dialect", "answers", "input_tokens"),
    [
        pytest.param(Vllm(), 2, 7, id="vllm"),
        pytest.param(Sglang(), 2, 7, id="sglang"),
        pytest.param(LlamaCpp(), 2, 600 // 6, id="llama.cpp"),
        pytest.param(Ollama(), 1, 600 // 6, id="ollama ignores n"),
        pytest.param(Tgi(), 1, 600 // 6, id="tgi ignores n"),
    ],
)
def test_total__stream_of_two_answers_cut__charges_both_so_far(dialect, answers, input_tokens):
    """The server reports 7 input tokens. Without its report, 600 bytes count as 600 // 6."""
    tokens_per_answer = 2
    events_per_answer = 1 + tokens_per_answer  # The first event has no text.
    meter = meter_after_stream(dialect, Play(end=End.CUT, events=events_per_answer * answers), n=2)

    assert not meter.is_complete
    assert meter.so_far() == meter.total() == Usage(input_tokens, tokens_per_answer * answers)


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_total__stream_cut_in_reasoning_and_tool_call__charges_their_four_pieces(dialect):
    play = Play(text=(), reasoning=("so", " then"), tool=("add", ("{", "}")), end=End.CUT, events=5)
    assert meter_after_stream(dialect, play).total().output == 4


def test_total__complete_answer_without_text__charges_the_input():
    meter = meter_after_stream(DIALECTS[0], Play(text=()))
    assert meter.total() == Usage(input=Play().prompt_tokens, output=0)


def test_total__stream_stopped_after_a_report_of_cached_input__counts_it():
    meter = meter_of(count=None)
    first = event("one", usage=usage(prompt=20, completion=1))
    first["usage"]["prompt_tokens_details"] = {"cached_tokens": 16}
    meter.take_event(first)
    meter.take_event(event(" two", usage=usage(prompt=20, completion=2)))

    assert not meter.is_complete
    assert meter.total() == Usage(input=20, output=2, cached=16)


@pytest.mark.parametrize(
    ("texts", "charged"),
    [((), Usage(input=0, output=0)), (("one two",), Usage(input=PROMPT_TOKENS, output=2))],
)
def test_take_event__the_server_aborts__fails_and_charges_what_was_delivered(texts, charged):
    meter = meter_of(count_tokens)
    for text in texts:
        meter.take_event(event(text))
    with pytest.raises(UpstreamUnavailable, match="aborted"):
        meter.take_event({"choices": [{"delta": {"content": " lost"}, "finish_reason": "abort"}]})

    assert meter.is_complete is False
    assert meter.total() == charged


def test_take_answer__the_server_aborted__fails():
    document = {
        "choices": [{"text": "half", "finish_reason": "abort"}],
        "usage": usage(prompt=10, completion=1),
    }
    with pytest.raises(UpstreamUnavailable, match="aborted"):
        meter_of(count=None).take_answer(json.dumps(document).encode())
