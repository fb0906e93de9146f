"""What a customer gets and pays, with the streams and errors of other people's model servers."""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import nullcontext
from dataclasses import dataclass, field
from typing import Any, cast
from unittest.mock import Mock

import pytest

from rackstream.base.clock import SystemClock
from rackstream.domain.errors import UpstreamUnavailable
from rackstream.domain.payments.prices import Price
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.sell.gateway.billing.request_payment import RequestPayment
from rackstream.sell.gateway.inference.metering import Meter
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.streamed_answer import StreamedAnswer
from rackstream.sell.gateway.inference.upstream import Upstream, UpstreamAnswered, Upstreams
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.ticks import MAX_TICK_SECONDS, Ticks
from tests.support.gateway.model_servers import DIALECTS, End, ModelServer, Refusal

PROMPT = "p" * 600
TEXT = "one two three four"
ZERO = Address("0x" + "0" * 40)
INPUT_PRICE = 1
PROMPT_TOKENS = 7
ANSWER_TOKENS = 5
"""The usage that the server's double reports."""


@dataclass
class Payment:
    """Keeps the receipts instead of writing them."""

    receipts: list[tuple[Receipt, bool]] = field(default_factory=list)
    is_released: bool = False

    async def record(self, receipt: Receipt, *, is_open: bool, is_cut_off: bool = False) -> None:
        self.receipts.append((receipt, is_open))

    def release(self) -> None:
        self.is_released = True


@dataclass
class Customer:
    """Asks a model server through the gateway's classes."""

    server: ModelServer
    upstreams: Upstreams
    upstream: Upstream
    payment: Payment = field(default_factory=Payment)
    ticks: Ticks = field(default_factory=Ticks)

    async def asks(self, cached_price: int | None = None, **fields: Any) -> StreamedAnswer:
        body = {"model": "m", "stream": True, "messages": [{"role": "user", "content": PROMPT}]}
        request = InferenceRequest.parse(Endpoint.CHAT, json.dumps(body | fields).encode())
        answer = await self.upstreams.post(
            self.upstream,
            request.endpoint,
            request.for_upstream("m", max_tokens=100, is_counted=False),
            is_stream=True,
        )
        meter = Meter(request.prompt, request.max_usage(100), None)
        nothing = Digest(bytes(32))
        receipt = Receipt(
            bytes(16), ZERO, ZERO, ZERO, 0, ClusterId(1), "m", nothing, nothing, 0, 0,
            Price(INPUT_PRICE, 1), 0, 0,
        )  # fmt: skip
        return StreamedAnswer(
            answer, meter, cast(RequestPayment, self.payment), receipt,
            request.answer_format(receipt.id, 0), Metrics(), SystemClock(),
            ticks=self.ticks, cached_price=cached_price,
        )  # fmt: skip

    async def reads(self, **fields: Any) -> list[Any]:
        """The events of a whole stream; the last is "[DONE]", or an error."""
        answer = await self.asks(**fields)
        try:
            sent = b"".join([piece async for piece in answer.pieces]).decode()
        finally:
            await answer.close()
        data = [event.removeprefix("data: ") for event in sent.split("\n\n") if event]
        return [one if one == "[DONE]" else json.loads(one) for one in data]

    @property
    def charged(self) -> tuple[int, int]:
        receipt, is_open = self.payment.receipts[-1]
        assert not is_open
        assert self.payment.is_released
        return receipt.input_tokens, receipt.output_tokens


@pytest.fixture(scope="module", params=DIALECTS, ids=lambda one: one.name)
def server(request: pytest.FixtureRequest) -> Iterator[ModelServer]:
    with ModelServer(request.param) as running:
        yield running


@pytest.fixture
async def customer(server: ModelServer) -> AsyncIterator[Customer]:
    server.plays()
    upstreams = Upstreams(connect_seconds=30, first_byte_seconds=30, idle_seconds=30)
    yield Customer(server, upstreams, Upstream(server.url, 1))
    await upstreams.close()


