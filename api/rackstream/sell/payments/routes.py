"""Defines the pages and wallet routes for inference: the chat, balances, API keys and receipts."""

import secrets
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Final
from urllib.parse import parse_qs, quote, urlencode

from fastapi import Request, Response
from fastapi.responses import RedirectResponse
from starlette.exceptions import HTTPException

from rackstream.chain.views import Block
from rackstream.domain.errors import (
    BadSignature,
    Busy,
    GatewayUnavailable,
    InvalidInput,
    NotFound,
    OutOfRange,
    RackstreamError,
    TransactionRefused,
)
from rackstream.domain.formatting import UNIT, small_dollars
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.revenue.payment_trace import EVENTS, PLACES, ProvenReceipt
from rackstream.domain.signing.codec import parse_address, parse_json
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.kit.caches import Turns
from rackstream.kit.service.web.openapi import read_body
from rackstream.kit.service.web.problems import status_of
from rackstream.kit.web.fields import parse_dollars, parse_whole
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, site_of
from rackstream.kit.web.wallet import simulated_step, typed, wallet_answer
from rackstream.sell.payments import plans
from rackstream.sell.payments.gateway_reader import GatewayReader
from rackstream.sell.payments.paid_request import PaidRequest, ReceiptReader
from rackstream.sell.payments.reader import read_balance

MAX_FORM_BYTES: Final = 1_048_576

CHAT_BUDGET_USD6: Final = UNIT
CHAT_DAYS: Final = 7
"""The lifetime of the chat's key. It is short, because the key stays in the browser."""

MAX_KEY_DAYS: Final = 3_650

_REFUSALS: Final = (InvalidInput, BadSignature, NotFound, Busy, GatewayUnavailable)

routes: Final = Routes(Path(__file__).parent, filters={"small_dollars": small_dollars})


class BalanceTurns(Turns):
    """Limits concurrent balance queries. Each is slow: it reads past events to find API keys."""

    def __init__(self) -> None:
        super().__init__(at_a_time=2, waiting=16)


@dataclass(frozen=True, slots=True)
class _Newest:
    block: Block


@routes.page("/ask")
async def ask_page(request: Request) -> Response:
    """Show the chat. The browser sends its requests directly to the gateway."""
    site = site_of(request)
    gateway = site.get(GatewayReader)
    if gateway.url is None:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    try:
        models = [model for model in (await gateway.catalogue()).models if model.can_chat]
    except GatewayUnavailable:
        return site.page("ask.html", status=HTTPStatus.SERVICE_UNAVAILABLE, models=None)
    return site.page("ask.html", models=models, budget_usd6=CHAT_BUDGET_USD6, days=CHAT_DAYS)


@routes.page("/keys")
async def connect_for_keys_page(request: Request) -> Response:
    return site_of(request).page("connect_for_keys.html")


@routes.page("/portfolio/{address}/keys")
async def keys_page(request: Request, address: str) -> Response:
    """Show an account's inference balance and its valid API keys."""
    site = site_of(request)
    payer = parse_address(address, "address")
    async with site.get(BalanceTurns).take():
        block = await site.platform.client.block()
        balance = await read_balance(site.platform, payer)
    keys = [key for key in balance.sessions if key.key != payer and key.expires_at > block.time]
    return site.page("keys.html", reading=_Newest(block), balance=balance, keys=keys)


@routes.wallets.post("/new-key")
async def post_new_key(address: str) -> Response:
    """Generate a random API key, which is neither stored nor logged. It cannot spend anything until
    the account authorises it."""
    key = ApiKey(parse_address(address, "address"), secrets.token_bytes(32))
    return wallet_answer(key=key.signer.address, apiKey=key.text())


@routes.order("/deposit", "Add to your balance")
async def get_deposit(request: Request, dollars: str) -> Response:
    with typed():
        usd6 = parse_dollars(dollars, "The amount")
    return await simulated_step(request, plans.deposit, usd6)


@routes.order("/request-withdrawal", "Request a withdrawal")
async def get_request_withdrawal(request: Request, dollars: str) -> Response:
    with typed():
        usd6 = parse_dollars(dollars, "The amount")
    return await simulated_step(request, plans.request_withdrawal, usd6)


@routes.order("/cancel-withdrawal", "Cancel your withdrawal")
async def get_cancel_withdrawal(request: Request) -> Response:
    return await simulated_step(request, plans.request_withdrawal, 0)


@routes.order("/withdraw-balance", "Withdraw from your balance")
async def get_withdraw_balance(request: Request) -> Response:
    return await simulated_step(request, plans.withdraw)


