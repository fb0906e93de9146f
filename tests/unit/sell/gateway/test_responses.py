"""`/v1/responses`: what the model is sent, and what OpenAI's client makes of the answer."""

import json
from collections.abc import Callable, Iterator
from typing import Any, get_args

import httpx
import pytest
from openai import OpenAI
from openai.types import responses as types
from pydantic import BaseModel

from rackstream.domain.errors import InvalidInput, UpstreamUnavailable
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.responses.response_request import ResponseRequest
from rackstream.sell.gateway.inference.responses.response_writer import ResponseWriter
from tests.support.gateway.model_servers import DIALECTS, Play

ID = "0" * 32
USAGE = Usage(input=20, output=10)
REPORTED_USAGE = {
    "prompt_tokens": 20,
    "completion_tokens": 10,
    "prompt_tokens_details": {"cached_tokens": 16},
    "completion_tokens_details": {"reasoning_tokens": 4},
}
WEATHER: Any = {
    "type": "function",
    "name": "weather",
    "description": "Today's weather",
    "parameters": {"type": "object", "properties": {"city": {"type": "string"}}},
    "strict": True,
}
TIME = WEATHER | {"name": "time"}
CALL = {"type": "function_call", "call_id": "c1", "name": "weather", "arguments": "{}"}


def parse_request(**fields: Any) -> ResponseRequest:
    body = json.dumps({"model": "m", "input": "hi"} | fields).encode()
    return InferenceRequest.parse(Endpoint.RESPONSES, body).response


def chat_messages_of(given: Any, instructions: str | None = None) -> Any:
    return parse_request(input=given, instructions=instructions).chat["messages"]


def chat_message(role: str, text: str) -> dict[str, str]:
    return {"role": role, "content": text}


# The request


def test_chat__every_setting__is_translated_to_its_chat_field():
    schema = {"type": "object"}
    request = parse_request(
        stream=True,
        temperature=0.5,
        top_k=4,
        max_output_tokens=50,
        reasoning={"effort": "low", "summary": "auto"},
        text={"format": {"type": "json_schema", "name": "n", "schema": schema, "strict": True}},
        tools=[WEATHER],
        tool_choice={"type": "function", "name": "weather"},
        store=True,
        client_metadata={"new": "field"},
    )
    assert {name: value for name, value in request.chat.items() if value is not None} == {
        "model": "m",
        "messages": [chat_message("user", "hi")],
        "stream": True,
        "temperature": 0.5,
        "top_k": 4,
        "max_completion_tokens": 50,
        "reasoning_effort": "low",
        "response_format": {
            "type": "json_schema",
            "json_schema": {"name": "n", "schema": schema, "strict": True},
        },
        "tools": [
            {"type": "function", "function": {k: v for k, v in WEATHER.items() if k != "type"}}
        ],
        "tool_choice": {"type": "function", "function": {"name": "weather"}},
    }


def test_chat__allowed_tools__sends_only_those():
    allowed = {"type": "allowed_tools", "mode": "required", "tools": [{"name": "time"}]}
    chat = parse_request(tools=[WEATHER, TIME], tool_choice=allowed).chat
    assert [tool["function"]["name"] for tool in chat["tools"]] == ["time"]
    assert chat["tool_choice"] == "required"


def test_messages__instructions_at_the_start__become_one_system_message():
    given = [
        chat_message("system", "a"),
        chat_message("developer", "b"),
        chat_message("user", "hi"),
    ]
    assert chat_messages_of(given, instructions="first") == [
        chat_message("system", "first\n\na\n\nb"),
        chat_message("user", "hi"),
    ]


def test_messages__a_tool_call_with_reasoning__is_one_assistant_message():
    thought = {"type": "reasoning", "summary": [], "content": [{"text": "hm"}]}
    answer = {"type": "message", "role": "assistant", "content": [{"text": "sunny"}]}
    result = {"type": "function_call_output", "call_id": "c1", "output": [{"text": "21 °C"}]}
    called = {
        "role": "assistant",
        "content": "",
        "reasoning_content": "hm",
        "reasoning": "hm",
        "tool_calls": [
            {"id": "c1", "type": "function", "function": {"name": "weather", "arguments": "{}"}}
        ],
    }

    assert chat_messages_of([chat_message("user", "weather?"), thought, CALL, result, answer]) == [
        chat_message("user", "weather?"),
        called,
        {"role": "tool", "tool_call_id": "c1", "content": "21 °C"},
        chat_message("assistant", "sunny"),
    ]


