"""The charged usage if an upstream reports it correctly, reports it wrongly, or breaks off."""

from __future__ import annotations

import json
from typing import Any

import pytest

from rackstream.domain.payments.tokenizer import count_tokens
from rackstream.errors import UpstreamFault, UpstreamUnavailable
from rackstream.gateway.inference.answers import Usage
from rackstream.gateway.inference.metering import CountTokens, Meter, Prompt
from tests.support.gateway.model_servers import DIALECTS, Dialect, End, Play, stream_data

MOST = Usage(100, 50)
PROMPT = Prompt(("five six seven eight nine",), 0, 1)
TEXT = "one two three four"


def meter_of(count: CountTokens | None) -> Meter:
    return Meter(PROMPT, MOST, count)


def event(text: str | None = None, usage: tuple[int, int] | None = None) -> dict[str, Any]:
    shape: dict[str, Any] = {"choices": []}
    if text is not None:
        shape["choices"] = [{"index": 0, "delta": {"content": text}}]
    if usage is not None:
        shape["usage"] = {"prompt_tokens": usage[0], "completion_tokens": usage[1]}
    return shape


def answer(text: str, usage: object) -> bytes:
    return json.dumps(
        {"choices": [{"message": {"role": "assistant", "content": text}}], "usage": usage}
    ).encode()


def usage(read: object, made: object) -> dict[str, object]:
    return {"prompt_tokens": read, "completion_tokens": made}


@pytest.mark.parametrize(
    ("claimed", "counted", "charged", "is_overclaimed"),
    [
        ((10, 4), True, Usage(10, 4), False),
        ((10, 40), True, Usage(10, 4), True),
        ((10, 3), True, Usage(10, 3), False),
        ((10, 40), False, Usage(10, len(TEXT)), True),
        ((10**6, 4), False, Usage(100, 4), True),
        ((10**6, 4), True, Usage(5 + 32 + 16, 4), True),
    ],
)
def test_total__reported_usage__is_capped(claimed, counted, charged, is_overclaimed):
    meter = meter_of(count_tokens if counted else None)
    meter.take_answer(answer(TEXT, usage(*claimed)))
    assert meter.total() == charged
    assert meter.is_overclaimed() is is_overclaimed


@pytest.mark.parametrize(("claimed", "charged"), [(33, 33), (900, len("f{}") + 48)])
def test_total__tool_call__pays_for_its_markup_within_a_bound(claimed, charged):
    meter = Meter(PROMPT, Usage(100, 1_000), None, has_tools=True)
    message = {"tool_calls": [{"function": {"name": "f", "arguments": "{}"}}]}
    shape = {"choices": [{"message": message}], "usage": usage(10, claimed)}
    meter.take_answer(json.dumps(shape).encode())
    assert meter.total() == Usage(10, charged)


def test_total__no_output_but_forty_tokens_reported__charges_nothing():
    meter = meter_of(None)
    meter.take_answer(answer("", usage(10, 40)))
    assert meter.total() == Usage(10, 0)


