"""Pays for each request by x402, using the chain's time.

Real customers use the official x402 client. The demo cannot: that client uses the machine's time,
which can be days ahead of a replayed chain.
"""

import secrets
from collections.abc import AsyncGenerator, Awaitable, Callable

import httpx

from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.x402 import (
    PAYMENT_REQUIRED_HEADER,
    PAYMENT_SIGNATURE_HEADER,
    Offer,
    Payment,
    PaymentRequired,
    chain_id_of,
)
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Digest

EXACT = "exact"


class ExactAuth(httpx.Auth):
    """Makes an `httpx.AsyncClient` pay by x402. If the caller sends a request twice, it pays twice.
    The callback `now` returns the chain's time in Unix seconds."""

    def __init__(self, signer: Signer, now: Callable[[], Awaitable[int]]) -> None:
        self._signer = signer
        self._now = now
        self.taken: list[Authorization] = []
        """The payment authorisations of answered requests. The caller clears this list."""

    async def async_auth_flow(
        self, request: httpx.Request
    ) -> AsyncGenerator[httpx.Request, httpx.Response]:
        """Send the request, and repeat it with a payment if the server requires one."""
        answer = yield request
        asked = answer.headers.get(PAYMENT_REQUIRED_HEADER)
        if answer.status_code != httpx.codes.PAYMENT_REQUIRED or asked is None:
            return
        offers = PaymentRequired.from_header(asked).accepts
        offer = next((offer for offer in offers if offer.scheme == EXACT), None)
        if offer is not None:
            authorization = self._authorize(offer, await self._now())
            payment = self._sign(authorization, offer)
            request.headers[PAYMENT_SIGNATURE_HEADER] = payment.to_header()
            answer = yield request
            if answer.is_success:
                self.taken.append(authorization)

    def _authorize(self, offer: Offer, now: int) -> Authorization:
        return Authorization(
            payer=self._signer.address,
            to=offer.pay_to,
            value=offer.amount,
            valid_after=0,
            valid_before=now + offer.max_timeout_seconds,
            nonce=Digest(secrets.token_bytes(32)),
        )

    def _sign(self, authorization: Authorization, offer: Offer) -> Payment:
        chain_id = chain_id_of(offer.network)
        domain = Eip712Domain(offer.extra["name"], offer.extra["version"], chain_id, offer.asset)
        signed = ExactPayment.signed(authorization, domain, self._signer)
        return Payment(offer, signed.to_payload())
