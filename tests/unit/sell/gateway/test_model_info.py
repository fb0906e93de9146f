"""What model servers report about their models, in each server's own format.

The doubles answer as the servers' sources do, with a tokenizer that splits at spaces.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any
from unittest.mock import Mock

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from rackstream.domain.payments.prices import Price, Quote, SignedQuote
from rackstream.domain.types import Address, ClusterId, Signature
from rackstream.sell.fleet.model_servers import Kind
from rackstream.sell.gateway.inference import model_info
from rackstream.sell.gateway.inference.fleet import Fleet, ServedModel
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import Upstream, Upstreams

MESSAGES = [{"role": "user", "content": "one two three"}]
TOOLS = [{"type": "function", "function": {"name": "f", "parameters": {}}}]
KEY = {"authorization": "Bearer secret"}
VLLM_CONTEXT = 40_960
CHAT_TOKENS = 6

Asked = list[tuple[str, Any]]
Answers = dict[str, Callable[[Any], Any]]


def templated(asked: dict[str, Any]) -> str:
    """A chat template that uses everything that templates can."""
    words = ["<bos>", *(message["content"] for message in asked["messages"]), "<assistant>"]
    words += ["tool"] * len(asked.get("tools", []))
    words += ["think"] if asked.get("chat_template_kwargs", {}).get("enable_thinking") else []
    return " ".join(words)


def vllm(asked: dict[str, Any]) -> dict[str, Any]:
    prompt = asked["prompt"] if "prompt" in asked else templated(asked)
    ids = list(range(len(prompt.split())))
    return {"count": len(ids), "max_model_len": VLLM_CONTEXT, "tokens": ids, "token_strs": None}


def tgi_tokens(prompt: str) -> list[dict[str, Any]]:
    return [{"id": 1, "text": word, "start": 0, "stop": 1} for word in prompt.split()]


def llama_tokens(asked: dict[str, Any]) -> dict[str, Any]:
    first = 1 if asked["add_special"] else 0
    return {"tokens": [1] * (first + len(asked["content"].split()))}


VLLM: Answers = {
    "/v1/models": lambda _: {
        "object": "list",
        "data": [
            {"id": "own", "owned_by": "vllm", "parent": None, "max_model_len": VLLM_CONTEXT},
            {"id": "lora", "owned_by": "vllm", "parent": "own", "max_model_len": None},
        ],
    },
    "/tokenize": vllm,
}
TGI: Answers = {
    "/v1/models": lambda _: {"object": "list", "data": [{"id": "own", "owned_by": "own"}]},
    "/info": lambda _: {"model_id": "own", "max_input_tokens": 4_095, "max_total_tokens": 4_096},
    "/chat_tokenize": lambda asked: {
        "tokenize_response": tgi_tokens(templated(asked)),
        "templated_text": templated(asked),
    },
    "/tokenize": lambda asked: tgi_tokens(asked["inputs"]),
}
LLAMA_CPP: Answers = {
    "/v1/models": lambda _: {
        "models": [{"name": "own", "model": "own"}],
        "data": [{"id": "own", "owned_by": "llamacpp", "meta": {"n_ctx_train": 131_072}}],
    },
    "/props": lambda _: {"default_generation_settings": {"n_ctx": 8_192}, "total_slots": 4},
    # The template's first token is removed, because the tokenizer adds it.
    "/apply-template": lambda asked: {"prompt": templated(asked).removeprefix("<bos> ")},
    "/tokenize": llama_tokens,
}
OLLAMA: Answers = {
    "/v1/models": lambda _: {
        "object": "list",
        "data": [{"id": "own:latest", "owned_by": "library"}],
    },
    "/api/ps": lambda _: {
        "models": [
            {"model": "other:latest", "context_length": 1},
            {"model": "own:latest", "name": "own:latest", "context_length": 4_096},
        ]
    },
}


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    monkeypatch.setattr(model_info, "COUNT_SECONDS", 30)


@asynccontextmanager
async def refreshed_model_info(
    answers: Answers, model: str = "own"
) -> AsyncIterator[tuple[ModelInfo, ServedModel, Asked]]:
    """A server with these answers, after one refresh. It rejects what has no key."""
    asked: Asked = []

    async def answer(request: web.Request) -> web.Response:
        if request.headers.get("authorization") != KEY["authorization"]:
            return web.json_response({"error": "unauthorized"}, status=401)
        body = await request.json() if request.can_read_body else dict(request.query)
        asked.append((request.path, body))
        if request.path not in answers:
            return web.json_response({"detail": "Not Found"}, status=404)
        try:
            found = answers[request.path](body)
        except KeyError as missing:
            return web.json_response({"error": f"{missing} is required"}, status=400)
        if isinstance(found, BaseException):
            await asyncio.sleep(60)
        return web.Response(text=found if isinstance(found, str) else json.dumps(found))

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", answer)
    upstreams = Upstreams(connect_seconds=30, first_byte_seconds=30, idle_seconds=30)
    async with TestServer(app) as server:
        quote = Quote(ClusterId(1), "m", Price(1, 1), Price(1, 1), 0, 2**40 - 1)
        signed = SignedQuote(quote, Address("0x" + "1" * 40), Signature(bytes(65)))
        upstream = Upstream(str(server.make_url("")).rstrip("/"), 10, KEY)
        served = ServedModel(signed, upstream, model, None)
        info = ModelInfo(Fleet([served]), upstreams)
        await info.refresh(served)
        try:
            yield info, served, asked
        finally:
            assert upstream.failures == 0
            assert upstream.active_at == 0
            await upstreams.close()


def request(endpoint: Endpoint, **fields: Any) -> InferenceRequest:
    return InferenceRequest.parse(endpoint, json.dumps({"model": "m"} | fields).encode())


CHAT_REQUEST = request(
    Endpoint.CHAT,
    messages=MESSAGES,
    tools=TOOLS,
    temperature=0,
)
TEXT_REQUEST = request(Endpoint.COMPLETIONS, prompt="one two three")


@pytest.mark.parametrize(
    ("answers", "context", "chat", "text"),
    [
        (VLLM, VLLM_CONTEXT, CHAT_TOKENS, 3),
        (TGI, 4_096, CHAT_TOKENS, 3),
        (LLAMA_CPP, 8_192, CHAT_TOKENS, 4),
        (OLLAMA, 4_096, None, None),
    ],
    ids=["vllm", "tgi", "llama.cpp", "ollama"],
)
async def test_model_info__each_server__reports_context_and_tokens(answers, context, chat, text):
    """The text has 3 tokens. llama.cpp adds a start token, and Ollama cannot count."""
    async with refreshed_model_info(answers) as (info, served, _):
        assert info.context_tokens(served) == context
        assert await info.count_input(served, CHAT_REQUEST) == chat
        assert await info.count_input(served, TEXT_REQUEST) == text


async def test_context_tokens__lora_adapter__is_that_of_its_base_model():
    async with refreshed_model_info(VLLM, model="lora") as (info, served, _):
        assert info.context_tokens(served) == VLLM_CONTEXT


@pytest.mark.parametrize(
    ("server_info", "context"),
    [({"/server_info": lambda _: {"max_req_len": 40_000}}, 40_000), ({}, 131_072)],
    ids=["little memory", "hidden by a proxy"],
)
async def test_context_tokens__sglang__is_what_its_memory_holds(server_info, context):
    card = {"id": "own", "owned_by": "sglang", "max_model_len": 131_072}
    answers = {"/v1/models": lambda _: {"data": [card]}} | server_info
    async with refreshed_model_info(answers) as (info, served, _):
        assert info.context_tokens(served) == context


async def test_refresh__llama_cpp__asks_for_properties_without_loading_the_model():
    async with refreshed_model_info(LLAMA_CPP) as (_, _, asked):
        assert ("/props", {"model": "own", "autoload": "false"}) in asked


@pytest.mark.parametrize(
    "nonsense",
    ["<html>", "[]", '{"data": [null, {"id": []}, {"id": "own", "max_model_len": "long"}]}',
     '{"data": [{"id": "own", "max_model_len": -1}], "max_total_tokens": true, "models": 5}'],
)  # fmt: skip
async def test_context_tokens__nonsense__is_unknown(nonsense):
    paths = ("/v1/models", "/info", "/props", "/api/ps")
    answers = {path: lambda _: nonsense for path in paths}

    async with refreshed_model_info(answers) as (info, served, _):
        assert info.context_tokens(served) is None
        assert await info.count_input(served, CHAT_REQUEST) is None


async def test_count_input__token_ids__needs_no_server():
    async with refreshed_model_info(VLLM) as (info, served, asked):
        before = len(asked)
        ids = request(Endpoint.EMBEDDINGS, input=[[1, 2], [3]])
        assert await info.count_input(served, ids) == 3
        assert (
            await info.count_input(served, request(Endpoint.EMBEDDINGS, input=["a", "b"])) is None
        )
        assert len(asked) == before


async def test_count_input__no_endpoint__is_not_asked_again():
    async with refreshed_model_info({"/v1/models": VLLM["/v1/models"]}) as (info, served, asked):
        assert [await info.count_input(served, CHAT_REQUEST) for _ in range(3)] == [None] * 3
        assert [path for path, _ in asked].count("/tokenize") == 1


async def test_count_input__hanging_server__gives_up_and_is_not_asked_again(monkeypatch):
    monkeypatch.setattr(model_info, "COUNT_SECONDS", 0.05)
    answers = VLLM | {"/tokenize": lambda _: TimeoutError()}

    async with refreshed_model_info(answers) as (info, served, _):
        monkeypatch.setattr(info, "_count", count := Mock(wraps=info._count))
        assert [await info.count_input(served, CHAT_REQUEST) for _ in range(3)] == [None] * 3
        assert count.call_count == 1


async def test_count_input__server_fails_after_an_offer__count_is_cached_for_the_offers_lifetime(
    monkeypatch,
):
    answers = dict(VLLM)
    async with refreshed_model_info(answers) as (info, served, _):
        assert await info.count_input(served, CHAT_REQUEST) == CHAT_TOKENS
        del answers["/tokenize"]
        assert await info.count_input(served, CHAT_REQUEST) == CHAT_TOKENS
        assert await info.count_input(served, TEXT_REQUEST) is None
        monkeypatch.setattr(model_info, "OFFER_SECONDS", -1)
        assert await info.count_input(served, CHAT_REQUEST) is None


async def test_count_input__rejected_request__others_are_still_counted():
    """This tokenizer counts a prompt's characters. It rejects a chat, which has no prompt."""
    answers = VLLM | {"/tokenize": lambda asked: {"count": len(asked["prompt"])}}

    async with refreshed_model_info(answers) as (info, served, _):
        assert await info.count_input(served, CHAT_REQUEST) is None
        assert await info.count_input(served, TEXT_REQUEST) == len("one two three")


