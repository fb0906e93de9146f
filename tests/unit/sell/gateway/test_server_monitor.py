"""Servers die, freeze, fill up and return."""

import asyncio
from collections import Counter
from contextlib import suppress
from random import Random

import pytest

from rackstream.domain.errors import RackstreamError, UpstreamUnavailable
from tests.support.gateway.simulated_fleet import (
    Payment,
    Server,
    SimulatedGateway,
    now,
    simulated,
    skip_time,
)
from tests.unit.sell.gateway.test_fleet import FIRST, SECOND


@pytest.mark.parametrize(
    ("condition", "is_vllm", "max_seconds"),
    [
        ("killed", True, 3),
        ("loading", True, 3),
        ("frozen", True, 15),
        ("frozen", False, 15),
        ("engine frozen", True, 135),
    ],
)
@pytest.mark.parametrize("stream", [False, True])
@simulated
async def test_run__server_fails__request_moves_to_another_and_the_server_is_used_again_later(
    condition, is_vllm, max_seconds, stream
):
    """Servers are checked every 2 s, and are down after 10 s of silence. At a frozen engine, the
    request moves only after the first-byte limit of 120 s."""
    bad = Server(is_known=is_vllm)
    gateway = await SimulatedGateway.start(bad, Server())
    bad.become(condition)
    payment = Payment()

    moved = asyncio.create_task(asyncio.wait_for(gateway.ask(payment, stream=stream), max_seconds))
    await asyncio.sleep(15)
    assert gateway.monitor.hosts() == {"s0": False, "s1": True}
    await asyncio.gather(moved, *(gateway.ask() for _ in range(10)))
    assert len(bad.asked) == len(payment.charges) == 1

    bad.become("working")
    await asyncio.sleep(4)
    await gateway.ask()
    assert len(bad.asked) == 2


def keep_busy(gateway, clients, patience_seconds=None, **fields):
    """Start clients that send one request after another, whether it fails or not."""

    async def client():
        while True:
            with suppress(RackstreamError, TimeoutError):
                await asyncio.wait_for(gateway.ask(**fields), patience_seconds)
            await asyncio.sleep(1)

    return [asyncio.create_task(client()) for _ in range(clients)]


async def health_during(gateway, seconds):
    seen = set()
    for _ in range(seconds):
        is_healthy = gateway.monitor.hosts()["s0"] and not gateway.monitor.unhealthy_models()
        seen.add("healthy" if is_healthy else "unhealthy")
        await asyncio.sleep(1)
    return seen


@pytest.mark.parametrize("condition", ["killed", "loading", "frozen"])
@pytest.mark.parametrize("is_known", [False, True])
@pytest.mark.parametrize(
    ("traffic", "has_counters"),
    [
        pytest.param({"stream": True}, False, id="streams"),
        pytest.param({"stream": True, "patience_seconds": 30}, False, id="impatient streams"),
        pytest.param({}, True, id="whole answers with counters"),
        pytest.param({"patience_seconds": 60}, False, id="impatient whole answers"),
        pytest.param({}, False, id="whole answers"),
    ],
)
@simulated
async def test_run__saturated_server_fails__is_unhealthy_until_it_works(
    condition, is_known, traffic, has_counters
):
    """15 s cover the 2 s between checks and the 10 s for which a check waits."""
    server = Server(is_known=is_known, has_counters=has_counters)
    gateway = await SimulatedGateway.start(server)
    keep_busy(gateway, clients=9, max_tokens=3, **traffic)
    assert await health_during(gateway, seconds=10) == {"healthy"}

    server.become(condition)
    await asyncio.sleep(15)
    assert await health_during(gateway, seconds=30) == {"unhealthy"}

    server.become("working")
    await asyncio.sleep(15)
    assert await health_during(gateway, seconds=10) == {"healthy"}
    assert b"word" in await gateway.ask()


