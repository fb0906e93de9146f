"""Signed deposits to InferencePayments.

A deposit is an EIP-3009 authorisation. Its nonce is a hash that includes the payer to be credited.
So anybody may submit the deposit, but nobody can redirect it to another payer.
"""

from dataclasses import dataclass
from typing import Final

from rackstream.domain.payments.eip3009 import AUTHORIZATION_FIELDS
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage, address_word, word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address, Digest

_OFFSET: Final = 3 * 32


def bound_nonce(purpose: bytes, payer: Address, reference: bytes) -> Digest:
    """Derive a nonce that is bound to the payer: `keccak256(abi.encode(purpose, payer,
    reference))`."""
    return keccak256(
        word(_OFFSET)
        + address_word(payer)
        + reference
        + word(len(purpose))
        + purpose.ljust(32, b"\0")
    )


def deposit_nonce(payer: Address, salt: bytes) -> Digest:
    """Compute the same nonce as `InferencePayments.depositNonce`."""
    return bound_nonce(b"Deposit", payer, salt)


def receive_message(
    stablecoin: Eip712Domain,
    owner: Address,
    payments: Address,
    amount_usd6: int,
    valid_after: int,
    valid_before: int,
    nonce: Digest,
) -> TypedMessage:
    """Build the EIP-3009 message that lets only the contract `payments` pull `owner`'s money."""
    values = owner, payments, amount_usd6, valid_after, valid_before, nonce
    return TypedMessage(stablecoin, "ReceiveWithAuthorization", AUTHORIZATION_FIELDS, values)


@dataclass(frozen=True, slots=True)
class DepositAuthorization:
    """Authorises a deposit from `owner` to the balance of `payer`.

    Attributes:
        amount_usd6: In 10⁻⁶ dollars.
        valid_after, valid_before: Unix seconds between which it can be submitted, both exclusive.
        salt: 32 bytes that make the nonce unique.
    """

    owner: Address
    payer: Address
    amount_usd6: int
    valid_after: int
    valid_before: int
    salt: bytes

    def message(self, stablecoin: Eip712Domain, payments: Address) -> TypedMessage:
        """Build the message that the owner signs, in the stablecoin's EIP-712 domain."""
        return receive_message(
            stablecoin,
            self.owner,
            payments,
            self.amount_usd6,
            self.valid_after,
            self.valid_before,
            deposit_nonce(self.payer, self.salt),
        )