def text_of(events: list[Any]) -> str:
    choices = [choice for event in events[:-1] for choice in event.get("choices", ())]
    return "".join(choice["delta"].get("content") or "" for choice in choices)


async def test_pieces__cached_input_is_free__input_is_charged_only_in_the_final_receipt(customer):
    customer.server.plays(pause_seconds=0.002)
    await customer.reads(cached_price=0)

    # Until the end, any of the input may turn out to be cached.
    prices = {
        (is_open, receipt.price.input)
        for receipt, is_open in customer.payment.receipts
        if receipt.input_tokens
    }
    assert all(price == 0 for is_open, price in prices if is_open)
    assert {price for is_open, price in prices if not is_open} == {INPUT_PRICE}


async def test_pieces__usage_not_requested__has_none(customer):
    events = await customer.reads()

    assert events[-1] == "[DONE]"
    assert text_of(events) == TEXT
    assert all(event["choices"] and not event.get("usage") for event in events[:-1])
    assert customer.charged == (PROMPT_TOKENS, ANSWER_TOKENS)


@pytest.mark.parametrize("n", [1, 2])
async def test_pieces__usage_requested__is_in_the_last_event_only(customer, n):
    events = await customer.reads(n=n, stream_options={"include_usage": True})

    *others, last, done = events
    answers = n if customer.server.dialect.answers_n else 1
    assert done == "[DONE]"
    assert last["choices"] == []
    assert last["usage"]["prompt_tokens"] == PROMPT_TOKENS
    assert last["usage"]["completion_tokens"] == ANSWER_TOKENS * answers
    assert last["usage"]["total_tokens"] == PROMPT_TOKENS + ANSWER_TOKENS * answers
    assert last["id"] == others[0]["id"]
    assert all(event["choices"] and not event.get("usage") for event in others)
    assert customer.charged == (PROMPT_TOKENS, ANSWER_TOKENS * answers)


async def test_pieces__complete_without_done__is_no_error(customer):
    customer.server.plays(end=End.NO_DONE)

    events = await customer.reads()

    assert text_of(events) == TEXT
    assert events[-1] == "[DONE]"
    assert customer.charged == (PROMPT_TOKENS, ANSWER_TOKENS)


@pytest.mark.parametrize("end", [End.CUT, End.SILENCE, End.ERROR])
async def test_pieces__server_fails__ends_with_an_error_and_charges_what_was_sent(customer, end):
    """The server fails after two tokens."""
    customer.server.plays(end=end)
    if end is End.SILENCE:
        customer.upstreams._idle_seconds = 1

    events = await customer.reads()

    assert text_of(events) == "one two"
    assert events[-1]["error"]["message"]
    input_tokens, output_tokens = customer.charged
    # Estimated, if the server does not report usage before the end.
    assert input_tokens == (
        PROMPT_TOKENS if customer.server.dialect.has_running_usage else len(PROMPT) // 6
    )
    assert output_tokens == 2


@pytest.mark.parametrize("end", [End.CUT, End.ERROR])
async def test_pieces__server_fails_before_any_text__costs_nothing(customer, end):
    customer.server.plays(end=end, events=1)

    events = await customer.reads()

    assert events[-1]["error"]["message"]
    assert customer.charged == (0, 0)


async def test_close__client_left_while_more_arrived__charges_what_was_sent(customer):
    customer.server.plays(text=("a",) * 90, pause_seconds=0.1)
    answer = await customer.asks()
    sent = b""
    async for piece in answer.pieces:
        sent += piece
        if b'"a"' in sent:
            break
    await asyncio.sleep(0.3)

    await answer.close()

    _, output_tokens = customer.charged
    assert output_tokens == sent.count(b'"a"') < 90


