"""Requests that are sent again: one at a time, answered once, forgotten in time."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from rackstream.domain.types import Address, Digest
from rackstream.sell.gateway.billing.recent_answers import (
    ENTRY_BYTES,
    KEPT_SECONDS,
    MAX_STREAM_BYTES,
    RecentAnswers,
    RequestName,
)
from rackstream.sell.gateway.errors import RequestKeyReused

ALICE, BOB, KEY = (Address("0x" + digit * 40) for digit in "123")
NAME = RequestName(ALICE, KEY, "first", bytes(16))
BODY_HASH, OTHER_BODY_HASH = Digest(b"1" * 32), Digest(b"2" * 32)
CACHED_ANSWER = b"yes"
SERVED_ANEW = b"served anew"


class Time:
    now = 0.0

    def __call__(self) -> float:
        return self.now


async def cached_or_serve(
    answers: RecentAnswers, name: RequestName, body: bytes = CACHED_ANSWER
) -> bytes:
    """The kept answer, or SERVED_ANEW."""
    claim = await answers.claim(name, BODY_HASH)
    try:
        if claim.answer is not None:
            return claim.answer.body
        await asyncio.sleep(0)
        claim.keep(body, "text/plain", {})
        return SERVED_ANEW
    finally:
        claim.release()


async def test_claim__same_name_at_the_same_time__is_served_once():
    answers = RecentAnswers()

    results = await asyncio.gather(*(cached_or_serve(answers, NAME) for _ in range(3)))

    assert results == [SERVED_ANEW, CACHED_ANSWER, CACHED_ANSWER]


async def test_claim__first_one_fails__the_next_is_served():
    answers = RecentAnswers()
    first = await answers.claim(NAME, BODY_HASH)
    second = asyncio.ensure_future(answers.claim(NAME, BODY_HASH))
    given_up = asyncio.ensure_future(answers.claim(NAME, BODY_HASH))
    await asyncio.sleep(0)
    # One waiter leaves. The first request ends without an answer; releasing twice is harmless.
    given_up.cancel()
    first.release()
    first.release()
    assert (await second).answer is None
    # The second also ends without an answer, so a later request is served anew.
    (await second).release()
    assert await cached_or_serve(answers, NAME) == SERVED_ANEW


async def test_claim__another_payer_or_key__has_its_own_names():
    answers = RecentAnswers()
    for name in (NAME, replace(NAME, payer=BOB), replace(NAME, key=BOB)):
        assert await cached_or_serve(answers, name) == SERVED_ANEW
    # An x402 payment with the same identifier has another receipt.
    assert await cached_or_serve(answers, replace(NAME, digest=b"1" * 16)) == CACHED_ANSWER


async def test_claim__same_name_with_another_body__is_refused():
    answers = RecentAnswers()
    await cached_or_serve(answers, NAME)
    with pytest.raises(RequestKeyReused):
        await answers.claim(NAME, OTHER_BODY_HASH)

    assert await cached_or_serve(answers, NAME) == CACHED_ANSWER


async def test_keep__too_many_too_large_or_too_old__are_forgotten():
    time = Time()
    answers = RecentAnswers(max_bytes=2 * (ENTRY_BYTES + 100), now=time)
    names = [replace(NAME, text=str(number)) for number in range(4)]
    oldest, second, third, too_large = names

    for name in (oldest, second, third):
        await cached_or_serve(answers, name, body=b"12345")
    await cached_or_serve(answers, too_large, body=bytes(2 * ENTRY_BYTES))

    assert [name for name in names if answers.find(name) is not None] == [second, third]
    time.now = KEPT_SECONDS + 1
    assert answers.find(third) is None
    assert await cached_or_serve(answers, second, body=b"12345") == SERVED_ANEW


@pytest.mark.parametrize(("pieces", "is_kept"), [(8, True), (9, False)])
async def test_keep_stream__longer_than_the_limit__is_sent_but_not_kept(pieces, is_kept):
    piece = bytes(MAX_STREAM_BYTES // 8)

    async def stream() -> AsyncIterator[bytes]:
        for _ in range(pieces):
            yield piece

    answers = RecentAnswers()
    claim = await answers.claim(NAME, BODY_HASH)
    sent = [part async for part in claim.keep_stream(stream(), "text/event-stream", {})]
    claim.release()

    assert sent == [piece] * pieces
    assert (answers.find(NAME) is not None) == is_kept


async def test_payers__request_served__lists_its_payer_while_a_retry_is_possible():
    time = Time()
    answers = RecentAnswers(now=time)
    (await answers.claim(NAME, BODY_HASH)).serve()

    time.now = 2 * KEPT_SECONDS
    assert answers.payers() == [NAME.payer]
    time.now = 4 * KEPT_SECONDS
    assert answers.payers() == []


def test_add_served__a_payer_has_not_returned__frees_its_memory():
    time = Time()
    answers = RecentAnswers(now=time)
    answers.add_served(NAME)
    answers.add_served(replace(NAME, payer=BOB))

    time.now = 4 * KEPT_SECONDS
    answers.add_served(NAME)

    assert list(answers._payers) == [NAME.payer]
