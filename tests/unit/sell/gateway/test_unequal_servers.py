"""A cheap server that breaks answers or has limits, beside a dearer one that is sound."""

import asyncio
import json
from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from rackstream.domain.errors import UpstreamFault, UpstreamUnavailable
from rackstream.sell.gateway.inference import upstream
from rackstream.sell.gateway.inference.answers import CONTEXT_EXCEEDED, lacks_tools, request_error
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered
from tests.support.gateway.model_servers import LlamaCpp, Ollama, Refusal, Sglang, Tgi, Vllm
from tests.support.gateway.simulated_fleet import ENDINGS, Payment, SimulatedGateway, now, simulated
from tests.unit.sell.gateway.test_dispatch import cluster_for, server

TOOLS = [{"type": "function", "function": {"name": "weather", "parameters": {}}}]


def cheap(**traits):
    return server(1, 1, 4, **traits)


def dear(**traits):
    return server(2, 2, 8, **traits)


def state_of_first(gateway):
    return next(iter(gateway.fleet.by_server))


@pytest.mark.parametrize(
    ("ending", "is_stream"),
    [*((ending, True) for ending in ENDINGS), ("cut", False), ("abort", False)],
)
@simulated
async def test_serve__server_breaks_long_answers__is_logged_and_paused_ever_longer(
    ending, is_stream
):
    gateway = await SimulatedGateway.start(cheap(breaks=ending), dear())
    state = state_of_first(gateway)
    pauses = []
    with capture_logs() as logs:
        for _ in range(7):
            assert await cluster_for(gateway, stream=is_stream, max_tokens=1) == 1
            await gateway.ask(stream=is_stream, max_tokens=3)
            # A whole answer has moved on, and took the sound server three seconds.
            failed_at = now() if is_stream else now() - 3
            pauses.append(round(state.unavailable_until - failed_at))
            await asyncio.sleep(state.unavailable_until - now())

    assert pauses == [2, 4, 8, 16, 32, 60, 60]
    assert [log["upstream"] for log in logs if log["event"] == "upstream failed"] == ["s0"] * 7


@simulated
async def test_serve__sound_server_is_full__a_stream_waits_until_the_others_pause_ends():
    gateway = await SimulatedGateway.start(cheap(), dear(slots=1))
    state = state_of_first(gateway)
    state.unavailable_until = now() + 10
    long_answer = gateway.ask(max_tokens=100)
    await asyncio.sleep(1)

    assert await cluster_for(gateway) == 1, "a whole answer can still move, so it need not wait"
    assert now() < state.unavailable_until
    assert await cluster_for(gateway, stream=True) == 1
    assert now() > state.unavailable_until
    assert not long_answer.done()


@simulated
async def test_serve__only_server_has_broken_a_stream__is_still_tried():
    gateway = await SimulatedGateway.start(cheap(breaks="cut"))
    for _ in range(4):
        assert b"error" in await gateway.ask(stream=True, max_tokens=3)

    assert (await gateway.ask(stream=True)).endswith(b"data: [DONE]\n\n")
    assert state_of_first(gateway).has_recently_failed(now())


@simulated
async def test_serve__customer_hangs_up__demotes_nobody():
    gateway = await SimulatedGateway.start(cheap(), dear())
    payment = Payment()
    asking = gateway.ask(payment, stream=True, max_tokens=100)
    await asyncio.sleep(3)

    asking.cancel()
    await asyncio.wait([asking])

    assert payment.charges[0].cluster_id == 1
    assert state_of_first(gateway).failures == 0


@pytest.mark.parametrize(
    ("body", "failures"), [("<html>", 1), (" " * 1_001, 0)], ids=["junk", "too large"]
)
@simulated
async def test_serve__invalid_answer__is_a_failure_unless_it_is_only_too_large(
    monkeypatch, body, failures
):
    monkeypatch.setattr(upstream, "MAX_ANSWER_BYTES", 1_000)
    gateway = await SimulatedGateway.start(cheap(refusal=lambda _: (200, body)))
    with pytest.raises(UpstreamFault):
        await gateway.ask()

    assert state_of_first(gateway).failures == failures


