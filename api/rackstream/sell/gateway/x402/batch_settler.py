"""Settles payments of x402's scheme `exact` on chain, in batches.

1. Once the previous batch is mined, form a batch of due payments for one cluster and model, and
   store it.
2. Send the batch until it is mined, and again if a reorganisation removes its block. A request that
   waits for its payment continues as soon as the settler contract's event lists that payment.
3. Once the batch has enough confirmations, record each payment's outcome from these events. The
   contract skips a payment that is cancelled, expired or failing. It also skips one that somebody
   else has settled, which counts as paid.
4. If the batch was settled before its usage was known, report the usage in a second transaction,
   as soon as it is known for all of the batch's payments.

After a crash, the process continues with the stored batch. Sending a batch twice settles nothing
twice: the stablecoin accepts an authorisation only once.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.x402_payments import (
    AcceptedPayment,
    Batch,
    BatchState,
    ExactPaymentStore,
    PaymentState,
    SettlementKind,
)
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.contracts import Stablecoin, X402Settler
from rackstream.chain.views import Block, TransactionReceipt
from rackstream.domain.errors import ChainError, PaymentRefused, Unavailable
from rackstream.domain.payments.eip3009 import Authorization, batch_id, credit_words
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.merkle import merkle_root
from rackstream.domain.types import Address, Digest
from rackstream.kit.service.transactions.sender import PAUSE_SECONDS, Call, Sender
from rackstream.sell.gateway.x402.payment_reservations import PaymentReservations

_log = structlog.get_logger(__name__)

MAX_PAYMENTS: Final = 50
"""The maximum payments in a batch. About five million gas is then enough for all of them."""

NOT_MOVED: Final = "transaction_failed"
CANCELLED: Final = "authorization_cancelled"
"""NOT_MOVED and CANCELLED are the failures that a payer can cause. Both waste the gateway's gas."""

# Interval for checking a batch in progress.
_POLL_SECONDS: Final = 0.2

# A local chain mines at once.
_LOCAL_MINING_SECONDS: Final = 0.02

# Pause when there is nothing to do; `wake` ends it.
_IDLE_SECONDS: Final = 5.0


@dataclass(frozen=True, slots=True)
class _Outcome:
    state: PaymentState
    tx_hash: Digest | None = None
    reason: str | None = None


