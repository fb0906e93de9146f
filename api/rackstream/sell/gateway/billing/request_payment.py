"""Defines the interface that all payment methods implement, and the class that writes receipts."""

from dataclasses import dataclass
from typing import Final, Protocol

from rackstream.base.clock import Clock
from rackstream.base.store.journal import StoredReceipt
from rackstream.domain.errors import PaymentRefused
from rackstream.domain.formatting import price, utc
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.work import Work
from rackstream.domain.payments.x402 import PaymentResponse
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, ClusterId
from rackstream.sell.gateway.billing.journal import Journal
from rackstream.sell.gateway.billing.receipt_json import receipt_content

MAX_ANSWER_SECONDS: Final = 600.0
"""The longest that an answer may take. It must be less than `EXPIRY_MARGIN_SECONDS`, to leave time
to collect the charge before the payer's session key or lock of funds expires."""

VOUCHER_TIMEOUT_SECONDS: Final = 60
"""How long a client that pays by voucher should wait for the gateway to accept its request."""


class RequestPayment(Protocol):
    """The payment for one request. `cluster_id` is the only cluster it can pay; None means any.

    `PaymentMethods.accept` creates the payment and reserves the cost. The caller calls `begin` when
    there is output to send, `record` before each part is sent, and always `release` at the end.
    """

    @property
    def payer(self) -> Address: ...

    @property
    def key(self) -> Address: ...

    @property
    def cluster_id(self) -> ClusterId | None: ...

    @property
    def held_usd6(self) -> int:
        """The amount that is reserved for the request."""

    @property
    def promised_usd6(self) -> int:
        """The voucher's cumulative amount, or the amount of the x402 payment; 0 for an API key."""

    def receipt_id(self) -> bytes:
        """The id of the receipt for this payment."""

    def response(self, charge_usd6: int | None) -> PaymentResponse:
        """Build the payment confirmation for the answer's headers."""

    async def prepare(self, work: Work) -> None:
        """Settle the payment now if it could expire before the answer is ready. Called before the
        model starts on the answer. Raises PaymentRefused."""

    async def begin(self, work: Work) -> None:
        """Do what must happen before any output is sent, such as settling the payment. Calling it
        again is harmless. Raises PaymentRefused."""

    async def record(self, receipt: Receipt, *, is_open: bool, is_cut_off: bool = False) -> None:
        """Durably record the request's cost so far. The last call says whether the answer was cut
        off. Raises StoreUnavailable."""

    def release(self) -> None:
        """Free the part of the reservation that was not charged."""


@dataclass(kw_only=True, eq=False, repr=False)
class ReceiptWriter:
    """Signs receipts and writes them to the journal together with their charges."""

    signer: Signer
    gateway_domain: Eip712Domain
    payments_domain: Eip712Domain
    journal: Journal
    clock: Clock

    def __post_init__(self) -> None:
        self.gateway = self.signer.address

    def signed(
        self, receipt: Receipt, work: Work, *, is_open: bool, is_cut_off: bool
    ) -> StoredReceipt:
        leaf = receipt.message(self.gateway_domain).struct_hash
        return StoredReceipt(
            id=receipt.id,
            payer=receipt.payer,
            key=receipt.key,
            work=work,
            charge_usd6=receipt.charge_usd6,
            served_at=receipt.served_at,
            content=receipt_content(receipt),
            hash=leaf,
            signature=self.signer.sign(self.gateway_domain.digest(leaf)),
            is_open=is_open,
            is_cut_off=None if is_open else is_cut_off,
        )


LOCK_STEP_SECONDS: Final = 600


class VoucherTooLow(PaymentRefused):
    """The voucher is too low for the request or was already used. A new one for `cumulative_usd6`
    would be accepted. `max_usd6` is the amount that the request must reserve.
    """

    def __init__(
        self, reason: str, promised_usd6: int, cumulative_usd6: int, max_usd6: int
    ) -> None:
        problem = "was already used" if reason == "voucher_used" else "does not cover this request"
        super().__init__(
            reason,
            f"the voucher for a total of {price(promised_usd6)} {problem}: sign a new one for"
            f" {price(cumulative_usd6)}",
            value=promised_usd6,
            limit=cumulative_usd6,
        )
        self.cumulative_usd6 = cumulative_usd6
        self.max_usd6 = max_usd6


class OverClientLimit(PaymentRefused):
    """The request could raise the key's spending to `needed_usd6`, above its client's own limit."""

    def __init__(self, needed_usd6: int, limit_usd6: int) -> None:
        super().__init__(
            "client_limit",
            f"the request could raise the key's spending to {price(needed_usd6)}, but your client"
            f" allows only {price(limit_usd6)}: raise its limit, or set a lower max_tokens",
            value=needed_usd6,
            limit=limit_usd6,
        )
        self.needed_usd6 = needed_usd6


class LockNeeded(PaymentRefused):
    """The payer must lock funds on chain, or its unsecured debt would grow too large.

    The gateway asks for a lock of `cover_usd6` that lasts to the Unix time `until`, and for a new
    voucher of `cumulative_usd6`. It accepts a smaller lock, down to `min_usd6`.
    """

    def __init__(
        self, max_usd6: int, min_usd6: int, cover_usd6: int, until: int, cumulative_usd6: int
    ) -> None:
        super().__init__(
            "lock_needed",
            f"the gateway needs your consent to reserve funds: sign a lock on your balance that"
            f" covers {price(cover_usd6)} until {utc(until)}",
            limit=cover_usd6,
        )
        self.max_usd6 = max_usd6
        self.min_usd6 = min_usd6
        self.cover_usd6 = cover_usd6
        self.until = until
        self.cumulative_usd6 = cumulative_usd6

    def is_met_by(self, cover_usd6: int, until: int) -> bool:
        """Whether the offered lock is worth sending. It must cover the request, and last about as
        long as the gateway asked for."""
        return cover_usd6 >= self.min_usd6 and until >= self.until - LOCK_STEP_SECONDS
