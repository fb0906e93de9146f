"""Signed refunds, by which a gateway pays its own dollars into a payer's balance.

Each refund is for one receipt. Its nonce is derived from the payer and the receipt, and the
stablecoin accepts each nonce only once. So a refund cannot be paid twice, whoever submits it.
"""

from dataclasses import dataclass

from rackstream.domain.payments.deposits import bound_nonce, receive_message
from rackstream.domain.payments.eip3009 import MAX_TIME
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.types import Address, Digest

VALID_BEFORE = MAX_TIME
"""The expiry time of a refund. It is the maximum time, so refunds never expire."""


def refund_nonce(payer: Address, receipt_hash: Digest) -> Digest:
    """Compute the same nonce as `InferencePayments.refundNonce`."""
    return bound_nonce(b"Refund", payer, receipt_hash)


@dataclass(frozen=True, slots=True)
class RefundAuthorization:
    """Authorises a refund from a gateway to a payer for one receipt. It never expires."""

    gateway: Address
    payer: Address
    amount_usd6: int
    receipt_hash: Digest

    @property
    def nonce(self) -> Digest:
        return refund_nonce(self.payer, self.receipt_hash)

    def message(self, stablecoin: Eip712Domain, payments: Address) -> TypedMessage:
        """Build the message that the gateway signs, in the stablecoin's EIP-712 domain."""
        return receive_message(
            stablecoin, self.gateway, payments, self.amount_usd6, 0, VALID_BEFORE, self.nonce
        )
