"""Requests of the shape that Codex, opencode and Claude Code send, and the errors they act on."""

import json
from types import SimpleNamespace

import pytest
from openai.types.responses import Response

from rackstream.domain.errors import InvalidInput
from rackstream.sell.gateway.inference.answers import Usage, request_error
from rackstream.sell.gateway.inference.input_count import with_counted_input
from rackstream.sell.gateway.inference.request import MAX_BODY_BYTES, Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered
from tests.support.gateway.model_servers import DIALECTS, Refusal
from tests.unit.sell.gateway.test_app import GatewayDouble, application, http
from tests.unit.sell.gateway.test_responses import (
    CALL,
    WEATHER,
    chat_message,
    chunk,
    events_of,
    tool_call,
)

CHAT, RESPONSES, MESSAGES = Endpoint.CHAT, Endpoint.RESPONSES, Endpoint.MESSAGES
HI, HELLO = chat_message("user", "hi"), chat_message("assistant", "hello")
GRAMMAR = {"type": "grammar", "syntax": "lark", "definition": "start: /.+/"}
PATCH_TOOL = {"type": "custom", "name": "patch", "description": "Edits.", "format": GRAMMAR}
NOTES_NAMESPACE = {
    "type": "namespace",
    "name": "notes",
    "description": "Notes.",
    "tools": [WEATHER, PATCH_TOOL],
}
OPENAI_SEARCH = {"type": "web_search", "external_web_access": False}
ANTHROPIC_SEARCH = {"type": "web_search_20250305", "name": "web_search"}
TOOL_RESULT = {"type": "function_call_output", "call_id": "c1", "output": "21"}
USE = chat_message("assistant", [{"type": "tool_use", "id": "c1", "name": "weather", "input": {}}])


def parsed(endpoint, history=(HI,), **fields):
    fields["input" if endpoint is RESPONSES else "messages"] = history
    return InferenceRequest.parse(endpoint, json.dumps({"model": "m"} | fields).encode())


def upstream_body(endpoint, history=(HI,), **fields):
    """The body that the model server gets."""
    request = parsed(endpoint, history, **fields)
    return json.loads(request.for_upstream("m", max_tokens=request.max_tokens, is_counted=True))


def tool_turn(endpoint, content):
    if endpoint is RESPONSES:
        return [HI, CALL, TOOL_RESULT | {"output": content}]
    if endpoint is MESSAGES:
        result = {"type": "tool_result", "tool_use_id": "c1", "content": content}
        return [HI, USE, chat_message("user", [result])]
    return [HI, HELLO, chat_message("tool", content) | {"tool_call_id": "c1"}]


def streamed(request, *chunks):
    writer = request.answer_format(bytes(16), now=1)
    return b"".join(writer.event(one, b"") for one in chunks) + writer.end(Usage(20, 0))


def data_of(stream):
    return [json.loads(line[5:]) for line in stream.splitlines() if line.startswith(b"data:")]


# Tools


def test_tools__namespaces_and_free_text__are_functions():
    """The namespace "notes" holds the function "weather" and the free-text tool "patch"."""
    added = {"type": "additional_tools", "role": "developer", "tools": [PATCH_TOOL]}
    body = upstream_body(RESPONSES, [added, HI], tools=[WEATHER, NOTES_NAMESPACE, OPENAI_SEARCH])
    functions = {tool["function"]["name"]: tool["function"] for tool in body["tools"]}

    assert list(functions) == ["weather", "notes__weather", "notes__patch", "patch"]
    assert functions["notes__weather"]["description"] == "Notes.\n\nToday's weather"
    assert functions["patch"]["parameters"]["required"] == ["input"]
    assert "start: /.+/" in functions["patch"]["description"]
    assert body["messages"] == [HI]


@pytest.mark.parametrize(
    "pieces",
    [('{"input": "a\\', 'nb"}'), ('{"patch": "a\\nb"}',), ("a\n", "b"), ('{"input":"a\\nb',)],
)
def test_stream__calls_in_a_namespace__keep_the_clients_names_in_both_directions(pieces):
    """The namespace "notes" has the function "weather" and the free-text tool "patch". The model
    sends the patch as split JSON, under a wrong key, as plain text, or as unfinished JSON."""
    calls = [
        tool_call(0, id="c1", name="notes__weather", arguments="{}"),
        tool_call(1, id="c2", name="notes__patch"),
        *(tool_call(1, arguments=piece) for piece in pieces),
    ]
    request = parsed(RESPONSES, tools=[NOTES_NAMESPACE])
    events = events_of(streamed(request, *(chunk(tool_calls=[call]) for call in calls)))

    # The client gets its own names, and the patch as plain text.
    function, custom = Response.model_validate(events[-1]["response"], strict=True).output
    assert function.type == "function_call"
    assert function.namespace == "notes"
    assert function.name == "weather"
    assert custom.type == "custom_tool_call"
    assert custom.name == "patch"
    assert custom.input == "a\nb"
    assert [one["delta"] for one in events if one["type"].endswith("input.delta")] == ["a\nb"]

    # When the client sends the calls back, the model sees the joined names again.
    result = {"type": "custom_tool_call_output", "call_id": "c2", "output": "done"}
    history = [HI, *events[-1]["response"]["output"], result]
    _, answer, tool = upstream_body(RESPONSES, history)["messages"]
    assert [call["function"] for call in answer["tool_calls"]] == [
        {"name": "notes__weather", "arguments": "{}"},
        {"name": "notes__patch", "arguments": '{"input":"a\\nb"}'},
    ]
    assert tool == {"role": "tool", "tool_call_id": "c2", "content": "done"}


