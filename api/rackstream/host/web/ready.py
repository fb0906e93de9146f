"""The "Get ready" checklist page, and proxies for the admission service and the paymaster.

The proxies keep the paymaster's URL and the KYC provider's routes private.
"""

import asyncio
from pathlib import Path
from typing import Final, Literal

import httpx
import segno
from fastapi import APIRouter, Request, Response
from fastapi.responses import HTMLResponse, JSONResponse

from rackstream.chain.networks import TEST_NETWORKS, where_to_get_coins
from rackstream.domain.errors import NotFound, RackstreamError, Unavailable
from rackstream.domain.formatting import dollars, utc
from rackstream.domain.signing.codec import parse_address, parse_json, parse_object
from rackstream.finance.offerings.terms import describe_class
from rackstream.kit.service.paymaster import Paymaster
from rackstream.kit.service.transactions.gas_cost import gas_price
from rackstream.kit.service.web.openapi import read_body
from rackstream.kit.service.web.problems import rackstream_error
from rackstream.kit.service.web.rate_limit import client_ip
from rackstream.kit.web.admissions import AdmissionsClient
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.kit.web.wallet import STEP_GAS, missing_fee, wallet_answer

_MAX_BODY_BYTES: Final = 131_072
_MAX_QR_CHARS: Final = 400
_REFUSED: Final = -32_000

_ANY_ORIGIN: Final = {"Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "*"}
"""CORS headers, because a wallet calls the paymaster from its own origin."""

routes: Final = Routes(Path(__file__).parent)
relays: Final = APIRouter(include_in_schema=False)


@routes.page("/ready")
async def get_ready(request: Request) -> HTMLResponse:
    """Show a new investor's checklist, with a QR code for continuing on a phone."""
    url = request.url if len(str(request.url)) <= _MAX_QR_CHARS else request.url.replace(query="")
    code = segno.make_qr(str(url)[:_MAX_QR_CHARS]).svg_data_uri(
        border=3, light="#fff", omitsize=True
    )
    site = site_of(request)
    chain_id = site.platform.chain_id
    return site.page(
        "ready.html",
        qr_code=code,
        test_network=TEST_NETWORKS.get(chain_id),
        coin_advice=where_to_get_coins(chain_id),
    )


@routes.wallet("/readiness")
async def get_readiness(request: Request, address: str) -> Response:
    """Return a wallet's admission status and dollar balance. `missingFee` is set if the wallet
    cannot pay the gas for an approval and an order."""
    site = site_of(request)
    wallet = parse_address(address, "address")
    platform = site.platform
    usd6, is_admitted, known, price = await asyncio.gather(
        platform.stablecoin.balance_of(wallet),
        platform.identity.can_receive(wallet),
        platform.identity.attestation_of(wallet),
        gas_price(platform.client),
    )
    fee_wei = 2 * STEP_GAS * price
    paymaster = site.find(Paymaster)
    ip = client_ip(request.scope)
    return wallet_answer(
        address=wallet,
        isAdmitted=is_admitted,
        hasAdmissionEnded=bool(known and known.expires_at <= await platform.now()),
        admission=known and f"As {describe_class(known)}, until {utc(known.expires_at)}.",
        dollars=dollars(usd6),
        missingFee=await missing_fee(platform, wallet, fee_wei),
        hasPaymaster=paymaster is not None and await paymaster.has_budget(wallet, ip, fee_wei),
    )


@relays.post("/admission/{step}")
async def post_admission(
    request: Request, step: Literal["terms", "challenge", "application", "status"]
) -> Response:
    try:
        if (admissions := site_of(request).find(AdmissionsClient)) is None:
            raise NotFound(
                "you cannot apply on this site: ask the platform's operator to admit your wallet"
                " as an investor"
            )
        body = await read_body(request, _MAX_BODY_BYTES)
        answer = await admissions.forward(request, step, body)
    except httpx.HTTPError:
        silent = Unavailable("the admission service does not answer: try again in a moment")
        return await rackstream_error(request, silent)
    except RackstreamError as error:
        return await rackstream_error(request, error)
    return Response(answer.content, answer.status_code, media_type="application/json")


@relays.api_route("/paymaster/{ticket}", methods=["POST", "OPTIONS"])
async def post_paymaster(request: Request, ticket: str) -> Response:
    """Proxy a wallet's JSON-RPC request to the paymaster (ERC-7677)."""
    if request.method == "OPTIONS":
        return Response(headers=_ANY_ORIGIN)
    answer: dict[str, object] = {"jsonrpc": "2.0", "id": None}
    try:
        asked = parse_object(parse_json(await read_body(request, _MAX_BODY_BYTES), "body"), "body")
        answer["id"] = asked["id"] if isinstance(asked.get("id"), int | str) else None
        if (paymaster := site_of(request).find(Paymaster)) is None or not ticket.isalnum():
            raise NotFound("there is no paymaster (a service that pays your gas) at this URL")
        answer["result"] = await paymaster.answer(ticket, asked.get("method"), asked.get("params"))
    except RackstreamError as error:
        answer["error"] = {"code": _REFUSED, "message": error.message}
    return JSONResponse(answer, headers=_ANY_ORIGIN)
