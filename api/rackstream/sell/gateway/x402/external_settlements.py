"""Finds payments that somebody else submitted to the stablecoin before the gateway got them.

Such a payment is valid if:

1. A successful transaction used the authorisation and moved its value to the named address.
   `AuthorizationUsed` without that `Transfer` is no payment.
2. The payment bypassed X402Settler. Otherwise that contract has already paid the money out.
3. The transaction has enough confirmations, and is no older than `MAX_AGE`.

Anybody can copy such a payment from the chain, and the gateway serves whoever presents it first.
But the refund of any unused amount always goes to the payer.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.block_time import Span
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.contracts import Stablecoin, X402Settler
from rackstream.chain.views import Log
from rackstream.domain.errors import PaymentRefused
from rackstream.domain.payments.eip3009 import Authorization
from rackstream.domain.payments.x402_batches import ExactBatch
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Digest

PENDING: Final = "settlement_pending"

MAX_AGE: Final = Span(20_000, 10_000)
"""The age up to which the gateway searches for external settlements, in seconds and in blocks."""


@dataclass(kw_only=True, eq=False, repr=False)
class ExternalSettlements:
    client: ChainClient
    stablecoin: Stablecoin
    settler: X402Settler
    confirmations: int | None

    async def paid_in(self, authorization: Authorization) -> Digest | None:
        """Return the transaction in which a third party settled this payment, or None. Raises
        PaymentRefused if that transaction has too few confirmations. The client can then retry."""
        if not await self.stablecoin.is_used(authorization.payer, authorization.nonce):
            return None
        newest = (await self.client.block()).number
        max_age_blocks = await self.client.blocks_in(MAX_AGE)
        used = await self.stablecoin.used_in(
            authorization.payer,
            authorization.nonce,
            from_block=max(newest - max_age_blocks + 1, 0),
            to_block=newest,
        )
        mined = None if used is None else await self.client.receipt_of(used)
        if mined is None or not mined.succeeded:
            return None
        if not self.stablecoin.has_moved(mined.logs, authorization):
            return None
        if self._went_through_settler(mined.logs, authorization):
            return None
        depth = newest - mined.block_number
        needed = await depth_of(self.client, self.confirmations)
        if depth < needed:
            raise PaymentRefused(
                PENDING,
                f"the payment was settled in transaction {to_hex(mined.tx_hash)}, which has"
                f" {depth} of "
                f"{needed} confirmations; send the same payment again later",
                value=depth,
                limit=needed,
            )
        return Digest(mined.tx_hash)

    def _went_through_settler(self, logs: Sequence[Log], authorization: Authorization) -> bool:
        return any(
            ExactBatch.of(event.fields["entries"]).index_of(authorization) is not None
            for event in self.settler.decode_logs(logs)
            if event.name in ("Settled", "SettledAhead")
        )
