"""The gateway's routing, queue and health checks on a simulated clock, with simulated servers."""

from __future__ import annotations

import asyncio
import json
import selectors
from collections.abc import Callable, Coroutine
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from functools import wraps
from types import SimpleNamespace
from typing import Any, Literal

from rackstream.domain.payments.receipts import Receipt
from rackstream.gateway.inference.cache_salts import CacheSalts
from rackstream.gateway.inference.image_check import ImageCheck
from rackstream.gateway.inference.model_info import ModelInfo
from rackstream.gateway.inference.monitors.server_monitor import ServerMonitor
from rackstream.gateway.inference.paid_request import PaidInference, WholeAnswer
from rackstream.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.gateway.inference.router import Router
from rackstream.gateway.inference.slots import Slots
from rackstream.gateway.inference.upstream import Upstream, Upstreams
from rackstream.gateway.metrics import Metrics
from rackstream.http_client import NotConnected, Response, ServerDisconnected
from rackstream.types import ClusterId
from tests.support.clock import ManualClock
from tests.unit.gateway.test_fleet import FIRST, OPERATOR, fleet, served_model

Condition = Literal["working", "killed", "frozen", "engine frozen", "draining", "loading"]


class _Clock(selectors.SelectSelector):
    """Lets time pass instead of waiting."""

    seconds = 1_000.0

    def select(self, timeout: float | None = None) -> list[Any]:
        assert timeout is not None, "all tasks wait for ever"
        self.seconds += timeout
        return []


class _Loop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self.clock = _Clock()
        super().__init__(self.clock)

    def time(self) -> float:
        return self.clock.seconds