@pytest.mark.parametrize("is_known", [False, True])
@pytest.mark.parametrize(
    ("traffic", "has_counters", "detection_seconds"),
    [
        pytest.param({"stream": True}, False, 125, id="streams"),
        pytest.param({"stream": True, "patience_seconds": 30}, False, 130, id="impatient streams"),
        pytest.param({}, True, 125, id="whole answers with counters"),
        pytest.param({"patience_seconds": 60}, False, 130, id="impatient whole answers"),
        pytest.param({}, False, 615, id="whole answers"),
    ],
)
@simulated
async def test_run__saturated_servers_engine_freezes__is_unhealthy_until_it_works(
    is_known, traffic, has_counters, detection_seconds
):
    """Detection takes about the first-byte limit of 120 s. Only for patient clients of whole
    answers, without counters, it takes the 600 s that an answer may last."""
    server = Server(is_known=is_known, has_counters=has_counters)
    gateway = await SimulatedGateway.start(server)
    keep_busy(gateway, clients=9, max_tokens=3, **traffic)
    assert await health_during(gateway, seconds=10) == {"healthy"}

    server.become("engine frozen")
    await asyncio.sleep(detection_seconds)
    assert await health_during(gateway, seconds=700) == {"unhealthy"}

    server.become("working")
    await asyncio.sleep(15)
    assert await health_during(gateway, seconds=10) == {"healthy"}
    assert b"word" in await gateway.ask()


@pytest.mark.parametrize("status", [429, 503])
@simulated
async def test_run__hung_server_rejects_probes_as_overload__is_unhealthy(status):
    """Only customers' requests have a seed. The others are the monitor's probes."""
    server = Server()
    gateway = await SimulatedGateway.start(server)
    server.refusal = lambda asked: None if "seed" in asked else (status, "")
    server.become("engine frozen")
    keep_busy(gateway, clients=9, stream=True)
    await asyncio.sleep(125)

    assert await health_during(gateway, seconds=300) == {"unhealthy"}


@pytest.mark.parametrize(
    ("traffic", "has_counters"),
    [({"stream": True}, False), ({}, False), ({}, True), ({"patience_seconds": 60}, True)],
)
@simulated
async def test_run__saturated_with_slow_answers__stays_healthy(traffic, has_counters):
    gateway = await SimulatedGateway.start(Server(has_counters=has_counters))
    keep_busy(gateway, clients=9, max_tokens=280, **traffic)
    assert await health_during(gateway, seconds=900) == {"healthy"}


@pytest.mark.parametrize("has_counters", [False, True])
@simulated
async def test_run__full_server_is_stalled__request_moves_only_if_its_counters_prove_it(
    has_counters,
):
    """Without counters, a long answer could explain a full server's silence."""
    hung = Server(slots=1, has_counters=has_counters)
    other = Server(condition="killed")
    gateway = await SimulatedGateway.start(hung, other)
    hung.become("engine frozen")
    # The other server is dead, so these clients wait at the hung one until they give up.
    for _ in range(3):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(gateway.ask(), 20)
    answer = gateway.ask()
    other.become("working")

    # Past the first-byte limit of 120 s, but within the 600 s that an answer may last.
    await asyncio.sleep(400)

    assert gateway.monitor.hosts()["s0"] is False
    assert answer.done() == has_counters
    hung.become("working")
    assert b"word" in await answer


@pytest.mark.parametrize("slots", [1, 4])
@pytest.mark.parametrize("condition", ["working", "draining"])
@simulated
async def test_run__long_answer__is_not_interrupted(slots, condition):
    busy = Server(slots)
    other = Server()
    gateway = await SimulatedGateway.start(busy, other)
    answer = gateway.ask(max_tokens=500)
    await asyncio.sleep(1)
    busy.become(condition)

    await answer

    assert other.asked == []
    assert gateway.monitor.hosts()["s0"] is (condition == "working")


