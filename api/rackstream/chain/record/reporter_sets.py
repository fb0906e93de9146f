"""Reads who the oracle's reporters were at a past time."""

import asyncio
from collections.abc import Sequence

from rackstream.chain.platform import Platform
from rackstream.domain.types import Address


class ReporterSets:
    """Caches every set of reporters, with the Unix time at which it took office."""

    def __init__(self, platform: Platform) -> None:
        self._client = platform.client
        self._oracle = platform.oracle
        self._first_block = platform.block_of("MetricsOracle")
        self._sets: list[tuple[int, Sequence[Address]]] = []
        self._newest_set_id: int | None = None
        self._reading = asyncio.Lock()

    async def between(self, start: int, end: int, newest_set_id: int) -> list[Sequence[Address]]:
        """Return the sets that were in office at some time in [start, end), oldest first.

        Raises Unavailable or ChainError.
        """
        async with self._reading:
            if newest_set_id != self._newest_set_id:
                events = await self._oracle.events(
                    ["ReportersChanged"], from_block=self._first_block
                )
                self._sets = [
                    ((await self._client.block(it.log.block_number)).time, it.fields["reporters"])
                    for it in events
                ] or [(0, await self._oracle.reporters())]
                self._newest_set_id = newest_set_id
        ends = [since for since, _ in self._sets[1:]] + [end]
        return [
            reporters
            for (since, reporters), until in zip(self._sets, ends, strict=True)
            if since < end and until > start
        ]
