"""Takes a model that has vanished or keeps failing out of rotation, and brings it back.

1. A model becomes suspect if a request for it fails, if it leaves its server's list, or if its kind
   is not for sale. A customer can cause failures, so suspicion alone changes nothing.
2. A suspect gets the gateway's own minimal request. Any successful answer clears it.
3. After FAILED_PROBES failures in a row, it is unhealthy on that server, until a probe succeeds.

A busy server fails no probe, unless a stream is waiting and nobody gets output.
`server_monitor` deals with dead and frozen servers.
"""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from itertools import count
from typing import Final

import structlog

from rackstream.domain.errors import UpstreamUnavailable
from rackstream.sell.fleet.model_servers import (
    INVALID_REQUEST,
    NOT_FOR_SALE,
    SOLD_KINDS,
    Kind,
    is_listed,
    listed_names,
    probe_status,
)
from rackstream.sell.gateway.inference.fleet import Fleet, ServedModel
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.upstream import Upstream, Upstreams

_log = structlog.get_logger(__name__)

FAILED_PROBES: Final = 3

_ROUND_SECONDS: Final = 2.0

_ROUNDS_PER_REVIEW: Final = 5
"""How often a server's list is read without a suspicion, and its unhealthy models are probed."""

_BUSY: Final = frozenset({HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT})


@dataclass(kw_only=True, eq=False, repr=False)
class ModelMonitor:
    """Keeps `Upstream.unhealthy` up to date."""

    fleet: Fleet
    upstreams: Upstreams
    model_info: ModelInfo
    probe_seconds: float

    async def watch(self, server: Upstream) -> None:
        """Check a server's models until it has left the fleet."""
        unlisted: set[str] = set()
        for number in count(1):
            await asyncio.sleep(_ROUND_SECONDS)
            if server not in self.fleet.by_server:
                return
            is_review = number % _ROUNDS_PER_REVIEW == 0
            if server.takes_requests and (is_review or server.suspects):
                with suppress(UpstreamUnavailable, TimeoutError):
                    unlisted = await self._check(server, unlisted, is_review=is_review)

    async def _check(self, server: Upstream, before: set[str], *, is_review: bool) -> set[str]:
        """Probe the models that are due. Return those that the server does not list."""
        async with asyncio.timeout(self.probe_seconds):
            status, listed = await self.upstreams.ask(server, "/v1/models")
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return before
        names = listed_names(listed)
        models = {served.upstream_model: served for served in self.fleet.models_at(server)}
        # Some servers answer to names that they do not list, so only a change is suspicious.
        unlisted = {name for name in models if not is_listed(name, names)}
        probes = []
        for name, served in models.items():
            has_vanished = name in unlisted and name not in before
            if has_vanished or self.model_info.kind(served) is Kind.OTHER:
                server.suspect(name)
            if name in server.suspects or (is_review and name in server.unhealthy):
                probes.append(self._probe(served, is_gone=bool(names) and name in unlisted))
        await asyncio.gather(*probes)
        return unlisted

    async def _probe(self, served: ServedModel, *, is_gone: bool) -> None:
        server = served.upstream
        name = served.upstream_model
        statuses = await self._statuses(served)
        if HTTPStatus.OK in statuses:
            server.clear(name)
            was_unhealthy = server.unhealthy.pop(name, None) is not None
            if was_unhealthy:
                _log.info("model is healthy again", host=server.host, model=name)
            if was_unhealthy or self.model_info.kind(served) is Kind.OTHER:
                self.model_info.learn_again(server)
        elif self._is_inconclusive(served, statuses, is_gone=is_gone):
            server.clear(name)
        elif name in server.suspects:
            server.suspects[name] += 1
            if server.suspects[name] >= FAILED_PROBES:
                self._take_out(served, statuses[0], is_gone=is_gone)

    def _take_out(self, served: ServedModel, status: int, *, is_gone: bool) -> None:
        server = served.upstream
        name = served.upstream_model
        if is_gone:
            problem = "is not on its server"
        elif self.model_info.kind(served) is Kind.OTHER:
            problem = NOT_FOR_SALE
        else:
            problem = f"fails with status {status}"
        server.clear(name)
        server.unhealthy[name] = problem
        _log.warning("model is unhealthy", host=server.host, model=name, problem=problem)

    async def _statuses(self, served: ServedModel) -> list[int]:
        """Probe the model as its kind, or else as each kind. A missing answer gets the status
        that a proxy would report."""
        known = self.model_info.kind(served)
        kinds = [kind for kind in SOLD_KINDS if kind is known] or SOLD_KINDS
        ask = partial(self.upstreams.ask, served.upstream)
        statuses = []
        try:
            async with asyncio.timeout(self.probe_seconds):
                for kind in kinds:
                    statuses.append(await probe_status(ask, kind, served.upstream_model))
                    if HTTPStatus.OK in statuses:
                        break
        except TimeoutError:
            statuses.append(HTTPStatus.GATEWAY_TIMEOUT)
        except UpstreamUnavailable:
            statuses.append(HTTPStatus.BAD_GATEWAY)
        return statuses

    def _is_inconclusive(
        self, served: ServedModel, statuses: Collection[int], *, is_gone: bool
    ) -> bool:
        """Whether a working model could have failed the probe in this way."""
        if HTTPStatus.TOO_MANY_REQUESTS in statuses:
            return True
        if not _BUSY.isdisjoint(statuses):
            server = served.upstream
            silent_seconds = asyncio.get_running_loop().time() - server.active_at
            is_hanging = server.streams > 0 and silent_seconds >= self.probe_seconds
            return server.load > 0 and not is_hanging
        # Unknown software may object to the probe itself, such as to its limit of one token.
        is_unknown = self.model_info.report(served) is None
        return is_unknown and not is_gone and not INVALID_REQUEST.isdisjoint(statuses)
