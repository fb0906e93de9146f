"""HTTP client for inference servers with OpenAI's protocol.

`UpstreamUnavailable` means that another server may succeed: this one cannot be reached, hangs,
fails, is busy, or does not have the model. `UpstreamAnswered` means that the server rejects the
request itself; `candidates` decides whether another one may accept it.

A 500 is ambiguous, because llama.cpp and Ollama also use it for invalid requests. So the gateway
sends a request that is known to be valid, and then repeats the original request. If the valid one
succeeds and the original fails again, the original counts as invalid.
"""

import asyncio
import errno
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from typing import Any, Final

from pydantic_core import from_json

from rackstream.base.http.body_limit import BodyTooLarge
from rackstream.base.http.pool import ConnectionPool, NotConnected, Origin, Response
from rackstream.domain.errors import RackstreamError, UpstreamFault, UpstreamUnavailable, reason_of
from rackstream.domain.redaction import host_of
from rackstream.domain.types import GpuId
from rackstream.sell.gateway.inference.answers import (
    RequestError,
    event_error,
    parse_answer,
    request_error,
    suspected_error,
)

DEFAULT_SLOTS: Final = 64
"""The slots of a server whose capacity is not known yet."""

MAX_ANSWER_BYTES: Final = 32 * 1024 * 1024
_MAX_LINE_BYTES: Final = 1024 * 1024
_MAX_REFUSAL_BYTES: Final = 64 * 1024
_MAX_INFORMATION_BYTES: Final = 8 * 1024 * 1024

DONE: Final = b"[DONE]"
"""The data of a stream's last event. Not every server sends it."""

_JSON: Final = b"application/json"

# The server works, but has too many requests or is still loading the model.
_BUSY: Final = frozenset({429, 503})

# The same, or a proxy has given up waiting for the server.
_NOT_STARTED: Final = _BUSY | {504}

# The server works, but does not have the model (any more).
_NO_MODEL: Final = 404

# The server, or the proxy in front of it, reports that it does not work.
_FAILING: Final = frozenset({500, 502, 503, 504})

# Nothing came back from the server's machine.
_UNREACHABLE: Final = frozenset({errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN})

# Uvicorn, and so vLLM, closes connections after five idle seconds. A request sent at that moment
# would be lost, so the gateway closes them first.
_IDLE_CONNECTION_SECONDS: Final = 4.0

_PROBE_SECONDS: Final = 30.0

_MIN_TIMEOUT_SECONDS: Final = 10.0
"""A request that is given up sooner does not count as timed out."""

_MIN_RETRY_SECONDS: Final = 2.0
_MAX_RETRY_SECONDS: Final = 60.0
_MAX_DOUBLINGS: Final = 5

ANSWERS_TO_RECOVER: Final = 20
"""A server's failures are forgotten once it has finished this many answers in a row. One is not
enough, because a server that breaks every long answer still finishes the short ones."""


class ServerState(StrEnum):
    """Only a server that is up gets new requests. Requests may queue for a stalled server."""

    UP = auto()
    STALLED = auto()
    DOWN = auto()


class Reply(Enum):
    """How a server reacted to a health check. Only a request for inference can find it busy."""

    ANSWERED = auto()
    BUSY = auto()
    REFUSED = auto()
    SILENT = auto()


class UpstreamAnswered(RackstreamError):
    """The model server rejected the request as invalid. Its response is forwarded to the
    customer."""

    code = "upstream-refused"

    def __init__(self, error: RequestError) -> None:
        super().__init__(error.message, value=error.status)
        self.reason = error.code
        self.status = error.status
        self.body = error.body


class AnswerTooLarge(UpstreamFault):
    """The request asked for more than the gateway can hold. The server is not at fault."""


