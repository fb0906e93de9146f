"""Makes conversations of recorded request sizes, and holds them with a gateway or a router."""

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from random import Random
from typing import Any

import aiohttp

from rackstream.oracle.recordings.request_trace import LlmRequest
from tests.bench.fleet.stand_in import WORD
from tests.support.gateway.selling import MODEL

TURNS = 6
USERS = 64
PAYERS = 16

_SYSTEM_TOKENS = 256
_MAX_PAUSE_SECONDS = 0.5
_VOCABULARY = [f"w{number}" for number in range(1_000)]


@dataclass(frozen=True)
class Outcome:
    has_begun: bool
    is_whole: bool
    receipt_id: str | None
    seconds: float


def _turns(number: int, sizes: Sequence[LlmRequest]) -> Iterator[dict[str, Any]]:
    """Yield a conversation's requests. Each question fills the prompt up to a recorded size."""
    random = Random(number)
    messages = [{"role": "system", "content": " ".join(_VOCABULARY[:_SYSTEM_TOKENS])}]
    tokens = _SYSTEM_TOKENS
    for size in sorted(sizes, key=attrgetter("context_tokens")):
        question = random.choices(_VOCABULARY, k=max(size.context_tokens - tokens, 8))
        messages.append({"role": "user", "content": " ".join(question)})
        yield {
            "model": MODEL,
            "messages": messages,
            "max_tokens": size.generated_tokens,
            "stream": random.random() < 0.5,
            "cache_salt": f"payer-{number % PAYERS}",
        }
        messages.append({"role": "assistant", "content": WORD * size.generated_tokens})
        tokens += len(question) + size.generated_tokens


async def converse(url: str, api_keys: Sequence[str], sizes: Sequence[LlmRequest]) -> list[Outcome]:
    """Let USERS users hold one conversation after another, until all sizes are used."""
    numbers = iter(range(len(sizes) // TURNS))
    outcomes = []

    async def user(http: aiohttp.ClientSession) -> None:
        for number in numbers:
            pauses = Random(number)
            for body in _turns(number, sizes[number * TURNS : (number + 1) * TURNS]):
                await asyncio.sleep(pauses.uniform(0, _MAX_PAUSE_SECONDS))
                outcomes.append(await _ask(http, api_keys[number % PAYERS], body))

    connector = aiohttp.TCPConnector(keepalive_timeout=2)
    async with aiohttp.ClientSession(url, connector=connector) as http:
        await asyncio.gather(*(user(http) for _ in range(USERS)))
    return outcomes


async def _ask(http: aiohttp.ClientSession, api_key: str, body: dict[str, Any]) -> Outcome:
    clock = asyncio.get_running_loop()
    started = clock.time()
    async with http.post(
        "/v1/chat/completions", json=body, headers={"x-api-key": api_key}
    ) as answer:
        text = await answer.text()
    return Outcome(
        has_begun=answer.ok and WORD in text,
        is_whole=answer.ok and '"error"' not in text,
        receipt_id=answer.headers.get("Receipt-Id"),
        seconds=clock.time() - started,
    )
