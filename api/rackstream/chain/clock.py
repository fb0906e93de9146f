"""A clock that returns the newest block's timestamp.

The demo and tests run a local chain faster or slower than real time. This clock lets all services
follow that chain's time. It has its own blocking connection, because all clocks are synchronous.
"""

import threading
import time
from typing import Any

import httpx

from rackstream.base.http.limited import LimitedClient
from rackstream.base.http.proxies import proxy_url_for
from rackstream.domain.errors import ChainUnavailable, WrongChain, reason_of

CACHE_SECONDS = 0.025
# A local node responds within milliseconds. The caller may be an event loop, for which an old time
# is better than a long blocking call.
TIMEOUT_SECONDS = 1.0
PAUSE_AFTER_FAILURE_SECONDS = 0.5
_SLOW_READING_REUSE = 8

_FAILURES = (OSError, httpx.HTTPError, httpx.InvalidURL, ValueError, KeyError, TypeError)


def _request(method: str, *parameters: object) -> dict[str, object]:
    return {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}


_CHAIN_ID = _request("eth_chainId")
_NEWEST_BLOCK = _request("eth_getBlockByNumber", "latest", False)


class ChainClock:
    """A clock that returns the newest block's timestamp, cached for `cache_seconds`.

    - If the node is unavailable or serves another chain, the clock stands still. Before the first
      successful reading it raises ChainUnavailable instead.
    - Every new connection checks the chain id. Another chain's time would be harmful, because
      services put the time into signed messages that they cannot revoke.
    - The clock runs backwards only if the chain is reset to an earlier block.
    """

    def __init__(self, url: str, chain_id: int, *, cache_seconds: float = CACHE_SECONDS) -> None:
        self.url = url
        self._chain_id = chain_id
        self._cache_seconds = cache_seconds
        self._http: LimitedClient | None = None
        self._checked_connection: object = None
        self._lock = threading.Lock()
        self._time: int | None = None
        self._read_again_at = 0.0

    def now(self) -> int:
        with self._lock:
            if time.monotonic() >= self._read_again_at:
                started = time.monotonic()
                self._refresh()
                self._keep_longer_if_slow(time.monotonic() - started)
            if self._time is None:
                raise ChainUnavailable(self.url, "it has not reported the chain's time yet")
            return self._time

    def now_ms(self) -> int:
        """Return the time in Unix milliseconds. Its resolution is one second, as in blocks."""
        return self.now() * 1_000

    def close(self) -> None:
        """Close the connection. The next reading opens a new one."""
        if self._http is not None:
            self._http.close()
            self._http = None

    def _keep_longer_if_slow(self, seconds: float) -> None:
        """Reuse a slow reading for longer. On a busy machine, the caller's event loop would
        otherwise do little but wait for the time."""
        if self._time is not None and 0 < self._cache_seconds < seconds:
            self._read_again_at += _SLOW_READING_REUSE * seconds

    def _refresh(self) -> None:
        try:
            self._time = self._newest_block_time()
            self._read_again_at = time.monotonic() + self._cache_seconds
        except (*_FAILURES, WrongChain) as error:
            self.close()
            self._read_again_at = time.monotonic() + PAUSE_AFTER_FAILURE_SECONDS
            if self._time is None:
                raise ChainUnavailable(self.url, reason_of(error)) from error

    def _newest_block_time(self) -> int:
        try:
            block, connection = self._ask(_NEWEST_BLOCK)
        except httpx.NetworkError, httpx.RemoteProtocolError:
            # The node may have closed an idle connection; that does not mean that it is down.
            block, connection = self._ask(_NEWEST_BLOCK)
        if connection is not self._checked_connection:
            chain_id, answered_on = self._ask(_CHAIN_ID)
            if int(chain_id, 16) != self._chain_id:
                raise WrongChain(int(chain_id, 16), self._chain_id)
            if answered_on is not connection:
                raise ConnectionResetError
            self._checked_connection = connection
        return int(block["timestamp"], 16)

    def _ask(self, request: dict[str, object]) -> tuple[Any, object]:
        """Return a request's result, and the connection that carried it."""
        if self._http is None:
            self._http = LimitedClient(
                timeout=TIMEOUT_SECONDS, proxy=proxy_url_for(self.url), trust_env=False
            )
        response = self._http.post(self.url, json=request)
        return response.json()["result"], response.extensions["network_stream"]