@pytest.mark.parametrize(
    ("dialect", "expected"),
    [(Vllm(), True), (LlamaCpp(), True), (Ollama(), True), (Tgi(), False), (Sglang(), False)],
)
def test_lacks_tools__errors_about_tools__excludes_the_requests_own_mistakes(dialect, expected):
    status, body = dialect.refuse(Refusal.TOOLS)
    assert lacks_tools(request_error(status, json.dumps(body).encode()).message) is expected


LIMITS = pytest.mark.parametrize(
    ("limit", "chat"),
    [
        ({"has_tools": False}, {"tools": TOOLS}),
        ({"context_tokens": 512, "has_tokenizer": False}, {"words": 700}),
    ],
    ids=["tools", "context"],
)


@LIMITS
@pytest.mark.parametrize("is_known", [True, False])
@simulated
async def test_serve__beyond_the_cheap_servers_limit__another_answers(limit, chat, is_known):
    gateway = await SimulatedGateway.start(cheap(**limit), dear(is_known=is_known))

    assert await cluster_for(gateway, **chat) == 2
    assert await cluster_for(gateway) == 1


@LIMITS
@pytest.mark.parametrize("price", [0.5, 2], ids=["tried first", "tried last"])
@simulated
async def test_serve__the_able_server_fails__is_unavailable_not_invalid(limit, chat, price):
    able = server(2, price, 4 * price, has_tokenizer=False, refusal=lambda _: (502, "no route"))
    gateway = await SimulatedGateway.start(cheap(**limit), able)
    with pytest.raises(UpstreamUnavailable):
        await cluster_for(gateway, **chat)


@LIMITS
@pytest.mark.parametrize(
    "choice", [{"only": 1}, {"provider": {"max_price": {"prompt": 1}}}], ids=["cluster", "price"]
)
@simulated
async def test_serve__payer_has_excluded_the_able_server__is_rejected(limit, chat, choice):
    able = dear()
    gateway = await SimulatedGateway.start(cheap(**limit), able)
    with pytest.raises(UpstreamAnswered):
        await cluster_for(gateway, **chat, **choice)

    assert not able.asked


@simulated
async def test_serve__the_able_server_is_in_another_region__is_rejected():
    able = dear()
    gateway = await SimulatedGateway.start(cheap(has_tools=False), able)
    gateway.fleet.health[1] = replace(gateway.fleet.health[1], region="eu")
    with pytest.raises(UpstreamAnswered, match="does not support tools"):
        await gateway.ask(regions=["eu"], tools=TOOLS)

    assert not able.asked


@simulated
async def test_serve__invalid_request__reaches_only_one_server():
    servers = [cheap(), dear()]
    gateway = await SimulatedGateway.start(*servers)
    servers[0].refusal = lambda _: (400, "tools: the name of a function is missing")
    with pytest.raises(UpstreamAnswered):
        await gateway.ask(tools=TOOLS)

    assert [len(each.asked) for each in servers] == [1, 0]


@simulated
async def test_serve__too_long_for_equal_servers__reaches_only_one():
    servers = [make(context_tokens=512, has_tokenizer=False) for make in (cheap, dear)]
    gateway = await SimulatedGateway.start(*servers)
    with pytest.raises(UpstreamAnswered) as rejection:
        await cluster_for(gateway, words=700)

    assert rejection.value.reason == CONTEXT_EXCEEDED
    assert not servers[1].asked


@simulated
async def test_serve__max_tokens_exceeds_an_uncounted_prompts_room__ends_with_the_context():
    only = cheap(context_tokens=1_000, has_tokenizer=False)
    gateway = await SimulatedGateway.start(only)

    await cluster_for(gateway, words=700, max_tokens=900)

    assert [question.get("max_tokens") for question in only.asked] == [900, None]


@simulated
async def test_serve__first_server_cannot_count__the_next_counts_for_itself():
    able = dear(context_tokens=1_000)
    gateway = await SimulatedGateway.start(cheap(has_tokenizer=False, has_tools=False), able)

    await cluster_for(gateway, words=700, max_tokens=900, tools=TOOLS)

    # Without a count, it would get the limit that it cannot meet.
    assert {question.get("max_tokens") for question in able.asked} == {None}
