"""Takes dead and frozen model servers out of the fleet, and brings them back.

Each server is asked for its models every CHECK_SECONDS. Output for any request also counts as an
answer, so a busy server is not mistaken for a frozen one.

| the server | state | its requests whose answers have not begun |
|---|---|---|
| refuses connections or reports errors | down | stay: a server that shuts down finishes them |
| is silent for SILENT_SECONDS | down | move to another server, or fail |
| the same, with requests and unknown software | stalled | move if another server is up |
| has a free slot, but cannot write one token | stalled | the same, after the first-byte limit |
| is overdue (`progress`), and cannot write one token | stalled | stay, unless counters prove it |

Unknown software may answer nothing while it works. The fourth row is for servers whose engine can
hang behind a working HTTP process. They get a one-token request as soon as their output pauses. At
a full server, that request would only wait behind the others, so it is sent only once the server is
overdue.
"""

import asyncio
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.sell.fleet.model_servers import Kind, Software, probe
from rackstream.sell.gateway.billing.request_payment import MAX_ANSWER_SECONDS
from rackstream.sell.gateway.inference.fleet import Fleet, ServedModel
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.monitors.capacity_monitor import CapacityMonitor
from rackstream.sell.gateway.inference.monitors.model_monitor import ModelMonitor
from rackstream.sell.gateway.inference.monitors.progress import Progress
from rackstream.sell.gateway.inference.slots import Slots
from rackstream.sell.gateway.inference.upstream import Reply, ServerState, Upstream, Upstreams

_log = structlog.get_logger(__name__)

CHECK_SECONDS: Final = 2.0
SILENT_SECONDS: Final = 10.0

_FAILING_SECONDS: Final = 5.0
"""How long a server's checks must fail until it is down. One lost connection is no outage."""

_SEPARATE_ENGINES: Final = (Software.VLLM, Software.SGLANG, Software.TGI)


@dataclass(slots=True)
class _Watch:
    """The results of one server's earlier checks. Times are on the event loop's clock.
    `excused_at` is when long answers could last have explained its silence."""

    progress: Progress
    answered_at: float
    up_at: float
    excused_at: float = 0.0
    had_requests: bool = False