@simulated
async def test_run__only_server_is_of_unknown_software_and_silent__requests_wait():
    server = Server(is_known=False)
    gateway = await SimulatedGateway.start(server)
    server.become("frozen")
    first = gateway.ask()
    await asyncio.sleep(60)
    second = gateway.ask()
    await asyncio.sleep(60)
    assert gateway.slots.waiting == 1

    server.become("working")
    assert b"word" in await first
    assert b"word" in await second


@simulated
async def test_run__payments_bound_to_a_frozen_cluster__fail_quickly_without_a_charge():
    frozen = Server(slots=1)
    other = Server(cluster_id=SECOND)
    gateway = await SimulatedGateway.start(frozen, other)
    frozen.become("frozen")
    payments = [Payment(cluster_id=FIRST) for _ in range(3)]

    async with asyncio.timeout(15):
        errors = await asyncio.gather(*map(gateway.ask, payments), return_exceptions=True)

    assert {type(error) for error in errors} == {UpstreamUnavailable}
    assert not any(payment.charges or payment.held_usd6 for payment in payments)
    assert other.asked == []


@pytest.mark.parametrize("dead_seconds", [0, 20])
@simulated
async def test_run__one_server_dead_and_one_full__requests_wait(dead_seconds):
    full = Server(slots=1)
    dead = Server()
    gateway = await SimulatedGateway.start(full, dead)
    long_answer = gateway.ask(max_tokens=100)
    dead.become("killed")
    await asyncio.sleep(dead_seconds + 0.1)

    await asyncio.gather(long_answer, *(gateway.ask() for _ in range(10)))

    assert len(full.asked) == 1 + 10


@simulated
async def test_run__server_returns__takes_the_waiting_requests():
    dead = Server(condition="killed")
    gateway = await SimulatedGateway.start(Server(slots=1), dead)
    long_answer = gateway.ask(max_tokens=100)
    await asyncio.sleep(15)
    waiting = gateway.ask()
    await asyncio.sleep(5)
    dead.become("working")

    await waiting

    assert not long_answer.done()


@simulated
async def test_run__a_week_of_random_faults__only_begun_answers_fail():
    """Each hour has some minutes of traffic and faults. The clock skips the rest."""
    random = Random(1)
    servers = [Server(slots=2) for _ in range(4)]
    gateway = await SimulatedGateway.start(*servers)
    seen = Counter()
    for _ in range(7 * 24):
        end = now() + 3_600
        # One server works throughout the hour. The others fail and recover at random.
        spared, *others = random.sample(servers, len(servers))
        spared.become("working")
        await asyncio.sleep(4)
        requests = []
        for _ in range(5):
            for _ in range(random.choice([1, 1, 2, 10])):
                payment = Payment(payer=random.choice("abc"))
                answer = gateway.ask(
                    payment, max_tokens=random.randint(1, 6), stream=random.random() < 0.5
                )
                requests.append((payment, answer))
            await asyncio.sleep(random.uniform(0, 10))
            seen["queued"] += gateway.slots.waiting
            victim = random.choice(others)
            fault = random.choice(["killed", "frozen", "loading"])
            victim.become(fault if victim.condition == "working" else "working")
        # Every request gets at least the start of an answer, and is charged once.
        for payment, answer in requests:
            received = await answer
            assert b"word" in received
            assert len(payment.charges) == 1
            assert payment.held_usd6 == 0
            seen["cut off" if b'"error"' in received else "whole"] += 1
        await asyncio.sleep(15)
        assert [*gateway.monitor.hosts().values()] == [
            server.condition == "working" for server in servers
        ]
        assert not any(server.in_flight for server in gateway.fleet.by_server)
        skip_time(end - now())

    # The monitor needs 10 s of silence to notice a frozen server.
    assert 10 < max(server.longest_fed_seconds for server in servers) <= 15
    assert seen["queued"]
    assert 0 < seen["cut off"] < seen["whole"] / 10