@dataclass(kw_only=True, eq=False, repr=False)
class BatchSettler:
    """Settles the x402 payments of one gateway. `run` is the background loop."""

    client: ChainClient
    stablecoin: Stablecoin
    settler: X402Settler
    store: ExactPaymentStore
    reservations: PaymentReservations
    sender: Sender
    gateway: Address
    clock: Clock
    confirmations: int | None

    def __post_init__(self) -> None:
        self._wake = asyncio.Event()
        self._changed = asyncio.Event()
        # The purpose of the batch that was sent and is not mined yet.
        self._sending: str | None = None
        self._followed: Block | None = None
        # The purposes of the batches that only awaited confirmations at that block.
        self._unconfirmed: set[str] = set()
        # Batches that are mined and not yet confirmed: the hash of the block, and the included
        # payments.
        self._mined_in: dict[int, bytes] = {}
        self._included: dict[int, dict[Authorization, _Outcome]] = {}

    def wake(self) -> None:
        self._wake.set()

    async def outcome(self, authorization: Authorization, seconds: float) -> AcceptedPayment:
        """Wait up to `seconds` for a payment to be mined or to fail, and return its state.

        Raises PaymentRefused if the payment was released unused; it can then be used again.
        """
        self.wake()
        deadline = asyncio.get_running_loop().time() + seconds
        while True:
            changed = self._changed
            known = await self.store.find(authorization.payer, authorization.nonce)
            if known is None:
                raise PaymentRefused(
                    "invalid_transaction_state",
                    "this payment was not collected, because its request was not served: you can"
                    " use the payment again",
                )
            outcome = self._outcome_in_block(known)
            if outcome is not None:
                return replace(known, state=outcome.state, tx_hash=outcome.tx_hash)
            left = deadline - asyncio.get_running_loop().time()
            if known.state.is_final or left <= 0:
                return known
            try:
                async with asyncio.timeout(left):
                    await changed.wait()
            except TimeoutError:
                continue

    def paid(self) -> set[Authorization]:
        """Payments that are in a block and not yet recorded as settled."""
        return {paid for outcomes in self._included.values() for paid in outcomes}

    def _outcome_in_block(self, known: AcceptedPayment) -> _Outcome | None:
        if known.state.is_final or known.batch_id is None:
            return None
        return self._included.get(known.batch_id, {}).get(known.authorization)

    async def transaction_of(self, known: AcceptedPayment) -> Digest | None:
        """The transaction that settled a payment, or else the last one that was sent for it."""
        if known.tx_hash is not None or known.batch_id is None:
            return known.tx_hash
        sent = await self.sender.store.of(f"settle/{known.batch_id}")
        return Digest(sent[-1].hash) if sent else None

    async def run(self, poll_seconds: float = _POLL_SECONDS) -> None:
        """Settle payments until cancelled. Requests wait while payments are gathered, and while a
        batch is mined. A small `poll_seconds` shortens the loop's pauses in both phases."""
        short_pause = min(poll_seconds, _POLL_SECONDS)
        while True:
            try:
                self._wake.clear()
                sent_before = self._sending
                if await self.step():
                    await self._pause(_IDLE_SECONDS)
                elif self._sending is None:
                    await self._until_next_block()
                elif self._sending != sent_before and not self.client.has_regular_blocks:
                    await asyncio.sleep(_LOCAL_MINING_SECONDS)
                    continue
                else:
                    await self._pause(short_pause)
            except Unavailable as error:
                _log.warning("settling is delayed", reason=error.message)
                await self._pause(PAUSE_SECONDS)
            except ChainError as error:
                _log.error("settling failed", reason=error.message)
                await self._pause(PAUSE_SECONDS)
            if self._wake.is_set():
                await asyncio.sleep(short_pause)

    async def _pause(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._wake.wait()

    async def _until_next_block(self) -> None:
        """Wait for a new block or a wake-up, while the open batches only await confirmations."""
        for _ in range(round(_IDLE_SECONDS / _POLL_SECONDS)):
            await self._pause(_POLL_SECONDS)
            if self._wake.is_set() or await self.client.block() != self._followed:
                return

    async def step(self) -> bool:
        """Advance the open batches and form new ones. Returns True if no batch remains open."""
        await self.reservations.flush()
        await self.sender.record_outcomes()
        self._sending = await self._follow()
        while self._sending is None and await self._form():
            self._sending = await self._follow()
        return self._sending is None and not await self.store.open_batches()

    async def _follow(self) -> str | None:
        """Advance the open batches. Returns the purpose of one that is sent but not mined yet."""
        batches = await self.store.open_batches()
        if not batches:
            return None
        newest = await self.client.block()
        if newest != self._followed:
            # Look at all batches again: a lagging node may have hidden a reorganisation.
            self._unconfirmed.clear()
        self._followed = newest
        confirmed = await self._confirmed_block(newest)
        for batch in batches:
            if batch.purpose in self._unconfirmed:
                continue
            mined = await self._mined(batch)
            if mined is None:
                is_closed = await self._close_if_unneeded(batch, confirmed)
                self._forget(batch)
                if not is_closed:
                    await self.sender.advance(Call(batch.purpose, batch.target, batch.calldata))
                    return batch.purpose
            elif mined.block_number <= confirmed.number:
                await self._record_batch(batch, mined, confirmed)
                self._forget(batch)
            else:
                if batch.state is BatchState.SETTLING:
                    await self._publish(batch, mined, newest)
                self._unconfirmed.add(batch.purpose)
        return None

    def _forget(self, batch: Batch) -> None:
        self._mined_in.pop(batch.id, None)
        self._included.pop(batch.id, None)

    # -- forming batches --------------------------------------------------------------------------

    async def _form(self) -> bool:
        """Form the next batch. Returns whether there was one to form."""
        used = await self.store.used_batches()
        if used:
            await self._allocate(used[0])
            return True
        payments = await self.store.due(MAX_PAYMENTS)
        if not payments:
            return False
        first = payments[0]
        root = None
        leaves = list[Digest]()
        if first.kind is SettlementKind.PLAIN:
            payments = payments[:1]
            target = self.stablecoin.address
            calldata = self.stablecoin.encode_transfer_with_authorization(first.payment)
        else:
            target = self.settler.address
            packed = b"".join(payment.payment.packed() for payment in payments)
            if first.kind is SettlementKind.AHEAD:
                calldata = self.settler.encode_settle_ahead(first.work, packed)
            else:
                leaves = _leaves(payments)
                root = merkle_root(leaves)
                unused = credit_words(map(_unused, payments))
                calldata = self.settler.encode_settle(first.work, packed, unused, root)
        now = self.clock.now_ms()
        await self.store.form(
            payments=payments,
            target=target,
            calldata=calldata,
            root=root,
            formed_at_ms=now,
            leaves=leaves,
        )
        return True

    async def _allocate(self, batch: Batch) -> None:
        """Report the usage of a batch that was settled in advance."""
        payments = await self.store.payments_in(batch.id)
        settled = [payment for payment in payments if payment.state is PaymentState.SETTLED]
        leaves = _leaves(settled)
        root = merkle_root(leaves)
        unused = []
        for payment in payments:
            if payment.state is PaymentState.SETTLED:
                unused.append(_unused(payment))
            else:
                unused.append(0)
        calldata = self.settler.encode_allocate(
            batch.work, batch.entries, credit_words(unused), root
        )
        await self.store.move(
            batch, BatchState.ALLOCATING, calldata=calldata, root=root, leaves=leaves
        )

    # -- recording outcomes -----------------------------------------------------------------------

    async def _confirmed_block(self, newest: Block) -> Block:
        depth = await depth_of(self.client, self.confirmations)
        if not depth:
            return newest
        return await self.client.block(max(newest.number - depth, 0))

    async def _mined(self, batch: Batch) -> TransactionReceipt | None:
        """Return the batch's mined transaction, or None. If several were mined, prefer the one that
        settled payments: the others had no effect."""
        without_effect = None
        for transaction in await self.sender.store.of(batch.purpose):
            mined = await self.client.receipt(transaction.hash)
            if mined is None or not mined.succeeded:
                continue
            if self.settler.settled_in(mined.logs, self.gateway):
                return mined
            if without_effect is None:
                without_effect = mined
        return without_effect

    async def _close_if_unneeded(self, batch: Batch, confirmed: Block) -> bool:
        """Close an unmined batch if it is no longer needed, and return whether it was closed. A
        batch is not needed if its payments have expired, or if somebody else has settled them. A
        pending usage report is not needed if the batch's money has already been paid out."""
        if batch.state is BatchState.ALLOCATING:
            pending_id = batch_id(self.gateway, batch.work, batch.entries)
            if await self.settler.pending_usd6(pending_id, block=confirmed.number):
                return False
            _log.warning("batch was allocated before its usage was reported", batch=batch.id)
            await self.store.move(batch, BatchState.CLOSED)
            return True
        payments = await self.store.payments_in(batch.id)
        has_unexpired = any(
            confirmed.time < payment.authorization.valid_before for payment in payments
        )
        if batch.kind is not SettlementKind.PLAIN and has_unexpired:
            # The settler skips payments that somebody else has settled, so the batch can still be
            # sent.
            return False
        outcomes = [await self._find_outcome(payment, confirmed) for payment in payments]
        if None in outcomes:
            return False
        await self._record(batch, payments, outcomes)
        await self.store.move(batch, BatchState.CLOSED)
        self._notify()
        return True

    async def _publish(self, batch: Batch, mined: TransactionReceipt, newest: Block) -> None:
        """Find which payments of a mined batch were paid, and wake the requests that await them."""
        if self._mined_in.get(batch.id) == mined.block_hash:
            return
        outcomes = {}
        payments = await self.store.payments_in(batch.id)
        are_settled = self._are_settled_by(batch, payments, mined)
        for payment, is_settled in zip(payments, are_settled, strict=True):
            outcome: _Outcome | None = _Outcome(PaymentState.SETTLED, Digest(mined.tx_hash))
            if not is_settled:
                outcome = await self._find_outcome(payment, newest)
            if outcome is not None and outcome.state.is_paid:
                outcomes[payment.authorization] = outcome
        self._included[batch.id] = outcomes
        self._mined_in[batch.id] = mined.block_hash
        self._notify()

    def _are_settled_by(
        self, batch: Batch, payments: Sequence[AcceptedPayment], mined: TransactionReceipt
    ) -> list[bool]:
        """Return for each payment whether the transaction settled it."""
        if batch.kind is SettlementKind.PLAIN:
            return [
                self.stablecoin.has_moved(mined.logs, payment.authorization) for payment in payments
            ]
        entries = self.settler.settled_in(mined.logs, self.gateway)
        # The event has two words for each payment, in the batch's order.
        return [
            tuple(entries[2 * place : 2 * place + 2]) == payment.authorization.entry
            for place, payment in enumerate(payments)
        ]

    async def _record_batch(
        self, batch: Batch, mined: TransactionReceipt, confirmed: Block
    ) -> None:
        """Store the outcome of each payment of a confirmed batch, and the batch's new state."""
        if batch.state is BatchState.ALLOCATING:
            await self.store.move(batch, BatchState.CLOSED)
            return
        payments = await self.store.payments_in(batch.id)
        entries = self.settler.settled_in(mined.logs, self.gateway)
        tx_hash = Digest(mined.tx_hash)
        outcomes = []
        are_settled = self._are_settled_by(batch, payments, mined)
        for payment, is_settled in zip(payments, are_settled, strict=True):
            if is_settled:
                outcomes.append(_Outcome(PaymentState.SETTLED, tx_hash))
                continue
            outcome = await self._find_outcome(payment, confirmed)
            if outcome is None:
                outcome = _Outcome(PaymentState.FAILED, tx_hash, NOT_MOVED)
            outcomes.append(outcome)
        await self._record(batch, payments, outcomes)
        awaits_usage = batch.kind is SettlementKind.AHEAD and bool(entries)
        state = BatchState.WAITING if awaits_usage else BatchState.CLOSED
        await self.store.move(batch, state, entries=entries)
        self._notify()

    async def _find_outcome(self, payment: AcceptedPayment, confirmed: Block) -> _Outcome | None:
        """Find out whether a payment expired, was cancelled or was settled by somebody else.
        Returns None if the gateway can still settle it."""
        authorization = payment.authorization
        if not await self.stablecoin.is_used(
            authorization.payer, authorization.nonce, block=confirmed.number
        ):
            if confirmed.time < authorization.valid_before:
                return None
            reason = "invalid_exact_evm_payload_authorization_valid_before"
            return _Outcome(PaymentState.FAILED, None, reason)
        depth = await depth_of(self.client, self.confirmations)
        used = await self.stablecoin.used_in(
            authorization.payer,
            authorization.nonce,
            # Another node or a reorganisation may have it in an earlier block.
            from_block=max(payment.from_block - depth, 0),
            to_block=confirmed.number,
        )
        mined = None if used is None else await self.client.receipt_of(used)
        if mined is not None and self.stablecoin.has_moved(mined.logs, authorization):
            return _Outcome(PaymentState.EXTERNAL, Digest(mined.tx_hash))
        return _Outcome(PaymentState.FAILED, None, CANCELLED)

    async def _record(
        self, batch: Batch, payments: Sequence[AcceptedPayment], outcomes: Sequence[_Outcome | None]
    ) -> None:
        for payment, outcome in zip(payments, outcomes, strict=True):
            assert outcome is not None
            log = _log.info if outcome.state is PaymentState.SETTLED else _log.warning
            log(
                "payment",
                batch=batch.id,
                payer=payment.authorization.payer,
                nonce=to_hex(payment.authorization.nonce),
                state=str(outcome.state),
                reason=outcome.reason,
            )
            await self.store.settle(
                payment.authorization, outcome.state, tx_hash=outcome.tx_hash, reason=outcome.reason
            )

    def _notify(self) -> None:
        """Wake the requests that wait for an outcome."""
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()


def _unused(payment: AcceptedPayment) -> int:
    assert payment.used_usd6 is not None
    return payment.authorization.value - payment.used_usd6


def _leaves(payments: Sequence[AcceptedPayment]) -> list[Digest]:
    """Return the payments' receipt hashes, which are the batch's Merkle leaves."""
    return [payment.receipt_hash for payment in payments if payment.receipt_hash is not None]
