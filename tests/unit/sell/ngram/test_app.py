"""Token counts, and the pace of a streamed answer on a clock that only sleeping moves."""

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.payments.tokenizer import tokenize
from rackstream.sell.ngram.app import EventStream
from rackstream.sell.ngram.schemas import TokenizeRequest


@pytest.mark.parametrize(
    ("leaves_at", "times"),
    [
        pytest.param(
            9, [0, 0.75, 0.75, 0.75, 1], id="stays: the late second piece takes two along"
        ),
        pytest.param(0.5, [0], id="leaves before the second piece"),
    ],
)
async def test_event_stream__paced__catches_up_and_stops_when_the_client_leaves(
    monkeypatch, leaves_at, times
):
    now = 0
    sent = []

    async def sleep(seconds):
        nonlocal now
        # The wait for the second piece ends half a second late.
        now += seconds + 0.5 * (len(sent) == 1)

    async def receive():
        return {"type": "http.disconnect" if now >= leaves_at else "http.request"}

    async def send(message):
        if message.get("body") == b"piece":
            sent.append(now)

    with monkeypatch.context() as patch:
        patch.setattr(asyncio.get_running_loop(), "time", lambda: now)
        patch.setattr(asyncio, "sleep", sleep)
        await EventStream(pieces=[b"piece"] * 5, end=[b"end"], per_second=4)(
            {"type": "http"}, receive, send
        )

    assert sent == times


@given(st.text("aé1_. \n\r", min_size=1, max_size=40))
def test_count__prompt_of_several_lines__equals_the_published_tokenizer(prompt):
    assert TokenizeRequest(prompt=prompt).count == len(tokenize(prompt))