async def test_count_input__chat__tokenizer_gets_what_the_model_gets():
    async with refreshed_model_info(VLLM) as (info, served, asked):
        thinking = request(
            Endpoint.CHAT, messages=MESSAGES, thinking={"type": "enabled"}, reasoning_effort="low"
        )
        assert await info.count_input(served, thinking) is not None
        sent = thinking.for_upstream("own", max_tokens=None, is_counted=True)
        assert asked[-1] == ("/tokenize", json.loads(sent))


async def test_count_input__request_with_documents__is_unknown():
    """The tokenizer would ignore the documents, and count too few tokens."""
    async with refreshed_model_info(VLLM) as (info, served, _):
        documents = [{"title": "Racks", "text": "long " * 1_000}]
        asked = request(Endpoint.CHAT, messages=MESSAGES, documents=documents)
        assert await info.count_input(served, asked) is None


@pytest.mark.parametrize("prompt", ["text", [1, 2, 3]])
async def test_count_input__request_with_a_suffix__is_unknown(prompt):
    """The tokenizer would ignore the suffix, and count too few tokens."""
    async with refreshed_model_info(VLLM) as (info, served, _):
        asked = request(Endpoint.COMPLETIONS, prompt=prompt, suffix="long " * 1_000)
        assert await info.count_input(served, asked) is None


@pytest.mark.parametrize(
    ("endpoint", "model"),
    [(Endpoint.CHAT, "chat"), (Endpoint.EMBEDDINGS, "embedding"), (Endpoint.RERANK, "down")],
)
def test_example_model__mixed_fleet__is_a_working_one_of_the_right_kind(endpoint, model):
    """No model reranks, so that endpoint gets the first model."""
    kinds = {"down": Kind.CHAT, "embedding": Kind.EMBEDDING, "chat": Kind.CHAT}
    models = {name: [Mock(upstream_model=name, problem=None)] for name in kinds}
    models["down"][0].upstream.takes_requests = False
    info = ModelInfo(Mock(models=models), Mock())
    info.kind = lambda served: kinds[served.upstream_model]

    assert info.example_model(endpoint) == model
