"""Accounts that sign: with a key in this process, or through a remote signer (`remote_signer`)."""

from typing import Protocol

from rackstream.chain.transactions import SignedTransaction, Transaction, sign_transaction
from rackstream.domain.errors import Unavailable
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, Signature


class SigningAccount(Protocol):
    """An account that can sign, with a local key or through a remote signer.

    Signing can raise Unavailable; it is safe to try again. `failure` is the current error, if any.
    `place` describes where the key is, without secrets.
    """

    @property
    def address(self) -> Address: ...

    @property
    def place(self) -> str: ...

    @property
    def failure(self) -> Unavailable | None: ...

    async def sign(self, message: TypedMessage, *, affects_health: bool = True) -> Signature:
        """Sign an EIP-712 message. The signature is canonical: v is 27 or 28, and s is low.

        Pass `affects_health=False` if an outsider chose the message. If the signer refuses such a
        message, the signer is not marked as failing.
        """

    async def sign_transaction(self, transaction: Transaction) -> SignedTransaction:
        """Sign the transaction without changing any of its fields."""

    async def check(self) -> None:
        """Check that the account is available, and update `failure`. Nothing is signed."""

    async def close(self) -> None:
        """Close the connections. The account cannot be used afterwards."""


class LocalSigner:
    place = "this process"
    failure: Unavailable | None = None

    def __init__(self, signer: Signer) -> None:
        self._signer = signer
        self.address = signer.address

    async def sign(self, message: TypedMessage, *, affects_health: bool = True) -> Signature:
        return self._signer.sign(message.digest)

    async def sign_transaction(self, transaction: Transaction) -> SignedTransaction:
        return sign_transaction(self._signer, transaction)

    async def check(self) -> None:
        """Do nothing: a local key is always available."""

    async def close(self) -> None:
        """Do nothing: a local key has no connections."""
