"""Who gets a server's slot, and who is refused."""

import asyncio

import pytest

from rackstream.domain.errors import UpstreamUnavailable
from rackstream.sell.gateway.inference.slots import Slots
from rackstream.sell.gateway.inference.upstream import Upstream


async def fill_and_queue(slots, server, payers):
    """Fill the server, and let a request of each payer wait."""
    await slots.take([server], "first")
    tasks = [asyncio.create_task(slots.take([server], payer)) for payer in payers]
    await asyncio.sleep(0)
    return tasks


async def test_release__burst_of_one_payer__payers_take_turns():
    """Requests 0 to 2 belong to payer "a", request 3 to "b", and request 4 to "c"."""
    slots = Slots(max_waiting=10, max_seconds=60)
    server = Upstream("http://a", stated_slots=1)
    tasks = await fill_and_queue(slots, server, payers=["a", "a", "a", "b", "c"])
    order = []
    waiting = set(tasks)
    while waiting:
        slots.release(server)
        (done,), waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
        order.append(tasks.index(done))
        assert server.in_flight == 1

    assert order == [0, 3, 4, 1, 2]


async def test_take__queue_full__the_busiest_payer_loses_its_newest_request():
    slots = Slots(max_waiting=3, max_seconds=60)
    server = Upstream("http://a", stated_slots=1)
    # The queue has no room for a4, and b1 pushes out a3.
    tasks = await fill_and_queue(slots, server, payers=["a", "a", "a", "a", "b"])
    assert slots.waiting == 3
    # Make room for all three that still wait.
    server.slots = 3
    slots.release(server)
    a1, a2, a3, a4, b1 = await asyncio.gather(*tasks, return_exceptions=True)
    assert a1 is a2 is b1 is server
    assert isinstance(a3, UpstreamUnavailable)
    assert isinstance(a4, UpstreamUnavailable)


async def test_take__customer_leaves_while_waiting__next_one_gets_the_slot():
    slots = Slots(max_waiting=10, max_seconds=60)
    server = Upstream("http://a", stated_slots=1)
    gone, following = await fill_and_queue(slots, server, payers=["a", "b"])
    gone.cancel()
    await asyncio.wait([gone])
    slots.release(server)

    assert await following is server
    assert server.in_flight == 1
    assert slots.waiting == 0


async def test_take__customer_leaves_as_the_slot_frees__next_one_gets_the_slot():
    slots = Slots(max_waiting=10, max_seconds=60)
    server = Upstream("http://a", stated_slots=1)
    gone, following = await fill_and_queue(slots, server, payers=["a", "b"])
    gone.cancel()
    slots.release(server)

    assert await following is server
    assert server.in_flight == 1
    assert slots.waiting == 0


async def test_take__only_another_server_becomes_free__times_out():
    slots = Slots(max_waiting=10, max_seconds=0.001)
    server = Upstream("http://a", stated_slots=1)
    other = Upstream("http://b", stated_slots=1)
    (task,) = await fill_and_queue(slots, server, payers=["a"])
    slots.release(await slots.take([server, other], "b"))
    with pytest.raises(UpstreamUnavailable):
        await task

    assert other.in_flight == 0
    assert slots.waiting == 0


@pytest.mark.parametrize(("elsewhere", "usable"), [(0, 5), (1, 4), (5, 3)])
async def test_share__two_processes__each_may_use_the_free_slots_or_at_least_half(
    elsewhere, usable
):
    slots = Slots(max_waiting=10, max_seconds=60)
    server = Upstream("http://a", stated_slots=5)
    # At first the other process uses all five slots, so this one gets half, rounded up: three.
    slots.share(server, elsewhere=5, processes=2)
    tasks = await fill_and_queue(slots, server, payers=["a", "b", "c", "d", "e"])
    slots.share(server, elsewhere, processes=2)
    assert server.in_flight == usable
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
