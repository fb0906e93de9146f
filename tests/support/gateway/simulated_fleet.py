"""The gateway's routing, queue and health checks on a simulated clock, with simulated servers."""

import asyncio
import json
import selectors
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from functools import wraps
from types import SimpleNamespace
from typing import Any, Literal

from rackstream.base.http.pool import NotConnected, Response, ServerDisconnected
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.types import ClusterId
from rackstream.sell.gateway.inference.fleet import Choice
from rackstream.sell.gateway.inference.image_check import ImageCheck
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.monitors.server_monitor import ServerMonitor
from rackstream.sell.gateway.inference.paid_request import PaidInference, WholeAnswer
from rackstream.sell.gateway.inference.prompt_privacy import CacheSalts
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.router import Router
from rackstream.sell.gateway.inference.slots import Slots
from rackstream.sell.gateway.inference.upstream import Upstream, Upstreams
from rackstream.sell.gateway.metrics import Metrics
from tests.support.clock import ManualClock
from tests.unit.sell.gateway.test_fleet import FIRST, OPERATOR, fleet, served_model

Condition = Literal["working", "killed", "frozen", "engine frozen", "draining", "loading"]

ENDINGS = {
    "cut": None,
    "early end": [],
    "abort": ['{"choices": [{"index": 0, "delta": {}, "finish_reason": "abort"}]}', "[DONE]"],
    "crash": ['{"error": {"message": "out of memory", "code": 500}}', "[DONE]"],
    "busy": ['{"error": {"message": "the request was preempted", "code": 503}}', "[DONE]"],
    "junk": ["<html>"],
}
"""How a server can break an answer: its last events, or None if it drops the connection."""

