"""The HTTP API of an x402 facilitator: `/supported`, `/verify` and `/settle`.

Other x402 servers can have their payments verified and settled here. A payment to one of this
gateway's clusters is settled in full through the settler contract; nothing is refunded. A payment
to anybody else is a plain transfer. This gateway pays its gas, so the recipient must be in
`payees`.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any, Final

from fastapi import APIRouter, Request
from fastapi.responses import JSONResponse

from rackstream.domain.errors import ClientDisconnected, InvalidInput, PaymentRefused, Unavailable
from rackstream.domain.formatting import price
from rackstream.domain.payments.x402 import X402_VERSION, Offer, Payment, PaymentResponse
from rackstream.domain.signing.codec import parse_json, parse_object
from rackstream.domain.types import Address
from rackstream.kit.service.web.openapi import problems, read_body
from rackstream.kit.service.web.rate_limit import mark_unpaid
from rackstream.sell.gateway.errors import PayerRefused
from rackstream.sell.gateway.x402.exact_scheme import EXACT_SCHEME, SETTLE_SECONDS, ExactScheme

MAX_BODY_BYTES: Final = 64 * 1024


@dataclass(eq=False, repr=False)
class Facilitator:
    """Verifies and settles x402 `exact` payments for other servers. A payment must go to one of
    this gateway's clusters or to `payees`, and be at least `min_usd6`."""

    exact: ExactScheme
    payees: frozenset[Address]
    min_usd6: int
    _: KW_ONLY
    settle_seconds: float = SETTLE_SECONDS

    def supported(self) -> dict[str, Any]:
        """Return the supported kinds of payment, and the account that settles them."""
        exact = self.exact
        return {
            "kinds": [
                {"x402Version": X402_VERSION, "scheme": EXACT_SCHEME, "network": exact.network}
            ],
            "extensions": [],
            "signers": {"eip155:*": [exact.gateway]},
        }

    async def verify(self, body: bytes) -> dict[str, Any]:
        """Check that a payment could be settled now, and return x402's verdict. Raises
        Unavailable."""
        payer = None
        try:
            payment, offer = self._parse(body)
            payer = _payer_of(payment)
            await self.exact.verify(payment, offer)
        except (PaymentRefused, PayerRefused, InvalidInput) as refusal:
            verdict = {
                "isValid": False,
                "invalidReason": _reason_of(refusal),
                "invalidMessage": refusal.message,
            }
            if payer is not None:
                verdict["payer"] = payer
            return verdict
        return {"isValid": True, "payer": payer}

    async def settle(
        self, body: bytes, has_left: Callable[[], Awaitable[bool]] | None = None
    ) -> dict[str, Any]:
        """Settle a payment. Only one call reports its success, because the caller then delivers.

        If the payment is pending, or this raises Unavailable, call it again to continue. `has_left`
        says whether the caller has stopped waiting, which leaves the success to its next call.
        """
        exact = self.exact
        try:
            payment, offer = self._parse(body)
            known = await exact.facilitate(payment, offer, self.settle_seconds)
            if has_left is not None and await has_left():
                raise ClientDisconnected
            if known.state.is_paid and not await exact.store.report(known.authorization):
                raise PaymentRefused(
                    "invalid_exact_evm_nonce_already_used",
                    "this payment has paid for another request",
                )
        except (PaymentRefused, PayerRefused, InvalidInput) as refusal:
            reason = _reason_of(refusal)
            return PaymentResponse(
                False, exact.network, error_reason=reason, error_message=refusal.message
            ).to_json()
        response = await exact.response(known)
        if not (known.state.is_final or response.transaction):
            raise Unavailable("the payment's transaction is still pending: repeat this request")
        return response.to_json()

    def _parse(self, body: bytes) -> tuple[Payment, Offer]:
        fields = parse_object(parse_json(body, "body"), "body")
        payment = Payment.from_json(fields.get("paymentPayload"))
        offer = Offer.from_json(fields.get("paymentRequirements"), "paymentRequirements")
        if self.exact.cluster_of(offer.pay_to) is None and offer.pay_to not in self.payees:
            message = f"this facilitator does not settle payments to {offer.pay_to}"
            raise PaymentRefused("unsupported_payee", message, value=offer.pay_to)
        if offer.amount < self.min_usd6:
            message = (
                f"the payment is {price(offer.amount)}, but the minimum is {price(self.min_usd6)}"
            )
            raise PaymentRefused(
                "invalid_payment_requirements", message, value=offer.amount, limit=self.min_usd6
            )
        return payment, offer


def facilitator_routes(facilitator: Callable[[], Facilitator]) -> APIRouter:
    routes = APIRouter(tags=["facilitator"], responses=problems(429))

    @routes.get("/supported", summary="List supported kinds of payment")
    async def supported() -> dict[str, Any]:
        return facilitator().supported()

    @routes.post("/verify", summary="Verify a payment")
    async def verify(request: Request) -> JSONResponse:
        # Rate-limited, because verifying earns the gateway nothing.
        mark_unpaid(request)
        return JSONResponse(await facilitator().verify(await _body(request)))

    @routes.post("/settle", summary="Settle a payment")
    async def settle(request: Request) -> JSONResponse:
        answer = await facilitator().settle(await _body(request), request.is_disconnected)
        if not answer["success"]:
            mark_unpaid(request)
        return JSONResponse(answer)

    return routes


async def _body(request: Request) -> bytes:
    """Read the body. If it is too large, return b"", which then fails to parse as JSON."""
    try:
        return await read_body(request, MAX_BODY_BYTES)
    except InvalidInput:
        return b""


def _payer_of(payment: Payment) -> str | None:
    authorization = payment.payload.get("authorization")
    payer = authorization.get("from") if isinstance(authorization, Mapping) else None
    return payer if isinstance(payer, str) else None


def _reason_of(refusal: PaymentRefused | PayerRefused | InvalidInput) -> str:
    return "invalid_payload" if isinstance(refusal, InvalidInput) else refusal.reason