@pytest.mark.parametrize(
    ("count", "charged"), [(count_tokens, Usage(5, 4)), (None, Usage(25 // 6, 18 // 6))]
)
def test_total__stream_interrupted__charges_input_and_output_so_far(count, charged):
    meter = meter_of(count)
    for text in ("one two", " three four"):
        meter.take_event(event(text))
    assert meter.total() == meter.so_far() == charged


def test_total__customer_can_have_asked_for_tokens_without_text__charges_the_reported():
    meter = Meter(PROMPT, MOST, None, may_have_no_text=True)
    meter.take_answer(answer("", usage(10, 40)))
    assert meter.total() == Usage(10, 40)


def test_total__stream_interrupted_after_the_server_counted__charges_that_input():
    meter = Meter(PROMPT, MOST, None, counted_input=9)
    meter.take_event(event("one"))
    assert meter.total() == Usage(9, 1)


def test_total__tokens_split_across_pieces__uses_reported_count():
    meter = meter_of(None)
    for _ in range(40):
        meter.take_event(event("x"))
    meter.take_event(event(usage=(7, 10)))
    assert meter.total() == Usage(7, 10)


def test_so_far__while_it_streams__never_above_the_total():
    meter = meter_of(count_tokens)
    for number, text in enumerate(["one", " two", " three"], start=1):
        meter.take_event(event(text))
        assert meter.so_far() == Usage(5, number)
    meter.take_event(event(usage=(7, 3)))
    assert meter.so_far() == meter.total() == Usage(7, 3)


@pytest.mark.parametrize("body", [b"", b"[]", b"{", b'{"choices": []}', answer(TEXT, usage("1", 2)),
                                  answer(TEXT, usage(-1, 2)), answer(TEXT, usage(1.5, 2)),
                                  answer(TEXT, usage(True, 2))])  # fmt: skip
def test_take_answer__invalid__is_an_upstream_fault(body):
    with pytest.raises(UpstreamFault):
        meter_of(None).take_answer(body)


def test_take_event__tool_calls_and_reasoning__count_as_output():
    meter = meter_of(count_tokens)
    delta = {"tool_calls": [{"function": {"name": "add", "arguments": "one two"}}]}
    meter.take_event({"choices": [{"delta": delta}]})
    meter.take_event({"choices": [{"delta": {"reasoning_content": "so"}}]})
    assert meter.total().output >= 3


def test_total__no_output_and_no_usage__costs_nothing():
    meter = meter_of(count_tokens)
    assert meter.so_far() == meter.total() == Usage(0, 0)


def test_total__embeddings__charges_the_input():
    meter = meter_of(count_tokens)
    meter.take_answer(json.dumps({"data": [], "usage": {"prompt_tokens": 5}}).encode())
    assert meter.total() == Usage(5, 0)


def streamed(dialect: Dialect, play: Play, **fields: Any) -> Meter:
    """A meter that has read a stream of this server."""
    asked = {"stream_options": {"include_usage": True, "continuous_usage_stats": True}} | fields
    answers = fields.get("n", 1)
    meter = Meter(Prompt(("p" * 600,), 0, 1, answers), Usage(1_000, 1_000), None)
    path = "completions" if "prompt" in fields else "chat/completions"
    for data in stream_data(dialect, path, asked, play):
        if data != b"[DONE]":
            meter.take_event(json.loads(data))
    return meter


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
@pytest.mark.parametrize("is_stream", [False, True])
@pytest.mark.parametrize("path", ["chat/completions", "completions"])
def test_total__two_answers_from_any_server__charges_each(dialect, is_stream, path):
    answers = 2 if dialect.answers_n else 1
    asked = {"n": 2, "prompt": "hi"} if path == "completions" else {"n": 2}
    if is_stream:
        total = streamed(dialect, Play(), **asked).total()
        assert total == Usage(7, 5 * answers)
        return
    meter = Meter(Prompt(("hi",), 0, 1, 2), MOST, None)
    meter.take_answer(json.dumps(dialect.whole(path, asked, Play())).encode())
    # llama.cpp reports the first answer only: the other one is estimated.
    expected = 5 + len("one two three four") // 6 if dialect.name == "llama.cpp" else 5 * answers
    assert meter.total() == Usage(7, expected)
    assert not meter.is_overclaimed()


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_total__batch_of_prompts_from_any_server__charges_all_input(dialect):
    prompts = ["a", "b" * 240, "c" * 240]
    meter = Meter(Prompt(tuple(prompts), 0, 3), Usage(1_000, 100), None)
    shape = dialect.whole("completions", {"prompt": prompts}, Play())
    meter.take_answer(json.dumps(shape).encode())
    # llama.cpp reports the first prompt only.
    expected = 481 // 6 if dialect.name == "llama.cpp" else 3 * 7
    assert meter.total().input == expected
    assert streamed(dialect, Play(), prompt=prompts).total() == Usage(3 * 7, 3 * 5)


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
@pytest.mark.parametrize("path", ["chat/completions", "completions"])
def test_total__stream_cut_before_any_text__costs_nothing(dialect, path):
    asked = {"prompt": "hi"} if path == "completions" else {}
    meter = streamed(dialect, Play(text=(), end=End.CUT, events=1), **asked)
    if meter.is_complete:
        # A completion without text is a single event: the model had nothing to say.
        assert path == "completions"
        return
    assert meter.so_far() == meter.total() == Usage(0, 0)


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_total__stream_of_two_answers_cut__charges_both_so_far(dialect):
    answers = 2 if dialect.answers_n else 1
    # The first event of each answer has no text.
    meter = streamed(dialect, Play(end=End.CUT, events=3 * answers), n=2)
    assert not meter.is_complete
    input_tokens = 7 if dialect.has_running_usage else 600 // 6
    assert meter.so_far() == meter.total() == Usage(input_tokens, 2 * answers)


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_total__reasoning_and_tool_call_cut__are_output(dialect):
    play = Play(text=(), reasoning=("so", " then"), tool=("add", ("{", "}")), end=End.CUT, events=5)
    assert streamed(dialect, play).total().output == 4


def test_total__complete_answer_without_text__charges_the_input():
    meter = streamed(DIALECTS[0], Play(text=()))
    assert meter.total() == Usage(7, 0)


def test_total__stream_stopped_after_a_report_of_cached_input__counts_it():
    meter = meter_of(None)
    first = event("one", (20, 1))
    first["usage"]["prompt_tokens_details"] = {"cached_tokens": 16}
    meter.take_event(first)
    meter.take_event(event(" two", (20, 2)))

    assert not meter.is_complete
    assert meter.total() == Usage(20, 2, cached=16)


@pytest.mark.parametrize(("texts", "charged"), [((), Usage(0, 0)), (("one two",), Usage(5, 2))])
def test_take_event__the_server_aborts__fails_and_charges_what_was_delivered(texts, charged):
    meter = meter_of(count_tokens)
    for text in texts:
        meter.take_event(event(text))
    with pytest.raises(UpstreamUnavailable, match="aborted"):
        meter.take_event({"choices": [{"delta": {"content": " lost"}, "finish_reason": "abort"}]})
    assert meter.is_complete is False
    assert meter.total() == charged


def test_take_answer__the_server_aborted__fails():
    shape = {"choices": [{"text": "half", "finish_reason": "abort"}], "usage": usage(10, 1)}
    with pytest.raises(UpstreamUnavailable, match="aborted"):
        meter_of(None).take_answer(json.dumps(shape).encode())
