"""Reserves payments of the scheme `exact` for requests, and records their use afterwards.

1. A payment is reserved for one request at a time, and only if its payer's balance covers all of
   that payer's unsettled payments.
2. The reservation is released when the request ends. If settlement was never requested, the payment
   is deleted and can be used again. If the payment was settled in advance, its usage is recorded
   now: the receipt's charge, or 0 if the customer got no output.
3. Failed database writes are retried. After a crash, the next process releases all reservations.
"""

import asyncio
from collections.abc import Collection
from typing import Final

from rackstream.base.store.journal import JournalStore
from rackstream.base.store.x402_payments import AcceptedPayment, ExactPaymentStore, SettlementKind
from rackstream.domain.errors import PaymentRefused
from rackstream.domain.formatting import exact_dollars
from rackstream.domain.payments.eip3009 import Authorization
from rackstream.domain.types import Address, Digest

INSUFFICIENT: Final = "invalid_exact_evm_insufficient_balance"


def wallet_too_low(needed_usd6: int, balance_usd6: int) -> PaymentRefused:
    """Build the error for a wallet whose balance does not cover its unsettled payments."""
    return PaymentRefused(
        INSUFFICIENT,
        f"the wallet has {exact_dollars(balance_usd6)}, but its unsettled payments need"
        f" {exact_dollars(needed_usd6)}: add stablecoin to it, or set a lower max_tokens",
        value=needed_usd6,
        limit=balance_usd6,
    )


class PaymentReservations:
    """Ensures that each x402 payment pays for one request only. The leader process runs this."""

    def __init__(self, store: ExactPaymentStore, journal: JournalStore) -> None:
        self._store = store
        self._journal = journal
        # The payer and nonce of each reserved payment.
        self._reserved: set[tuple[Address, Digest]] = set()
        # Released and not yet recorded, each with whether any output was sent for it.
        self._released: dict[Authorization, bool] = {}
        self._write_lock = asyncio.Lock()

    async def recover(self) -> None:
        """Release the reservations of a crashed process. Call once, before `reserve`."""
        for payment in await self._store.unfinished():
            self._released[payment.authorization] = True
        await self.flush()

    async def reserve(
        self, taken: AcceptedPayment, balance_usd6: int, paid: Collection[Authorization]
    ) -> None:
        """Reserve a payment for one request. `paid` lists mined payments that the database still
        shows as unsettled. Their amounts are already deducted from `balance_usd6`.

        Raises PaymentRefused if the payment was used before, or if the balance does not cover it.
        """
        authorization = taken.authorization
        async with self._write_lock:
            if authorization in self._released:
                await self._record(authorization)
            waiting = await self._store.unsettled(authorization.payer)
            if any(other.authorization.nonce == authorization.nonce for other in waiting):
                raise _already_used()
            unsettled_usd6 = sum(
                other.authorization.value for other in waiting if other.authorization not in paid
            )
            # An externally settled payment has already left the balance.
            if not taken.state.is_paid and unsettled_usd6 + authorization.value > balance_usd6:
                raise wallet_too_low(unsettled_usd6 + authorization.value, balance_usd6)
            try:
                is_new = await self._store.accept(taken)
            except BaseException:
                # No request holds the payment, and it may or may not be stored. `flush` finds out.
                if (authorization.payer, authorization.nonce) not in self._reserved:
                    self._released[authorization] = False
                raise
            if not is_new:
                raise _already_used()
            self._reserved.add((authorization.payer, authorization.nonce))

    def release(self, authorization: Authorization, *, has_output: bool) -> None:
        """End a reservation. A later `flush` records whether the request produced output."""
        self._reserved.discard((authorization.payer, authorization.nonce))
        self._released[authorization] = has_output

    async def flush(self) -> None:
        """Record the results of released payments. Raises StoreUnavailable."""
        for authorization in list(self._released):
            async with self._write_lock:
                if authorization in self._released:
                    await self._record(authorization)

    async def _record(self, authorization: Authorization) -> None:
        """Delete a released payment that was never scheduled, or record its missing usage."""
        known = await self._store.find(authorization.payer, authorization.nonce)
        if known is not None and known.kind is None:
            await self._store.delete(authorization)
        elif known is not None and known.kind is SettlementKind.AHEAD and known.used_usd6 is None:
            has_output = self._released[authorization]
            receipt = None
            if has_output:
                receipt = await self._journal.receipt(authorization.receipt_id)
            if receipt is None:
                await self._store.record_usage(authorization, 0, authorization.unused_hash)
            else:
                # The usage cannot exceed the payment.
                used = min(receipt.charge_usd6, authorization.value)
                await self._store.record_usage(authorization, used, receipt.hash)
        del self._released[authorization]


def _already_used() -> PaymentRefused:
    return PaymentRefused(
        "invalid_exact_evm_nonce_already_used", "this payment was used before: sign a new one"
    )
