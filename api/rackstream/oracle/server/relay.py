"""`rackstream oracle relay`: runs at a cluster and forwards its agents' batches to one reporter.

Agents call the relay as they would the reporter. The relay sends many batches in one request, and
gives each agent the reporter's answer. It has no key and stores nothing: an agent that gets no
answer keeps its batch and resends it. Queries and the chips' proofs are forwarded unchanged.
"""

import asyncio
import json
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from http import HTTPStatus
from typing import Final, NamedTuple

import httpx
from fastapi import APIRouter, FastAPI, Request, Response

from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.attestation.proofs import MAX_PROOF_BYTES
from rackstream.domain.errors import Overloaded, UpstreamUnavailable, reason_of
from rackstream.domain.redaction import host_of
from rackstream.domain.types import MAX_BATCH_BYTES, MAX_BULK_BATCHES, MAX_BULK_BYTES
from rackstream.kit.service.web.application import get_livez, make_app
from rackstream.kit.service.web.openapi import read_body
from rackstream.kit.service.web.problems import MEDIA_TYPE, problem_members

MAX_WAITING_BYTES: Final = 32 * 1024 * 1024

# A batch waits this long for others to share its request.
_COLLECT_SECONDS: Final = 0.05

_PARALLEL_REQUESTS: Final = 4
_TIMEOUT_SECONDS: Final = 20.0


class RelayedResponse(NamedTuple):
    status: int
    body: bytes


class Relay:
    """Collects the agents' batches, and sends them to a reporter in bulk while `run` is running."""

    def __init__(self, reporter: str, client: httpx.AsyncClient | None = None) -> None:
        self._reporter = reporter.rstrip("/")
        self._client = client or AsyncLimitedClient(
            max_bytes=BULK_MAX_BYTES, timeout=_TIMEOUT_SECONDS
        )
        self._queue: deque[tuple[bytes, asyncio.Future[RelayedResponse]]] = deque()
        self._waiting_bytes = 0
        self._has_batches = asyncio.Event()

    async def submit(self, body: bytes) -> RelayedResponse:
        """Queue a batch for forwarding, and return the reporter's answer. Raises Overloaded."""
        with self._waiting(body):
            answer: asyncio.Future[RelayedResponse] = asyncio.Future()
            # Each batch must be one non-empty line. In JSON, \r is white space just like \n.
            line = body.replace(b"\n", b"\r") if body else b" "
            self._queue.append((line, answer))
            self._has_batches.set()
            return await answer

    async def forward(self, method: str, target: str, body: bytes = b"") -> Response:
        """Forward a request to the reporter's path `target`. Raises Overloaded or Unavailable."""
        try:
            with self._waiting(body):
                answer = await self._client.request(method, self._reporter + target, content=body)
        except (httpx.HTTPError, httpx.InvalidURL) as error:
            raise self._unavailable(reason_of(error)) from error
        media_type = answer.headers.get("content-type")
        return Response(answer.content, answer.status_code, media_type=media_type)

    @contextmanager
    def _waiting(self, body: bytes) -> Iterator[None]:
        if self._waiting_bytes + len(body) > MAX_WAITING_BYTES:
            raise Overloaded(
                "bytes of sample batches in its queue", self._waiting_bytes, MAX_WAITING_BYTES
            )
        self._waiting_bytes += len(body)
        try:
            yield
        finally:
            self._waiting_bytes -= len(body)

    async def run(self) -> None:
        free = asyncio.Semaphore(_PARALLEL_REQUESTS)
        async with self._client, asyncio.TaskGroup() as requests:
            while True:
                await self._has_batches.wait()
                if len(self._queue) < MAX_BULK_BATCHES:
                    await asyncio.sleep(_COLLECT_SECONDS)
                await free.acquire()
                request = requests.create_task(self._pass_on(self._take()))
                request.add_done_callback(lambda _: free.release())

    def _take(self) -> list[tuple[bytes, asyncio.Future[RelayedResponse]]]:
        taken: list[tuple[bytes, asyncio.Future[RelayedResponse]]] = []
        size = 0
        while self._queue and len(taken) < MAX_BULK_BATCHES:
            line, _ = self._queue[0]
            size += len(line) + 1
            if size > MAX_BULK_BYTES:
                break
            taken.append(self._queue.popleft())
        if not self._queue:
            self._has_batches.clear()
        return taken

    async def _pass_on(
        self, taken: Sequence[tuple[bytes, asyncio.Future[RelayedResponse]]]
    ) -> None:
        try:
            answers = await self._send([body for body, _ in taken])
        except (httpx.HTTPError, httpx.InvalidURL, ValueError, KeyError, TypeError) as error:
            # Never refuse permanently: agents would drop batches that the reporter has not seen.
            problem = problem_members(self._unavailable(reason_of(error)))
            failure = RelayedResponse(HTTPStatus.SERVICE_UNAVAILABLE, json.dumps(problem).encode())
            answers = [failure] * len(taken)
        for (_, waiting), answer in zip(taken, answers, strict=True):
            if not waiting.done():
                waiting.set_result(answer)

    async def _send(self, bodies: Sequence[bytes]) -> list[RelayedResponse]:
        url = self._reporter + "/v1/samples/bulk"
        response = await self._client.post(url, content=b"\n".join(bodies))
        if response.status_code == HTTPStatus.TOO_MANY_REQUESTS:
            return [RelayedResponse(response.status_code, response.content)] * len(bodies)
        lines = response.raise_for_status().content.splitlines()
        if len(lines) != len(bodies):
            raise ValueError(f"the reporter sent {len(lines)} answers to {len(bodies)} batches")
        return [RelayedResponse(HTTPStatus(json.loads(line)["status"]), line) for line in lines]

    def _unavailable(self, reason: str) -> UpstreamUnavailable:
        return UpstreamUnavailable(f"the reporter at {host_of(self._reporter)} failed: {reason}")


def create_relay_app(relay: Relay) -> FastAPI:
    routes = APIRouter(include_in_schema=False)

    @routes.post("/v1/samples")
    async def post_samples(request: Request) -> Response:
        status, body = await relay.submit(await read_body(request, MAX_BATCH_BYTES))
        media_type = MEDIA_TYPE if status >= 400 else "application/json"
        return Response(body, status, media_type=media_type)

    routes.get("/livez")(get_livez)

    @routes.post("/v1/proofs")
    async def post_proof(request: Request) -> Response:
        return await relay.forward("POST", "/v1/proofs", await read_body(request, MAX_PROOF_BYTES))

    @routes.get("/readyz")
    @routes.get("/v1/challenges/{_}")
    @routes.get("/v1/clusters/{_:path}")
    async def get_from_reporter(request: Request) -> Response:
        return await relay.forward("GET", f"{request.url.path}?{request.url.query}")

    return make_app(
        title="Rackstream relay",
        summary="Passes the batches of a cluster's agents to one reporter.",
        routers=(routes,),
    )
