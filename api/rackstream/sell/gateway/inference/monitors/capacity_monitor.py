"""Finds how many requests a model server should get at once, unless the operator has stated that.

Too few leave its GPUs idle. Too many wait in the server's queue, where payers do not take turns.
A server's slots start at the number that it reports, or else at DEFAULT_SLOTS. vLLM and SGLang also
show their queues, and their slots follow those, up to any reported number:

| the server's queue | its slots |
|---|---|
| has had requests for STEADY_SECONDS | the running requests, plus a spare eighth |
| has just become empty | at least that |
| has been empty for STEADY_SECONDS | at least twice the running requests |

A shorter queue changes nothing, because every burst waits a moment while its prompts are read.
"""

import asyncio
import math
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.domain.errors import UpstreamUnavailable
from rackstream.sell.fleet.fleet_file import MAX_SLOTS
from rackstream.sell.fleet.model_servers import Software, entries, number
from rackstream.sell.gateway.inference.fleet import Fleet
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.monitors.server_metrics import READ_SECONDS, read_metrics
from rackstream.sell.gateway.inference.slots import Slots
from rackstream.sell.gateway.inference.upstream import DEFAULT_SLOTS, Upstream, Upstreams

STEADY_SECONDS: Final = 2.0

_POLL_SECONDS: Final = 1.0

_GROWING_POLL_SECONDS: Final = 0.2
"""The interval while a server has no queue, since a burst may need more slots at any moment."""

_VLLM_RUNNING: Final = b"vllm:num_requests_running"
_VLLM_WAITING: Final = b"vllm:num_requests_waiting"


class Requests(NamedTuple):
    """A server's own count of its requests."""

    running: int
    waiting: int


@dataclass(slots=True)
class _Capacity:
    """One server's capacity, by the module's table. Times are on the event loop's clock."""

    software: Software
    reported: int | None
    slots: int
    read_at: float = -math.inf
    queued_at: float = -math.inf
    queued_since: float | None = None

    def follow(self, requests: Requests, now: float) -> None:
        running = requests.running
        # The spare requests replace finished ones at once.
        full = running + running // 8 + 1
        if requests.waiting:
            if self.queued_since is None or now > self.queued_at + 2 * STEADY_SECONDS:
                self.queued_since = now
            self.queued_at = now
            if now >= self.queued_since + STEADY_SECONDS:
                self.slots = full
        else:
            self.queued_since = None
            is_steady = now >= self.queued_at + STEADY_SECONDS
            self.slots = max(self.slots, 2 * running if is_steady else full)
        self.slots = min(self.slots, self.reported or MAX_SLOTS)


@dataclass(kw_only=True, eq=False, repr=False)
class CapacityMonitor:
    """Keeps `Upstream.slots` up to date."""

    fleet: Fleet
    upstreams: Upstreams
    slots: Slots
    model_info: ModelInfo

    async def watch(self, server: Upstream) -> None:
        """Follow a server's capacity until it has left the fleet."""
        capacity = None
        while server in self.fleet.by_server:
            capacity = self._reported(server, capacity)
            if capacity is not None:
                await self._follow_queue(server, capacity)
                # The fleet file may have changed during the query.
                self.slots.resize(server, server.stated_slots or capacity.slots)
            await asyncio.sleep(_POLL_SECONDS if server.stated_slots else _GROWING_POLL_SECONDS)

    def _reported(self, server: Upstream, known: _Capacity | None) -> _Capacity | None:
        """Return `known`, or start again if the server's report has changed. None if the slots are
        stated, or the software is unknown."""
        reports = filter(None, map(self.model_info.report, self.fleet.models_at(server)))
        report = max(reports, key=lambda report: report.slots or 0, default=None)
        if server.stated_slots or report is None:
            return None
        if known and known.software is report.software and known.reported == report.slots:
            return known
        return _Capacity(report.software, report.slots, report.slots or DEFAULT_SLOTS)

    async def _follow_queue(self, server: Upstream, capacity: _Capacity) -> None:
        """Read a busy server's queue, if that is due."""
        clock = asyncio.get_running_loop()
        is_nearly_full = 4 * server.load > 3 * server.slots
        may_grow = is_nearly_full and capacity.queued_since is None
        if not server.load or not (may_grow or clock.time() >= capacity.read_at + _POLL_SECONDS):
            return
        capacity.read_at = clock.time()
        if requests := await self._read_requests(server, capacity.software):
            capacity.follow(requests, clock.time())

    async def _read_requests(self, server: Upstream, software: Software) -> Requests | None:
        """Ask a server for its requests; None if it does not show them."""
        if software is Software.VLLM:
            gauges = await read_metrics(self.upstreams, server, (_VLLM_RUNNING, _VLLM_WAITING))
            with suppress(KeyError):
                return Requests(int(gauges[_VLLM_RUNNING]), int(gauges[_VLLM_WAITING]))
        elif software is Software.SGLANG:
            # Unlike its metrics, this endpoint needs no option.
            with suppress(UpstreamUnavailable, TimeoutError):
                async with asyncio.timeout(READ_SECONDS):
                    _, answer = await self.upstreams.ask(server, "/v1/loads?include=core")
                if ranks := entries(answer, "loads"):
                    return Requests(
                        running=sum(number(rank, "num_running_reqs") or 0 for rank in ranks),
                        waiting=sum(number(rank, "num_waiting_reqs") or 0 for rank in ranks),
                    )
        return None
