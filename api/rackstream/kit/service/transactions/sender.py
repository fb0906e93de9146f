"""Stores and sends an account's transactions, one at a time, until each is mined.

Only processes that hold the database's lock send for an account, and they take turns. The caller
passes the same `Call` to `advance` until it is mined. Each time, the sender takes one step:

1. If a transaction with the account's next nonce was already signed, the same bytes are sent again
   until it is mined. This is always safe, and it is also how a restarted process continues. It does
   not matter what that transaction was for: its nonce is taken.
2. A transaction that is not mined after `REPLACE_SECONDS` is replaced. The replacement has the same
   nonce, but makes the current call. It normally pays the market price. It outbids the old
   transaction only if the node still holds the old one, or if the node demands a higher fee.
3. If no transaction has the account's next nonce, one is signed, stored and sent. This step also
   retries a call if its earlier transaction reverted, lost its nonce to another transaction, or is
   stuck behind a nonce gap. A call that was just mined is not signed again until its outcome is
   recorded and all nodes have its block. A lagging node could hide the call's effect, and so make
   the caller repeat it.

Because transactions are sent one at a time, this process never leaves a gap in the nonces. If the
service changes its account, the old transactions stay stored under the old account.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, replace
from math import inf
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.transactions import StoredTransaction, TransactionState, TransactionStore
from rackstream.chain.client import ChainClient
from rackstream.chain.transactions import Refusal, Transaction, gas_limit_of, refusal_of
from rackstream.chain.views import Fees
from rackstream.domain.errors import ContractReverted, NodeRefused
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address, Digest
from rackstream.kit.service.metrics import SendingMetrics
from rackstream.kit.service.transactions.signers import SigningAccount

_log = structlog.get_logger(__name__)

REPLACE_SECONDS: Final = 60.0
"""A transaction is replaced after it has been pending or rejected for this long."""

RESEND_SECONDS: Final = 2.0
"""The interval at which a waiting transaction is sent again."""

PAUSE_SECONDS: Final = 2.0
"""The length of the pause after the node or the contract has rejected a call."""

# Nodes demand at least a tenth more for a replacement.
_REPLACEMENT_NUMERATOR: Final = 5
_REPLACEMENT_DENOMINATOR: Final = 4


@dataclass(frozen=True, slots=True)
class Call:
    """A contract call. `purpose` is a name that stays the same when the call is retried. In
    metrics, the call's category is the part of `purpose` before the first `/`."""

    purpose: str
    to: Address
    data: bytes
    is_once: bool = False
    """Set for calls that are not idempotent. Such a call is signed again only after it has
    failed."""
    wei: int = 0


@dataclass(frozen=True, slots=True)
class _Waiting:
    """The state of the transaction that is waiting to be mined. Times use the event loop's clock.

    `refusal` is the node's reason for rejecting it, or None if the node has it in its pool. `since`
    is when it was first rejected or accepted. Until the node responds, `since` is infinity.
    """

    hash: Digest
    resend_at: float
    since: float = inf
    refusal: Refusal | None = None


