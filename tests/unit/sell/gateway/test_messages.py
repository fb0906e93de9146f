"""Anthropic's Messages API, as its own client sees it."""

import json
from importlib import import_module

import httpx2
import pytest

from rackstream.domain.errors import BadApiKey, InvalidInput, UpstreamUnavailable
from rackstream.domain.payments.x402 import PaymentRequired
from rackstream.sell.gateway.errors import UnknownModel
from rackstream.sell.gateway.inference.answers import Usage, request_error
from rackstream.sell.gateway.inference.messages.message_writer import MessageWriter
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered
from rackstream.sell.gateway.payment_methods import PaymentNeeded
from tests.support.gateway.model_servers import DIALECTS, Play
from tests.unit.sell.gateway.test_app import PAYMENT, GatewayDouble, application, http

REQUEST = {"model": "m", "max_tokens": 9, "messages": [{"role": "user", "content": "hi"}]}
PLAY = Play(text=("Let", " me"), reasoning=("so",), tool=("add", ('{"a"', ": 1}")))
USAGE = Usage(7, 6, 4)


def parsed(**fields):
    return InferenceRequest.parse(Endpoint.MESSAGES, json.dumps(REQUEST | fields).encode())


def anthropic_sdk():
    """Every worker collects this file, and the import takes seconds."""
    return import_module("anthropic")


def client_receiving(body):
    transport = httpx2.MockTransport(lambda _: httpx2.Response(200, content=body))
    http_client = httpx2.Client(transport=transport)
    return anthropic_sdk().Anthropic(
        base_url="http://gateway", api_key="-", http_client=http_client
    )


def events_of(writer, dialect):
    return b"".join(writer.event(one, b"") for one in dialect.events("chat/completions", {}, PLAY))


def test_parse__turn_of_a_coding_agent__is_a_chat():
    hint = {"cache_control": {"type": "ephemeral"}}
    answer = [
        {"type": "thinking", "thinking": "so", "signature": "x"},
        {"type": "tool_use", "id": "t1", "name": "add", "input": {"a": 1}},
    ]
    result = [
        {"type": "tool_result", "tool_use_id": "t1", "content": "no b", "is_error": True},
        {"type": "text", "text": "go on", **hint},
    ]
    request = parsed(
        system=[{"type": "text", "text": "Be brief.", **hint}],
        messages=[{"role": "assistant", "content": answer}, {"role": "user", "content": result}],
        tools=[{"name": "add", "input_schema": {"type": "object"}, **hint}],
        tool_choice={"type": "any"},
        stop_sequences=["END"],
        thinking={"type": "adaptive"},
        metadata={"user_id": "u"},
    )
    call = {"id": "t1", "type": "function", "function": {"name": "add", "arguments": '{"a":1}'}}
    function = {"name": "add", "parameters": {"type": "object"}, "description": ""}

    assert json.loads(request.for_upstream("own", max_tokens=9, is_counted=True)) == {
        "model": "own",
        "max_tokens": 9,
        "stop": ["END"],
        "tools": [{"type": "function", "function": function}],
        "tool_choice": "required",
        "parallel_tool_calls": True,
        "messages": [
            {"role": "system", "content": "Be brief."},
            {"role": "assistant", "content": "", "tool_calls": [call]}
            | {"reasoning": "so", "reasoning_content": "so"},
            {"role": "tool", "tool_call_id": "t1", "content": "Error: no b"},
            {"role": "user", "content": "go on"},
        ],
    }


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"messages": [{"role": "user", "content": [{"type": "image"}]}]}, "image"),
        ({"messages": [{"role": "user", "content": [5]}]}, "content"),
        ({"messages": [{"role": "system", "content": 5}]}, "content"),
        ({"messages": ["hi"]}, "role"),
        ({"tool_choice": {"type": "tool", "name": "gone"}}, "gone"),
        ({"output_config": {"format": "json"}}, "format"),
    ],
)
def test_parse__invalid_or_unsupported__is_named(fields, named):
    with pytest.raises(InvalidInput, match=named):
        parsed(**fields)


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_writer__any_server__whole_and_streamed_are_the_same_message(dialect):
    """PLAY makes the server reason "so", say "Let me", and call add(a=1)."""
    completion = json.dumps(dialect.whole("chat/completions", {}, PLAY)).encode()
    whole = anthropic_sdk().types.Message.model_validate_json(
        MessageWriter("m", "1").whole(completion, USAGE)
    )
    writer = MessageWriter("m", "1")
    body = b": keep-alive\n\n" + events_of(writer, dialect) + writer.end(USAGE)
    with client_receiving(body).messages.stream(**REQUEST) as stream:
        streamed = stream.get_final_message()
    for message in (whole, streamed):
        thinking, text, use = message.content
        assert thinking.thinking == "so"
        assert text.text == "Let me"
        assert use.name == "add"
        assert use.input == {"a": 1}
        assert message.id == "msg_1"
        assert message.model == "m"
        assert message.stop_reason == "tool_use"
        usage = message.usage
        assert usage.input_tokens == USAGE.input - USAGE.cached
        assert usage.cache_read_input_tokens == USAGE.cached
        assert usage.output_tokens == USAGE.output


def test_failure__within_a_stream__is_raised_by_the_client():
    writer = MessageWriter("m", "1")
    body = events_of(writer, DIALECTS[0]) + writer.failure(UpstreamUnavailable("gone"), USAGE)
    with pytest.raises(anthropic_sdk().APIStatusError, match="overloaded_error"):
        list(client_receiving(body).messages.create(**REQUEST, stream=True))


@pytest.mark.parametrize(
    ("error", "status", "kind"),
    [
        (InvalidInput("odd"), 400, "invalid_request_error"),
        (UpstreamAnswered(request_error(422, b'{"error": "odd"}')), 400, "invalid_request_error"),
        (BadApiKey("odd"), 401, "authentication_error"),
        (
            PaymentNeeded(PAYMENT, PaymentRequired("pay", "http://gateway", ())),
            402,
            "billing_error",
        ),
        (UnknownModel("m"), 404, "not_found_error"),
        (UpstreamUnavailable("odd"), 503, "overloaded_error"),
    ],
)
async def test_create__error__has_anthropics_format(error, status, kind):
    gateway = GatewayDouble()
    gateway.error = error
    client = anthropic_sdk().AsyncAnthropic(
        base_url="http://gateway",
        api_key="-",
        http_client=http(application(gateway)),
        max_retries=0,
    )
    with pytest.raises(anthropic_sdk().APIStatusError) as raised:
        await client.messages.create(**REQUEST)
    body = raised.value.body

    assert raised.value.request_id == raised.value.response.headers["x-request-id"]
    assert raised.value.status_code == status
    assert body["type"] == "error"
    assert body["error"] == {"type": kind, "message": error.message}