def test_messages__reasoning_of_another_provider__is_left_out():
    thought = {"type": "reasoning", "summary": [], "encrypted_content": "gAAAAB"}
    assert chat_messages_of([chat_message("user", "a"), thought]) == [chat_message("user", "a")]


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"previous_response_id": "resp_1"}, "send the whole conversation as input"),
        ({"conversation": "conv_1"}, "send the whole conversation as input"),
        ({"background": True}, "background"),
        ({"prompt": {"id": "p"}}, "prompt"),
        ({"tools": [{"type": "function"}]}, "name"),
        ({"tools": "all"}, "tools"),
        ({"tool_choice": {"type": "mcp"}}, "tool_choice"),
        ({"tool_choice": {"type": "allowed_tools", "mode": "any", "tools": []}}, "tool_choice"),
        ({"tool_choice": "required"}, "no tools"),
        ({"tool_choice": {"type": "function", "name": "time"}, "tools": [WEATHER]}, "time"),
        ({"input": []}, "input"),
        ({"input": None}, "input"),
        ({"input": ["hi"]}, r"input\[0\]"),
        ({"input": [chat_message("robot", "hi")]}, "role"),
        ({"input": [{"type": "item_reference", "id": "msg_1"}]}, "store: false"),
        ({"input": [CALL | {"arguments": {}}]}, "arguments"),
        ({"input": [chat_message("user", [{"type": "input_image", "image_url": "x"}])]}, "images"),
        ({"instructions": 1}, "instructions"),
        ({"max_output_tokens": "many"}, "max_output_tokens"),
        ({"metadata": {"a": 1}}, "metadata"),
        ({"metadata": {"a": "b" * 1_000}}, "metadata"),
        ({"text": {"format": {"type": "xml"}}}, "text.format"),
        ({"include": ["message.output_text.logprobs"]}, "logprobs"),
    ],
)
def test_parse__unsupported__is_rejected_with_the_reason(fields, reason):
    with pytest.raises(InvalidInput, match=reason):
        parse_request(**fields)


# The answer, as OpenAI's client reads it

EVENTS: dict[str, type[BaseModel]] = {
    get_args(one.model_fields["type"].annotation)[0]: one
    for one in get_args(get_args(types.ResponseStreamEvent)[0])
}


def chunk(finish: str | None = None, **delta: Any) -> dict[str, Any]:
    return {"choices": [{"index": 0, "delta": delta, "finish_reason": finish}]}


def tool_call(index: int, **fields: Any) -> dict[str, Any]:
    function = {name: fields.pop(name) for name in ("name", "arguments") if name in fields}
    return {"index": index, "function": function} | fields


# As vLLM streams them: reasoning, text, and two calls.
CHUNKS = [
    chunk(role="assistant", content=""),
    chunk(reasoning="Let me "),
    chunk(reasoning="think."),
    chunk(content="I will "),
    chunk(content="ask."),
    chunk(tool_calls=[tool_call(0, id="c1", type="function", name="weather", arguments="")]),
    chunk(tool_calls=[tool_call(0, arguments='{"city":')]),
    chunk(tool_calls=[tool_call(0, arguments=' "Bern"}')]),
    chunk(tool_calls=[tool_call(1, id="c2", type="function", name="time", arguments="{}")]),
    chunk("tool_calls"),
    {"choices": [], "usage": REPORTED_USAGE},
]
COMPLETION = {
    "choices": [
        {
            "index": 0,
            "finish_reason": "tool_calls",
            "message": {
                "role": "assistant",
                "content": "I will ask.",
                "reasoning_content": "Let me think.",
                "tool_calls": [
                    {"id": "c1", "function": {"name": "weather", "arguments": '{"city": "Bern"}'}},
                    {"id": "c2", "function": {"name": "time", "arguments": "{}"}},
                ],
            },
        }
    ],
    "usage": REPORTED_USAGE,
}


def streamed(request: ResponseRequest, chunks: list[dict[str, Any]]) -> bytes:
    writer = ResponseWriter(request, ID, created_at=1_700_000_000)
    events = b"".join(writer.event(one, b"") for one in chunks)
    return events + writer.end(USAGE)


def whole_response(request: ResponseRequest, completion: object, usage: Usage = USAGE) -> Any:
    writer = ResponseWriter(request, ID, created_at=1_700_000_000)
    return json.loads(writer.whole(json.dumps(completion).encode(), usage))


def events_of(stream: bytes) -> list[dict[str, Any]]:
    """The events, each of which must be valid for OpenAI's types."""
    found = []
    for event in stream.decode().removesuffix("\n\n").split("\n\n"):
        name, data = event.split("\n")
        shape = json.loads(data.removeprefix("data: "))
        assert name == f"event: {shape['type']}"
        EVENTS[shape["type"]].model_validate(shape, strict=True)
        found.append(shape)
    assert [event["sequence_number"] for event in found] == list(range(len(found)))
    return found


