"""Limits the concurrent requests to each model server, and queues the excess.

Payers take turns. So even a payer with many requests delays another payer's request by at most one
turn. If the queue is full, the newest request of the payer with the most queued requests is
dropped.

A stream cannot move once it has begun. So it waits for a busy server rather than take the free slot
of one that has just failed.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.domain.errors import Overloaded, UpstreamUnavailable
from rackstream.domain.types import Address
from rackstream.sell.gateway.inference.upstream import ServerState, Upstream


@dataclass(frozen=True, slots=True, eq=False)
class _Waiter:
    """A queued request. `slot` resolves to a server, or to None if the request is dropped."""

    servers: Sequence[Upstream]
    is_stream: bool
    slot: asyncio.Future[Upstream | None]

    def accepts(self, server: Upstream) -> bool:
        return server in self.servers and server in usable(self.servers, is_stream=self.is_stream)


class Slots:
    """Allocates the model servers' request slots. Only this class changes `Upstream.in_flight`."""

    def __init__(self, max_waiting: int, max_seconds: float, *, rejects: bool = False) -> None:
        """With `rejects`, no request waits."""
        self._rejects = rejects
        self._max_waiting = max_waiting
        self._max_seconds = max_seconds
        # The payer whose turn is next comes first.
        self._queues: dict[Address, deque[_Waiter]] = {}
        self.waiting = 0

    async def take(
        self, servers: Sequence[Upstream], payer: Address, *, is_stream: bool = False
    ) -> Upstream:
        """Take the first free slot of `servers`, or wait for one. Call `release` afterwards.

        Raises UpstreamUnavailable if the queue is full, if no slot becomes free in time, or if all
        servers are down. Raises Overloaded instead of waiting, if requests are rejected.
        """
        for server in usable(servers, is_stream=is_stream):
            if server.has_room:
                server.in_flight += 1
                return server
        if _are_down(servers):
            raise _unavailable(servers)
        self.reject_if_configured(servers)
        self._make_room(payer)
        waiter = _Waiter(servers, is_stream, asyncio.get_running_loop().create_future())
        self._queues.setdefault(payer, deque()).append(waiter)
        self.waiting += 1
        try:
            await asyncio.wait([waiter.slot], timeout=self._max_seconds)
        except asyncio.CancelledError:
            granted = waiter.slot.result() if waiter.slot.done() else None
            if granted is not None:
                self.release(granted)
            raise
        finally:
            if not waiter.slot.done():
                self._end(payer, waiter, None)
        granted = waiter.slot.result()
        if granted is None:
            raise _unavailable(servers)
        return granted

    def reject_if_configured(self, busy: Sequence[Upstream]) -> None:
        """Raise Overloaded if the operator wants busy servers to cause status 429."""
        if self._rejects:
            load = sum(server.load for server in busy)
            raise Overloaded("requests for this model's servers", load + 1, load)

    def reconsider(self, server: Upstream) -> None:
        """Follow a server's state: use its free slots, or drop the requests with no server left."""
        self._hand_out(server)
        if server.state is ServerState.DOWN:
            for payer, queue in list(self._queues.items()):
                for waiter in list(queue):
                    if _are_down(waiter.servers):
                        self._end(payer, waiter, None)

    def release(self, server: Upstream) -> None:
        """Free a slot, and give it to the next request that is waiting for this server."""
        server.in_flight -= 1
        self._hand_out(server)

    def share(self, server: Upstream, elsewhere: int, processes: int) -> None:
        """Record how many of the server's slots the gateway's other processes use (`elsewhere`).

        This process may use the remaining slots, but never gets fewer than an equal share, rounded
        up. If the processes then send too many requests in total, the model server queues them.
        """
        server.elsewhere = elsewhere
        server.ceded = min(elsewhere, server.slots * (processes - 1) // processes)
        self._hand_out(server)

    def resize(self, server: Upstream, slots: int) -> None:
        """Change a server's number of slots. Requests that it already has are not affected."""
        server.slots = slots
        server.ceded = min(server.ceded, slots - 1)
        self._hand_out(server)

    def _hand_out(self, server: Upstream) -> None:
        """Give a server's free slots to the waiting requests."""
        while server.has_room:
            found = self._next(server)
            if found is None:
                return
            payer, waiter = found
            server.in_flight += 1
            # The payer has had its turn, and moves to the end.
            self._queues[payer] = self._queues.pop(payer)
            self._end(payer, waiter, server)

    def _next(self, server: Upstream) -> tuple[Address, _Waiter] | None:
        for payer, queue in self._queues.items():
            for waiter in queue:
                if waiter.accepts(server):
                    return payer, waiter
        return None

    def _make_room(self, payer: Address) -> None:
        """If the queue is full, drop a request of a busier payer, or raise UpstreamUnavailable."""
        if self.waiting < self._max_waiting:
            return
        busiest = max(self._queues, key=lambda key: len(self._queues[key]), default=payer)
        longest_queue = self._queues.get(busiest, ())
        own_queue = self._queues.get(payer, ())
        if len(longest_queue) <= len(own_queue) + 1:
            raise _busy()
        self._end(busiest, self._queues[busiest][-1], None)

    def _end(self, payer: Address, waiter: _Waiter, server: Upstream | None) -> None:
        self._queues[payer].remove(waiter)
        if not self._queues[payer]:
            del self._queues[payer]
        self.waiting -= 1
        waiter.slot.set_result(server)


def usable(servers: Sequence[Upstream], *, is_stream: bool) -> Sequence[Upstream]:
    """Select the servers that a request may be sent to now. A stream avoids those that have just
    failed, unless no other takes requests."""
    if not is_stream:
        return servers
    now = asyncio.get_running_loop().time()
    working = (server for server in servers if server.takes_requests)
    return [server for server in working if not server.has_recently_failed(now)] or servers


def _are_down(servers: Sequence[Upstream]) -> bool:
    return all(server.state is ServerState.DOWN for server in servers)


def _unavailable(servers: Sequence[Upstream]) -> UpstreamUnavailable:
    if _are_down(servers):
        return UpstreamUnavailable("no server for this model could answer; try again later")
    return _busy()


def _busy() -> UpstreamUnavailable:
    return UpstreamUnavailable("all servers for this model are busy; try again later")