class UpstreamRefused(UpstreamUnavailable):
    """A model server's error response. `suspected` is set if the request may have caused it."""

    def __init__(self, status: int, body: bytes) -> None:
        super().__init__(f"the model's server reported an error (HTTP {status})")
        self.status = status
        self.suspected = suspected_error(status, body)
        self.is_busy = status in _BUSY
        self.is_not_found = status == _NO_MODEL


@dataclass(slots=True, eq=False)
class Upstream:
    """One model server and its current state.

    `slots` is how many requests the server gets at once: the operator's `stated_slots`, or else the
    capacity that was found (`capacity_monitor`). `gpu_ids` is empty if its GPUs are unknown.
    `active_at` is when it last made progress, on the event loop's clock. `round_trip_ms` estimates
    the network latency: it is the fastest response time of a query without inference.
    `last_turn` orders the servers by when they last got a request. `streams` is the streamed part
    of `in_flight`, and `timeouts` counts the requests given up since its last progress.
    `finished_in_a_row` counts its answers since its last failure.

    `suspects` counts the failed probes of each model in doubt, and `unhealthy` has the problem of
    each model that is out of rotation (`model_monitor`). Both use the server's names.
    """

    url: str
    stated_slots: int | None
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    gpu_ids: frozenset[GpuId] = frozenset()
    slots: int = field(init=False)
    is_leased: bool = False
    in_flight: int = 0
    streams: int = 0
    timeouts: int = 0
    # The requests of the gateway's other processes, and the slots that this one leaves to them.
    elsewhere: int = 0
    ceded: int = 0
    last_turn: int = 0
    round_trip_ms: int | None = None
    failures: int = 0
    finished_in_a_row: int = 0
    unavailable_until: float = 0.0
    active_at: float = 0.0
    state: ServerState = ServerState.UP
    suspects: dict[str, int] = field(default_factory=dict)
    unhealthy: dict[str, str] = field(default_factory=dict)
    _waits: dict[asyncio.Timeout, Callable[[], bool]] = field(default_factory=dict, repr=False)

    def __post_init__(self) -> None:
        self.slots = self.stated_slots or DEFAULT_SLOTS

    @property
    def host(self) -> str:
        """The server's host name. It is safe to show, unlike the URL, which may contain secrets."""
        return host_of(self.url)

    @property
    def load(self) -> int:
        """The server's requests from all of the gateway's processes."""
        return self.in_flight + self.elsewhere

    @property
    def takes_requests(self) -> bool:
        return self.state is ServerState.UP and not self.is_leased

    @property
    def has_room(self) -> bool:
        """Whether the server takes requests and has a free slot."""
        return self.in_flight + self.ceded < self.slots and self.takes_requests

    def has_recently_failed(self, now: float) -> bool:
        """Whether the server is in its backoff period after a failure."""
        return now < self.unavailable_until

    def failed(self, now: float) -> None:
        """Avoid the server for a growing time. Requests that fail together count as one."""
        self.finished_in_a_row = 0
        if not self.has_recently_failed(now):
            pause = _MIN_RETRY_SECONDS * 2 ** min(self.failures, _MAX_DOUBLINGS)
            self.unavailable_until = now + min(pause, _MAX_RETRY_SECONDS)
            self.failures += 1

    def finished(self) -> None:
        """Record that the server has answered a request to its end."""
        self.finished_in_a_row += 1
        if self.failures and self.finished_in_a_row >= ANSWERS_TO_RECOVER:
            self.forget_failures()

    def refused(self, status: int, now: float) -> None:
        """Avoid the server after an error response: briefly if it is busy, and for a growing time
        after other errors. A 404 is ignored."""
        if status in _BUSY:
            self.unavailable_until = max(self.unavailable_until, now + _MIN_RETRY_SECONDS)
        elif status != _NO_MODEL:
            self.failed(now)

    def suspect(self, model: str) -> None:
        """Have a model probed."""
        if model not in self.unhealthy:
            self.suspects.setdefault(model, 0)

    def clear(self, model: str) -> None:
        """End the suspicion of a model."""
        self.suspects.pop(model, None)

    def forget_failures(self) -> None:
        self.failures = 0
        self.unavailable_until = 0.0

    @asynccontextmanager
    async def interruptible(self, is_movable: Callable[[], bool]) -> AsyncIterator[None]:
        """Let `interrupt` end a wait for this server with UpstreamUnavailable. `is_movable` tells
        whether another server could take the request."""
        wait = asyncio.timeout(None)
        try:
            async with wait:
                self._waits[wait] = is_movable
                yield
        except TimeoutError:
            raise UpstreamUnavailable(
                f"the model server {self.host} has stopped answering"
            ) from None
        finally:
            del self._waits[wait]

    def interrupt(self, *, only_movable: bool) -> None:
        """End the waits for this server, or only those whose requests another server could take."""
        for wait, is_movable in self._waits.items():
            if not wait.expired() and (not only_movable or is_movable()):
                wait.reschedule(0)