def simulated(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Run an asynchronous test on the simulated clock."""

    @wraps(test)
    def run(**arguments: object) -> None:
        with asyncio.Runner(loop_factory=_Loop) as runner:
            runner.run(test(**arguments))

    return run


def now() -> float:
    return asyncio.get_running_loop().time()


def skip_time(seconds: float) -> None:
    """Move the clock without running anything meanwhile."""
    loop = asyncio.get_running_loop()
    assert isinstance(loop, _Loop)
    loop.clock.seconds += seconds


@dataclass(eq=False)
class Server:
    """A chat model's server, like vLLM if `is_known`. It writes one token a second. Requests
    without streaming wait for one of its slots.

    `asked` has the customers' requests. `refusal` can answer one of them with a status and a text.
    """

    slots: int = 4
    cluster_id: ClusterId = FIRST
    quote: dict[str, Any] = field(default_factory=dict)
    cached_tokens: int = 0
    is_known: bool = True
    has_counters: bool = False
    model: str = "own"
    refusal: Callable[[dict[str, Any]], tuple[int, str] | None] = lambda _: None
    condition: Condition = "working"
    changed_at: float = 0.0
    written_tokens: int = 0
    asked: list[dict[str, Any]] = field(default_factory=list)
    longest_fed_seconds: float = 0.0
    """The longest time from a failure to a customer's request."""

    def __post_init__(self) -> None:
        self._engine = asyncio.Semaphore(self.slots)

    def become(self, condition: Condition) -> None:
        self.condition = condition
        self.changed_at = now()

    async def wait(self, seconds: float, *, needs_engine: bool) -> None:
        halts = ("frozen", "engine frozen") if needs_engine else ("frozen",)
        while self.condition != "killed" and (seconds > 0 or self.condition in halts):
            await asyncio.sleep(1)
            seconds -= 1
            self.written_tokens += self.condition not in halts
        if self.condition == "killed":
            raise ServerDisconnected

    async def _write(self, tokens: int) -> None:
        async with self._engine:
            await self.wait(tokens, needs_engine=True)

    async def respond(self, path: str, question: dict[str, Any]) -> _Response:
        if "seed" in question:
            self.asked.append(question)
            if self.condition != "working":
                self.longest_fed_seconds = max(self.longest_fed_seconds, now() - self.changed_at)
        if self.condition in ("killed", "draining"):
            raise NotConnected from ConnectionRefusedError()
        await self.wait(0, needs_engine=False)
        if self.condition == "loading":
            return _Response(self, 503, ["{}"])
        if path == "/v1/models":
            card = {"id": self.model, "max_model_len": 10_000 if self.is_known else None}
            return _Response(self, 200, [json.dumps({"data": [card]})])
        if path == "/metrics" and self.has_counters:
            counter = f'vllm:generation_tokens_total{{engine="0"}} {self.written_tokens:e}'
            return _Response(self, 200, [f"# Tokens\n{counter}\n"])
        if path == "/tokenize":
            return _Response(
                self, 200, [json.dumps({"count": len(str(question["messages"])) // 4})]
            )
        if path != Endpoint.CHAT or question["model"] != self.model:
            return _Response(self, 404, ["{}"])
        if refusal := self.refusal(question):
            return _Response(self, refusal[0], [refusal[1]])
        tokens = question.get("max_tokens", 5)
        if question.get("stream"):
            event = json.dumps({"choices": [{"index": 0, "delta": {"content": "word"}}]})
            events = [f"data: {data}\n\n" for data in [event] * tokens + ["[DONE]"]]
            return _Response(self, 200, events, is_stream=True)
        await self._write(tokens)
        answer = {"choices": [{"index": 0, "message": {"content": "word" * tokens}}]}
        details = {"cached_tokens": self.cached_tokens}
        usage = {"prompt_tokens": 1, "completion_tokens": tokens, "prompt_tokens_details": details}
        return _Response(self, 200, [json.dumps(answer | {"usage": usage})])


@dataclass
class _Response(AbstractContextManager["_Response"]):
    server: Server
    status: int
    parts: list[str]
    is_stream: bool = False

    @property
    def is_read(self) -> bool:
        return not self.parts

    def header(self, _: bytes) -> None:
        return None

    read_all = Response.read_all

    async def read(self) -> bytes:
        if self.is_stream:
            await self.server.wait(1, needs_engine=True)
        return self.parts.pop(0).encode() if self.parts else b""

    def close(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        pass


class _Network(Upstreams):
    def __init__(self, servers: dict[Upstream, Server]) -> None:
        super().__init__(connect_seconds=3, first_byte_seconds=120, idle_seconds=60)
        self._servers = servers

    def _send(self, upstream: Upstream, path: str, body: bytes | None) -> Any:
        return self._servers[upstream].respond(path, json.loads(body or b"{}"))


@dataclass
class Payment:
    """Covers any request. `charges` has its closed receipts."""

    payer: str = "payer"
    cluster_id: ClusterId | None = None
    charges: list[Receipt] = field(default_factory=list)
    key: str = "key"
    held_usd6: int = 10**6
    promised_usd6: int = 0

    def receipt_id(self) -> bytes:
        return bytes(16)

    async def prepare(self, _: object) -> None:
        pass

    begin = prepare

    async def record(self, receipt: Receipt, *, is_open: bool, is_cut_off: bool = False) -> None:
        if not is_open:
            self.charges.append(receipt)

    def release(self) -> None:
        self.held_usd6 = 0


class SimulatedGateway:
    """Runs until its test ends."""

    def __init__(self, *servers: Server, rejects: bool = False) -> None:
        models = [
            replace(
                served_model("", server.cluster_id, **server.quote),
                upstream=Upstream(f"http://s{number}", server.slots),
            )
            for number, server in enumerate(servers)
        ]
        self.fleet = fleet(*models)
        self.slots = Slots(256, 300, rejects=rejects)
        network = _Network(dict(zip(self.fleet.by_server, servers, strict=True)))
        info = ModelInfo(self.fleet, network)
        parts: Any = {
            "fleet": self.fleet,
            "upstreams": network,
            "slots": self.slots,
            "model_info": info,
        }
        self.monitor = ServerMonitor(**parts, first_byte_seconds=120)
        self.serving = PaidInference(
            **parts,
            router=Router(),
            salts=CacheSalts(OPERATOR),
            journal=SimpleNamespace(require_working=lambda: None),
            clock=ManualClock(1_000),
            gateway=OPERATOR.address,
            metrics=Metrics(),
            image_check=ImageCheck(network),
            default_max_tokens=None,
        )
        self._loops = [asyncio.create_task(part.run()) for part in (info, self.monitor)]

    @classmethod
    async def start(cls, *servers: Server, rejects: bool = False) -> SimulatedGateway:
        """Return a gateway that has learned about its servers."""
        gateway = cls(*servers, rejects=rejects)
        await asyncio.sleep(4.5)
        return gateway

    def ask(
        self, payment: Payment | None = None, endpoint: Endpoint = Endpoint.CHAT, **fields: object
    ) -> asyncio.Task[bytes]:
        """Send a request. The task returns what the customer received."""
        messages = [{"role": "user", "content": "Hello"}]
        body = {"model": "m", "messages": messages, "max_tokens": 1, "seed": 1} | fields
        request = InferenceRequest.parse(
            endpoint, json.dumps(body).encode(), self.serving.reads_images
        )
        return asyncio.create_task(self.serve(request, payment or Payment()))

    async def serve(self, request: InferenceRequest, payment: Any) -> bytes:
        choices = self.serving.choices(request, ())
        request = await self.serving.prepared(request, choices)
        # Checking the payment lets other requests overtake this one.
        await asyncio.sleep(0)
        answer = await self.serving.serve(request, choices, payment, asyncio.Event().wait)
        if isinstance(answer, WholeAnswer):
            return answer.body
        try:
            return b"".join([piece async for piece in answer.pieces])
        finally:
            await answer.close()