@pytest.mark.parametrize(
    ("endpoint", "tool"), [(RESPONSES, OPENAI_SEARCH), (MESSAGES, ANTHROPIC_SEARCH)]
)
def test_parse__hosted_tool_only_offered__is_left_out_and_named(endpoint, tool):
    assert parsed(endpoint, tools=[tool]).ignored_tools == [tool["type"]]
    assert "tools" not in upstream_body(endpoint, tools=[tool])


@pytest.mark.parametrize(
    ("endpoint", "tools", "choice", "reason"),
    [
        (RESPONSES, [WEATHER, OPENAI_SEARCH], {"type": "web_search"}, "web_search"),
        (RESPONSES, [OPENAI_SEARCH], "required", "web_search"),
        (MESSAGES, [ANTHROPIC_SEARCH], {"type": "tool", "name": "web_search"}, "web_search"),
        (MESSAGES, [ANTHROPIC_SEARCH], {"type": "any"}, "web_search"),
        (RESPONSES, [NOTES_NAMESPACE, WEATHER | {"name": "notes__weather"}], None, "two tools"),
    ],
)
def test_parse__hosted_tool_demanded_or_names_collide__is_refused(endpoint, tools, choice, reason):
    with pytest.raises(InvalidInput, match=reason):
        parsed(endpoint, tools=tools, tool_choice=choice)


# Histories


@pytest.mark.parametrize(
    ("endpoint", "item", "text"),
    [
        (RESPONSES, {"type": "web_search_call", "status": "completed"}, "web_search_call left out"),
        (RESPONSES, {"type": "compaction", "encrypted_content": "gAAA"}, "compaction left out"),
        (RESPONSES, {"type": "agent_message", "content": [{"text": "found it"}]}, "found it"),
        (RESPONSES, {"type": "function_call_output", "output": "no call"}, "no call"),
        (
            MESSAGES,
            chat_message("assistant", [{"type": "server_tool_use"}]),
            "server_tool_use left out",
        ),
        (MESSAGES, chat_message("user", [{"type": "tool_reference", "tool_name": "grep"}]), "grep"),
    ],
)
def test_parse__item_of_another_provider__is_its_text_or_a_note(endpoint, item, text):
    assert text in str(upstream_body(endpoint, [HI, item, HI])["messages"])


@pytest.mark.parametrize(
    ("given", "expected"),
    [('{"a": ', {"invalid_arguments": '{"a": '}), ("[1]", {"invalid_arguments": "[1]"}), ("", {})],
)
def test_parse__earlier_tool_arguments_are_not_an_object__are_wrapped_in_one(given, expected):
    call = {"id": "c1", "type": "function", "function": {"name": "f", "arguments": given}}
    for body in (
        upstream_body(RESPONSES, [HI, CALL | {"arguments": given}, TOOL_RESULT]),
        upstream_body(CHAT, [HI, HELLO | {"tool_calls": [call]}, HI]),
    ):
        assert json.loads(body["messages"][1]["tool_calls"][0]["function"]["arguments"]) == expected


@pytest.mark.parametrize("endpoint", [RESPONSES, MESSAGES, CHAT])
def test_parse__result_cut_within_a_surrogate_pair__replaces_the_broken_character(endpoint):
    body = upstream_body(endpoint, tool_turn(endpoint, content="😀 \ud83d"))

    assert body["messages"][-1]["content"] == "😀 ?"


def test_parse__instruction_while_a_tool_ran__follows_its_result():
    messages = upstream_body(
        RESPONSES, [HI, HI, CALL, chat_message("developer", "allowed"), TOOL_RESULT]
    )["messages"]
    assert [message["role"] for message in messages] == ["user", "assistant", "tool", "user"]


# The prefix


