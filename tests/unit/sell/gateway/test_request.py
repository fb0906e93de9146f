"""Parsing a request: its maximum usage, the forwarded fields, and rejections."""

import json
from typing import Any

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.request import (
    MAX_ANSWERS,
    MAX_OUTPUT_TOKENS,
    MAX_TEXT_BYTES,
    Endpoint,
    InferenceRequest,
)

CHAT, COMPLETIONS, EMBEDDINGS = Endpoint.CHAT, Endpoint.COMPLETIONS, Endpoint.EMBEDDINGS
HI = [{"role": "user", "content": "hi"}]
TEMPLATE_TOKENS = 32
DEFAULT_MAX_TOKENS = 100


def parse_request(endpoint: Endpoint, **fields: Any) -> InferenceRequest:
    return InferenceRequest.parse(endpoint, json.dumps({"model": "m"} | fields).encode())


def upstream_body(request: InferenceRequest) -> Any:
    limit = DEFAULT_MAX_TOKENS if request.max_tokens is None else request.max_tokens
    return json.loads(request.for_upstream("own", max_tokens=limit, is_counted=True))


@pytest.mark.parametrize(
    ("endpoint", "fields", "expected"),
    [
        (CHAT, {"messages": HI}, Usage(TEMPLATE_TOKENS + 16 + len("userhi"), 100)),
        (CHAT, {"messages": HI, "n": 3, "max_tokens": 5}, Usage(TEMPLATE_TOKENS + 16 + 6, 3 * 5)),
        (COMPLETIONS, {"prompt": "ü"}, Usage(TEMPLATE_TOKENS + 16 + 2, 100)),
        (
            COMPLETIONS,
            {"prompt": ["a"] * 20, "max_tokens": 7},
            Usage(TEMPLATE_TOKENS + 20 * (16 + 1), 20 * 7),
        ),
        (COMPLETIONS, {"prompt": [1] * 500}, Usage(TEMPLATE_TOKENS + 16 + 500, 100)),
        (
            COMPLETIONS,
            {"prompt": [[1] * 500] * 2},
            Usage(TEMPLATE_TOKENS + 2 * (16 + 500), 2 * 100),
        ),
        (EMBEDDINGS, {"input": [[1] * 100_000]}, Usage(TEMPLATE_TOKENS + 16 + 100_000, 0)),
        (EMBEDDINGS, {"input": "a"}, Usage(TEMPLATE_TOKENS + 16 + 1, 0)),
    ],
)
def test_max_usage__every_format__counts_all_input_and_output(endpoint, fields, expected):
    """Each byte counts as a token, and each message or prompt adds 16."""
    request = parse_request(endpoint, **fields)
    output_tokens = 100 if request.max_tokens is None else request.max_tokens

    assert request.max_usage(output_tokens) == expected


def test_max_usage__tools__count_as_input():
    tools = [{"type": "function", "function": {"parameters": {"x" * 10_000: {}}}}]
    assert parse_request(CHAT, messages=HI, tools=tools).max_usage(output_tokens=100).input > 10_000


@pytest.mark.parametrize(
    ("fields", "limit"),
    [
        ({}, None),
        ({"max_tokens": 5}, 5),
        ({"max_completion_tokens": 6, "max_tokens": 5}, 6),
        ({"max_completion_tokens": None, "max_tokens": 5}, 5),
        ({"max_tokens": 10**7}, MAX_OUTPUT_TOKENS),
        ({"max_tokens": -1}, None),
        ({"max_tokens": None}, None),
    ],
)
@pytest.mark.parametrize("endpoint", [CHAT, COMPLETIONS])
def test_for_upstream__any_form_of_the_output_limit__is_sent_as_max_tokens(endpoint, fields, limit):
    prompt: dict[str, Any] = {"messages": HI} if endpoint is CHAT else {"prompt": "hi"}
    request = parse_request(endpoint, **prompt, **fields)
    assert request.max_tokens == limit
    sent = json.loads(request.for_upstream("own", max_tokens=request.max_tokens, is_counted=True))
    assert sent.get("max_tokens") == limit
    assert sent.keys() - {"max_tokens"} == {"model", *prompt}


def test_for_upstream__response__is_a_chat_completion():
    settings = {"tools": [], "tool_choice": "auto", "parallel_tool_calls": True}
    request = parse_request(Endpoint.RESPONSES, input="hi", max_output_tokens=5, **settings)
    assert request.endpoint is CHAT
    assert upstream_body(request) == {"messages": HI, "model": "own", "max_tokens": 5}


