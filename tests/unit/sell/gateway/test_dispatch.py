"""Which of two clusters gets a request, by its expected cost and the customer's price limit."""

import asyncio
import json

import pytest

from rackstream.domain.errors import Malformed, NotFound, UpstreamUnavailable
from rackstream.domain.payments.prices import Price
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from tests.support.gateway.simulated_fleet import Payment, Server, SimulatedGateway, simulated

USD = 10**6


def server(cluster_id, prompt, completion, *, cached_input=None, **options):
    quote = {"floor": Price(int(prompt * USD), int(completion * USD)), "cached_input": cached_input}
    return Server(cluster_id=cluster_id, quote=quote, **options)


async def cluster_for(gateway, payer="mira", *, words=1, only=None, **fields):
    payment = Payment(payer, cluster_id=only)
    await gateway.ask(payment, messages=[{"role": "user", "content": "abc " * words}], **fields)
    return payment.charges[0].cluster_id


@simulated
async def test_serve__payers_with_short_and_long_answers__each_gets_its_cheapest_cluster():
    """With 400 tokens of input, cluster 1 is cheaper for answers of up to 150 tokens."""
    gateway = await SimulatedGateway.start(server(1, 0.3, 2.5), server(2, 0.9, 0.9))
    await cluster_for(gateway, "mira", max_tokens=10)
    await cluster_for(gateway, "noah", max_tokens=300)

    assert await cluster_for(gateway, "noah", words=400, max_tokens=300) == 2
    assert await cluster_for(gateway, "mira", words=400, max_tokens=300) == 1
    assert await cluster_for(gateway, "noah", words=400, max_tokens=10) == 1


@pytest.mark.parametrize(("cached_tokens", "cheapest"), [(0, 2), (1, 1)])
@simulated
async def test_serve__low_cached_price__counts_only_after_this_payers_hits(cached_tokens, cheapest):
    caching = server(1, 1, 4, cached_input=USD // 10, cached_tokens=cached_tokens)
    gateway = await SimulatedGateway.start(caching, server(2, 0.99, 4))
    await cluster_for(gateway, only=1)

    assert await cluster_for(gateway, words=1_000) == cheapest
    assert await cluster_for(gateway, "noah", words=1_000) == 2


async def conversation(gateway, topic="a"):
    """Hold a conversation of eight turns. Return the number of each turn's cluster."""
    messages = [{"role": "user", "content": f"{topic}bc " * 1_000}]
    payment = Payment()
    for _ in range(8):
        await gateway.ask(payment, messages=messages)
        payment.held_usd6 = USD
        messages += [{"role": "assistant", "content": "word"}, {"role": "user", "content": "and?"}]
    return "".join(str(receipt.cluster_id) for receipt in payment.charges)


@pytest.mark.parametrize(
    ("prompt", "has_cache", "clusters"),
    [
        pytest.param(0.6, True, "12222222", id="cheaper with its cache"),
        pytest.param(1.0, True, "12222222", id="much dearer without its cache"),
        pytest.param(1.0, False, "12211111", id="never grants its cached price"),
        pytest.param(2.0, True, "11111111", id="too dear to try"),
    ],
)
@simulated
async def test_serve__conversation__tries_a_cluster_whose_cached_price_is_lower(
    prompt, has_cache, clusters
):
    caching = server(2, prompt, 2, cached_input=60_000, has_cache=has_cache)
    gateway = await SimulatedGateway.start(server(1, 0.55, 2), caching)

    assert await conversation(gateway) == clusters
    assert await conversation(gateway, topic="x") == clusters[-1] * 8


@simulated
async def test_serve__conversation_at_equal_prices__never_moves():
    servers = [server(number, 1, 4, cached_input=USD // 10, has_cache=True) for number in (1, 2, 3)]
    gateway = await SimulatedGateway.start(*servers)

    assert await conversation(gateway) == "11111111"


@pytest.mark.parametrize(
    ("limit", "clusters"), [({}, [1, 2]), ({"prompt": 1}, [1, 1]), ({"completion": "4.0"}, [1, 1])]
)
@simulated
async def test_serve__cheap_server_is_full__waits_only_with_a_price_limit(limit, clusters):
    gateway = await SimulatedGateway.start(server(1, 1, 4, slots=1), server(2, 50, 200))
    requests = [cluster_for(gateway, provider={"max_price": limit}) for _ in clusters]
    assert await asyncio.gather(*requests) == clusters


@simulated
async def test_serve__no_server_within_the_limit__is_refused_without_failover():
    cheap = server(1, 1, 4)
    gateway = await SimulatedGateway.start(cheap, server(2, 50, 200))
    with pytest.raises(NotFound, match=r"charges \$1.00 per million prompt"):
        await cluster_for(gateway, provider={"max_price": {"prompt": 0.9999999}})
    cheap.become("killed")
    for _ in ("before the gateway knows it", "afterwards"):
        with pytest.raises(UpstreamUnavailable):
            await cluster_for(gateway, provider={"max_price": {"prompt": 1}})
        await asyncio.sleep(60)


def parse(provider):
    body = {"model": "m", "input": "Hello", "provider": provider}
    return InferenceRequest.parse(Endpoint.RESPONSES, json.dumps(body).encode())


def test_parse__other_preferences__are_named_as_ignored():
    request = parse({"sort": "price", "max_price": {"prompt": 0.3, "completion": 0, "image": 1}})
    assert request.max_price == Price(300_000, 0)
    assert request.ignored_fields == ["provider.sort", "provider.max_price.image"]


@pytest.mark.parametrize("limit", [1, *({"prompt": bad} for bad in (-1, "NaN", "$1", True, []))])
def test_parse__limit_is_no_price__is_refused(limit):
    with pytest.raises(Malformed, match="max_price"):
        parse({"max_price": limit})