@pytest.fixture
def client_receiving() -> Iterator[Callable[..., OpenAI]]:
    """OpenAI's client, whose requests are answered with these chunks or this completion."""

    def build(chunks: list[dict[str, Any]], whole: dict[str, Any]) -> OpenAI:
        def answer(http: httpx.Request) -> httpx.Response:
            request = ResponseRequest.parse(json.loads(http.content))
            if request.chat.get("stream"):
                headers = {"content-type": "text/event-stream"}
                return httpx.Response(200, headers=headers, content=streamed(request, chunks))
            written = ResponseWriter(request, ID, created_at=1).whole(
                json.dumps(whole).encode(), USAGE
            )
            return httpx.Response(
                200, headers={"content-type": "application/json"}, content=written
            )

        transport = httpx.MockTransport(answer)
        return OpenAI(api_key="-", http_client=httpx.Client(transport=transport))

    return build


def test_whole__reasoning_text_and_calls__is_a_valid_response():
    """COMPLETION has 4 tokens of reasoning, the text "I will ask." and two tool calls."""
    request = parse_request(tools=[WEATHER], metadata={"a": "b"}, instructions="Be brief.")
    written = whole_response(request, COMPLETION, Usage(input=20, output=10, cached=16))
    response = types.Response.model_validate(written, strict=True)

    assert response.id == f"resp_{ID}"
    assert response.status == "completed"
    assert response.output_text == "I will ask."
    assert [item.type for item in response.output] == [
        "reasoning",
        "message",
        "function_call",
        "function_call",
    ]
    assert written["store"] is False
    assert written["metadata"] == {"a": "b"}
    assert written["usage"] == {
        "input_tokens": 20,
        "input_tokens_details": {"cached_tokens": 16, "cache_write_tokens": 0},
        "output_tokens": 10,
        "output_tokens_details": {"reasoning_tokens": 4},
        "total_tokens": 30,
    }


def test_whole__reasoning_tokens_as_sglang_reports_them__are_shown():
    whole = COMPLETION | {
        "usage": {"prompt_tokens": 20, "completion_tokens": 10, "reasoning_tokens": 4}
    }
    written = whole_response(parse_request(), whole, USAGE)
    assert written["usage"]["output_tokens_details"] == {"reasoning_tokens": 4}


def test_stream__reasoning_text_and_calls__ends_with_the_whole_response():
    """CHUNKS and COMPLETION are the same answer, streamed and whole."""
    request = parse_request(stream=True, tools=[WEATHER])
    events = events_of(streamed(request, CHUNKS))
    whole = whole_response(request, COMPLETION)
    assert events[-1]["type"] == "response.completed"
    assert events[-1]["response"] == whole
    names = [event["type"] for event in events]
    assert names[:5] == [
        "response.created",
        "response.in_progress",
        "response.output_item.added",
        "response.content_part.added",
        "response.reasoning_text.delta",
    ]
    done = [event["item"] for event in events if event["type"] == "response.output_item.done"]
    assert done == events[-1]["response"]["output"]


@pytest.mark.parametrize(
    ("finish", "reason"), [("length", "max_output_tokens"), ("content_filter", "content_filter")]
)
def test_stream__model_stopped_early__is_incomplete(finish, reason):
    last = events_of(streamed(parse_request(), [chunk(content="one"), chunk(finish)]))[-1]
    assert last["type"] == "response.incomplete"
    assert last["response"]["incomplete_details"] == {"reason": reason}
    assert last["response"]["output"][0]["status"] == "incomplete"


def test_stream__refusal__is_an_item_of_its_own():
    last = events_of(streamed(parse_request(), [chunk(refusal="No."), chunk("stop")]))[-1]
    assert last["response"]["output"][0]["content"] == [{"type": "refusal", "refusal": "No."}]


def test_stream__broken_off__ends_with_the_reason_and_the_text_so_far():
    writer = ResponseWriter(parse_request(), ID, created_at=1)
    stream = writer.event(chunk(content="one"), b"")
    last = events_of(
        stream + writer.failure(UpstreamUnavailable("it is gone"), Usage(input=5, output=1))
    )[-1]

    assert last["type"] == "response.failed"
    assert last["response"]["error"]["message"] == "it is gone"
    assert last["response"]["output"][0]["content"][0]["text"] == "one"
    assert last["response"]["usage"]["total_tokens"] == 5 + 1


