"""Answers for the script `static/wallet.js`: transactions to sign, and what they did.

The server has no key and sends nothing. A planner simulates the transaction first, so that the page
can name an obstacle before the wallet opens.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from http import HTTPStatus
from typing import Any, Final

import structlog
from fastapi import Request, Response
from fastapi.responses import JSONResponse
from fastapi.routing import APIRoute

from rackstream.chain.client import ChainClient
from rackstream.chain.explain import explain
from rackstream.chain.plan import Plan
from rackstream.chain.views import Log, Receipt
from rackstream.domain.signing.codec import parse_address, parse_digest, to_hex
from rackstream.errors import (
    ChainError,
    ContractReverted,
    Malformed,
    MistypedAddress,
    RackstreamError,
    TransactionRefused,
    Unavailable,
    UnknownCluster,
)
from rackstream.kit.web.site import site_of
from rackstream.service.web.problems import problem, status_of
from rackstream.types import ClusterId

_MAX_CLUSTER_ID: Final = 2**32 - 1


_log = structlog.get_logger("rackstream.web")

_NO_REASON: Final = "The contract gave no reason. The transaction may have had too little gas."


class WalletRoute(APIRoute):
    """Returns errors as problem documents, whose `detail` the page shows."""

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        handle = super().get_route_handler()

        async def answer(request: Request) -> Response:
            try:
                return await handle(request)
            except ContractReverted as revert:
                text = explain(revert).sentence
                return problem(request, HTTPStatus.CONFLICT, TransactionRefused.code, text)
            except RackstreamError as error:
                return problem(request, status_of(error), error.code, _words(error))

        return answer


def next_step(plan: Plan) -> Response:
    """A plan's first step. After an approval, the script asks for the plan again."""
    if not plan.steps:
        raise TransactionRefused(plan.note or "There is nothing to do.")
    step, *following = plan.steps
    texts = plan.done_before, *(other.text for other in following), *plan.terms, step.text
    return _json(
        {
            "to": step.to,
            "data": to_hex(step.data),
            "text": " ".join(filter(None, texts)),
            "isApproval": step.is_approval,
        }
    )


async def outcome_of(
    request: Request,
    tx_hash: str,
    describe: Callable[[Sequence[Log]], Awaitable[str | None] | str | None],
) -> Response:
    """What a transaction did; an empty object while it is not mined.

    `describe` puts the logs of a successful one into words.
    """
    client = site_of(request).platform.client
    receipt = await client.receipt(parse_digest(tx_hash, "transaction"))
    if receipt is None:
        return _json({})
    if receipt.succeeded:
        described = describe(receipt.logs)
        said = await described if isinstance(described, Awaitable) else described
        text = said or "The network has confirmed it."
    else:
        revert = await _revert_of(client, receipt)
        text = _NO_REASON if revert is None else explain(revert).sentence
    return _json({"block": receipt.block_number, "hasSucceeded": receipt.succeeded, "text": text})


def _json(content: dict[str, object]) -> Response:
    return JSONResponse(content, headers={"Cache-Control": "no-store"})


def parse_clusters(text: str) -> list[ClusterId]:
    """Cluster ids, separated by commas."""
    parts = text.split(",")
    if not all(part.isascii() and part.isdecimal() and len(part) <= 10 for part in parts):
        raise Malformed("clusters", text, "cluster ids, separated by commas")
    ids = [ClusterId(int(part)) for part in dict.fromkeys(parts)]
    if max(ids) > _MAX_CLUSTER_ID:
        raise UnknownCluster(max(ids))
    return ids


def _words(error: RackstreamError) -> str:
    """An error as the page's reader understands it."""
    if isinstance(error, MistypedAddress):
        return f"This address has a typing error. {error.ADVICE}."
    if isinstance(error, Malformed):
        return f"This is not an address. Expected: {error.limit}."
    if isinstance(error, Unavailable | ChainError):
        return "The blockchain’s node did not answer as expected. Try again in a moment."
    return error.message


async def _revert_of(client: ChainClient, receipt: Receipt) -> ContractReverted | None:
    """The error of a failed transaction: nodes do not keep it, so the call is repeated at its
    block. None if it cannot be found.
    """
    sent: Any = await client.request("eth_getTransactionByHash", [to_hex(receipt.tx_hash)])
    if sent is not None and sent.get("to"):
        to, sender = parse_address(sent["to"], "to"), parse_address(sent["from"], "from")
        data = bytes.fromhex(sent["input"].removeprefix("0x"))
        try:
            await client.call(to, data, sender=sender, block=receipt.block_number)
        except ContractReverted as refusal:
            return refusal
        except ChainError as error:
            # Such as a node without the state of that block.
            _log.warning("reason of a failed transaction not found", reason=error.message)
    return None


def chosen(offer: str) -> str:
    if not offer:
        raise TransactionRefused("Choose an offer first.")
    return offer


@contextmanager
def typed() -> Iterator[None]:
    """Reports a mistake in a form's field as a sentence."""
    try:
        yield
    except Malformed as error:
        raise TransactionRefused(
            f"{error.message}.", value=error.value, limit=error.limit
        ) from error
