"""Refunds the unused part of x402 payments that a third party submitted to the stablecoin.

Such a payment bypasses the X402Settler, and anybody can then move all of it into the cluster's
income. The settler cannot credit the payer, so the gateway refunds from its own balance:

1. Refunds are paid one at a time, smallest first, within the gateway's balance and a daily limit.
   Unpaid refunds stay recorded. The limit exists because a payer who owns shares of the cluster
   gets such a payment back twice: as income, and as a refund.
2. Each refund is a signed transfer authorisation, which is stored before it is sent. Its nonce is
   derived from the payer and the receipt. The stablecoin accepts each nonce only once, so a refund
   that is sent again after a crash is not paid twice.
3. A refund is complete once it has enough confirmations.
"""

import asyncio
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.x402_refunds import Refund, RefundStore
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.contract_accounts import with_delegation
from rackstream.chain.contracts import InferencePayments, Stablecoin
from rackstream.domain.errors import ChainError, ContractReverted, Unavailable
from rackstream.domain.payments.refunds import RefundAuthorization, refund_nonce
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import DAY_MS, Digest
from rackstream.kit.service.transactions.sender import PAUSE_SECONDS, Call, Sender
from rackstream.sell.gateway.metrics import Metrics

_log = structlog.get_logger(__name__)


# Intervals for checking a refund in progress, and for new debts.
_POLL_SECONDS: Final = 0.2
_IDLE_SECONDS: Final = 2.0


@dataclass(kw_only=True, eq=False, repr=False)
class RefundSender:
    """Sends a gateway's refunds from the account of `signer`, up to `day_usd6` in total per day."""

    client: ChainClient
    stablecoin: Stablecoin
    payments: InferencePayments
    signer: Signer
    store: RefundStore
    sender: Sender
    clock: Clock
    metrics: Metrics
    confirmations: int | None
    day_usd6: int

    def __post_init__(self) -> None:
        self._waiting_for: str | None = None

    async def run(self) -> None:
        while True:
            try:
                is_idle = await self.step()
                pause = _IDLE_SECONDS if is_idle else self.client.pace(_POLL_SECONDS)
            except Unavailable as error:
                _log.warning("refunding is delayed", reason=error.message)
                pause = PAUSE_SECONDS
            except ChainError as error:
                _log.error("refunding failed", reason=error.message)
                pause = PAUSE_SECONDS
            await asyncio.sleep(pause)

    async def step(self) -> bool:
        """Advance the current refund, or start the next. Return True if nothing is left to do
        now."""
        self.metrics.refunds_owed.set(await self.store.owed_usd6())
        refund = await self.store.open()
        if refund is None:
            refund = await self._form()
        if refund is None:
            return True
        newest = (await self.client.block()).number
        depth = await depth_of(self.client, self.confirmations)
        confirmed = max(newest - depth, 0)
        paid_in = await self._paid_in(refund, confirmed)
        if paid_in is not None:
            await self.store.close(refund, paid_in)
            self.metrics.refunded.inc(refund.amount_usd6)
            _log.info(
                "refunded",
                payer=refund.payer,
                amount_usd6=refund.amount_usd6,
                transaction=to_hex(paid_in),
            )
            return False
        if await self._is_used(refund, newest):
            # The refund is mined, and waits for its confirmations.
            return False
        if not await self._is_payable(refund):
            return True
        await self.sender.advance(Call(refund.purpose, self.payments.address, refund.calldata))
        return False

    # -- paying -----------------------------------------------------------------------------------

    async def _form(self) -> Refund | None:
        """Sign and store the next refund, if the daily limit and the balance allow it."""
        debt = await self.store.owed()
        if debt is None:
            return None
        now = self.clock.now_ms()
        refunded_usd6 = await self.store.formed_since_usd6(now - DAY_MS)
        if refunded_usd6 + debt.amount_usd6 > self.day_usd6:
            self._log_waiting(
                "daily limit of refunds", refunded_usd6 + debt.amount_usd6, self.day_usd6
            )
            return None
        if not await self._can_afford(debt.amount_usd6):
            return None
        stablecoin = self.stablecoin
        domain = Eip712Domain(
            name=await stablecoin.name(),
            version=await stablecoin.version(),
            chain_id=self.client.chain_id,
            verifying_contract=stablecoin.address,
        )
        refund = RefundAuthorization(
            gateway=self.signer.address,
            payer=debt.payer,
            amount_usd6=debt.amount_usd6,
            receipt_hash=debt.receipt_hash,
        )
        message = refund.message(domain, self.payments.address)
        calldata = self.payments.encode_refund(refund, self.signer.sign(message.digest))
        # Another node or a reorganisation may have it in an earlier block.
        depth = await depth_of(self.client, self.confirmations)
        from_block = max(debt.from_block - depth, 0)
        await self.store.form(debt, calldata, from_block, now)
        return await self.store.open()

    async def _is_payable(self, refund: Refund) -> bool:
        """Return whether the refund would succeed now. The gateway's balance must cover it, and a
        simulation must pass. The simulation fails, for example, while deposits are paused."""
        if not await self._can_afford(refund.amount_usd6):
            return False
        try:
            await self.client.call(
                self.payments.address, refund.calldata, sender=self.signer.address
            )
        except ContractReverted as refusal:
            explained = await with_delegation(self.client, self.signer.address, refusal)
            _log.warning("refund is delayed", payer=refund.payer, reason=explained.message)
            return False
        return True

    async def _can_afford(self, amount_usd6: int) -> bool:
        balance = await self.stablecoin.balance_of(self.signer.address)
        if balance < amount_usd6:
            self._log_waiting("gateway's balance", amount_usd6, balance)
            return False
        self._waiting_for = None
        return True

    def _log_waiting(self, limit_name: str, needed_usd6: int, limit_usd6: int) -> None:
        """Log why refunds are delayed, unless the same reason was logged last time."""
        if self._waiting_for != limit_name:
            _log.warning(
                "refund is delayed", exceeds=limit_name, needed=needed_usd6, limit=limit_usd6
            )
        self._waiting_for = limit_name

    # -- confirming -------------------------------------------------------------------------------

    async def _is_used(self, refund: Refund, block: int) -> bool:
        nonce = refund_nonce(refund.payer, refund.receipt_hash)
        return await self.stablecoin.is_used(self.signer.address, nonce, block=block)

    async def _paid_in(self, refund: Refund, confirmed: int) -> Digest | None:
        """Return the confirmed transaction that paid the refund, whoever sent it, or None."""
        if not await self._is_used(refund, confirmed):
            return None
        for transaction in await self.sender.store.of(refund.purpose):
            mined = await self.client.receipt(transaction.hash)
            if mined is not None and mined.succeeded:
                return Digest(mined.tx_hash)
        nonce = refund_nonce(refund.payer, refund.receipt_hash)
        used = await self.stablecoin.used_in(
            self.signer.address, nonce, from_block=refund.from_block, to_block=confirmed
        )
        return None if used is None else Digest(used.tx_hash)
