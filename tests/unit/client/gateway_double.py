"""A test double of a gateway with its payment protocol but no model. It tracks spent, held and
promised amounts like a gateway, accepts only correctly signed vouchers, and can be configured to
cheat.
"""

import asyncio
import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, Response, StreamingResponse
from starlette.routing import Route

from rackstream.client.voucher_channel import Terms
from rackstream.domain.payments.vouchers import Lock, Voucher
from rackstream.domain.payments.x402 import (
    PAYMENT_REQUIRED_HEADER,
    PAYMENT_RESPONSE_HEADER,
    PAYMENT_SIGNATURE_HEADER,
    Offer,
    Payment,
    PaymentRequired,
    PaymentResponse,
)
from rackstream.domain.types import Address
from tests.support.servers.ports import standing_ports


@dataclass
class GatewayDouble:
    """A request costs `price_usd6` at most, and half of it in the end.

    Attributes:
        offer: The terms of its offers; the agreed ones unless it cheats.
        overcharge_usd6: Added to the amount that it needs.
        shows_voucher: Whether it proves the spent amount.
        refuses: Whether it rejects all requests.
        is_greedy: Whether it always asks for the most that a client may give.
        says_how_much: Whether it names the amount that a voucher needs.
        lock: The lock that it requires first, as in an offer.
        locked: The locks that it got with a valid signature.
        models: The entries of /v1/models. The model "down" has no working server.
        waits: Whether it answers nothing until the client leaves; `has_left` is then set.
    """

    terms: Terms
    limit_usd6: int = 10_000_000
    price_usd6: int = 1_000
    offer: Offer | None = None
    overcharge_usd6: int = 0
    shows_voucher: bool = True
    refuses: bool = False
    is_greedy: bool = False
    says_how_much: bool = True
    lock: dict[str, Any] | None = None
    locked: list[Lock] = field(default_factory=list)
    spent_usd6: int = 0
    held_usd6: int = 0
    best: Voucher | None = None
    used: set[int] = field(default_factory=set)
    used_above_usd6: int = 0
    calls: list[tuple[str, int]] = field(default_factory=list)
    headers: list[dict[str, str]] = field(default_factory=list)
    channel_status: int = 200
    models: list[dict[str, Any]] = field(default_factory=lambda: [{"id": "m", "object": "model"}])
    asked_models: list[str] = field(default_factory=list)
    waits: bool = False
    has_left: threading.Event = field(default_factory=threading.Event)

    @property
    def promised_usd6(self) -> int:
        return 0 if self.best is None else self.best.cumulative_usd6

    def collect(self) -> None:
        """Collect all promised amounts. Their vouchers are then public and cannot be used."""
        self.used.clear()
        self.used_above_usd6 = self.promised_usd6

    def app(self) -> Starlette:
        return Starlette(
            routes=[
                Route("/v1/channels/{payer}/{key}", self._channel),
                Route("/v1/chat/completions", self._complete, methods=["POST"]),
                Route("/v1/models", self._models),
            ]
        )

    async def _models(self, request: Request) -> Response:
        self._note(request, 200)
        return JSONResponse({"object": "list", "data": self.models})

    async def _channel(self, request: Request) -> Response:
        self._note(request, self.channel_status)
        if self.channel_status != 200:
            return Response(status_code=self.channel_status)
        proof = {}
        if self.best is not None and self.shows_voucher:
            proof = {"signature": self.best.payload()["signature"]}
        return JSONResponse(
            {
                "payer": request.path_params["payer"],
                "key": request.path_params["key"],
                "gateway": self.terms.gateway,
                "spentUsd6": str(self.spent_usd6),
                "heldUsd6": str(self.held_usd6),
                "promisedUsd6": str(self.promised_usd6),
                "limitUsd6": str(self.limit_usd6),
                "expiresAt": 2**40 - 1,
                "balanceUsd6": str(self.limit_usd6 - self.spent_usd6),
                "roomUsd6": str(self.limit_usd6 - self.spent_usd6 - self.held_usd6),
                "collectedUsd6": "0",
                "coveredUsd6": "0",
                **proof,
            }
        )

    async def _complete(self, request: Request) -> Response:
        body = await request.json()
        price = body.get("max_tokens") or self.price_usd6
        if body["model"] == "unknown":
            return JSONResponse({"detail": "no cluster here serves 'unknown'"}, 404)
        if body["model"] == "down":
            return JSONResponse({"detail": "no server for 'down' is available now"}, 503)
        self.asked_models.append(body["model"])
        is_new = self._take(request)
        due = self.spent_usd6 + self.held_usd6 + price
        if self.refuses or not is_new or due > self.promised_usd6 or not self._is_locked():
            self._note(request, 402)
            return self._ask(request, price, max(due, self.promised_usd6 + 1))
        self._note(request, 200)
        if self.waits:
            await request.receive()
            self.has_left.set()
            return Response()
        self.held_usd6 += price
        # Other requests can arrive while it works.
        await asyncio.sleep(0.005)
        self.held_usd6 -= price
        self.spent_usd6 += price // 2
        return self._answer(body, price // 2)

    def _is_locked(self) -> bool:
        if self.lock is None:
            return True
        return any(one.cover_usd6 >= int(self.lock["cumulativeUsd6"]) for one in self.locked)

    def _take(self, request: Request) -> bool:
        """Store a request's voucher if it is valid. Returns whether it is a new one."""
        brought = request.headers.get(PAYMENT_SIGNATURE_HEADER)
        if brought is None:
            return False
        payment = Payment.from_header(brought)
        assert payment.accepted.scheme == "voucher"
        voucher = Voucher.from_payload(payment.payload, self.terms.gateway)
        voucher.require_signed(self.terms.domain)
        lock = Lock.from_payload(payment.payload, voucher)
        if lock is not None:
            lock.require_signed(self.terms.domain)
            self.locked.append(lock)
        amount = voucher.cumulative_usd6
        if amount <= self.used_above_usd6 or amount in self.used:
            return False
        self.used.add(amount)
        if voucher.cumulative_usd6 > self.promised_usd6:
            self.best = voucher
        return True

    def _ask(self, request: Request, price: int, needed: int) -> Response:
        offer = self.offer or self.terms.offer
        extra = dict(offer.extra)
        if self.is_greedy:
            needed = self.promised_usd6 + price
        if self.says_how_much:
            extra["cumulativeUsd6"] = str(needed + self.overcharge_usd6)
        if not self._is_locked():
            extra["lock"] = self.lock
        required = PaymentRequired(
            "the voucher does not cover the request",
            str(request.url),
            (replace(offer, amount=price, extra=extra),),
        )
        return JSONResponse(
            {"error": {"message": required.error, "type": "payment_required", "code": None}},
            402,
            {PAYMENT_REQUIRED_HEADER: required.to_header(), "cache-control": "no-store"},
        )

    def _answer(self, body: dict[str, Any], charge: int) -> Response:
        told = PaymentResponse(
            True, self.terms.offer.network, payer=_payer(self.best), amount=charge
        )
        headers = {PAYMENT_RESPONSE_HEADER: told.to_header(), "receipt-id": "receipt-1"}
        if not body.get("stream"):
            choice = {"index": 0, "finish_reason": "stop"}
            message = {"role": "assistant", "content": f"paid {charge}"}
            usage = {"prompt_tokens": 1, "completion_tokens": 2, "total_tokens": 3}
            answer = {
                "id": "chatcmpl-1",
                "object": "chat.completion",
                "created": 1,
                "model": body["model"],
                "choices": [{**choice, "message": message}],
                "usage": usage,
            }
            return JSONResponse(answer, headers=headers)

        async def events() -> Any:
            for piece in ("paid ", str(charge)):
                chunk = {
                    "id": "chatcmpl-1",
                    "object": "chat.completion.chunk",
                    "created": 1,
                    "model": body["model"],
                    "choices": [{"index": 0, "delta": {"content": piece}, "finish_reason": None}],
                }
                yield f"data: {json.dumps(chunk)}\n\n"
                await asyncio.sleep(0.05)
            yield "data: [DONE]\n\n"

        return StreamingResponse(events(), media_type="text/event-stream", headers=headers)

    def _note(self, request: Request, status: int) -> None:
        self.calls.append((request.url.path, status))
        self.headers.append(dict(request.headers))

    @property
    def statuses(self) -> list[int]:
        """The statuses of all completion requests, in order."""
        return [status for path, status in self.calls if path == "/v1/chat/completions"]


def _payer(voucher: Voucher | None) -> Address | None:
    return None if voucher is None else voucher.payer


@contextmanager
def served(gateway_double: GatewayDouble) -> Iterator[str]:
    """Serve the double. Yields its URL."""
    port = standing_ports(1)[0]
    server = uvicorn.Server(uvicorn.Config(gateway_double.app(), port=port, log_level="error"))
    thread = threading.Thread(target=server.run)
    thread.start()
    try:
        while not server.started:
            time.sleep(0.01)
        yield f"http://127.0.0.1:{port}"
    finally:
        server.should_exit = True
        thread.join()
