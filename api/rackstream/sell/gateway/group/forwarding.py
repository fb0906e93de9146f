"""Forwards each request to the gateway process that owns the payer's partition; see `link`.

A request is retried only if the owner certainly has not served it: the process was unreachable, or
answered that it is not the owner. If the owner fails later, the client gets 503 or a broken stream,
just as if a single-process gateway were killed.

Unpaid requests and x402 payments both go to the process that owns the partition LEAD. So the same
process quotes a price in its 402 response, and later checks the payment against that price.
"""

import asyncio
import hmac
from contextlib import suppress
from typing import Final

import structlog
from starlette.datastructures import Headers
from starlette.requests import Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from rackstream.base.http.pool import ServerDisconnected
from rackstream.base.store.processes import LEAD, partition_of
from rackstream.domain.errors import Busy, InvalidInput, RackstreamError
from rackstream.domain.signing.codec import parse_address
from rackstream.kit.service.web.openapi import read_body
from rackstream.kit.service.web.server import CLOSED, UPGRADE
from rackstream.sell.gateway.group import link
from rackstream.sell.gateway.group.incoming_link import IncomingLink
from rackstream.sell.gateway.group.membership import Membership
from rackstream.sell.gateway.inference.request import MAX_BODY_BYTES, OTHER_RERANK_PATHS, Endpoint
from rackstream.sell.gateway.payment_methods import channel_payer
from rackstream.sell.gateway.rejections import rejection

_log = structlog.get_logger(__name__)

OWNER_SECONDS: Final = 30.0
"""How long a request waits for its partition to get an owner. A failover takes less time."""

_RETRY_SECONDS: Final = 0.1

_PAYERS_PATHS: Final = frozenset({*Endpoint, *OTHER_RERANK_PATHS, "/v1/key"})
_FACILITATOR_PATHS: Final = frozenset({"/verify", "/settle"})
_CHANNELS_PATH: Final = "/v1/channels/"


def partition_for(path: str, headers: Headers) -> int | None:
    """Return the partition whose owner must answer a request, or None if any process can."""
    if path in _PAYERS_PATHS:
        payer = channel_payer(headers)
        return LEAD if payer is None else partition_of(payer)
    if path.startswith(_CHANNELS_PATH):
        address, _, _ = path.removeprefix(_CHANNELS_PATH).partition("/")
        with suppress(InvalidInput):
            return partition_of(parse_address(address, "payer"))
    return LEAD if path in _FACILITATOR_PATHS else None


class Forwarding:
    """Middleware that lets only a partition's owner serve its requests."""

    def __init__(self, app: ASGIApp, membership: Membership) -> None:
        self._app = app
        self._membership = membership

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        partition = None
        if scope["type"] == "http":
            partition = partition_for(scope["path"], Headers(scope=scope))
        if partition is not None:
            self._membership.recent.counts[partition] += 1
            if not await self._serve(partition, scope, receive, send):
                await self._forward(partition, Request(scope, receive), send)
        elif UPGRADE in scope and self._is_peer(scope):
            await scope[UPGRADE](link.PROTOCOL, IncomingLink(scope, self._serve))
        else:
            await self._app(scope, receive, send)

    def _is_peer(self, scope: Scope) -> bool:
        secret = dict(scope["headers"]).get(link.SECRET_HEADER, b"")
        return hmac.compare_digest(secret, self._membership.peers.secret)

    async def _serve(self, partition: int, scope: Scope, receive: Receive, send: Send) -> bool:
        """Serve a request in this process. Returns False if it does not own the partition."""
        if partition not in self._membership.owned:
            return False
        self._membership.requests[partition] += 1
        try:
            await self._app(scope, receive, send)
        finally:
            self._membership.requests[partition] -= 1
        return True

    async def _forward(self, partition: int, request: Request, send: Send) -> None:
        has_begun = False

        async def send_on(message: Message) -> None:
            nonlocal has_begun
            has_begun = True
            await send(message)

        try:
            body = await read_body(request, MAX_BODY_BYTES)
            is_answered = await self._forward_to_owner(partition, request.scope, body, send_on)
        except RackstreamError as error:
            # A response that has begun can only be cut off.
            if not has_begun:
                answer = await rejection(request, error)
                await answer(request.scope, request.receive, send)
            return
        if not is_answered:
            await self._serve(partition, request.scope, _replaying(body, request.receive), send)

    async def _forward_to_owner(
        self, partition: int, scope: Scope, body: bytes, send: Send
    ) -> bool:
        """Forward a request. Returns False if this process became the owner. Raises Busy."""
        clock = asyncio.get_running_loop()
        deadline = clock.time() + OWNER_SECONDS
        while partition not in self._membership.owned:
            peer = self._membership.owner_of(partition)
            url = None
            outgoing = None
            if peer is not None:
                url = peer.url
                outgoing = await peer.link()
            if scope[CLOSED].done():
                return True
            try:
                if outgoing and await outgoing.forward(partition, scope, body, send):
                    return True
            except ServerDisconnected:
                _log.warning("peer failed", url=url)
                raise Busy("the gateway's process for this request has failed; try again") from None
            if clock.time() > deadline:
                _log.error("no owner answers", partition=partition, url=url)
                raise Busy("the gateway's process for this request is down; try again later")
            await asyncio.sleep(_RETRY_SECONDS)
        return False


def _replaying(body: bytes, receive: Receive) -> Receive:
    """Wrap `receive` so that it first returns the body that was already read from it."""
    messages: list[Message] = [{"type": "http.request", "body": body}]

    async def replay() -> Message:
        return messages.pop() if messages else await receive()

    return replay