async def test_pieces__a_tick_of_an_hour__sends_and_charges_the_first_token_at_once(customer):
    customer.ticks = Mock(seconds=3_600, wait=asyncio.Event().wait)
    customer.server.plays(text=("a",) * 90, pause_seconds=0.02)
    answer = await customer.asks()
    sent = b""
    while b'"a"' not in sent:
        sent += await anext(answer.pieces)
    (stored, _), *later = customer.payment.receipts

    await answer.close()

    assert later == []
    assert stored.output_tokens == customer.charged[1] == sent.count(b'"a"')


@pytest.mark.parametrize(("end", "tokens"), [(End.DONE, 41), (End.CUT, 40)])
async def test_pieces__under_load__stores_once_a_tick_and_loses_no_token(customer, end, tokens):
    customer.ticks = Ticks(streams=1_000)
    customer.server.plays(text=("a",) * 40, pause_seconds=0.001, end=end, events=41)
    clock = asyncio.get_running_loop()
    started = clock.time()

    events = await customer.reads()

    assert text_of(events) == "a" * 40
    assert customer.charged[1] == tokens
    ticks = (clock.time() - started) / MAX_TICK_SECONDS
    # Besides the ticks: the first token, a begun tick, and the end.
    assert len(customer.payment.receipts) <= ticks + 3


def test_ticks__number_of_streams__sets_their_length():
    lengths = [Ticks(streams).seconds for streams in (1, 8, 25, 1_000)]
    assert lengths == [0, 0, 0.05, MAX_TICK_SECONDS]


@pytest.mark.parametrize(
    "refusal", [Refusal.CONTEXT, Refusal.TEMPLATE, Refusal.TOOLS], ids=lambda one: one.name
)
async def test_post__invalid_request__is_answered_with_the_reason(customer, refusal):
    customer.server.plays(refusal=refusal)

    with pytest.raises(UpstreamAnswered) as refused:
        await customer.asks()

    assert refused.value.status in (400, 422)
    error = json.loads(refused.value.body)["error"]
    assert error["message"] == refused.value.message
    assert error["type"]
    assert customer.upstream.failures == 0
    assert not customer.upstream.has_recently_failed(asyncio.get_running_loop().time())


@pytest.mark.parametrize(
    ("refusal", "failures", "is_avoided"),
    [
        (Refusal.NO_MODEL, 0, False),
        (Refusal.BUSY, 0, True),
        (Refusal.CRASH, 1, True),
    ],
)
async def test_post__server_side_error__is_unavailable_and_hides_the_servers_message(
    customer, refusal, failures, is_avoided
):
    """Failures within one backoff period count as one."""
    customer.server.plays(refusal=refusal)

    for _ in range(3):
        with pytest.raises(UpstreamUnavailable) as failed:
            await customer.asks()

    shape = customer.server.dialect.refuse(refusal)[1]
    error = shape.get("error", shape)
    assert (error if isinstance(error, str) else error["message"]) not in failed.value.message
    assert customer.upstream.failures == failures
    now = asyncio.get_running_loop().time()
    assert customer.upstream.has_recently_failed(now) is is_avoided


async def test_post__prompt_takes_longer_than_the_idle_timeout__still_succeeds(customer):
    customer.upstreams._idle_seconds = 1
    customer.server.plays(prompt_seconds=1.2)
    assert text_of(await customer.reads()) == TEXT


@pytest.mark.parametrize("end", [End.CUT, End.ERROR])
async def test_post__stream_fails_at_once__is_unavailable_and_free(customer, end):
    customer.server.plays(end=end, events=0)
    # The first event of Ollama's stream is an empty text; only its end shows that it failed.
    is_late = end is End.ERROR and customer.server.dialect.name == "Ollama"

    with nullcontext() if is_late else pytest.raises(UpstreamUnavailable):
        events = await customer.reads()
        assert events[-1]["error"]["message"]
        assert customer.charged == (0, 0)

    assert customer.upstream.failures == (not is_late)
