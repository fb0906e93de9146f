"""Who pays by x402 at the chain's time: once asked, an authorisation for the very offer."""

import httpx

from rackstream.domain.payments.eip3009 import ExactPayment
from rackstream.domain.payments.x402 import (
    PAYMENT_REQUIRED_HEADER,
    PAYMENT_SIGNATURE_HEADER,
    Offer,
    Payment,
    PaymentRequired,
)
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer, require_signer
from rackstream.domain.types import Address, Signature
from rackstream.simulate.localnet.customers.x402_auth import ExactAuth

PAYER = Signer(b"\x07" * 32)
NOW = 1_700_000_000
OFFER_SECONDS = 60
ASSET, PAY_TO = Address("0x" + "11" * 20), Address("0x" + "22" * 20)
VOUCHER_OFFER = Offer("voucher", "eip155:31337", 0, ASSET, PAY_TO, OFFER_SECONDS)
EXACT_OFFER = Offer(
    "exact", "eip155:31337", 250, ASSET, PAY_TO, OFFER_SECONDS, {"name": "USDC", "version": "2"}
)


async def now() -> int:
    return NOW


class Server:
    """Answers with these offers until something is paid."""

    def __init__(self, *offers: Offer) -> None:
        self.offers = offers
        self.paid: list[str] = []

    def __call__(self, request: httpx.Request) -> httpx.Response:
        paid = request.headers.get(PAYMENT_SIGNATURE_HEADER)
        if paid is not None:
            self.paid.append(paid)
            return httpx.Response(200)
        if not self.offers:
            return httpx.Response(402)
        asked = PaymentRequired("", "/", self.offers).to_header()
        return httpx.Response(402, headers={PAYMENT_REQUIRED_HEADER: asked})


async def post_and_get_status(server: Server, times: int = 1) -> int:
    transport = httpx.MockTransport(server)
    auth = ExactAuth(PAYER, now)
    async with httpx.AsyncClient(transport=transport, auth=auth) as client:
        answers = [await client.post("http://gateway/v1/completions") for _ in range(times)]
    return answers[-1].status_code


async def test_exact_auth__payment_required__signs_the_offers_amount_and_timeout():
    server = Server(VOUCHER_OFFER, EXACT_OFFER)
    assert await post_and_get_status(server) == 200
    (header,) = server.paid
    payment = Payment.from_header(header)
    assert payment.accepted == EXACT_OFFER
    exact_payment = ExactPayment.from_payload(payment.payload)
    authorization = exact_payment.authorization
    assert authorization.payer == PAYER.address
    assert authorization.to == PAY_TO
    assert authorization.value == EXACT_OFFER.amount
    assert authorization.valid_after == 0
    assert authorization.valid_before == NOW + OFFER_SECONDS
    domain = Eip712Domain("USDC", "2", 31_337, ASSET)
    require_signer(
        authorization.message(domain).digest, Signature(exact_payment.signature), PAYER.address
    )


async def test_exact_auth__asked_again__is_another_payment():
    server = Server(EXACT_OFFER)
    await post_and_get_status(server, times=2)
    payments = [
        ExactPayment.from_payload(Payment.from_header(header).payload) for header in server.paid
    ]

    assert len({payment.authorization.nonce for payment in payments}) == 2


async def test_exact_auth__no_exact_offer__returns_the_402_without_paying():
    for server in (Server(VOUCHER_OFFER), Server()):
        assert await post_and_get_status(server) == 402
        assert server.paid == []
