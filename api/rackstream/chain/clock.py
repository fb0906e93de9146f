"""A clock that returns the newest block's timestamp.

The demo and tests run a local chain faster or slower than real time. This clock lets all services
follow that chain's time. It has its own blocking connection, because all clocks are synchronous.
"""

from __future__ import annotations

import http.client
import json
import threading
import time
from typing import Any
from urllib.parse import urlsplit

from rackstream.body_limit import DEFAULT_MAX_BYTES
from rackstream.errors import ChainUnavailable, WrongChain, reason_of
from rackstream.http_client import login_header
from rackstream.proxies import proxy_for

CACHE_SECONDS = 0.025
# A local node responds within milliseconds. The caller may be an event loop, for which an old time
# is better than a long blocking call.
TIMEOUT_SECONDS = 1.0
PAUSE_AFTER_FAILURE_SECONDS = 0.5
_SLOW_READING_REUSE = 8

_FAILURES = (OSError, http.client.HTTPException, ValueError, KeyError, TypeError)


def _body(method: str, *parameters: object) -> str:
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters})


_CHAIN_ID = _body("eth_chainId")
_NEWEST_BLOCK = _body("eth_getBlockByNumber", "latest", False)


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
        self._parts = urlsplit(url)
        self._connection: http.client.HTTPConnection | None = None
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
        if self._connection is not None:
            self._connection.close()
            self._connection = None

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
            # The response may be half read, so the next reading needs a new connection.
            self.close()
            self._read_again_at = time.monotonic() + PAUSE_AFTER_FAILURE_SECONDS
            if self._time is None:
                raise ChainUnavailable(self.url, reason_of(error)) from error

    def _newest_block_time(self) -> int:
        try:
            return self._ask()
        except (ConnectionError, http.client.NotConnected):
            # The node may have closed an idle connection; that does not mean that it is down.
            self.close()
            return self._ask()

    def _ask(self) -> int:
        if self._connection is None:
            self._connection = self._new_connection()
            # Otherwise it reconnects by itself, without the check of the chain id.
            self._connection.auto_open = 0
            self._connection.connect()
            actual = int(self._result(_CHAIN_ID), 16)
            if actual != self._chain_id:
                raise WrongChain(actual, self._chain_id)
        return int(self._result(_NEWEST_BLOCK)["timestamp"], 16)

    def _new_connection(self) -> http.client.HTTPConnection:
        is_tls = self._parts.scheme == "https"
        proxy = proxy_for(self._parts)
        kind = http.client.HTTPSConnection if is_tls else http.client.HTTPConnection
        host = self._parts.hostname or ""
        port = self._parts.port or kind.default_port
        if proxy is None:
            return kind(host, port, timeout=TIMEOUT_SECONDS)
        if proxy.scheme != "http":
            raise ChainUnavailable(
                self.url, "reading the time from the chain needs an http:// proxy, or no proxy"
            )
        connection = kind(proxy.hostname or "", proxy.port or 80, timeout=TIMEOUT_SECONDS)
        login = login_header(b"proxy-authorization", proxy).items()
        connection.set_tunnel(host, port, {name.decode(): text.decode() for name, text in login})
        return connection

    def _result(self, body: str) -> Any:
        assert self._connection is not None
        path = self._parts.path or "/"
        if self._parts.query:
            path += "?" + self._parts.query
        self._connection.request("POST", path, body, {"Content-Type": "application/json"})
        return json.loads(self._connection.getresponse().read(DEFAULT_MAX_BYTES))["result"]
