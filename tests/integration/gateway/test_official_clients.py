"""What users of the official clients see, and what they are charged. No client is changed."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
import tiktoken
from openai import NotFoundError
from pydantic import SecretStr

from rackstream.base.store.embedded import EmbeddedPostgres
from tests.support.gateway.model_servers import ModelServer, Vllm
from tests.support.gateway.selling import FLOOR, MODEL, USD, Customer, GatewaySetup
from tests.support.measuring.reporting import ChainState

CLIENTS = Path(__file__).with_name("clients.mjs")
QUESTION = "How is the weather in Bern?"
INPUT_TOKENS, OUTPUT_TOKENS = 7, 6
"""The tokens of the question and of the answer."""

CHAT_USD6 = FLOOR.charge_up_usd6(INPUT_TOKENS, OUTPUT_TOKENS)
EMBEDDINGS_USD6 = FLOOR.charge_up_usd6(2 * INPUT_TOKENS, 0)


@pytest.fixture(scope="module")
def server() -> Iterator[ModelServer]:
    """Answers with a text and a tool call."""
    with ModelServer(Vllm()) as server:
        server.plays(text=("Let", " me", " look."), tool=("weather", ('{"city":', '"Bern"}')))
        yield server


@pytest.fixture(scope="module")
def gateway_setup(
    chain_state: ChainState,
    postgres: EmbeddedPostgres,
    server: ModelServer,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[GatewaySetup]:
    folder = tmp_path_factory.mktemp("clients")
    url = postgres.migrated_url("clients")
    gateway_setup = GatewaySetup.open(
        chain_state, folder, url, upstreams=[server.url], has_model=False, tokenizer=None
    )
    yield gateway_setup
    gateway_setup.close()


def spent(customer: Customer) -> int:
    return int(customer.channel()["spentUsd6"])


def test_node_clients__text_tools_embeddings_errors__are_seen_and_charged(gateway_setup):
    """The model server always answers "Let me look." and calls the weather tool for Bern."""
    customer = gateway_setup.customer(number=0, balance_usd6=5 * USD)
    command = ["node", str(CLIENTS), f"{gateway_setup.gateway.url}/v1", customer.api_key]
    process = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert process.returncode == 0, process.stderr

    results_by_client = json.loads(process.stdout)

    answer = {
        "text": "Let me look.",
        "call": [["weather", '{"city":"Bern"}']],
        "usage": [INPUT_TOKENS, OUTPUT_TOKENS],
    }
    for name, client in results_by_client.items():
        finish = "tool_calls" if name == "openai" else "tool-calls"
        assert client["whole"] == client["streamed"] == answer | {"finish": finish}, name
        assert client["embedded"] == [[0.5], [0.5]], name
        assert client["embedding"] == 2 * INPUT_TOKENS, name
        _, status, message = client["refused"]
        assert status == 404, name
        assert "'none'" in message, name
    assert spent(customer) == len(results_by_client) * (2 * CHAT_USD6 + EMBEDDINGS_USD6)


def test_langchain__text_tools_embeddings_errors__are_seen_and_charged(
    gateway_setup, monkeypatch, request
):
    """The model server always answers "Let me look." and calls the weather tool for Bern."""
    http = httpx.Client()
    request.addfinalizer(http.close)
    customer = gateway_setup.customer(number=1, balance_usd6=5 * USD)
    access: dict[str, Any] = {
        "base_url": f"{gateway_setup.gateway.url}/v1",
        "api_key": SecretStr(customer.api_key),
        "max_retries": 0,
        "http_client": http,
    }

    def weather(city: str) -> None:
        """The weather in a city."""

    from langchain_openai import ChatOpenAI

    chat = ChatOpenAI(model=MODEL, stream_usage=True, **access).bind_tools([weather])
    whole = chat.invoke(QUESTION)
    first, *rest = chat.stream(QUESTION)
    streamed = sum(rest, first)
    for answer in (whole, streamed):
        assert answer.text == "Let me look."
        assert [(call["name"], call["args"]) for call in answer.tool_calls] == [
            ("weather", {"city": "Bern"})
        ]
        assert answer.usage_metadata is not None
        assert answer.usage_metadata["input_tokens"] == INPUT_TOKENS
        assert answer.usage_metadata["output_tokens"] == OUTPUT_TOKENS
    with pytest.raises(NotFoundError, match="'none'"):
        ChatOpenAI(model="none", **access).invoke(QUESTION)

    # The client downloads this tokenizer, and sends its token ids.
    bytewise = tiktoken.Encoding(
        "bytes", pat_str=".", mergeable_ranks={bytes([i]): i for i in range(256)}, special_tokens={}
    )
    monkeypatch.setattr(tiktoken, "get_encoding", lambda _: bytewise)
    from langchain_openai import OpenAIEmbeddings

    embeddings = OpenAIEmbeddings(model=MODEL, **access)
    assert embeddings.embed_documents([QUESTION, QUESTION]) == [[0.5], [0.5]]
    assert spent(customer) == 2 * CHAT_USD6 + EMBEDDINGS_USD6
