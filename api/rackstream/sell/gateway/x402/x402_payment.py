"""Pays for a request with one authorisation of x402's scheme `exact`.

1. The payment is settled in full just before the first byte of the answer is sent. If the
   authorisation could expire by then, it is settled earlier. The answer waits until the transfer is
   in a block, but not for confirmations.
2. The cost so far is recorded before each part of the answer is sent.
3. `release` records the final usage, and credits the unused part to the payer's balance. If no
   answer was sent, the whole payment is credited, even if it is settled only later.

If settling takes too long, the customer is told that the payment is pending. If somebody else has
already settled the payment, its unused part is refunded. An x402 receipt names no session key.
"""

from contextlib import suppress

from rackstream.base.store.journal import JournalEntry
from rackstream.base.store.x402_payments import AcceptedPayment
from rackstream.domain.errors import PaymentRefused, StoreUnavailable
from rackstream.domain.payments.receipts import NOBODY, Receipt
from rackstream.domain.payments.work import Work
from rackstream.domain.payments.x402 import PaymentResponse
from rackstream.domain.types import Address, ClusterId
from rackstream.sell.gateway.billing.request_payment import (
    MAX_ANSWER_SECONDS,
    ReceiptWriter,
)
from rackstream.sell.gateway.x402.exact_scheme import SETTLE_SECONDS, ExactScheme
from rackstream.sell.gateway.x402.external_settlements import PENDING


class PaymentUnsettled(PaymentRefused):
    """The payment failed or was not settled in time; `response` has the details."""

    def __init__(self, response: PaymentResponse) -> None:
        if response.error_reason == PENDING:
            message = (
                "the payment was not settled in time, so no answer was sent; once it is settled,"
                " all"
                " of it is credited to the payer's balance"
            )
        else:
            message = "the payment failed, so no answer was sent"
        super().__init__(response.error_reason or PENDING, message)
        self.response = response


class X402Payment:
    def __init__(
        self, exact: ExactScheme, payment: AcceptedPayment, receipt_writer: ReceiptWriter
    ) -> None:
        self._exact = exact
        self._payment = payment
        self._receipt_writer = receipt_writer
        self._has_output = False
        self._is_reserved = True
        self._work: Work | None = None
        self.payer: Address = payment.authorization.payer
        self.key = NOBODY
        self.cluster_id: ClusterId | None = payment.cluster_id

    @property
    def promised_usd6(self) -> int:
        return self._payment.authorization.value

    def receipt_id(self) -> bytes:
        """Derive the receipt's id from the payment, since each payment has exactly one receipt."""
        return self._payment.authorization.receipt_id

    def response(self, charge_usd6: int | None) -> PaymentResponse:
        return self._exact.response_for(self._payment)

    @property
    def held_usd6(self) -> int:
        return self._payment.authorization.value

    async def prepare(self, work: Work) -> None:
        """Settle the payment now if it could expire before the answer is ready."""
        now = self._receipt_writer.clock.now()
        if self._payment.authorization.valid_before < now + MAX_ANSWER_SECONDS + SETTLE_SECONDS:
            await self.begin(work)

    async def begin(self, work: Work) -> None:
        """Settle the payment before any part of the answer is sent."""
        self._work = work
        is_scheduled = self._payment.kind is not None
        if self._payment.state.is_paid and is_scheduled:
            return
        try:
            self._payment = await self._exact.settle_ahead(
                self._payment.authorization, model_id=work.model_id
            )
        except StoreUnavailable:
            # The settlement may or may not be scheduled, so the payment counts as pending. An
            # externally settled payment must be scheduled before it is served, or its refund would
            # be forgotten.
            if self._payment.state.is_paid:
                raise
        if not self._payment.state.is_paid:
            response = self._exact.response_for(self._payment)
            with suppress(StoreUnavailable):
                response = await self._exact.response(self._payment)
            raise PaymentUnsettled(response)

    async def record(self, receipt: Receipt, *, is_open: bool, is_cut_off: bool = False) -> None:
        assert self._work is not None
        stored = self._receipt_writer.signed(
            receipt, self._work, is_open=is_open, is_cut_off=is_cut_off
        )
        await self._receipt_writer.journal.write(
            JournalEntry(promised_usd6=0, signature=None, added_usd6=0, receipt=stored)
        )
        self._has_output = True

    def release(self) -> None:
        if self._is_reserved:
            self._is_reserved = False
            self._receipt_writer.journal.ended(self.receipt_id())
            self._exact.release(self._payment.authorization, has_output=self._has_output)
