"""Limits unpaid requests by client IP.

Paid requests need no limit, since each one costs the client money. A rejected request costs the
service something, but the client nothing. Each client IP therefore has an allowance of rejected
requests. While the allowance is used up, all requests from that IP get 429.

The allowance refills with time. Many clients send an unpaid request to learn the price before each
paid one. So each paid request also gives one request back to the allowance.

Behind a trusted proxy, the client IP comes from `X-Forwarded-For`. The trusted proxies are those in
uvicorn's variable `FORWARDED_ALLOW_IPS`. By default, only a proxy on the same machine is trusted.
"""

import ipaddress
import math
import time
from collections.abc import Callable
from functools import lru_cache
from http import HTTPStatus
from typing import Final

from fastapi import Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from rackstream.domain.errors import RateLimited
from rackstream.kit.service.web.problems import problem
from rackstream.kit.service.web.request_log import PROBES

BURST_SECONDS: Final = 10
"""The number of seconds in which a client's empty allowance of requests refills completely."""

_UNPAID: Final = "rackstream_unpaid"

# An IPv6 customer usually has a whole /64 network, so it counts as one client.
_IPV6_PREFIX: Final = 64

_MAX_CLIENTS: Final = 10_000


def mark_unpaid(request: Request) -> None:
    """Count this request against the client's rate limit, even though it succeeds."""
    request.scope[_UNPAID] = True


class Allowance:
    """Allows each client `per_second` requests a second. A client can save up its unused allowance
    for at most BURST_SECONDS, and then spend it in a burst."""

    def __init__(self, per_second: int, now: Callable[[], float] = time.monotonic) -> None:
        self._step = 1 / per_second
        self._now = now
        # When each client's allowance is full again (generic cell rate algorithm).
        self._full_at: dict[str, float] = {}

    def wait_seconds(self, address: str) -> float:
        """Return the seconds until the client may send another request, or 0 if it may now."""
        full_at = self._full_at.get(address)
        if full_at is None:
            return 0.0
        return max(0.0, full_at - self._now() - BURST_SECONDS + self._step)

    def use(self, address: str) -> None:
        now = self._now()
        full_at = max(now, self._full_at.get(address, now)) + self._step
        # Concurrent requests can pass the check together. They cannot use more than the whole
        # allowance.
        self._full_at[address] = min(full_at, now + BURST_SECONDS)
        if len(self._full_at) > _MAX_CLIENTS:
            self._full_at = {one: at for one, at in self._full_at.items() if at > now}

    def give_back(self, address: str) -> None:
        if address in self._full_at:
            self._full_at[address] -= self._step


class RateLimit:
    """Middleware that answers 429 to clients with too many unpaid requests. It counts the
    clients' mistakes, and requests marked by `mark_unpaid`."""

    def __init__(
        self,
        app: ASGIApp,
        allowance: Allowance,
        paid_header: str,
        on_refused: Callable[[], None],
    ) -> None:
        """Wrap `app`. A successful response with `paid_header` counts as paid. `on_refused` is
        called for each request that gets 429."""
        self._app = app
        self._allowance = allowance
        self._paid_header = paid_header.lower().encode()
        self._on_refused = on_refused

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or scope["path"] in PROBES:
            await self._app(scope, receive, send)
            return
        address = client_ip(scope)
        seconds = self._allowance.wait_seconds(address)
        if seconds:
            self._on_refused()
            await _too_many_requests(scope, RateLimited(math.ceil(seconds)))(scope, receive, send)
            return
        status = 0
        is_paid = False

        async def send_and_inspect(message: Message) -> None:
            nonlocal status, is_paid
            if message["type"] == "http.response.start":
                status = message["status"]
                is_paid = status < 400 and self._paid_header in dict(message["headers"])
            await send(message)

        try:
            await self._app(scope, receive, send_and_inspect)
        finally:
            if is_paid:
                self._allowance.give_back(address)
            elif _is_mistake(status) or scope.get(_UNPAID):
                self._allowance.use(address)


def _is_mistake(status: int) -> bool:
    """Whether a status blames the client. A 429 from the application means that it is full."""
    return 400 <= status < 500 and status != HTTPStatus.TOO_MANY_REQUESTS


def _too_many_requests(scope: Scope, error: RateLimited) -> ASGIApp:
    return problem(
        Request(scope),
        HTTPStatus.TOO_MANY_REQUESTS,
        error.code,
        error.message,
        headers={"Retry-After": str(error.seconds)},
    )


def client_ip(scope: Scope) -> str:
    """Return the IP address to rate-limit a request by. IPv6 addresses are grouped by /64."""
    return _counted_ip(scope["client"][0] if scope.get("client") else "")


@lru_cache(maxsize=_MAX_CLIENTS)
def _counted_ip(host: str) -> str:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return str(host)
    if isinstance(address, ipaddress.IPv6Address):
        if address.ipv4_mapped is not None:
            # The form of an IPv4 address on a dual-stack socket.
            return str(address.ipv4_mapped)
        return str(ipaddress.ip_network((address, _IPV6_PREFIX), strict=False))
    return str(address)
