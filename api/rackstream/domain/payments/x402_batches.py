"""Decodes a settled batch of x402 payments from the events of `contracts/payments/X402Settler.sol`.
A credit is the unused part of a payment. Amounts are in 10⁻⁶ dollars."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.formatting import price
from rackstream.domain.payments.eip3009 import Authorization
from rackstream.domain.signing.codec import to_address
from rackstream.domain.types import Address

_AMOUNT: Final = 2**96 - 1
_CREDIT: Final = 2**64 - 1


class SettledPayment(NamedTuple):
    payer: Address
    amount_usd6: int
    nonce: int


@dataclass(frozen=True, slots=True)
class ExactBatch:
    """The x402 payments of a batch, in order. A payment that failed is None."""

    payments: tuple[SettledPayment | None, ...]

    @classmethod
    def of(cls, entries: Sequence[int]) -> ExactBatch:
        """Decode a Settled or SettledAhead event's entries, two per payment. Raises Malformed."""
        if len(entries) % 2:
            raise Malformed(
                "the number of entries in the x402 batch",
                len(entries),
                "an even number: two 256-bit words for each payment",
            )
        pairs = zip(entries[::2], entries[1::2], strict=True)
        return cls(
            tuple(
                SettledPayment(_payer(word), word & _AMOUNT, nonce) if word else None
                for word, nonce in pairs
            )
        )

    def index_of(self, auth: Authorization) -> int | None:
        """Return a payment's index in the batch; None if it was not settled for its full amount."""
        wanted = SettledPayment(auth.payer, auth.value, int.from_bytes(auth.nonce))
        return self.payments.index(wanted) if wanted in self.payments else None

    def credit_at(self, place: int, words: Sequence[int]) -> int | None:
        """Return the credit for the payment at index `place`, from the Credited event's `words`.

        The words are in the order of the payments, but contain only payers and amounts. So if only
        some of a payer's payments were credited, it is unknown which ones, and the result is None.
        """
        payments = enumerate(self.payments)
        payer = self._paid_at(place).payer
        places = [at for at, payment in payments if payment is not None and payment.payer == payer]
        amounts = [word & _AMOUNT for word in words if word and _payer(word) == payer]
        if not amounts:
            return 0
        return amounts[places.index(place)] if len(amounts) == len(places) else None

    def credit_in(self, place: int, credits: Sequence[int]) -> int:
        """Return the credit for the payment at index `place`. `credits` comes from the settler's
        calldata, where each word holds a payment's index and its credit."""
        self._paid_at(place)
        return sum(word & _CREDIT for word in credits if word >> 64 == place)

    def income_by_payer(self, words: Sequence[int]) -> dict[Address, int]:
        """Sum each payer's payments, minus the credits in the `words` of the Credited event.

        Raises Incoherent if a payer was credited more than it had paid.
        """
        income: dict[Address, int] = {}
        for payment in self.payments:
            if payment is not None:
                income[payment.payer] = income.get(payment.payer, 0) + payment.amount_usd6
        for word in words:
            if not word & _AMOUNT:
                continue
            payer = _payer(word)
            amount = word & _AMOUNT
            if amount > income.get(payer, 0):
                raise Incoherent(
                    f"an x402 batch credits {price(amount)} back to {payer}, who had paid only"
                    f" {price(income.get(payer, 0))}",
                    value=amount,
                    limit=income.get(payer, 0),
                )
            income[payer] -= amount
        return income

    def _paid_at(self, place: int) -> SettledPayment:
        payment = self.payments[place]
        if payment is None:
            raise Malformed(
                "a payment's position in the x402 batch",
                place,
                "that of a successful payment; this one failed",
            )
        return payment


def _payer(word: int) -> Address:
    return to_address((word >> 96).to_bytes(20))
