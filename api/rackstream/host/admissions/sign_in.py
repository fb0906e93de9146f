"""Proves that an applicant controls a wallet, by Sign-In with Ethereum (ERC-4361).

The service itself writes the message to sign, so it never parses an untrusted message. It stores
the message and deletes it on first use, so a signature is valid for only one request.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

import siwe
from eth_abi.abi import encode
from eth_account.messages import defunct_hash_message
from siwe.siwe import EIP6492_VALIDATOR_BYTECODE

from rackstream.base.store.investors.applications import Kind
from rackstream.chain.client import ChainClient
from rackstream.domain.errors import BadSignature, ChainError, NotAuthorised
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address

_VALID: Final = timedelta(hours=24)
"""The owners of a Safe may need a day to sign."""
_MAX_OPEN: Final = 20_000
_MAX_GAS: Final = 3_000_000
"""The gas limit for untrusted wallet code: enough to deploy the wallet and check a passkey."""
_FIRST_ACCOUNT: Final = 2**16
"""Lower addresses are refused as wallets, because they are reserved for precompiled contracts. One
precompile echoes its input, and the echo can look like the answer "signature is valid"."""

_STATEMENTS: Final[dict[Kind, str]] = {
    "admission": "I apply for admission as an investor with this wallet.",
    "loan-wallet": "I ask for the admission of my loan wallet for cluster {}.",
    "dollars": "I ask for test dollars.",
    "gas": "I ask for test coins to pay network fees.",
    "sign-in": "I ask the platform to pay my network fees.",
}


@dataclass(frozen=True, slots=True)
class Wish:
    """An applicant's request. Only a loan wallet needs `cluster_id`."""

    kind: Kind
    wallet: Address
    cluster_id: int = 0


class SignIn:
    def __init__(self, client: ChainClient, origins: Sequence[str]) -> None:
        self._client = client
        self._origins = origins
        self._open: dict[str, tuple[Wish, siwe.SiweMessage]] = {}

    def challenge(self, wish: Wish, origin: str) -> siwe.SiweMessage:
        """Create the message that the wallet must sign at `origin`. Raises NotAuthorised."""
        if origin not in self._origins:
            raise NotAuthorised(
                f"this site cannot accept applications for admission: apply at {self._origins[0]}",
                value=origin,
            )
        now = datetime.now(UTC)
        scheme, _, domain = origin.partition("://")
        message = siwe.SiweMessage(
            # Wallets assume https, and older ones cannot read a scheme.
            scheme=None if scheme == "https" else scheme,
            domain=domain,
            address=wish.wallet,
            statement=f"{_STATEMENTS[wish.kind].format(wish.cluster_id)} This costs nothing.",
            uri=f"{origin}/ready",
            version="1",
            chain_id=self._client.chain_id,
            nonce=siwe.generate_nonce(),
            issued_at=siwe.ISO8601Datetime.from_datetime(now),
            expiration_time=siwe.ISO8601Datetime.from_datetime(now + _VALID),
        )
        if len(self._open) >= _MAX_OPEN:
            del self._open[next(iter(self._open))]
        self._open[message.nonce] = wish, message
        return message

    async def verify(self, nonce: str, signature: bytes) -> Wish:
        """Verify the signature, and return the request that was signed. Raises NotAuthorised."""
        try:
            wish, message = self._open.pop(nonce)
            message.verify(to_hex(signature))
        except KeyError, siwe.ExpiredMessage:
            raise NotAuthorised(
                "this sign-in message was already used, or is too old: sign a new one"
            ) from None
        except siwe.InvalidSignature:
            if not await self._is_by_contract(wish.wallet, message.prepare_message(), signature):
                raise BadSignature(f"{wish.wallet} has not signed this message") from None
        return wish

    async def _is_by_contract(self, wallet: Address, text: str, signature: bytes) -> bool:
        """Verify a smart wallet's signature (ERC-1271), even before its deployment (ERC-6492). The
        siwe library has such a check, but it blocks the event loop and has no gas limit."""
        if int(wallet, 16) < _FIRST_ACCOUNT:
            return False
        values = wallet, defunct_hash_message(text=text), signature
        code = EIP6492_VALIDATOR_BYTECODE + encode(("address", "bytes32", "bytes"), values).hex()
        call = {"data": code, "gas": hex(_MAX_GAS)}
        try:
            return bool(await self._client.request("eth_call", [call, "latest"]) == "0x01")
        except ChainError:
            return False
