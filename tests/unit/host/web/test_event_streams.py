"""Event streams: what is sent, and when."""

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

import pytest
from pydantic import BaseModel

from rackstream.domain.errors import Busy, ChainUnavailable, UnknownCluster
from rackstream.kit.web import event_streams
from rackstream.kit.web.event_streams import EventStreams, FollowedState


class Answer(BaseModel):
    value: int


class BlocksWithStates:
    """Final blocks whose state is a number. An exception as state is raised."""

    def __init__(self, *states: int | Exception) -> None:
        self._states = list(states)
        self._latest: Any = None

    async def latest(self) -> Any:
        if self._states:
            number = 1 if self._latest is None else self._latest.block.number + 1
            self._latest = SimpleNamespace(
                block=SimpleNamespace(number=number), state=self._states.pop(0)
            )
        return self._latest


async def read(reading: Any) -> FollowedState:
    if isinstance(reading.state, Exception):
        raise reading.state
    return FollowedState(Answer(value=reading.state), reading.state)


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_streams, "_MIN_POLL_SECONDS", 0.001)


def streams_of(
    chain: BlocksWithStates, stopping: asyncio.Event | None = None, limit: int = 1
) -> EventStreams:
    reader: Any = chain
    return EventStreams(reader, stopping or asyncio.Event(), limit=limit, poll_seconds=0)


async def next_events(events: AsyncIterator[Any], count: int) -> list[str]:
    return [str(await anext(events)) for _ in range(count)]


async def test_follow__some_blocks_change_nothing__sends_the_others():
    """Blocks are numbered from 1, and an event's id starts with its block's number."""
    chain = BlocksWithStates(7, 7, ChainUnavailable("http://node", "down"), 8, 8, 7)
    response = await streams_of(chain).follow(read, last_event_id="")
    start, *events = await next_events(response.body_iterator, count=4)

    assert start == ":\n\n"
    heads, bodies = zip(*(one.split("\n", 1) for one in events), strict=True)
    assert bodies == tuple(f'data: {{"value":{value}}}\n\n' for value in (7, 8, 7))
    assert [head.partition("-")[0] for head in heads] == ["id: 1", "id: 4", "id: 6"]


async def test_follow__last_id_has_this_state__waits_for_another_one():
    first = await streams_of(BlocksWithStates(7)).follow(read, last_event_id="")
    _, event = await next_events(first.body_iterator, count=2)
    last_id = event.split("\n")[0].removeprefix("id: ")
    again = await streams_of(BlocksWithStates(7, 7, 9)).follow(read, last_event_id=last_id)

    _, event = await next_events(again.body_iterator, count=2)
    assert '"value":9' in event


async def test_follow__nothing_changes__sends_heartbeats(monkeypatch):
    monkeypatch.setattr(event_streams, "HEARTBEAT_SECONDS", 0.005)
    response = await streams_of(BlocksWithStates(7)).follow(read, last_event_id="")

    _opening, _first_state, *heartbeats = await next_events(response.body_iterator, count=5)
    assert heartbeats == [":\n\n"] * 3


async def test_follow__server_stops__ends():
    stopping = asyncio.Event()
    response = await streams_of(BlocksWithStates(7), stopping=stopping).follow(
        read, last_event_id=""
    )
    await next_events(response.body_iterator, count=2)
    stopping.set()

    assert [one async for one in response.body_iterator] == []


async def test_follow__limit_reached__is_refused_until_a_stream_ends():
    streams = streams_of(BlocksWithStates(UnknownCluster(9), 7), limit=1)
    # A request that fails takes no place.
    with pytest.raises(UnknownCluster):
        await streams.follow(read, last_event_id="")
    response = await streams.follow(read, last_event_id="")
    with pytest.raises(Busy):
        await streams.follow(read, last_event_id="")

    async def leave(_: Any) -> None:
        raise OSError("the client is gone")

    async def nothing() -> Any:
        await asyncio.Event().wait()

    with pytest.raises(BaseException):  # noqa: B017 - whatever ends the answer
        await response({"type": "http", "asgi": {"spec_version": "2.4"}}, nothing, leave)
    await streams.follow(read, last_event_id="")  # No longer raises Busy.


async def test_follow__many_streams__two_read_at_a_time():
    streams = streams_of(BlocksWithStates(7), limit=20)
    may_finish = asyncio.Event()
    reading = peak = 0

    async def slowly(latest: Any) -> FollowedState:
        nonlocal reading, peak
        reading += 1
        peak = max(peak, reading)
        await may_finish.wait()
        reading -= 1
        return await read(latest)

    opened = [asyncio.ensure_future(streams.follow(slowly, last_event_id="")) for _ in range(20)]
    for _ in range(10):
        await asyncio.sleep(0)
    assert reading == peak == 2
    may_finish.set()
    await asyncio.gather(*opened)
    assert peak == 2