@pytest.mark.parametrize("endpoint", [RESPONSES, MESSAGES])
def test_parse__growing_conversation_with_reminders__only_appends_to_the_prompt(endpoint):
    reminder = chat_message("system", "Be brief.")
    history = [chat_message("system", "Be kind."), *tool_turn(endpoint, "21"), reminder, HELLO]
    history += [reminder, HI, reminder, HELLO]
    before = ""
    for length in range(1, len(history) + 1):
        messages = upstream_body(endpoint, history[:length])["messages"]
        prompt = "".join(f"<{message['role']}>{message['content']}" for message in messages)
        assert prompt.startswith(before)
        before = prompt

    assert messages[0] == chat_message("system", "Be kind.")
    assert (
        " ".join(one["role"] for one in messages[1:])
        == "user assistant tool assistant user assistant"
    )
    assert prompt.count("Be brief.") == 3


def test_parse__billing_line_of_claude_code__is_not_in_the_prompt():
    texts = ["x-anthropic-billing-header: cc_version=2.1; cch=fa690;", "Be kind."]
    body = upstream_body(MESSAGES, system=[{"type": "text", "text": text} for text in texts])
    assert body["messages"] == [chat_message("system", "Be kind."), HI]


# A full context


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_request_error__context_full_at_any_server__has_each_apis_own_error_code(dialect):
    status, body = dialect.refuse(Refusal.CONTEXT)
    error = UpstreamAnswered(request_error(status, json.dumps(body).encode()))
    chat, response, message = (
        data_of(parsed(endpoint).answer_format(bytes(16), now=1).failure(error, Usage(0, 0)))[-1]
        for endpoint in (CHAT, RESPONSES, MESSAGES)
    )
    assert error.status == 400
    for shown in (json.loads(error.body), chat, response["response"]):
        assert shown["error"]["code"] == "context_length_exceeded"
    assert message["error"]["type"] == "invalid_request_error"
    assert message["error"]["message"].startswith("prompt is too long")


@pytest.mark.parametrize(
    ("endpoint", "status", "code"),
    [(RESPONSES, 400, "context_length_exceeded"), (CHAT, 413, "oversized")],
)
async def test_post__body_above_the_limit__has_the_error_code_that_makes_agents_compact(
    endpoint, status, code
):
    async with http(application(GatewayDouble())) as client:
        answer = await client.post(f"http://gateway{endpoint}", content=bytes(MAX_BODY_BYTES + 1))
    assert answer.status_code == status
    assert answer.json()["error"]["code"] == code


def test_failure__server_rejects_the_request__has_the_code_invalid_prompt():
    """Codex does not retry a request that fails with this code."""
    error = UpstreamAnswered(request_error(status=400, body=b'{"error": "odd"}'))
    failed = parsed(RESPONSES).answer_format(bytes(16), now=1).failure(error, Usage(0, 0))
    assert events_of(failed)[-1]["response"]["error"] == {
        "code": "invalid_prompt",
        "message": "odd",
    }


async def test_count_input__chat_fits_no_server__is_refused_before_it_waits():
    """The chat counts as 90 tokens. One server with a larger or unknown context is enough."""

    async def count(*_):
        return 90

    def servers_with_contexts(*contexts):
        return [
            SimpleNamespace(served=SimpleNamespace(added_tokens=lambda _: 0, n=n)) for n in contexts
        ]

    info = SimpleNamespace(context_tokens=lambda served: served.n, count_input=count)
    request = parsed(CHAT, [chat_message("user", "a" * 200)])
    for fitting in (servers_with_contexts(50, 100), servers_with_contexts(50, None)):
        assert (await with_counted_input(info, request, fitting)).counted_input == 90
    with pytest.raises(UpstreamAnswered, match="prompt is too long: 90 tokens > 80 maximum"):
        await with_counted_input(info, request, servers_with_contexts(50, 80))


# Anthropic's usage


@pytest.mark.parametrize(("reported", "shown"), [({}, 1), ({"usage": {"prompt_tokens": 31}}, 31)])
def test_stream__message_start__has_input_tokens(reported, shown):
    """If the server reports no usage, the gateway estimates one token for the prompt "hi"."""
    start = data_of(streamed(parsed(MESSAGES), chunk(content="a") | reported))[0]
    assert start["message"]["usage"]["input_tokens"] == shown


def test_parse__max_tokens_0__asks_the_server_for_one_token_and_returns_none():
    request = parsed(MESSAGES, max_tokens=0)
    assert upstream_body(MESSAGES, max_tokens=0)["max_tokens"] == 1
    assert request.max_tokens == 0
    _, delta, _ = data_of(streamed(request, chunk("length", content="a")))
    assert delta["delta"]["stop_reason"] == "max_tokens"
