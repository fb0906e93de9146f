"""Who gets a server's slot, and who is refused."""

from __future__ import annotations

import asyncio

import pytest

from rackstream.errors import UpstreamUnavailable
from rackstream.gateway.inference.slots import Slots
from rackstream.gateway.inference.upstream import Upstream


async def queued(slots, server, payers):
    """Fill the server, and let a request of each payer wait."""
    await slots.take([server], "first")
    tasks = [asyncio.create_task(slots.take([server], payer)) for payer in payers]
    await asyncio.sleep(0)
    return tasks


async def test_release__burst_of_one_payer__payers_take_turns():
    slots = Slots(10, 60)
    server = Upstream("http://a", 1)
    tasks = await queued(slots, server, "aaabc")
    order = []
    waiting = set(tasks)
    while waiting:
        slots.release(server)
        (done,), waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
        order.append(tasks.index(done))
        assert server.in_flight == 1
    assert order == [0, 3, 4, 1, 2]


async def test_take__queue_full__the_busiest_payer_loses_its_newest_request():
    slots = Slots(3, 60)
    server = Upstream("http://a", 1)
    tasks = await queued(slots, server, "aaaab")
    assert slots.waiting == 3
    server.slots = 3
    slots.release(server)
    results = await asyncio.gather(*tasks, return_exceptions=True)
    assert [result is server for result in results] == [True, True, False, False, True]
    assert isinstance(results[2], UpstreamUnavailable)


@pytest.mark.parametrize("has_slot", [False, True])
async def test_take__customer_leaves__loses_no_slot(has_slot):
    slots = Slots(10, 60)
    server = Upstream("http://a", 1)
    gone, following = await queued(slots, server, "ab")
    gone.cancel()
    if not has_slot:
        await asyncio.wait([gone])
    slots.release(server)
    assert await following is server
    assert server.in_flight == 1
    assert slots.waiting == 0


async def test_take__only_another_server_becomes_free__is_refused_in_time():
    slots = Slots(10, 0.001)
    server = Upstream("http://a", 1)
    other = Upstream("http://b", 1)
    (task,) = await queued(slots, server, "a")
    slots.release(await slots.take([server, other], "b"))
    with pytest.raises(UpstreamUnavailable):
        await task
    assert other.in_flight == 0
    assert slots.waiting == 0


@pytest.mark.parametrize(("elsewhere", "usable"), [(0, 5), (1, 4), (5, 3)])
async def test_share__two_processes__leaves_the_free_slots_and_at_least_half(elsewhere, usable):
    slots = Slots(10, 60)
    server = Upstream("http://a", 5)
    slots.share(server, 5, 2)
    tasks = await queued(slots, server, "abcde")
    slots.share(server, elsewhere, 2)
    assert server.in_flight == usable
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