def test_for_upstream__stream__requests_usage():
    request = parse_request(CHAT, messages=HI, stream=True, user="me")
    assert upstream_body(request)["stream_options"] == {"include_usage": True}
    assert "user" not in upstream_body(request)
    own = json.loads(request.for_upstream("own", max_tokens=100, is_counted=False))
    assert own["stream_options"]["continuous_usage_stats"] is True


def test_for_upstream__new_and_null_fields__are_left_out():
    """Fields that official clients send."""
    request = parse_request(
        CHAT, messages=HI, verbosity="low", modalities=["text"], prompt_cache_retention="24h",
        audio=None, tools=None, tool_choice=None, echo=False, store=False, metadata={}, seed=None,
        stream_options=None, logit_bias={}, stop=[], response_format={"type": "text"},
        prediction={"type": "content", "content": "hi"}, x_new_field=[1],
    )  # fmt: skip
    assert upstream_body(request) == {
        "model": "own",
        "messages": HI,
        "max_tokens": DEFAULT_MAX_TOKENS,
    }


def test_may_have_no_text__fields_that_force_tokens__is_true():
    assert parse_request(CHAT, messages=HI, logit_bias={"2": 100}).may_have_no_text
    assert parse_request(CHAT, messages=HI, ignore_eos=True).may_have_no_text
    assert not parse_request(CHAT, messages=HI, logit_bias={}, ignore_eos=False).may_have_no_text


def test_for_upstream__no_tools__leaves_out_their_options():
    fields = {"tool_choice": "auto", "parallel_tool_calls": False}
    assert "tool_choice" not in upstream_body(parse_request(CHAT, messages=HI, tools=[], **fields))
    tools = [{"type": "function", "function": {"name": "f"}}]
    with_tools = upstream_body(parse_request(CHAT, messages=HI, tools=tools, **fields))
    assert with_tools.items() >= fields.items()


@pytest.mark.parametrize(
    "fields",
    [
        {"chat_template_kwargs": {"enable_thinking": False}},
        {"reasoning_effort": "none"},
        {"response_format": {"type": "json_schema", "json_schema": {"schema": {}}}},
        {"structured_outputs": {"choice": ["yes", "no"]}},
        {"documents": [{"text": "A rack is a frame."}]},
    ],
)
def test_for_upstream__options_that_the_model_may_read__are_sent_and_counted(fields):
    request = parse_request(CHAT, messages=HI, n=2, **fields)
    assert upstream_body(request).items() >= (fields | {"n": 2}).items()
    (option,) = fields.values()
    option_json = json.dumps(option, separators=(",", ":"))
    plain_input = parse_request(CHAT, messages=HI).max_usage(output_tokens=100).input
    assert request.max_usage(output_tokens=100).input == plain_input + len(option_json)


def test_parse__usual_batch_of_token_ids__is_accepted():
    """LangChain embeds up to 1,000 texts at once, as token ids."""
    request = parse_request(EMBEDDINGS, input=[[100_000] * 250] * 1_000, encoding_format="base64")
    assert 1_500_000 < len(request.body) < MAX_TEXT_BYTES
    assert request.prompt.ids == 250_000


