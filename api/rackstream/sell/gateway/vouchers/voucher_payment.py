"""Pays for a request from a channel of InferencePayments, by voucher or API key."""

import asyncio
import secrets
from dataclasses import replace
from functools import partial
from itertools import count

from rackstream.base.store.journal import JournalEntry
from rackstream.domain.errors import Busy
from rackstream.domain.payments.receipts import RECEIPT_ID_BYTES, Receipt
from rackstream.domain.payments.vouchers import NO_LIMITS, ClientLimits, Lock, Voucher
from rackstream.domain.payments.work import Work
from rackstream.domain.payments.x402 import PaymentResponse, network_of
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import ClusterId
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.request_payment import LockNeeded, ReceiptWriter
from rackstream.sell.gateway.vouchers.credit_queues import POLL_SECONDS, CreditQueues
from rackstream.sell.gateway.vouchers.ledger import Channel, Hold
from rackstream.sell.gateway.vouchers.locks import ChannelLocks


class VoucherPayment:
    """Pays for one request from a payment channel, by voucher or API key.

    For an API key, `signer` is the session key inside it. For a voucher, `signer` is None, and
    `client_lock` may be the payer's signed consent to lock funds. If no `receipt_id` is given, a
    random one is used.
    """

    def __init__(
        self,
        channel: Channel,
        receipt_writer: ReceiptWriter,
        locks: ChannelLocks,
        *,
        signer: Signer | None = None,
        client_lock: Lock | None = None,
        receipt_id: bytes | None = None,
    ) -> None:
        self._channel = channel
        self._receipt_writer = receipt_writer
        self._locks = locks
        self._signer = signer
        self._client_lock = client_lock
        self._hold: Hold | None = None
        self._given_id = receipt_id
        self._receipt_id: bytes | None = None
        self._work: Work | None = None
        self.payer = channel.payer.address
        self.key = channel.key
        self.cluster_id: ClusterId | None = None

    def receipt_id(self) -> bytes:
        if not self._given_id:
            self._given_id = secrets.token_bytes(RECEIPT_ID_BYTES)
        return self._given_id

    def response(self, charge_usd6: int | None) -> PaymentResponse:
        network = network_of(self._receipt_writer.payments_domain.chain_id)
        return PaymentResponse(True, network, payer=self.payer, amount=charge_usd6)

    @property
    def promised_usd6(self) -> int:
        return self._channel.promised_usd6 if self._signer is None else 0

    @property
    def held_usd6(self) -> int:
        return 0 if self._hold is None else self._hold.max_usd6

    async def hold(
        self, cost: Cost, queues: CreditQueues, limits: ClientLimits = NO_LIMITS
    ) -> None:
        """Reserve the request's cost. If necessary, wait for credit, and lock the payer's funds.
        Raises PaymentRefused, or Busy if that takes too long."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + queues.seconds

        def attempt() -> Hold:
            now = self._receipt_writer.clock.now()
            return self._channel.hold(cost, now, needs_voucher=self._signer is None, limits=limits)

        for locks in count():
            try:
                self._hold = await queues.hold(self._channel, attempt, deadline)
            except LockNeeded as needed:
                # Other requests can use up a lock first.
                if locks and loop.time() >= deadline:
                    raise Busy("your funds could not be locked in time: try again later") from None
                if not await self._lock(needed):
                    raise
                await asyncio.sleep(POLL_SECONDS)
            else:
                self._lock_ahead()
                return

    def _lock_ahead(self) -> None:
        """Raise a busy API key's lock before a request has to wait for that. A client with vouchers
        consents only when it is refused."""
        if self._signer is None:
            return
        needed = self._channel.lock_ahead(self._receipt_writer.clock.now())
        if needed is not None and not self._locks.is_queued(self._channel):
            self._locks.queue(self._channel, self._consent(self._signer, needed))

    def _consent(self, signer: Signer, needed: LockNeeded) -> Lock:
        return Lock.signed(
            domain=self._receipt_writer.payments_domain,
            signer=signer,
            payer=self.payer,
            gateway=self._receipt_writer.gateway,
            cover_usd6=needed.cover_usd6,
            until=needed.until,
        )

    async def _lock(self, needed: LockNeeded) -> bool:
        """Lock the payer's funds on chain. Returns False if the customer has not consented."""
        lock = self._client_lock if self._signer is None else self._consent(self._signer, needed)
        if lock is None or not needed.is_met_by(lock.cover_usd6, lock.until):
            return False
        # The requests that are already waiting take their part of the lock first.
        min_usd6 = min(needed.min_usd6 + self._channel.waiting_usd6, lock.cover_usd6)
        self._channel.waiting_usd6 += needed.max_usd6
        try:
            await self._locks.obtain(self._channel, lock, min_usd6)
        finally:
            self._channel.waiting_usd6 -= needed.max_usd6
        return True

    async def prepare(self, work: Work) -> None:
        """Do nothing. Unlike an x402 payment, a channel cannot expire during an answer."""

    async def begin(self, work: Work) -> None:
        """Remember the cluster and model to charge. Nothing has to be settled in advance."""
        self._work = work

    async def record(self, receipt: Receipt, *, is_open: bool, is_cut_off: bool = False) -> None:
        assert self._hold is not None
        assert self._work is not None
        channel = self._channel
        added = self._hold.charge(receipt.charge_usd6)
        channel.note_charge(added, receipt.served_at)
        if receipt.charge_usd6 != self._hold.charged_usd6:
            receipt = replace(receipt, charge_usd6=self._hold.charged_usd6)
        self._receipt_id = receipt.id
        stored = self._receipt_writer.signed(
            receipt, self._work, is_open=is_open, is_cut_off=is_cut_off
        )
        entry = JournalEntry(channel.promised_usd6, channel.signature, added, stored)
        finish = None
        if self._signer is not None:
            finish = partial(self._with_voucher, self._signer, channel.spent_usd6)
        await self._receipt_writer.journal.write(entry, finish)

    def _with_voucher(self, signer: Signer, spent_usd6: int, entry: JournalEntry) -> JournalEntry:
        """Sign a new voucher for an entry, unless an earlier one is high enough.

        It covers all that the channel has spent by now, so a commit needs only one. That is at
        least `spent_usd6`, the total with this entry, even if a later one has lowered it. It also
        covers the amounts reserved for running requests that brought their own vouchers.
        """
        channel = self._channel
        needed = max(spent_usd6, channel.spent_usd6) + channel.held_by_vouchers_usd6
        if needed > channel.promised_usd6:
            receipt_writer = self._receipt_writer
            channel.add_voucher(
                Voucher.signed(
                    domain=receipt_writer.payments_domain,
                    signer=signer,
                    payer=self.payer,
                    gateway=receipt_writer.gateway,
                    cumulative_usd6=needed,
                )
            )
        return JournalEntry(
            channel.promised_usd6, channel.signature, entry.added_usd6, entry.receipt
        )

    def release(self) -> None:
        if self._hold is not None:
            self._hold.release()
        if self._receipt_id is not None:
            self._receipt_writer.journal.ended(self._receipt_id)