class UpstreamResponse:
    """A model server's successful response, whose body is not read yet. Always call `close`.

    The reader records the outcome, with `Upstream.finished` or `Upstream.failed`.
    """

    def __init__(self, upstream: Upstream, response: Response) -> None:
        self._upstream = upstream
        self._response = response
        self._patience_seconds: float | None = None
        self._first_events: list[bytes] = []
        self._partial_line = b""
        self.content_type = (response.header(b"content-type") or _JSON).decode("latin-1")

    def close(self) -> None:
        """Close the connection if the server is still sending."""
        self._response.close()

    async def body(self) -> bytes:
        """Read the whole body. Raises UpstreamUnavailable or UpstreamFault."""
        try:
            return await self._response.read_all(MAX_ANSWER_BYTES)
        except BodyTooLarge:
            raise AnswerTooLarge(
                f"the model server's answer is larger than {MAX_ANSWER_BYTES} bytes"
            ) from None
        except (TimeoutError, ConnectionError) as error:
            raise _broken("answer", error) from None

    async def begin_stream(self, idle_seconds: float) -> None:
        """Wait for the stream's first event. `idle_seconds` is the timeout between later events.

        Some servers send successful headers at once, and then refuse the request in the first
        event. Raises the errors of `Upstreams.post`, or UpstreamFault.
        """
        self._first_events = await self._read_events()
        if not self._first_events:
            raise _broken("stream", EOFError())
        first = self._first_events[0]
        if first != DONE:
            require_no_error(parse_answer(first), first)
        self._patience_seconds = idle_seconds

    async def events(self) -> list[bytes]:
        """Return the data of the server-sent events that have arrived since the last call. Waits
        for at least one, and returns none at the stream's end.

        Raises UpstreamUnavailable if the stream breaks off or is silent for too long, or
        UpstreamFault.
        """
        events = self._first_events or await self._read_events()
        self._first_events = []
        if events:
            self._upstream.active_at = asyncio.get_running_loop().time()
        return events

    def pause(self) -> None:
        """Do no work for arriving events until the next call of `events`."""
        self._response.pause()

    async def _read_events(self) -> list[bytes]:
        while True:
            try:
                async with asyncio.timeout(self._patience_seconds):
                    part = await self._response.read()
            except (TimeoutError, ConnectionError) as error:
                raise _broken("stream", error) from None
            *lines, self._partial_line = (self._partial_line + part).split(b"\n")
            if len(self._partial_line) > _MAX_LINE_BYTES:
                raise UpstreamFault(
                    f"an event of the model server's stream is larger than {_MAX_LINE_BYTES} bytes"
                )
            events = [line[5:].strip() for line in lines if line.startswith(b"data:")]
            if events or not part:
                return events


