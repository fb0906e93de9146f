"""The page of one request: where its dollars are now, and what the model's owner states.

The reader pastes the receipt, and the statement if wanted. Both are signed; nobody who hands them
out is trusted. The trace is that of `GET /v1/receipts/{id}/trace` (`audit/payment_tracer.py`).
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import parse_qs

from fastapi import Request, Response

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.payments.model_statement import (
    ModelStatement,
    SignedModelStatement,
)
from rackstream.domain.revenue.payment_trace import EVENTS, PLACES, PaymentTrace, ProvenReceipt
from rackstream.domain.signing.codec import parse_json
from rackstream.errors import (
    BadSignature,
    Busy,
    Incoherent,
    InvalidInput,
    NotFound,
    Oversized,
    RackstreamError,
)
from rackstream.features.payments.reader import read_model, statement_domain, trace_payment
from rackstream.kit.caches import Turns
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import Site, site_of
from rackstream.service.web.problems import status_of

MAX_FORM_BYTES: Final = 1_048_576

_AT_A_TIME: Final = 1
_MAX_WAITING: Final = 8

routes: Final = Routes(Path(__file__).parent)


@dataclass(frozen=True, slots=True)
class PaidRequest:
    """A request's payment. `statement` is that of the model's owner, if the reader has given it."""

    trace: PaymentTrace
    statement: ModelStatement | None


class ReceiptReader:
    """Checks receipts and statements, and traces payments. A trace takes many calls to the node."""

    def __init__(self, client: ChainClient, deployment: Deployment) -> None:
        self._platform = Platform(client, deployment)
        self._turns = Turns(_AT_A_TIME, _MAX_WAITING)

    async def read(self, receipt: str, statement: str) -> PaidRequest:
        """The request of a receipt as JSON. `statement` may be empty.

        Raises InvalidInput, BadSignature and NotFound for what the reader has given, Busy if too
        many are waiting, and the errors of `ChainClient.request`.
        """
        proven = ProvenReceipt.from_json(parse_json(receipt.encode(), "receipt"))
        async with self._turns.take():
            stated = None
            if statement.strip():
                stated = await self._stated(statement, proven.receipt.model)
            return PaidRequest(await trace_payment(self._platform, proven), stated)

    async def _stated(self, text: str, model: str) -> ModelStatement:
        signed = SignedModelStatement.from_json(parse_json(text.encode(), "statement"))
        found = signed.statement
        if found.name != model:
            raise Incoherent(
                f"the statement is about {found.name!r}, the receipt about {model!r}",
                value=found.name,
                limit=model,
            )
        registered = await read_model(self._platform, found.owner, found.name)
        signed.verify(statement_domain(self._platform), registered.owner, registered.weights_hash)
        return found


@routes.page("/receipt")
async def get_receipt_form(request: Request) -> Response:
    site = site_of(request)
    return site.page("receipt_form.html", problem=None, receipt="", statement="")


@routes.pages.post("/receipt")
async def post_receipt(request: Request) -> Response:
    """The page of a request; the form again if something is wrong with what was entered."""
    site = site_of(request)
    reader = site.get(ReceiptReader)
    receipt = statement = ""
    try:
        form = parse_qs((await _body(request)).decode("ascii", "replace"))
        receipt, statement = (form.get(name, [""])[0] for name in ("receipt", "statement"))
        found = await reader.read(receipt, statement)
    except (InvalidInput, BadSignature, NotFound, Busy) as error:
        return _refused(site, error, receipt, statement)
    return site.page("receipt.html", paid=found, trace=found.trace, places=PLACES, events=EVENTS)


async def _body(request: Request) -> bytes:
    body = bytearray()
    async for part in request.stream():
        body += part
        if len(body) > MAX_FORM_BYTES:
            raise Oversized("bytes of the form", len(body), MAX_FORM_BYTES)
    return bytes(body)


def _refused(site: Site, error: RackstreamError, receipt: str, statement: str) -> Response:
    return site.page(
        "receipt_form.html",
        status=status_of(error),
        problem=error.message,
        receipt=receipt,
        statement=statement,
    )