@pytest.mark.parametrize(
    ("endpoint", "fields"),
    [
        (CHAT, {}),
        (CHAT, {"messages": HI, "modalities": ["text", "audio"]}),
        (CHAT, {"messages": HI, "audio": {"voice": "alloy"}}),
        (CHAT, {"messages": HI, "web_search_options": {}}),
        (CHAT, {"messages": HI, "chat_template": "{{ 'a' * 1000 }}"}),
        (CHAT, {"messages": HI, "chat_template_kwargs": {"chat_template": "x"}}),
        (CHAT, {"messages": HI, "chat_template_kwargs": {"messages": HI * 9}}),
        (CHAT, {"messages": HI, "chat_template_kwargs": {"eos_token": "a" * 99}}),
        (CHAT, {"messages": HI, "chat_template_kwargs": [1]}),
        (CHAT, {"messages": HI, "use_beam_search": True}),
        (COMPLETIONS, {"prompt": "a", "echo": True}),
        (COMPLETIONS, {"prompt": "a", "prompt_logprobs": 1}),
        (CHAT, {"messages": []}),
        (CHAT, {"messages": "hi"}),
        (CHAT, {"messages": [[]]}),
        (CHAT, {"messages": HI * 5_000}),
        (CHAT, {"messages": HI, "prompt_embeds": "x"}),
        (CHAT, {"messages": HI, "stream": "yes"}),
        (CHAT, {"messages": HI, "max_tokens": 0}),
        (CHAT, {"messages": HI, "max_tokens": 1.5}),
        (CHAT, {"messages": HI, "max_tokens": 10**30}),
        (CHAT, {"messages": HI, "n": MAX_ANSWERS + 1}),
        (CHAT, {"messages": HI, "top_logprobs": 1_000}),
        (CHAT, {"messages": HI, "model": "m" * 129}),
        (CHAT, {"messages": [{"role": "user", "content": [{"type": "image_url"}]}]}),
        (CHAT, {"messages": [{"role": "user", "content": x} for x in ("a", [{"type": []}])]}),
        (COMPLETIONS, {"prompt": ["a"] * 40, "n": 2}),
        (COMPLETIONS, {"prompt": ["a"] * (MAX_ANSWERS + 1)}),
        (COMPLETIONS, {"prompt": [1.5]}),
        (COMPLETIONS, {"prompt": "a", "best_of": 4}),
        (EMBEDDINGS, {"input": "a", "stream": True}),
        (EMBEDDINGS, {"input": [{"a": 1}, 5]}),
    ],
)
def test_parse__unsupported_field__is_rejected(endpoint, fields):
    with pytest.raises(InvalidInput):
        parse_request(endpoint, **fields)


@pytest.mark.parametrize("body", [b"", b"[]", b"{", b'"a"', b'{"model": 1}'])
def test_parse__invalid_request__is_rejected(body):
    with pytest.raises(InvalidInput):
        InferenceRequest.parse(CHAT, body)


@pytest.mark.parametrize(
    ("endpoint", "fields", "ignored", "forwarded"),
    [
        (
            CHAT,
            {"skip_special_tokens": False, "repeat_last_n": 64, "store": False, "x": None},
            [],
            {"skip_special_tokens", "repeat_last_n"},
        ),
        # No server reads these any more.
        (
            CHAT,
            {"guided_json": {"type": "object"}, "guided_regex": "a"},
            ["guided_json", "guided_regex"],
            set(),
        ),
        # llama.cpp allocates memory for `repeat_last_n` tokens, so a huge value is ignored.
        (CHAT, {"n_predict": 9, "repeat_last_n": 2**30}, ["n_predict", "repeat_last_n"], set()),
        (
            Endpoint.RESPONSES,
            {"text": {"verbosity": "low"}, "n": 2},
            ["text.verbosity", "n"],
            set(),
        ),
        (
            Endpoint.MESSAGES,
            {"thinking": {"budget_tokens": 9}, "seed": 1},
            ["thinking.budget_tokens", "seed"],
            set(),
        ),
    ],
)
def test_parse__further_fields__are_forwarded_or_named(endpoint, fields, ignored, forwarded):
    """A null, or a value that asks for the default (store=False), is neither forwarded nor
    named."""
    body = {"model": "m", "input" if endpoint is Endpoint.RESPONSES else "messages": HI}
    request = InferenceRequest.parse(endpoint, json.dumps(body | fields).encode())
    upstream = json.loads(request.for_upstream("m", max_tokens=1, is_counted=True))

    assert request.ignored_fields == ignored
    assert upstream.keys() & fields.keys() == forwarded


@pytest.mark.parametrize(
    "fields",
    [
        {"query": ""},
        {"documents": []},
        {"documents": "a"},
        {"documents": [{"content": []}]},
        {"top_n": -1},
        {"stream": True},
    ],
)
def test_parse__invalid_reranking__names_the_field(fields):
    body = {"model": "m", "query": "q", "documents": ["a"]} | fields
    with pytest.raises(InvalidInput, match=next(iter(fields))):
        InferenceRequest.parse(Endpoint.RERANK, json.dumps(body).encode())


def test_parse__reranking_options__are_forwarded_and_the_instruction_is_billed_per_document():
    body = {"model": "m", "query": "q", "documents": ["a", "b", "c"]}
    options = {"instruction": "x" * 100, "max_tokens_per_doc": 9}
    plain = InferenceRequest.parse(Endpoint.RERANK, json.dumps(body).encode())

    request = InferenceRequest.parse(Endpoint.RERANK, json.dumps(body | options).encode())

    assert json.loads(request.for_upstream("m", max_tokens=0, is_counted=False)) == body | options
    assert request.max_input - plain.max_input == 3 * 100
    assert request.ignored_fields == []