@routes.order("/authorise-key", "Authorise an API key")
async def get_authorise_key(request: Request, key: str, limit: str, days: str) -> Response:
    with typed():
        limit_usd6 = parse_dollars(limit, "The limit")
        count = parse_whole(days, "The days", "day")
    if not 1 <= count <= MAX_KEY_DAYS:
        raise OutOfRange("days", count, 1, MAX_KEY_DAYS)
    return await simulated_step(
        request, plans.authorise, *await _session(request, key, limit_usd6, count)
    )


@routes.order("/open-chat", "Set up paid chat")
async def get_open_chat(request: Request, key: str) -> Response:
    return await simulated_step(
        request, plans.open_session, *await _session(request, key, CHAT_BUDGET_USD6, CHAT_DAYS)
    )


@routes.order("/revoke-key", "Revoke an API key")
async def get_revoke_key(request: Request, session: str = "") -> Response:
    """Build the transaction that revokes a key. `session` has the form `KEY@GATEWAY`."""
    key, _, gateway = session.partition("@")
    return await simulated_step(
        request, plans.revoke, parse_address(key, "key"), parse_address(gateway, "gateway")
    )


async def _session(
    request: Request, key: str, limit_usd6: int, days: int
) -> tuple[Address, Address, int, int]:
    """Return what is needed to authorise a key: (key, gateway's account, limit, expiry)."""
    site = site_of(request)
    gateway = site.get(GatewayReader)
    if gateway.url is None:
        raise TransactionRefused("This site is not connected to a gateway.")
    until = await site.platform.now() + days * DAY_SECONDS
    return parse_address(key, "key"), (await gateway.catalogue()).account, limit_usd6, until


@routes.page("/receipt")
async def receipt_form(request: Request) -> Response:
    """Show the forms to look up a receipt. If an id was submitted, redirect to that receipt."""
    query = request.query_params
    if receipt_id := query.get("id", "").strip():
        visitor = f"?{urlencode({'for': query['for']})}" if query.get("for") else ""
        path = f"/receipt/{quote(receipt_id, safe='')}{visitor}"
        return RedirectResponse(path, HTTPStatus.SEE_OTHER)
    return _form(site_of(request))


@routes.page("/receipt/{receipt_id:path}")
async def receipt_page(request: Request, receipt_id: str) -> Response:
    """Show where a request's payment went. The query parameter `for` is the visitor's address."""
    site = site_of(request)
    try:
        if (gateway := site.get(GatewayReader)).url is None:
            raise NotFound(
                "This site has no gateway to look up receipts. Paste the whole receipt instead."
            )
        proven = _parse_receipt(await gateway.receipt(receipt_id))
        statement = await gateway.statement(proven.receipt.model)
        visitor = _visitor(request.query_params.get("for", ""))
        paid = await site.get(ReceiptReader).read(proven, statement, visitor)
    except _REFUSALS as error:
        return _form(site, error, receipt_id=receipt_id)
    return _paid_page(site, paid, is_renewed=True)


@routes.pages.post("/receipt")
async def post_receipt(request: Request) -> Response:
    """Show a pasted receipt, or the form again if the receipt is invalid."""
    site = site_of(request)
    receipt = statement = ""
    try:
        form = parse_qs((await read_body(request, MAX_FORM_BYTES)).decode("ascii", "replace"))
        receipt, statement, visitor = (
            form.get(name, [""])[0] for name in ("receipt", "statement", "for")
        )
        paid = await site.get(ReceiptReader).read(
            _parse_receipt(receipt.encode()), statement.strip().encode(), _visitor(visitor)
        )
    except _REFUSALS as error:
        return _form(site, error, receipt=receipt, statement=statement)
    return _paid_page(site, paid, is_renewed=False)


def _parse_receipt(content: bytes) -> ProvenReceipt:
    return ProvenReceipt.from_json(parse_json(content, "receipt"))


def _visitor(text: str) -> Address | None:
    return parse_address(text, "for") if text else None


def _paid_page(site: Site, paid: PaidRequest, *, is_renewed: bool) -> Response:
    return site.page(
        "receipt.html", reading=paid, paid=paid, is_renewed=is_renewed, places=PLACES, events=EVENTS
    )


def _form(
    site: Site,
    error: RackstreamError | None = None,
    *,
    receipt_id: str = "",
    receipt: str = "",
    statement: str = "",
) -> Response:
    return site.page(
        "receipt_form.html",
        status=HTTPStatus.OK if error is None else status_of(error),
        problem=error and error.message,
        receipt_id=receipt_id,
        receipt=receipt,
        statement=statement,
    )