class Upstreams:
    def __init__(self, *, connect_seconds: float, first_byte_seconds: float, idle_seconds: float):
        self._connect_seconds = connect_seconds
        self._first_byte_seconds = first_byte_seconds
        self._idle_seconds = idle_seconds
        self._pools: dict[str, ConnectionPool] = {}

    async def post(
        self,
        upstream: Upstream,
        path: str,
        body: bytes,
        *,
        is_stream: bool,
        probe: Callable[[], tuple[str, bytes]] | None = None,
    ) -> UpstreamResponse:
        """Send a request and wait for the response headers, and for a stream's first event.

        Only streams have a timeout here. Without streaming, a server sends no headers until the
        whole answer is ready. `probe` returns the path and body of a request that every working
        server accepts.

        Raises:
            UpstreamUnavailable: Another server may succeed.
            UpstreamAnswered: The server rejected the request as invalid.
            UpstreamFault: The stream's first event is invalid.
        """
        clock = asyncio.get_running_loop()
        started = clock.time()
        try:
            try:
                answer = await self._begin(upstream, path, body, is_stream)
            except UpstreamRefused as error:
                if error.suspected is None or probe is None:
                    raise
                server_works = await self._answers(upstream, *probe())
                if not server_works:
                    raise
                answer = await self._repeat(upstream, path, body, is_stream)
        except UpstreamRefused as error:
            upstream.refused(error.status, clock.time())
            raise
        except UpstreamUnavailable:
            upstream.failed(clock.time())
            raise
        except (TimeoutError, ConnectionError) as error:
            upstream.failed(clock.time())
            raise UpstreamUnavailable(
                f"no answer from the model server {upstream.host}: {reason_of(error)}"
            ) from None
        except asyncio.CancelledError:
            if clock.time() - started >= _MIN_TIMEOUT_SECONDS:
                upstream.timeouts += 1
            raise
        upstream.active_at = clock.time()
        return answer

    async def _repeat(
        self, upstream: Upstream, path: str, body: bytes, is_stream: bool
    ) -> UpstreamResponse:
        """Resend a request to a server that works. If it fails again, the request is at fault."""
        try:
            return await self._begin(upstream, path, body, is_stream)
        except UpstreamRefused as error:
            if error.suspected is None:
                raise
            raise UpstreamAnswered(error.suspected) from None

    async def _answers(self, upstream: Upstream, path: str, body: bytes) -> bool:
        with suppress(UpstreamUnavailable, TimeoutError):
            async with asyncio.timeout(_PROBE_SECONDS):
                status, _ = await self.ask(upstream, path, body)
                return status == 200
        return False

    async def _begin(
        self, upstream: Upstream, path: str, body: bytes, is_stream: bool
    ) -> UpstreamResponse:
        if not is_stream:
            return UpstreamResponse(upstream, await self._accepted(upstream, path, body))
        async with _while_active(upstream, self._first_byte_seconds):
            response = await self._accepted(upstream, path, body)
            try:
                answer = UpstreamResponse(upstream, response)
                await answer.begin_stream(self._idle_seconds)
            except BaseException:
                response.close()
                raise
            return answer

    async def _accepted(self, upstream: Upstream, path: str, body: bytes) -> Response:
        response = await self._send(upstream, path, body)
        if response.status != 200:
            with response:
                raise _refusal(response.status, await _beginning(response))
        return response

    async def ask(
        self, upstream: Upstream, path: str, question: bytes | None = None
    ) -> tuple[int, object]:
        """Query a server for information: POST the JSON `question`, or GET if there is none.

        The query updates `round_trip_ms`, but not the server's failure record. The caller must set
        a timeout. Returns the status and the parsed body, which is None if it is not JSON.

        Raises UpstreamUnavailable if the server cannot be reached or its response is too large.
        """
        status, body = await self.read(upstream, path, question)
        try:
            return status, from_json(body)
        except ValueError:
            return status, None

    async def read(
        self, upstream: Upstream, path: str, question: bytes | None = None
    ) -> tuple[int, bytes]:
        """Like `ask`, but return the body unparsed."""
        try:
            return await self._read(upstream, path, question)
        except (TimeoutError, ConnectionError) as error:
            raise UpstreamUnavailable(
                f"no answer from the model server {upstream.host}: {reason_of(error)}"
            ) from None

    async def _read(
        self, upstream: Upstream, path: str, question: bytes | None
    ) -> tuple[int, bytes]:
        clock = asyncio.get_running_loop()
        started = clock.time()
        with await self._send(upstream, path, question) as response:
            milliseconds = round((clock.time() - started) * 1_000)
            if upstream.round_trip_ms is None or milliseconds < upstream.round_trip_ms:
                upstream.round_trip_ms = milliseconds
            return response.status, await response.read_all(_MAX_INFORMATION_BYTES)

    async def check(
        self, upstream: Upstream, path: str, question: bytes | None, *, seconds: float
    ) -> Reply:
        """Query a server as `ask` does. It is silent if it sends nothing, for any request, for
        `seconds`, or if its machine cannot be reached."""
        try:
            async with _while_active(upstream, seconds):
                status, _ = await self._read(upstream, path, question)
        except TimeoutError:
            return Reply.SILENT
        except NotConnected as error:
            cause = error.__cause__
            is_lost = isinstance(cause, TimeoutError) or getattr(cause, "errno", 0) in _UNREACHABLE
            return Reply.SILENT if is_lost else Reply.REFUSED
        except ConnectionError:
            return Reply.REFUSED
        if question is not None and status in _NOT_STARTED:
            return Reply.BUSY
        return Reply.REFUSED if status in _FAILING else Reply.ANSWERED

    async def close(self) -> None:
        while self._pools:
            _, pool = self._pools.popitem()
            await pool.close()

    def _send(self, upstream: Upstream, path: str, body: bytes | None) -> Awaitable[Response]:
        """Send a POST request with `body`, or a GET request if there is no body."""
        pool = self._pools.get(upstream.url)
        if pool is None:
            origin = Origin(upstream.url, self._connect_seconds)
            pool = self._pools[upstream.url] = ConnectionPool(origin, _IDLE_CONNECTION_SECONDS)
        headers = {**pool.origin.headers, b"accept": b"*/*", b"content-type": _JSON}
        for name, value in upstream.headers.items():
            headers[name.encode()] = value.encode()
        method = "GET" if body is None else "POST"
        return pool.request(method, path, headers.items(), body or b"")