@dataclass(kw_only=True, eq=False, repr=False)
class ServerMonitor:
    """While `run` is running, keeps each server's health, capacity and models up to date."""

    fleet: Fleet
    upstreams: Upstreams
    slots: Slots
    model_info: ModelInfo
    first_byte_seconds: float
    silent_seconds: float = SILENT_SECONDS

    async def run(self) -> None:
        models = ModelMonitor(
            fleet=self.fleet,
            upstreams=self.upstreams,
            model_info=self.model_info,
            probe_seconds=self.first_byte_seconds,
        )
        capacities = CapacityMonitor(
            fleet=self.fleet, upstreams=self.upstreams, slots=self.slots, model_info=self.model_info
        )
        watched: set[Upstream] = set()
        async with asyncio.TaskGroup() as group:
            while True:
                for server, served in self.fleet.by_server.items():
                    if server not in watched:
                        group.create_task(self._watch(served))
                        group.create_task(models.watch(server))
                        group.create_task(capacities.watch(server))
                watched = set(self.fleet.by_server)
                await asyncio.sleep(CHECK_SECONDS / 2)

    def hosts(self) -> dict[str, bool]:
        """Tell for each host whether its servers are up. Leased servers may be switched off, and
        are left out."""
        found: dict[str, bool] = {}
        for server in self.fleet.by_server:
            # A server without a round trip has never answered.
            is_unknown = server.state is ServerState.UP and server.round_trip_ms is None
            if not (server.is_leased or is_unknown):
                found[server.host] = found.get(server.host, True) and server.takes_requests
        return found

    def unhealthy_models(self) -> list[tuple[str, str, str]]:
        """List the host, public name and problem of each unhealthy model on a server that is up."""
        return [
            (served.upstream.host, name, served.problem)
            for name, served_models in self.fleet.models.items()
            for served in served_models
            if served.problem and served.upstream.takes_requests
        ]

    async def _watch(self, served: ServedModel) -> None:
        """Check a server until it has left the fleet and finished its requests."""
        server = served.upstream
        watch = _Watch(Progress(server, self.upstreams), answered_at=_now(), up_at=_now())
        while server in self.fleet.by_server or server.in_flight:
            served = self.fleet.by_server.get(server, served)
            self._set_state(server, await self._check(served, watch))
            if server.state is ServerState.UP:
                watch.up_at = _now()
            watch.had_requests = server.in_flight > 0
            await asyncio.sleep(CHECK_SECONDS)
        # Queued requests may still name the server.
        server.state = ServerState.DOWN
        self.slots.reconsider(server)

    async def _check(self, served: ServedModel, watch: _Watch) -> ServerState:
        """Ask a server for its models, and return its new state. See the module's table."""
        server = served.upstream
        reply = await self.upstreams.check(server, "/v1/models", None, seconds=self.silent_seconds)
        if reply is Reply.ANSWERED:
            watch.answered_at = _now()
            return await self._check_engine(served, watch)
        if _now() < max(watch.answered_at, server.active_at) + _FAILING_SECONDS:
            return server.state
        if reply is Reply.REFUSED:
            return ServerState.DOWN
        may_be_working = server.in_flight > 0 and self.model_info.report(served) is None
        server.interrupt(only_movable=may_be_working)
        return ServerState.STALLED if may_be_working else ServerState.DOWN

    async def _check_engine(self, served: ServedModel, watch: _Watch) -> ServerState:
        """Return the state of a server that answers HTTP requests, but whose engine may hang."""
        server = served.upstream
        progress = watch.progress
        if await progress.update():
            return ServerState.UP
        # The one-token request takes the rest of the limit.
        patience = max(self.first_byte_seconds - self.silent_seconds, self.first_byte_seconds / 2)
        is_overdue = progress.is_overdue(patience)
        if not (is_overdue or self._has_paused(served, watch)):
            return ServerState.UP
        reply = await self._ask_for_token(served, watch)
        await progress.update()
        is_writing = _now() < server.active_at + self.silent_seconds / 2
        if is_writing or reply in (Reply.ANSWERED, Reply.REFUSED):
            # `model_monitor` deals with errors.
            progress.reset()
            return ServerState.UP
        if reply is Reply.BUSY and not is_overdue:
            return ServerState.UP
        self._move_stuck_requests(served, watch)
        return ServerState.STALLED

    def _move_stuck_requests(self, served: ServedModel, watch: _Watch) -> None:
        """Move a stalled server's requests after the first-byte limit, unless long answers could
        explain its silence."""
        server = served.upstream
        is_hang_certain = watch.progress.has_live_counters or self._should_answer_at_once(served)
        if not is_hang_certain:
            watch.excused_at = _now()
        stuck_since = max(watch.up_at, watch.excused_at, server.active_at)
        if _now() > stuck_since + self.first_byte_seconds:
            server.interrupt(only_movable=True)

    def _should_answer_at_once(self, served: ServedModel) -> bool:
        server = served.upstream
        return server.load < server.slots and self.model_info.runs(served, *_SEPARATE_ENGINES)

    def _has_paused(self, served: ServedModel, watch: _Watch) -> bool:
        """Whether a separate engine is stalled, or writes nothing although it has a free slot."""
        server = served.upstream
        if server.state is ServerState.STALLED:
            return self.model_info.runs(served, *_SEPARATE_ENGINES)
        return watch.had_requests and server.load > 0 and self._should_answer_at_once(served)

    async def _ask_for_token(self, served: ServedModel, watch: _Watch) -> Reply:
        seconds = self.silent_seconds
        if not self.model_info.runs(served, *_SEPARATE_ENGINES):
            # The server may have to load the model first, so each attempt waits longer.
            seconds = max(seconds, min(_now() - watch.up_at, MAX_ANSWER_SECONDS))
        path, body = probe(self.model_info.kind(served) or Kind.CHAT, served.upstream_model)
        return await self.upstreams.check(served.upstream, path, body, seconds=seconds)

    def _set_state(self, server: Upstream, state: ServerState) -> None:
        if state is not server.state:
            server.state = state
            if state is ServerState.UP:
                server.forget_failures()
                self.model_info.learn_again(server)
                _log.info("server is up again", host=server.host)
            else:
                _log.warning(f"server is {state}", host=server.host)
        self.slots.reconsider(server)


def _now() -> float:
    return asyncio.get_running_loop().time()