def test_stream__failed_before_any_text__begins_with_created():
    events = events_of(
        ResponseWriter(parse_request(), ID, created_at=1).failure(
            ValueError("secret"), Usage(input=0, output=0)
        )
    )
    assert [event["type"] for event in events] == [
        "response.created",
        "response.in_progress",
        "response.failed",
    ]
    assert events[-1]["response"]["error"]["message"] == "internal error"


def test_stream__all_calls_with_index_0__are_told_apart_by_id():
    calls = [tool_call(0, id=one, name="time", arguments="{}") for one in ("c1", "c2")]
    last = events_of(streamed(parse_request(), [chunk(tool_calls=[call]) for call in calls]))[-1]
    assert [item["call_id"] for item in last["response"]["output"]] == ["c1", "c2"]


def test_stream__new_id_with_each_piece_of_a_call__is_one_call():
    pieces = [
        tool_call(0, id="c1", name="time", arguments='{"a"'),
        tool_call(0, id="c2", arguments=": 1}"),
    ]
    last = events_of(streamed(parse_request(), [chunk(tool_calls=[piece]) for piece in pieces]))[-1]
    (call,) = last["response"]["output"]

    assert call["call_id"] == "c1"
    assert call["arguments"] == '{"a": 1}'


def test_whole__arguments_as_an_object__become_json():
    call = {"id": "c1", "function": {"name": "weather", "arguments": {"city": "Bern"}}}
    completion = {"choices": [{"message": {"tool_calls": [call]}, "finish_reason": "stop"}]}
    written = whole_response(parse_request(), completion)

    assert written["output"][0]["arguments"] == '{"city":"Bern"}'


@pytest.mark.parametrize("include", [[], ["reasoning.encrypted_content"]])
def test_messages__output_of_the_last_response__returns_to_the_model(include):
    written = whole_response(parse_request(include=include), COMPLETION)
    output = written["output"]
    if include:
        # Clients without stored responses send only this part of the reasoning.
        del output[0]["content"]
    (message,) = chat_messages_of(output)

    assert message["reasoning_content"] == "Let me think."
    assert message["content"] == "I will ask."
    assert [call["id"] for call in message["tool_calls"]] == ["c1", "c2"]


@pytest.mark.parametrize("dialect", DIALECTS, ids=lambda one: one.name)
def test_answers__of_every_server__are_the_same_whole_and_streamed(dialect):
    play = Play(reasoning=("Hm", "."), tool=("weather", ('{"city"', ': "Bern"}')))
    path = "chat/completions"
    events = events_of(
        streamed(
            parse_request(), dialect.events(path, {"stream_options": {"include_usage": True}}, play)
        )
    )
    whole = whole_response(parse_request(), dialect.whole(path, {}, play))
    types.Response.model_validate(whole, strict=True)

    assert events[-1]["response"] == whole
    assert [item["type"] for item in whole["output"]] == ["reasoning", "message", "function_call"]


# OpenAI's client


def test_client__whole__reads_text_and_calls(client_receiving):
    """COMPLETION has reasoning, the text "I will ask." and then a weather call for Bern."""
    response = client_receiving(chunks=[], whole=COMPLETION).responses.create(
        model="m", input="hi", tools=[WEATHER]
    )
    assert response.output_text == "I will ask."
    call = response.output[2]
    assert isinstance(call, types.ResponseFunctionToolCall)
    assert json.loads(call.arguments) == {"city": "Bern"}


def test_client__stream_helper__accumulates_the_response(client_receiving):
    """CHUNKS have reasoning, a text in two pieces, and then a weather call for Bern."""
    with client_receiving(chunks=CHUNKS, whole={}).responses.stream(
        model="m", input="hi", tools=[WEATHER]
    ) as stream:
        text = [event.delta for event in stream if event.type == "response.output_text.delta"]
        response = stream.get_final_response()
    assert text == ["I will ", "ask."]
    assert response.output_text == "I will ask."
    assert response.output[2].parsed_arguments == {"city": "Bern"}


def test_client__parse__returns_the_model_of_the_schema(client_receiving):
    class City(BaseModel):
        name: str

    text = '{"name": "Bern"}'
    whole = {"choices": [{"message": {"content": text}, "finish_reason": "stop"}]}
    chunks = [chunk(content=text), chunk("stop")]
    api = client_receiving(chunks, whole).responses
    assert api.parse(model="m", input="hi", text_format=City).output_parsed == City(name="Bern")
    with api.stream(model="m", input="hi", text_format=City) as stream:
        assert stream.get_final_response().output_parsed == City(name="Bern")
