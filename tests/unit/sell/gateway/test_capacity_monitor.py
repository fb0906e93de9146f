"""How many requests a server gets at once, if its operator has not said."""

import asyncio

import pytest

from rackstream.sell.gateway.inference.upstream import DEFAULT_SLOTS
from tests.support.gateway.simulated_fleet import Payment, Server, SimulatedGateway, now, simulated

QUEUES = pytest.mark.parametrize(
    "queue",
    [{"has_counters": True}, {"software": "sglang", "reported_slots": 4_096}],
    ids=["vLLM", "SGLang"],
)


def keep_asking(gateway, customers, tokens=10):
    """Start one payer's customers, whose answers have different lengths."""

    async def customer(number):
        while True:
            await gateway.ask(Payment("busy"), max_tokens=tokens + number % 7)

    return [asyncio.create_task(customer(number)) for number in range(customers)]


@QUEUES
@simulated
async def test_watch__a_burst_at_a_large_server__fills_it_within_a_second(queue):
    server = Server(slots=1_024, has_stated_slots=False, **queue)
    gateway = await SimulatedGateway.start(server)

    customers = keep_asking(gateway, 300)
    await asyncio.sleep(1)

    assert server.requests == len(customers)


@QUEUES
@simulated
async def test_watch__the_server_queues__keeps_it_full_and_payers_take_turns(queue):
    server = Server(slots=16, has_stated_slots=False, **queue)
    gateway = await SimulatedGateway.start(server)
    _customers = keep_asking(gateway, 100)
    # The first burst has to end.
    await asyncio.sleep(100)

    for _ in range(30):
        await asyncio.sleep(1.01)
        assert server.requests == 16 + 16 // 8 + 1
    asked_at = now()
    await gateway.ask(Payment("other"), max_tokens=1)

    assert now() - asked_at < 10, "less than one answer of the busy payer"


@simulated
async def test_watch__the_server_can_run_more_again__follows():
    """For example, shorter prompts leave room for more requests in its memory."""
    server = Server(slots=16, has_stated_slots=False, has_counters=True)
    gateway = await SimulatedGateway.start(server)
    customers = keep_asking(gateway, 100)
    await asyncio.sleep(100)

    server.grow(by=200)
    await asyncio.sleep(5)

    assert server.requests == len(customers)


@simulated
async def test_watch__a_queue_of_a_second__lowers_nothing():
    server = Server(slots=16, has_stated_slots=False, has_counters=True)
    gateway = await SimulatedGateway.start(server)

    await asyncio.gather(*(gateway.ask(max_tokens=1) for _ in range(32)))

    (upstream,) = gateway.fleet.by_server
    assert upstream.slots == DEFAULT_SLOTS


@pytest.mark.parametrize(
    ("options", "requests"),
    [
        ({"has_stated_slots": False, "software": "sglang", "reported_slots": 48}, 48),
        ({"has_stated_slots": False, "has_counters": False}, DEFAULT_SLOTS),
        ({"has_stated_slots": True, "has_counters": True}, 80),
    ],
    ids=["reported", "shows nothing", "stated"],
)
@simulated
async def test_watch__a_server_without_a_queue__gets_no_more_than_its_limit(options, requests):
    server = Server(slots=80, **options)
    gateway = await SimulatedGateway.start(server)

    _customers = keep_asking(gateway, 100)
    await asyncio.sleep(5)

    assert server.requests == requests
