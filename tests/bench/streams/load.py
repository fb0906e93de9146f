"""Customers who stream answers, and the CPU time that a proxy spends on them."""

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median

import aiohttp
import psutil
import uvloop

from rackstream.sell.gateway.inference.request import Endpoint
from tests.bench.streams.stand_in import WORD
from tests.support.gateway.selling import MODEL

PROMPT_WORDS = 200


@dataclass(frozen=True)
class Target:
    """A server. Requests go to its `urls` in turn, and `pids` are the processes to measure."""

    name: str
    urls: Sequence[str]
    pids: Sequence[int] = ()


@dataclass(frozen=True)
class Load:
    """Each customer streams `answers` answers in a row. They start within `ramp_seconds`."""

    customers: int
    answers: int = 1
    tokens: int = 256
    ramp_seconds: float = 0.0


@dataclass(frozen=True)
class Round:
    """`cpu_us` has each process's CPU time per token, and `first_ms` each answer's wait."""

    tokens_per_second: float
    cpu_us: Sequence[float]
    first_ms: Sequence[float]

    @property
    def median_first_ms(self) -> float:
        return median(self.first_ms)


def measure(target: Target, load: Load, api_keys: Sequence[str]) -> Round:
    """Run a load, whose customers share the keys. Fails unless every answer is whole."""
    before = list(map(_cpu_seconds, target.pids))
    started = time.perf_counter()
    first_ms = uvloop.run(_run(target, load, api_keys))
    seconds = time.perf_counter() - started
    tokens = load.customers * load.answers * load.tokens
    cpu_us = [
        (_cpu_seconds(pid) - earlier) * 1e6 / tokens
        for pid, earlier in zip(target.pids, before, strict=True)
    ]
    return Round(tokens / seconds, cpu_us, first_ms)


async def _run(target: Target, load: Load, api_keys: Sequence[str]) -> list[float]:
    first_ms = []

    async def customer(number: int) -> None:
        await asyncio.sleep(load.ramp_seconds * number / load.customers)
        turn, key = divmod(number, len(api_keys))
        url = target.urls[turn % len(target.urls)]
        for _ in range(load.answers):
            first_ms.append(await _stream(session, url, api_keys[key], load.tokens))

    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0)) as session:
        await asyncio.gather(*map(customer, range(load.customers)))
    return first_ms


async def _stream(session: aiohttp.ClientSession, url: str, api_key: str, tokens: int) -> float:
    """Read one answer, and return the milliseconds until its first token."""
    question = {
        "model": MODEL,
        "messages": [{"role": "user", "content": WORD * PROMPT_WORDS}],
        "max_tokens": tokens,
        "stream": True,
        "stream_options": {"include_usage": True},
    }
    headers = {"authorization": f"Bearer {api_key}"}
    word = WORD.encode()
    started = time.perf_counter()
    async with session.post(url + Endpoint.CHAT, json=question, headers=headers) as response:
        received = b""
        while word not in received and not response.content.at_eof():
            received += await response.content.readany()
        first_ms = (time.perf_counter() - started) * 1_000
        received += await response.content.read()
    assert received.count(word) == tokens, received[-500:]
    return first_ms


def _cpu_seconds(pid: int) -> float:
    times = psutil.Process(pid).cpu_times()
    return times.user + times.system
