"""`/v1/responses` with OpenAI's client, against the real gateway."""

import hashlib
import json
from collections.abc import Iterator
from typing import Any

import httpx
import pytest
from openai import OpenAI

from rackstream.base.store.embedded import EmbeddedPostgres
from tests.support.gateway.model_servers import End, ModelServer, Vllm
from tests.support.gateway.selling import FLOOR, MODEL, USD, GatewaySetup
from tests.support.measuring.reporting import ChainState

WEATHER: Any = {
    "type": "function",
    "name": "weather",
    "parameters": {"type": "object", "properties": {"city": {"type": "string"}}},
    "strict": True,
}


@pytest.fixture(scope="module")
def server() -> Iterator[ModelServer]:
    with ModelServer(Vllm()) as server:
        yield server


@pytest.fixture(scope="module")
def client(
    chain_state: ChainState,
    postgres: EmbeddedPostgres,
    server: ModelServer,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[OpenAI]:
    folder = tmp_path_factory.mktemp("responses")
    gateway_setup = GatewaySetup.open(
        chain_state,
        folder,
        postgres.migrated_url("responses"),
        upstreams=[server.url],
        has_model=False,
    )
    key = gateway_setup.customer(number=0, balance_usd6=5 * USD).api_key
    with OpenAI(base_url=f"{gateway_setup.gateway.url}/v1", api_key=key, max_retries=0) as client:
        yield client
    gateway_setup.close()


def receipt_of(client: OpenAI, response_id: str) -> dict[str, Any]:
    """The receipt, whose id is in the response's."""
    url = f"{client.base_url}receipts/{response_id.removeprefix('resp_')}"
    receipt: dict[str, Any] = httpx.get(url).json()["receipt"]
    return receipt


def test_responses__tool_call_and_its_output__are_a_conversation(client, server):
    server.plays(text=(), reasoning=("Hm.",), tool=("weather", ('{"city"', ': "Bern"}')))
    conversation: list[Any] = [{"role": "user", "content": "How is the weather in Bern?"}]
    first = client.responses.create(model=MODEL, input=conversation, tools=[WEATHER])
    thought, call = first.output
    assert call.type == "function_call"
    assert json.loads(call.arguments) == {"city": "Bern"}

    server.plays(text=("It", " rains."))
    conversation += [
        thought,
        call,
        {"type": "function_call_output", "call_id": call.call_id, "output": "rain"},
    ]
    second = client.responses.create(model=MODEL, input=conversation, tools=[WEATHER])
    assert second.output_text == "It rains."
    # The gateway's probes have no tools.
    *_, last = (body for body in server.asked if "tools" in body)
    assert [message["role"] for message in last["messages"]] == [
        "user",
        "assistant",
        "tool",
    ]


def test_responses__whole_and_streamed__cost_the_same_and_have_receipts(client, server):
    server.plays(text=("one", " two", " three", " four"))
    raw = client.responses.with_raw_response.create(model=MODEL, input="Count.")
    whole = raw.parse()
    with client.responses.stream(model=MODEL, input="Count.") as stream:
        text = [event.delta for event in stream if event.type == "response.output_text.delta"]
        streamed = stream.get_final_response()

    assert whole.output_text == streamed.output_text == "".join(text) == "one two three four"
    assert whole.usage is not None
    assert streamed.usage.input_tokens == whole.usage.input_tokens
    assert streamed.usage.output_tokens == whole.usage.output_tokens
    charge = FLOOR.charge_up_usd6(whole.usage.input_tokens, whole.usage.output_tokens)
    receipts = [receipt_of(client, response.id) for response in (whole, streamed)]
    assert [receipt["chargeUsd6"] for receipt in receipts] == [str(charge)] * 2
    sent = raw.http_request.content
    assert receipts[0]["requestHash"] == "0x" + hashlib.sha256(sent).hexdigest()
    assert receipts[0]["answerHash"] == "0x" + hashlib.sha256(raw.content).hexdigest()


def test_responses__server_fails_in_the_middle__costs_what_was_delivered(client, server):
    """The stream of "one two three four" is cut after its opening event and two words."""
    server.plays(end=End.CUT, events=3, pause_seconds=0.1)
    events = list(client.responses.create(model=MODEL, input="Count.", stream=True))

    last = events[-1]
    assert last.type == "response.failed"
    assert last.response.output_text == "one two"
    assert last.response.error is not None
    assert last.response.usage is not None
    receipt = receipt_of(client, last.response.id)
    assert receipt["outputTokens"] == last.response.usage.output_tokens == 2
