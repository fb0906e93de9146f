"""A request that was charged before its gateway was killed, and a stream that has to wait."""

import asyncio
import hashlib
from types import SimpleNamespace
from typing import Any, cast

import pytest
from fastapi import Request, Response

from rackstream.base.store.journal import StoredReceipt
from rackstream.domain.errors import UpstreamUnavailable
from rackstream.domain.payments.prices import Price
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.work import Work
from rackstream.domain.payments.x402 import PaymentResponse
from rackstream.domain.types import Address, ClusterId, Digest, Signature
from rackstream.sell.gateway import answering
from rackstream.sell.gateway.answering import answer
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.receipt_json import receipt_content, receipt_of
from rackstream.sell.gateway.billing.recent_answers import KEPT_SECONDS, RecentAnswers, RequestName
from rackstream.sell.gateway.billing.request_payment import RequestPayment
from rackstream.sell.gateway.gateway import Gateway
from rackstream.sell.gateway.inference.paid_request import WholeAnswer
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import Upstream, Upstreams
from tests.support.gateway.model_servers import ModelServer, Play, Vllm
from tests.unit.sell.gateway.test_streamed_answer import Customer

BODY = b'{"model": "m", "prompt": "hi", "max_tokens": 5}'
PAYER, KEY, GATEWAY = (Address("0x" + digit * 40) for digit in "129")
NAME = RequestName(PAYER, KEY, "order-1", bytes([7]) * 16)
NOW = 1_800_000_000


class NewChargeStarted(Exception):
    """The request was about to be charged."""


class RestartedGateway:
    """A gateway that has charged the request at cluster 1, and can now serve it only at
    `cluster_id`. It keeps no answers, as if they were too large.
    """

    def __init__(self, charged_at: int, cluster_id: int = 2) -> None:
        self.recent_answers = RecentAnswers(max_bytes=0)
        self.metrics = SimpleNamespace(payment_checked=lambda _: None)
        self.terms = SimpleNamespace(chain_id=31337)
        self.is_working = True
        self._cluster_id = ClusterId(cluster_id)
        self.fleet = SimpleNamespace(models=["m"])
        self.payment_methods = self.serving = self.journal_store = self
        self._charged_at = charged_at

    def now(self) -> int:
        return NOW

    async def request_name(self, *_: object) -> RequestName:
        return NAME

    async def receipt_id_of(self, name: RequestName) -> bytes:
        return name.digest

    def reads_images(self, _: str) -> bool:
        return False

    def choices(self, *_: object) -> list[Any]:
        return []

    async def prepared(self, request: InferenceRequest, _: list[Any]) -> InferenceRequest:
        return request

    def costs(self, *_: object) -> dict[ClusterId, Cost]:
        return {self._cluster_id: Cost(1, 1, 1, 1)}

    async def serve(self, _: Any, __: Any, payment: RequestPayment, ___: Any) -> WholeAnswer:
        if not self.is_working:
            raise UpstreamUnavailable("no server could answer")
        stored = await self.receipt(payment.receipt_id())
        return WholeAnswer(b"yes", "text/plain", receipt_of(stored))

    async def receipt(self, receipt_id: bytes) -> StoredReceipt:
        digest = Digest(hashlib.sha256(BODY).digest())
        receipt = Receipt(
            receipt_id, GATEWAY, PAYER, KEY, 10, ClusterId(1), "m", digest, digest,
            1, 5, Price(1, 1), 1, self._charged_at,
        )  # fmt: skip
        return StoredReceipt(
            receipt_id, PAYER, KEY, Work(ClusterId(1)), 1, self._charged_at,
            receipt_content(receipt), digest, Signature(bytes(65)), is_open=False,
        )  # fmt: skip

    async def accept(self, *_: object, **__: object) -> None:
        raise NewChargeStarted


async def ask(gateway: RestartedGateway, body: bytes = BODY) -> Response:
    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": body, "more_body": False}

    scope = {
        "type": "http", "method": "POST", "scheme": "http", "server": ("gateway", 80),
        "path": "/v1/completions", "query_string": b"", "headers": [],
    }  # fmt: skip
    return await answer(Request(scope, receive), cast(Gateway, gateway), Endpoint.COMPLETIONS)


@pytest.mark.parametrize(
    ("age", "expected"), [(5, UpstreamUnavailable), (KEPT_SECONDS + 1, NewChargeStarted)]
)
async def test_answer__retry_at_another_cluster__is_charged_anew_only_after_the_retry_period(
    age, expected
):
    """The request was charged at cluster 1, but only cluster 2 can serve it now."""
    with pytest.raises(expected):
        await ask(RestartedGateway(charged_at=NOW - age, cluster_id=2))


async def test_answer__charged_before__is_served_once_without_a_charge():
    gateway = RestartedGateway(charged_at=NOW - 5, cluster_id=1)
    # A failed attempt does not use up the free repetition.
    gateway.is_working = False
    with pytest.raises(UpstreamUnavailable):
        await ask(gateway)
    gateway.is_working = True
    assert (await ask(gateway)).body == b"yes"

    with pytest.raises(NewChargeStarted):
        await ask(gateway)


async def stream_after_keep_alives(monkeypatch, outcome, *, leaves=False):
    """What a customer receives if its stream waits for two comments, and then for `outcome`."""
    monkeypatch.setattr(answering, "KEEP_ALIVE_SECONDS", 0.001)
    gateway = RestartedGateway(charged_at=NOW)
    sent = []
    has_waited = asyncio.Event()
    paid = PaymentResponse(True, "eip155:1", payer=PAYER)

    async def accept(*_, **__):
        return SimpleNamespace(response=lambda _: paid, receipt_id=lambda: bytes(16))

    async def serve(*_):
        await has_waited.wait()
        return await outcome()

    async def send(message):
        sent.append(message.get("body", b""))
        if len(sent) == 3:
            has_waited.set()

    async def receive():
        await (has_waited if leaves else asyncio.Event()).wait()
        return {"type": "http.disconnect"}

    gateway.accept, gateway.serve, gateway.name = accept, serve, None
    response = await ask(gateway, b'{"model": "m", "prompt": "hi", "stream": true}')
    await response({"type": "http"}, receive, send)
    body = b"".join(sent)
    assert body.startswith(b": keep-alive\n\n" * 2)
    return body


async def test_answer__stream_waits__keep_alive_comments_are_in_the_receipts_hash(monkeypatch):
    upstreams = Upstreams(connect_seconds=60, first_byte_seconds=60, idle_seconds=60)
    with ModelServer(Vllm()) as server:
        customer = Customer(server, upstreams, Upstream(server.url, stated_slots=1))
        body = await stream_after_keep_alives(monkeypatch, customer.asks)
        await upstreams.close()
    assert body.endswith(b"data: [DONE]\n\n")
    assert customer.charged == (Play().prompt_tokens, Play().output_tokens)
    assert customer.payment.receipts[-1][0].answer_hash == hashlib.sha256(body).digest()


async def test_answer__stream_waits_and_then_fails__ends_with_the_error(monkeypatch):
    async def fail():
        raise UpstreamUnavailable("all servers are busy")

    assert b'data: {"error":{"message":"all servers' in await stream_after_keep_alives(
        monkeypatch, fail
    )


async def test_answer__customer_leaves_while_waiting__the_work_is_stopped(monkeypatch):
    work = asyncio.get_running_loop().create_future()
    await stream_after_keep_alives(monkeypatch, lambda: work, leaves=True)
    assert work.cancelled()
