"""Sends a streamed answer, and charges it while it is sent.

Each piece's charge is stored before the piece is sent. Pieces that arrive during a database write
share the next write. So the gateway can collect payment for all that it sent, even if the process
is killed. An interrupted answer is charged up to where it stopped.
"""

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import Final

from rackstream.base.clock import Clock
from rackstream.domain.errors import RackstreamError, UpstreamUnavailable
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.types import Digest
from rackstream.sell.gateway.billing.request_payment import RequestPayment
from rackstream.sell.gateway.inference.answer_format import AnswerFormat
from rackstream.sell.gateway.inference.answers import Usage, parse_answer
from rackstream.sell.gateway.inference.metering import Meter
from rackstream.sell.gateway.inference.upstream import UpstreamResponse, require_no_error
from rackstream.sell.gateway.metrics import Metrics

# Buffer for a stream whose client reads more slowly than the server writes.
_MAX_WAITING_BYTES: Final = 256 * 1024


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
        cached_price: int | None = None,
        count_input: Callable[[], Awaitable[int | None]] | None = None,
        judge: Callable[[BaseException | None], None] = lambda _: None,
        free_slot: Callable[[], None] = lambda: None,
    ) -> None:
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
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._arrived = asyncio.Event()
        self._taken = asyncio.Event()
        self._final_write: asyncio.Future[None] | None = None
        self._is_whole = False
        self.receipt = receipt
        self.pieces = self._pieces()
        """The bytes for the client. Each piece is recorded before it is yielded."""

    def follows(self, sent: bytes) -> None:
        """Add the bytes that were sent before the stream to the receipt's hash of the answer."""
        self._hash.update(sent)

    async def _pieces(self) -> AsyncGenerator[bytes]:
        reading = asyncio.create_task(self._read(), name="upstream stream")
        try:
            while True:
                await self._arrived.wait()
                self._arrived.clear()
                is_over = reading.done()
                piece, error = self._take()
                if is_over or error is not None:
                    # The client gets the error as the last event. Earlier output stays charged.
                    if error is None:
                        error = self._failure(reading)
                    # Judged before the client hears of it, so that its retry goes elsewhere.
                    self._judge(error)
                    self._is_whole = error is None
                    usage = self._meter.total()
                    if error is None:
                        piece += self._format.end(usage)
                    else:
                        piece += self._format.failure(error, usage)
                    self._hash.update(piece)
                    await self._end()
                    yield piece
                    return
                if piece:
                    self._hash.update(piece)
                    await self._record(self._meter.so_far(), is_open=True)
                    yield piece
        finally:
            reading.cancel()

    def _take(self) -> tuple[bytes, BaseException | None]:
        """Meter the events that have arrived, up to an error, and format them for the client.

        Events are metered only just before sending, so that unsent output is never charged.
        """
        waiting = self._waiting
        self._waiting = []
        self._waiting_bytes = 0
        self._taken.set()
        piece = bytearray()
        for data in waiting:
            try:
                piece += self._event(data)
            except RackstreamError as error:
                return bytes(piece), error
        return bytes(piece), None

    def _event(self, data: bytes) -> bytes:
        event = parse_answer(data)
        require_no_error(event, data)
        self._meter.take_event(event)
        return self._format.event(event, data)

    def _failure(self, reading: asyncio.Task[bool]) -> BaseException | None:
        """Return the error that cut the stream short, or None if the answer is complete. An answer
        can be complete even if the server never sent the closing `[DONE]` event."""
        error = reading.exception()
        has_closing_event = error is None and reading.result()
        if self._meter.is_complete or has_closing_event:
            return None
        return error or UpstreamUnavailable("the model's server ended the answer early")

    async def _read(self) -> bool:
        """Read events until the stream ends. Returns whether it ended with `[DONE]`."""
        try:
            async for data in self._answer.events():
                if data == b"[DONE]":
                    return True
                self._waiting.append(data)
                self._waiting_bytes += len(data)
                self._arrived.set()
                while self._waiting_bytes > _MAX_WAITING_BYTES:
                    self._taken.clear()
                    await self._taken.wait()
            return False
        finally:
            # The callback runs after this task is done, so `_pieces` sees it as done.
            asyncio.get_running_loop().call_soon(self._arrived.set)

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
            if self._meter.has_begun:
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