@dataclass(kw_only=True, eq=False, repr=False)
class Sender:
    """Signs, stores and sends an account's transactions, one at a time, until they are mined.

    Transactions wait while gas costs more than `max_fee_per_gas` wei. `turn()` gives a lock that
    keeps other processes from sending meanwhile. `on_unpaid()` is called if gas cannot be paid.
    """

    account: SigningAccount
    client: ChainClient
    clock: Clock
    store: TransactionStore
    metrics: SendingMetrics
    max_fee_per_gas: int
    turn: Callable[[], AbstractAsyncContextManager[None]] = nullcontext
    on_unpaid: Callable[[], None] = lambda: None

    def __post_init__(self) -> None:
        self._waiting: _Waiting | None = None
        self._step_lock = asyncio.Lock()

    async def advance(self, call: Call) -> None:
        """Sign, resend or replace the call's transaction, as needed. Call again until it is
        mined."""
        async with self._step_lock, self.turn():
            await self._step(call)

    async def _step(self, call: Call) -> None:
        nonce = await self.client.nonce_of(self.account.address)
        signed = await self.store.signed_with(self.account.address, nonce)
        if not signed:
            if await self._is_just_mined(call, nonce):
                return
            fees = await self._fees_within_limit(call)
            if fees is not None:
                await self._sign_and_send(call, nonce, fees)
            return
        transaction = self._current(signed)
        waiting = self._waiting
        # Real time, even if reports use the chain's clock: this measures the wait for the node's
        # pool.
        now = asyncio.get_running_loop().time()
        if (
            waiting is not None
            and waiting.hash == transaction.hash
            and now - waiting.since > REPLACE_SECONDS
        ):
            await self._replace(call, transaction, waiting.refusal)
        else:
            await self._send(transaction)

    async def _is_just_mined(self, call: Call, nonce: int) -> bool:
        used = [
            tx
            for tx in await self.store.of(call.purpose)
            if tx.sender == self.account.address and tx.nonce < nonce
        ]
        states = {tx.state for tx in used}
        if TransactionState.PENDING in states:
            # The caller decided before this outcome was known.
            await self.record_outcomes()
            return True
        if call.is_once and TransactionState.MINED in states:
            return True
        last = max((tx.nonce for tx in used), default=None)
        return last is not None and last >= await self.client.settled_nonce(self.account.address)

    def _current(self, signed: Sequence[StoredTransaction]) -> StoredTransaction:
        """Pick the current transaction among those signed with one nonce: the one sent last.

        After a restart, the order of sending is unknown, so the one stored last is used. The two
        can differ, because signing again at an old price reproduces a transaction stored earlier.
        """
        waiting = self._waiting
        return next((tx for tx in signed if waiting and tx.hash == waiting.hash), signed[-1])

    async def record_outcomes(self) -> None:
        """Record the outcome of transactions whose nonce has been used."""
        nonces: dict[Address, int] = {}
        for transaction in await self.store.pending():
            # Another account may have paid before.
            sender = transaction.sender
            if sender not in nonces:
                nonces[sender] = await self.client.nonce_of(sender)
            if transaction.nonce < nonces[sender]:
                await self._record_outcome(transaction)

    async def refresh_outcomes(self, purpose: str) -> None:
        """Recheck the outcomes of all transactions for `purpose`, in case of a reorganisation."""
        for transaction in await self.store.of(purpose):
            await self._record_outcome(transaction)

    async def _record_outcome(self, transaction: StoredTransaction) -> None:
        # A transaction without a receipt counts as displaced only if its nonce was used in a block
        # that all nodes already had.
        is_used = transaction.nonce < await self.client.settled_nonce(transaction.sender)
        was_mined = transaction.block_hash is not None
        receipt = await self.client.receipt(transaction.hash, is_expected=was_mined)
        if receipt is None:
            is_displaced = is_used and not await self._is_being_mined(transaction)
            state = TransactionState.DISPLACED if is_displaced else TransactionState.PENDING
            block_number = None
            block_hash = None
        else:
            state = TransactionState.MINED if receipt.succeeded else TransactionState.REVERTED
            block_number = receipt.block_number
            block_hash = Digest(receipt.block_hash)
        if (state, block_hash) == (transaction.state, transaction.block_hash):
            return
        await self.store.update(
            transaction.hash,
            state,
            block_number=block_number,
            block_hash=block_hash,
            gas_used=None if receipt is None else receipt.gas_used,
        )
        if state is not TransactionState.PENDING:
            self.metrics.transaction(str(state))
        # Counted once per transaction, even if a reorganisation makes it pending again.
        if receipt is not None and transaction.state is TransactionState.PENDING:
            self.metrics.paid(transaction.purpose.partition("/")[0], receipt.gas_used, receipt.cost)
        log = _log.info if state is TransactionState.MINED else _log.warning
        log(
            "transaction",
            purpose=transaction.purpose,
            hash=to_hex(transaction.hash),
            state=str(state),
            block=block_number,
        )

    async def _is_being_mined(self, transaction: StoredTransaction) -> bool:
        """Anvil uses up a nonce shortly before it has the receipt, but knows the transaction all
        along. That proves nothing on a public node, whose pool can keep a displaced transaction."""
        return not self.client.is_public and await self.client.is_known(transaction.hash)

    async def _fees_within_limit(self, call: Call) -> Fees | None:
        """The fees to offer now, within the limit; None if the base fee alone exceeds it."""
        fees = await self.client.fees()
        base_fee = (await self.client.block()).base_fee
        if base_fee > self.max_fee_per_gas:
            _log.warning(
                "transaction is delayed: the gas price is above the limit",
                purpose=call.purpose,
                base_fee=base_fee,
                limit=self.max_fee_per_gas,
            )
            return None
        max_fee = min(fees.max_fee, self.max_fee_per_gas)
        return Fees(max_fee, min(fees.max_priority_fee, max_fee))

    async def _replace(
        self, call: Call, waiting: StoredTransaction, refusal: Refusal | None
    ) -> None:
        """Replace a stuck transaction with one for `call`. `refusal` is the node's reason for
        rejecting the old one, or None if it is in the pool."""
        fees = await self._fees_within_limit(call)
        must_pay_more = refusal in (None, Refusal.REPLACEMENT_UNDERPRICED)
        if fees is not None and must_pay_more:
            fees = Fees(
                _replacement_fee(waiting.max_fee, fees.max_fee),
                _replacement_fee(waiting.max_priority_fee, fees.max_priority_fee),
            )
        # "Nonce too low" means that the nonce was used. The next step reads the new one.
        is_used = refusal is Refusal.NONCE_TOO_LOW
        if fees is None or fees.max_fee > self.max_fee_per_gas or is_used:
            await self._send(waiting)
            return
        if must_pay_more:
            self.metrics.transaction("replaced")
        await self._sign_and_send(call, waiting.nonce, fees)

    async def _estimate(self, call: Call) -> int:
        sender = self.account.address
        if not call.wei:
            return await self.client.estimate_gas(call.to, call.data, sender=sender)
        return await self.client.estimate(
            {"from": sender, "to": call.to, "data": to_hex(call.data), "value": hex(call.wei)}
        )

    async def _sign_and_send(self, call: Call, nonce: int, fees: Fees) -> None:
        try:
            gas = await self._estimate(call)
        except ContractReverted as reverted:
            # The cause may be another sender's transaction, a node without the latest time, or a
            # change of reporters. The caller reads the state again and decides whether to continue.
            _log.warning("transaction not signed", purpose=call.purpose, reason=reverted.message)
            await asyncio.sleep(PAUSE_SECONDS)
            return
        signed = await self.account.sign_transaction(
            Transaction(
                chain_id=self.client.chain_id,
                nonce=nonce,
                to=call.to,
                data=call.data,
                gas_limit=gas_limit_of(call.data, gas),
                fees=fees,
                value=call.wei,
            ),
        )
        stored = StoredTransaction(
            purpose=call.purpose,
            sender=self.account.address,
            nonce=signed.nonce,
            hash=signed.hash,
            raw=signed.raw,
            max_fee=fees.max_fee,
            max_priority_fee=fees.max_priority_fee,
            created_at_ms=self.clock.now_ms(),
        )
        await self.store.add(stored)
        self.metrics.transaction("signed")
        # The wait starts again, even if the bytes are the same as before.
        self._waiting = None
        await self._send(stored)

    async def _send(self, transaction: StoredTransaction) -> None:
        now = asyncio.get_running_loop().time()
        known = self._waiting
        if known is None or known.hash != transaction.hash:
            known = _Waiting(transaction.hash, now)
        if now < known.resend_at:
            return
        self._waiting = known = replace(known, resend_at=now + RESEND_SECONDS)
        if transaction.state is not TransactionState.PENDING:
            # It was mined, and a reorganisation has removed its block.
            await self.store.update(transaction.hash, TransactionState.PENDING)
        try:
            await self.client.send_raw(transaction.raw)
        except NodeRefused as refusal:
            reason = refusal_of(refusal.reason)
            if reason is Refusal.INSUFFICIENT_FUNDS:
                self.on_unpaid()
            since = now if known.refusal is None else known.since
            self._waiting = replace(known, since=since, refusal=reason)
            _log.warning(
                "transaction rejected by the node",
                hash=to_hex(transaction.hash),
                refusal=str(reason),
                reason=refusal.message,
            )
            return
        was_in_pool = known.refusal is None and known.since < inf
        self._waiting = replace(known, since=known.since if was_in_pool else now, refusal=None)
        self.metrics.transaction("sent")
        _log.info("transaction sent", purpose=transaction.purpose, hash=to_hex(transaction.hash))


def _replacement_fee(before: int, now: int) -> int:
    """Return the fee for a replacement: a quarter above `before`, and at least the price `now`."""
    return max(-(-before * _REPLACEMENT_NUMERATOR // _REPLACEMENT_DENOMINATOR), now)
