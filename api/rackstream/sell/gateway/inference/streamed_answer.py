"""Sends a streamed answer, and charges it while it is sent.

1. Read the events that have arrived, meter them, and format them as one piece.
2. Store the charge so far.
3. Send the piece.
4. Under load, wait for the next tick (`ticks`), unless the answer has no output yet.

So the gateway can collect payment for all that it sent, even if the process is killed. An
interrupted answer is charged up to where it stopped, and for at most one piece more.
"""

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

from rackstream.base.clock import Clock
from rackstream.domain.errors import RackstreamError, UpstreamUnavailable
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.types import Digest
from rackstream.sell.gateway.billing.request_payment import RequestPayment
from rackstream.sell.gateway.inference.answer_format import AnswerFormat
from rackstream.sell.gateway.inference.answers import Usage, parse_answer
from rackstream.sell.gateway.inference.metering import Meter
from rackstream.sell.gateway.inference.upstream import DONE, UpstreamResponse, require_no_error
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.ticks import Ticks


class StreamedAnswer:
    """Relays a streamed answer, and charges for it while sending. Always call `close`.

    `count_input` asks the model server for the number of input tokens. It is used if the client
    disconnects before the stream has reported that number. `judge` gets the error that ended the
    stream, or None if it is whole; it is not called if the client leaves first. `close` calls
    `free_slot`.
    """

    def __init__(
        self,
        answer: UpstreamResponse,
        meter: Meter,
        payment: RequestPayment,
        receipt: Receipt,
        answer_format: AnswerFormat,
        metrics: Metrics,
        clock: Clock,
        *,
        ticks: Ticks,
        cached_price: int | None = None,
        count_input: Callable[[], Awaitable[int | None]] | None = None,
        judge: Callable[[BaseException | None], None] = lambda _: None,
        free_slot: Callable[[], None] = lambda: None,
    ) -> None:
        self._ticks = ticks
        self._cached_price = cached_price
        self._count_input = count_input
        self._judge = judge
        self._free_slot = free_slot
        self._uncharged = receipt
        self._answer = answer
        self._meter = meter
        self._payment = payment
        self._format = answer_format
        self._metrics = metrics
        self._clock = clock
        self._hash = hashlib.sha256()
        self._final_write: asyncio.Future[None] | None = None
        self._is_over = False
        self._error: RackstreamError | None = None
        self._is_whole = False
        self.receipt = receipt
        self.pieces = self._pieces()
        """The bytes for the client. Each piece is recorded before it is yielded."""

    def follows(self, sent: bytes) -> None:
        """Add the bytes that were sent before the stream to the receipt's hash of the answer."""
        self._hash.update(sent)

    async def _pieces(self) -> AsyncGenerator[bytes]:
        while True:
            piece = await self._read_piece()
            if self._is_over:
                break
            # Events before the first output cost nothing, and must not delay it.
            is_chargeable = self._meter.is_chargeable
            is_ticked = is_chargeable and self._ticks.seconds > 0
            if is_ticked:
                self._answer.pause()
            if piece:
                self._hash.update(piece)
                if is_chargeable:
                    await self._record(self._meter.so_far(), is_open=True)
                yield piece
            if is_ticked:
                await self._ticks.wait()
        # Judged before the client hears of it, so that its retry goes elsewhere.
        self._judge(self._error)
        self._is_whole = self._error is None
        if self._error is None:
            piece += self._format.end(self._meter.total())
        else:
            # The client gets the error as the last event. Earlier output stays charged.
            piece += self._format.failure(self._error, self._meter.total())
        self._hash.update(piece)
        await self._end()
        yield piece

    async def _read_piece(self) -> bytes:
        """Wait for events, meter them up to the stream's end, and format them for the client."""
        formatted = []
        try:
            for data in await self._events():
                if data == DONE:
                    self._is_over = True
                    break
                event = parse_answer(data)
                require_no_error(event, data)
                self._meter.take_event(event)
                formatted.append(self._format.event(event, data))
        except RackstreamError as error:
            self._is_over = True
            self._error = error
        return b"".join(formatted)

    async def _events(self) -> list[bytes]:
        """Wait for the server's next events. A complete answer needs no `[DONE]` from the server.
        Raises UpstreamUnavailable or UpstreamFault if the stream of any other answer ends."""
        try:
            if events := await self._answer.events():
                return events
        except RackstreamError:
            if not self._meter.is_complete:
                raise
        if not self._meter.is_complete:
            raise UpstreamUnavailable("the model's server ended the answer early")
        return [DONE]

    async def _record(self, usage: Usage, *, is_open: bool) -> None:
        if is_open:
            # Servers report cached tokens last, and a recorded charge must not fall.
            usage = usage._replace(cached=usage.input)
        answer_hash = Digest(self._hash.digest())
        now = self._clock.now()
        self.receipt = charged(self._uncharged, usage, self._cached_price, answer_hash, now)
        await self._payment.record(
            self.receipt, is_open=is_open, is_cut_off=not (is_open or self._is_whole)
        )
        if not is_open:
            self._metrics.served(self.receipt, is_overclaimed=self._meter.is_overclaimed())

    async def _end(self) -> None:
        """Record the final charge once. A cancelled caller does not interrupt the write."""
        if self._final_write is None:
            self._final_write = asyncio.ensure_future(
                self._record(self._meter.total(), is_open=False)
            )
        await asyncio.shield(self._final_write)

    async def close(self) -> None:
        """Close the upstream connection, charge what was sent, and free the rest of the payment."""
        try:
            await self.pieces.aclose()
            # Close the answer first, because the server may need the slot to count the prompt.
            self._answer.close()
            if self._meter.is_chargeable:
                try:
                    await self._complete_input()
                finally:
                    with suppress(RackstreamError):
                        await self._end()
        finally:
            self._payment.release()
            self._free_slot()
            self._answer.close()

    async def _complete_input(self) -> None:
        """Ask the server for the input's tokens, if the stream ended before reporting them."""
        if self._final_write is None and self._count_input and self._meter.lacks_input:
            tokens = await self._count_input()
            self._meter.take_input(tokens or 0)


def charged(
    receipt: Receipt, usage: Usage, cached_price: int | None, answer_hash: Digest, now: int
) -> Receipt:
    """Return a copy of an uncharged receipt with this usage and its charge."""
    price = receipt.price
    if cached_price is not None:
        price = price.with_cached_down(usage.input, usage.cached, cached_price)
    return replace(
        receipt,
        input_tokens=usage.input,
        output_tokens=usage.output,
        price=price,
        charge_usd6=price.charge_up_usd6(usage.input, usage.output),
        answer_hash=answer_hash,
        served_at=now,
    )