def require_no_error(event: Mapping[str, Any], data: bytes) -> None:
    """Raise UpstreamAnswered or UpstreamUnavailable if a stream event reports an error. `event` is
    the parsed form of `data`."""
    status = event_error(event)
    if status is not None:
        raise _refusal(status, data)


def _broken(what: str, error: BaseException) -> UpstreamUnavailable:
    return UpstreamUnavailable(f"the model server's {what} was interrupted: {reason_of(error)}")


def _refusal(status: int, body: bytes) -> UpstreamAnswered | UpstreamRefused:
    error = request_error(status, body)
    return UpstreamRefused(status, body) if error is None else UpstreamAnswered(error)


@asynccontextmanager
async def _while_active(upstream: Upstream, seconds: float) -> AsyncIterator[None]:
    """Raise TimeoutError if the server sends nothing, for any request, for `seconds`. Output for
    other requests resets the timer, because this request may just be queued behind them."""
    clock = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def check() -> None:
        nonlocal timer
        if clock.time() < upstream.active_at + seconds:
            timer = clock.call_at(upstream.active_at + seconds, check)
        else:
            limit.reschedule(clock.time())

    async with asyncio.timeout(None) as limit:
        timer = clock.call_later(seconds, check)
        try:
            yield
        finally:
            timer.cancel()


async def _beginning(response: Response) -> bytes:
    """Read the start of the response's body, up to about _MAX_REFUSAL_BYTES."""
    body = bytearray()
    while len(body) < _MAX_REFUSAL_BYTES:
        part = await response.read()
        if not part:
            break
        body += part
    return bytes(body)
