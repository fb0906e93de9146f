"""Manages the connections to the other processes of a gateway."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from rackstream.base.http.pool import NotConnected, Origin
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.sell.gateway.group.outgoing_link import OutgoingLink

_CONNECT_SECONDS: Final = 3.0


class Peer:
    """Another process of this gateway, and the link to that process."""

    def __init__(self, url: str, secret: bytes) -> None:
        self.url = url
        self._secret = secret
        self._link: OutgoingLink | None = None
        self._opening: asyncio.Task[None] | None = None
        self._is_closed = False

    async def link(self) -> OutgoingLink | None:
        """Return a usable link, reconnecting if needed; None if the peer is unreachable."""
        if not self._is_closed and not (self._link and self._link.is_usable):
            if self._opening is None or self._opening.done():
                self._opening = asyncio.create_task(self._open())
            await asyncio.wait([self._opening])
        return self._link if self._link and self._link.is_usable else None

    async def _open(self) -> None:
        with suppress(NotConnected):
            origin = Origin(self.url, _CONNECT_SECONDS)
            self._link = await OutgoingLink.open(origin, self._secret)

    def close(self) -> None:
        """Close the link permanently. Its requests in progress fail."""
        self._is_closed = True
        if self._opening is not None:
            self._opening.cancel()
        if self._link is not None:
            self._link.transport.abort()


class Peers:
    """Tracks the gateway's other processes. All derive the same `secret` from the gateway's key."""

    def __init__(self, signer: Signer) -> None:
        signature = signer.sign(keccak256(b"Rackstream gateway: secret of its processes"))
        self.secret = keccak256(signature).hex().encode()
        self._peers: dict[int, Peer] = {}

    def follow(self, urls: Mapping[int, str]) -> Mapping[int, Peer]:
        """Set the peers to `urls`, which maps process ids to URLs. Requests to removed peers
        fail."""
        for process_id in self._peers.keys() - urls.keys():
            self._peers.pop(process_id).close()
        for process_id in urls.keys() - self._peers.keys():
            self._peers[process_id] = Peer(urls[process_id], self.secret)
        return self._peers

    def close(self) -> None:
        self.follow({})
