"""Kills a service that still runs but no longer answers, so that its supervisor restarts it."""

import asyncio
from collections.abc import Callable
from typing import Final

import httpx

from rackstream.base.deadline import Deadline
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.kit.processes import Program

FROZEN_SECONDS: Final = 45.0

_CHECKS: Final = 9
"""The number of checks within the time limit."""


async def kill_when_frozen(
    program: Program, url: str, say: Callable[[str], None], seconds: float = FROZEN_SECONDS
) -> None:
    """Watch a program that has started, until cancelled. Any HTTP status counts as an answer,
    because a restart cures neither overload nor the outage of a node."""
    pause = seconds / _CHECKS
    pid = program.pid
    deadline: Deadline | None = None
    async with AsyncLimitedClient(trust_env=False, timeout=2 * pause) as http:
        while True:
            await asyncio.sleep(pause)
            is_answering = await _answers(http, url)
            if is_answering or program.pid != pid:
                pid = program.pid
                # A new process needs time to start.
                deadline = None if is_answering else Deadline(program.ready_seconds)
            elif deadline is None:
                deadline = Deadline(seconds)
            elif deadline.has_passed():
                say(f"{program.name} has not answered for {deadline.waited_seconds:.0f} seconds")
                program.kill()
                deadline = None


async def _answers(http: httpx.AsyncClient, url: str) -> bool:
    try:
        await http.get(f"{url}/livez")
    except httpx.TransportError:
        return False
    return True