SAFE_TOKENS = 2
"""A server that breaks answers still finishes those of this length."""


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
    `breaks` names one of ENDINGS. With `has_cache`, it counts real prompt tokens and cache hits.
    An answer runs to its limit, unless the last message is a number: then it has that many tokens.
    `software` says how it shows its queue. The fleet file has its `slots` if `has_stated_slots`.
    """

    slots: int = 4
    has_stated_slots: bool = True
    software: Literal["vllm", "sglang"] = "vllm"
    reported_slots: int | None = None
    cluster_id: ClusterId = FIRST
    quote: dict[str, Any] = field(default_factory=dict)
    cached_tokens: int = 0
    is_known: bool = True
    has_counters: bool = False
    has_tools: bool = True
    has_tokenizer: bool = True
    has_cache: bool = False
    context_tokens: int = 10_000
    breaks: str | None = None
    model: str = "own"
    refusal: Callable[[dict[str, Any]], tuple[int, str] | None] = lambda _: None
    condition: Condition = "working"
    changed_at: float = 0.0
    written_tokens: int = 0
    requests: int = 0
    asked: list[dict[str, Any]] = field(default_factory=list)
    longest_fed_seconds: float = 0.0
    """The longest time from a failure to a customer's request."""

    def __post_init__(self) -> None:
        self._engine = asyncio.Semaphore(self.slots)
        self._prompts = [""]

    def become(self, condition: Condition) -> None:
        self.condition = condition
        self.changed_at = now()

    def grow(self, *, by: int) -> None:
        self.slots += by
        for _ in range(by):
            self._engine.release()

    async def wait(self, seconds: float, *, needs_engine: bool) -> None:
        halts = ("frozen", "engine frozen") if needs_engine else ("frozen",)
        while self.condition != "killed" and (seconds > 0 or self.condition in halts):
            await asyncio.sleep(1)
            seconds -= 1
            self.written_tokens += self.condition not in halts
        if self.condition == "killed":
            raise ServerDisconnected

    async def _write(self, tokens: int) -> None:
        self.requests += 1
        try:
            async with self._engine:
                await self.wait(tokens, needs_engine=True)
        finally:
            self.requests -= 1

    def _state(self, path: str) -> str | None:
        """Answer a query about the server's counters, queue or capacity. SGLang has two ranks."""
        running = min(self.requests, self.slots)
        waiting = self.requests - running
        if path == "/metrics" and self.has_counters:
            return (
                f'# Tokens\nvllm:generation_tokens_total{{engine="0"}} {self.written_tokens:e}\n'
                f'vllm:num_requests_running{{engine="0"}} {running}.0\n'
                f'vllm:num_requests_waiting{{engine="0"}} {waiting}.0\n'
                f'vllm:num_requests_waiting_by_reason{{reason="capacity"}} {waiting}.0\n'
            )
        if path == "/v1/loads?include=core" and self.software == "sglang":
            first = {"num_running_reqs": running // 2, "num_waiting_reqs": 0}
            second = {"num_running_reqs": running - running // 2, "num_waiting_reqs": waiting}
            return json.dumps({"loads": [first, second]})
        if path == "/server_info" and self.reported_slots:
            rank = {"effective_max_running_requests_per_dp": self.reported_slots // 2}
            return json.dumps({"max_running_requests": None, "internal_states": [rank, rank]})
        return None

    async def respond(self, path: str, question: dict[str, Any]) -> _Response:
        if "seed" in question and path != "/tokenize":
            self.asked.append(question)
            if self.condition != "working":
                self.longest_fed_seconds = max(self.longest_fed_seconds, now() - self.changed_at)
        if self.condition in ("killed", "draining"):
            raise NotConnected from ConnectionRefusedError()
        await self.wait(0, needs_engine=False)
        if self.condition == "loading":
            return _Response(self, 503, ["{}"])
        if path == "/v1/models":
            card = {
                "id": self.model,
                "owned_by": self.software,
                "max_model_len": self.context_tokens if self.is_known else None,
            }
            return _Response(self, 200, [json.dumps({"data": [card]})])
        if state := self._state(path):
            return _Response(self, 200, [state])
        if path == "/tokenize" and self.has_tokenizer:
            return _Response(self, 200, [json.dumps({"count": _prompt_tokens(question)})])
        if path != Endpoint.CHAT or question["model"] != self.model:
            return _Response(self, 404, ["{}"])
        if refusal := self.refusal(question) or self._limit(question):
            return _Response(self, refusal[0], [refusal[1]])
        last = question["messages"][-1]["content"]
        tokens = question.get("max_tokens", 5)
        if isinstance(last, str) and last.isdigit():
            tokens = min(int(last), question.get("max_tokens", self.context_tokens))
        return await self._answer(question, tokens)

    def _limit(self, question: dict[str, Any]) -> tuple[int, str] | None:
        """Refuse a request that exceeds this server's abilities."""
        if question.get("tools") and not self.has_tools:
            return 400, f"{self.model} does not support tools"
        if _prompt_tokens(question) + question.get("max_tokens", 1) > self.context_tokens:
            return 400, f"the maximum context length is {self.context_tokens} tokens"
        return None

    async def _answer(self, question: dict[str, Any], tokens: int) -> _Response:
        is_broken = self.breaks is not None and tokens > SAFE_TOKENS
        if is_broken:
            tokens = SAFE_TOKENS
        head = {"id": f"cluster {self.cluster_id}"}
        if question.get("stream"):
            event = json.dumps(head | {"choices": [{"index": 0, "delta": {"content": "word"}}]})
            ending = ENDINGS[self.breaks] if is_broken else ["[DONE]"]
            events = [f"data: {data}\n\n" for data in [event] * tokens + (ending or [])]
            return _Response(self, 200, events, is_stream=True, is_cut=ending is None)
        await self._write(tokens)
        if is_broken and self.breaks == "abort":
            return _Response(self, 200, ENDINGS["abort"][:1])
        if is_broken:
            return _Response(self, 200, ['{"choices"'], is_cut=True)
        answer = head | {"choices": [{"index": 0, "message": {"content": "word" * tokens}}]}
        return _Response(self, 200, [json.dumps(answer | {"usage": self._usage(question, tokens)})])

    def _usage(self, question: dict[str, Any], tokens: int) -> dict[str, Any]:
        prompt_tokens = 1
        cached_tokens = self.cached_tokens
        if self.has_cache:
            prompt = "".join(message["content"] for message in question["messages"])
            prompt_tokens = len(prompt) // 4
            cached_tokens = max(len(old) for old in self._prompts if prompt.startswith(old)) // 4
            self._prompts.append(prompt)
        return {
            "prompt_tokens": prompt_tokens,
            "completion_tokens": tokens,
            "prompt_tokens_details": {"cached_tokens": cached_tokens},
        }


def _prompt_tokens(question: dict[str, Any]) -> int:
    return len(str(question["messages"])) // 4


@dataclass
class _Response(AbstractContextManager["_Response"]):
    server: Server
    status: int
    parts: list[str]
    is_stream: bool = False
    is_cut: bool = False

    @property
    def is_read(self) -> bool:
        return not (self.parts or self.is_cut)

    def header(self, _: bytes) -> None:
        return None

    read_all = Response.read_all

    async def read(self) -> bytes:
        if self.is_stream:
            await self.server.wait(1, needs_engine=True)
        if self.is_cut and not self.parts:
            raise ServerDisconnected
        return self.parts.pop(0).encode() if self.parts else b""

    def close(self) -> None:
        pass

    pause = close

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
                upstream=Upstream(
                    f"http://s{number}", server.slots if server.has_stated_slots else None
                ),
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
        self,
        payment: Payment | None = None,
        endpoint: Endpoint = Endpoint.CHAT,
        regions: Sequence[str] = (),
        **fields: object,
    ) -> asyncio.Task[bytes]:
        """Send a request. The task returns what the customer received."""
        messages = [{"role": "user", "content": "Hello"}]
        body = {"model": "m", "messages": messages, "max_tokens": 1, "seed": 1} | fields
        request = InferenceRequest.parse(
            endpoint, json.dumps(body).encode(), self.serving.reads_images
        )
        return asyncio.create_task(self.serve(request, payment or Payment(), regions))

    async def serve(
        self, request: InferenceRequest, payment: Any, regions: Sequence[str] = ()
    ) -> bytes:
        choices = self.serving.choices(request, regions)
        request = await self.serving.prepared(request, choices)
        # Checking the payment lets other requests overtake this one.
        await asyncio.sleep(0)
        return await self.answer(request, choices, payment)

    async def answer(self, request: InferenceRequest, choices: list[Choice], payment: Any) -> bytes:
        answer = await self.serving.serve(request, choices, payment, asyncio.Event().wait)
        if isinstance(answer, WholeAnswer):
            return answer.body
        try:
            return b"".join([piece async for piece in answer.pieces])
        finally:
            await answer.close()
