"""Helpers that sign, settle and cancel x402 payments."""

import asyncio
import secrets

from eth_account import Account

from rackstream.domain.payments.eip3009 import ExactPayment
from rackstream.domain.payments.x402 import Payment
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.domain.signing.hashing import keccak256
from tests.support.gateway.x402_chain import PAYER, Cashier, Market


def new_payment(market: Market, cashier: Cashier, payer=PAYER) -> Payment:
    return market.signed(cashier.offer, secrets.token_bytes(32), payer)


def settle_externally(market: Market, cashier: Cashier, payment: Payment) -> None:
    """Submit a payment directly to the stablecoin, as somebody else."""
    submitted = ExactPayment.from_payload(payment.payload)
    data = cashier.stablecoin.encode_transfer_with_authorization(submitted)
    market.send(cashier.stablecoin.address, data, sender=3)


def spend_elsewhere(market: Market, cashier: Cashier, payer) -> None:
    """Take the amount of one payment out of the payer's balance."""
    settle_externally(market, cashier, new_payment(market, cashier, payer))


def cancel(market: Market, cashier: Cashier, nonce: bytes) -> None:
    """Cancel the authorisation, as the payer."""
    message = TypedMessage(
        market.domain,
        "CancelAuthorization",
        (("authorizer", "address"), ("nonce", "bytes32")),
        (parse_address(PAYER.address, "payer"), bytes(nonce)),
    )
    signed = Account._sign_hash(message.digest, PAYER.key)
    data = keccak256(b"cancelAuthorization(address,bytes32,uint8,bytes32,bytes32)")[:4] + b"".join(
        [
            bytes(12) + bytes.fromhex(PAYER.address[2:]),
            bytes(nonce),
            signed.v.to_bytes(32, "big"),
            signed.r.to_bytes(32, "big"),
            signed.s.to_bytes(32, "big"),
        ]
    )
    market.send(cashier.stablecoin.address, data, sender=3)


async def wait_until_settler_is_empty(cashier: Cashier) -> None:
    """Wait until the settler has passed on its whole balance."""
    async with asyncio.timeout(60):
        while await cashier.balance(cashier.settler.address):  # noqa: ASYNC110 - no event
            await asyncio.sleep(0.1)
