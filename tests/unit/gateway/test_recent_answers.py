"""Requests that are sent again: one at a time, answered once, forgotten in time."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from rackstream.gateway.billing.recent_answers import (
    ENTRY_BYTES,
    KEPT_SECONDS,
    MAX_STREAM_BYTES,
    RecentAnswers,
    RequestName,
)
from rackstream.gateway.errors import RequestKeyReused
from rackstream.types import Address, Digest

ALICE, BOB, KEY = (Address("0x" + digit * 40) for digit in "123")
NAME = RequestName(ALICE, KEY, "first", bytes(16))
BODY_HASH, OTHER_BODY_HASH = Digest(b"1" * 32), Digest(b"2" * 32)


class Time:
    now = 0.0

    def __call__(self) -> float:
        return self.now


async def cached_or_serve(
    answers: RecentAnswers, name: RequestName, body: bytes = b"yes"
) -> bytes | None:
    """The kept answer; None if the request had to be served."""
    claim = await answers.claim(name, BODY_HASH)
    try:
        if claim.answer is not None:
            return claim.answer.body
        await asyncio.sleep(0)
        claim.keep(body, "text/plain", {})
        return None
    finally:
        claim.release()


def test_claim__same_name_at_the_same_time__is_served_once():
    """None marks the request that was served. The others get its cached answer."""

    async def three() -> list[bytes | None]:
        answers = RecentAnswers()
        return await asyncio.gather(*(cached_or_serve(answers, NAME) for _ in range(3)))

    assert asyncio.run(three()) == [None, b"yes", b"yes"]


def test_claim__first_one_fails__the_next_is_served():
    async def run() -> None:
        answers = RecentAnswers()
        first = await answers.claim(NAME, BODY_HASH)
        second = asyncio.ensure_future(answers.claim(NAME, BODY_HASH))
        given_up = asyncio.ensure_future(answers.claim(NAME, BODY_HASH))
        await asyncio.sleep(0)
        given_up.cancel()
        first.release()
        first.release()
        assert (await second).answer is None
        (await second).release()
        assert await cached_or_serve(answers, NAME) is None

    asyncio.run(run())


def test_claim__another_payer_or_key__has_its_own_names():
    async def run() -> None:
        answers = RecentAnswers()
        for name in (NAME, replace(NAME, payer=BOB), replace(NAME, key=BOB)):
            assert await cached_or_serve(answers, name) is None
        # An x402 payment with the same identifier has another receipt.
        assert await cached_or_serve(answers, replace(NAME, receipt_id=b"1" * 16)) == b"yes"

    asyncio.run(run())


def test_claim__same_name_with_another_body__is_refused():
    async def run() -> None:
        answers = RecentAnswers()
        await cached_or_serve(answers, NAME)
        with pytest.raises(RequestKeyReused):
            await answers.claim(NAME, OTHER_BODY_HASH)
        assert await cached_or_serve(answers, NAME) == b"yes"

    asyncio.run(run())


def test_keep__too_many_too_large_or_too_old__are_forgotten():
    async def run() -> None:
        time = Time()
        answers = RecentAnswers(max_bytes=2 * (ENTRY_BYTES + 100), now=time)
        names = [replace(NAME, text=str(at)) for at in range(4)]
        for name in names[:3]:
            await cached_or_serve(answers, name, b"12345")
        await cached_or_serve(answers, names[3], bytes(2 * ENTRY_BYTES))
        assert [answers.find(name) is None for name in names] == [True, False, False, True]
        time.now = KEPT_SECONDS + 1
        assert answers.find(names[2]) is None
        assert await cached_or_serve(answers, names[1], b"12345") is None

    asyncio.run(run())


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
    assert answers.payers() == [ALICE]
    time.now = 4 * KEPT_SECONDS
    assert answers.payers() == []


def test_add_served__a_payer_has_not_returned__frees_its_memory():
    time = Time()
    answers = RecentAnswers(now=time)
    answers.add_served(NAME)
    answers.add_served(replace(NAME, payer=BOB))

    time.now = 4 * KEPT_SECONDS
    answers.add_served(NAME)

    assert list(answers._payers) == [ALICE]
