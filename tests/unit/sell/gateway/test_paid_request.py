"""What a paid request sends to the servers, and what their refusals become."""

import asyncio
import json

import pytest

from rackstream.domain.errors import (
    ClientDisconnected,
    Malformed,
    Overloaded,
    UpstreamFault,
    UpstreamUnavailable,
)
from rackstream.domain.signing.signatures import Signer
from rackstream.sell.fleet.model_servers import Software
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.prompt_privacy import CacheSalts
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from tests.support.gateway.simulated_fleet import Payment, Server, SimulatedGateway, simulated


@pytest.mark.parametrize(
    ("patience_seconds", "error", "failures"),
    [(700, UpstreamFault, 1), (1, ClientDisconnected, 0)],
)
@simulated
async def test_serve__no_answer__counts_as_a_server_failure_unless_the_client_left(
    patience_seconds, error, failures
):
    """The answer would take 900 seconds. The gateway gives up before 700 have passed."""
    serving = (await SimulatedGateway.start(Server())).serving
    body = b'{"model": "m", "messages": [{"role": "user", "content": "hi"}], "max_tokens": 900}'
    request = InferenceRequest.parse(Endpoint.CHAT, body)
    choices = serving.choices(request, ())

    with pytest.raises(error):
        await serving.serve(request, choices, Payment(), lambda: asyncio.sleep(patience_seconds))

    (server,) = serving.fleet.by_server
    assert server.failures == failures
    assert server.in_flight == 0


@pytest.mark.parametrize("endpoint", [Endpoint.CHAT, Endpoint.MESSAGES, Endpoint.RESPONSES])
@simulated
async def test_serve__payers_and_their_salts__get_separate_caches(endpoint):
    salts = []
    # The hook only records each salt: it returns None, so nothing is refused.
    server = Server(refusal=lambda question: salts.append(question.get("cache_salt")))
    gateway = await SimulatedGateway.start(server)

    async def upstream_salt(payer, salt):
        await gateway.ask(
            Payment(payer), endpoint, input="Hello", max_output_tokens=1, cache_salt=salt
        )
        return salts[-1]

    first = await upstream_salt(payer="a", salt=None)
    assert await upstream_salt(payer="a", salt=None) == first
    others = [("b", None), ("b", first), ("a", "x"), ("b", "x"), ("a", "/" * 999), ("a", 7)]
    found = {first, *[await upstream_salt(*other) for other in others]}
    assert len(found) == 1 + len(others)
    # Whatever the client sends, the server gets a 32-byte hash in hex.
    assert all(len(salt) == 64 and salt.isalnum() for salt in found)


@pytest.mark.parametrize("servers_count", [0, 3])
@simulated
async def test_serve__payers_share_a_cache__only_an_own_conversation_counts_as_cached(
    servers_count,
):
    gateway = await SimulatedGateway.start(Server(is_known=False, cached_tokens=servers_count))
    opening = [{"role": "user", "content": "A secret"}]
    continued = [*opening, {"role": "assistant", "content": "Yes"}, *opening]

    async def usage(payer, messages):
        return json.loads(await gateway.ask(Payment(payer), messages=messages))["usage"]

    first = await usage("a", opening)
    guess = await usage("b", continued)
    second = await usage("a", continued)

    assert guess["prompt_tokens_details"] == {"cached_tokens": 0}
    assert second["prompt_tokens_details"] == {"cached_tokens": first["prompt_tokens"]}


@simulated
async def test_serve__llama_cpp__uses_its_cache_only_for_an_own_conversation(monkeypatch):
    monkeypatch.setattr(ModelInfo, "runs", lambda _, __, *software: Software.LLAMA_CPP in software)
    server = Server(is_known=False)
    gateway = await SimulatedGateway.start(server)
    opening = [{"role": "user", "content": "A secret"}]
    continued = [*opening, {"role": "assistant", "content": "Yes"}, *opening]

    await gateway.ask(Payment("a"), messages=opening)
    await gateway.ask(Payment("b"), messages=continued)
    await gateway.ask(Payment("a"), messages=continued)

    uses_cache = [question.get("cache_prompt", True) for question in server.asked]
    assert uses_cache == [False, False, True]


@pytest.mark.parametrize(
    ("software", "ignored"),
    [("vllm", ["regex", "grammar"]), ("sglang", ["structured_outputs", "grammar"])],
)
@simulated
async def test_prepared__constraints_of_other_software__are_named_as_ignored(software, ignored):
    serving = (await SimulatedGateway.start(Server(software=software))).serving
    constraints = {"structured_outputs": {"regex": "a"}, "regex": "a", "grammar": 'root ::= "a"'}
    body = json.dumps({"model": "m", "prompt": "Hello"} | constraints).encode()
    request = InferenceRequest.parse(Endpoint.COMPLETIONS, body)

    request = await serving.prepared(request, serving.choices(request, ()))

    assert request.ignored_fields == ignored


@pytest.mark.parametrize(
    ("software", "endpoint", "is_shared"),
    [
        ("vllm", Endpoint.EMBEDDINGS, False),
        ("sglang", Endpoint.COMPLETIONS, False),
        ("sglang", Endpoint.EMBEDDINGS, True),
    ],
)
@simulated
async def test_cache__salted_request__is_shared_where_the_salt_is_ignored(
    software, endpoint, is_shared
):
    gateway = await SimulatedGateway.start(Server(software=software))
    request = InferenceRequest.parse(endpoint, b'{"model": "m", "prompt": "a", "input": "a"}')
    (served,) = gateway.fleet.models["m"]

    cache = gateway.serving._cache(request, served, "salt")

    assert (cache.own_tokens is not None) is is_shared


def test_cache_salts__processes__agree_only_with_the_same_key():
    first, same, other = (CacheSalts(Signer(bytes([n]) * 32)).of("a", None) for n in (1, 1, 2))
    assert first == same != other


@simulated
async def test_serve__server_refuses_salts__is_asked_without_one_each_time():
    refusal = (400, "'cache_salt' is not supported: remove it from the request")
    server = Server(refusal=lambda question: refusal if "cache_salt" in question else None)
    gateway = await SimulatedGateway.start(server)
    await gateway.ask()
    await gateway.ask()

    assert ["cache_salt" in question for question in server.asked] == [True, False, True, False]


@simulated
async def test_serve__server_answers_404__blames_the_request_only_for_a_wrong_model_kind():
    server = Server()
    gateway = await SimulatedGateway.start(server)
    with pytest.raises(Malformed, match="this is a chat model"):
        await gateway.ask(endpoint=Endpoint.EMBEDDINGS, input="Hello")
    server.refusal = lambda _: (404, "the model is not loaded")
    with pytest.raises(UpstreamUnavailable):
        await gateway.ask()


@simulated
async def test_serve__queueing_is_off__full_server_is_overloaded_and_dead_one_unavailable():
    server = Server(slots=1)
    gateway = await SimulatedGateway.start(server, rejects=True)
    first = gateway.ask()
    with pytest.raises(Overloaded):
        await gateway.ask()

    await first
    server.refusal = lambda _: (429, "full")
    with pytest.raises(Overloaded):
        await gateway.ask()

    server.become("killed")
    with pytest.raises(UpstreamUnavailable):
        await gateway.ask()


@simulated
async def test_serve__burst__spreads_by_the_servers_slots():
    servers = [Server(slots=64), Server(slots=64), Server(slots=128)]
    gateway = await SimulatedGateway.start(*servers)
    await asyncio.gather(*(gateway.ask() for _ in range(144)))

    assert [len(server.asked) for server in servers] == [144 // 4, 144 // 4, 144 // 2]
