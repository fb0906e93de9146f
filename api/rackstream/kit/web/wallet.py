"""Builds the responses that give the script `static/wallet.js` a transaction to sign.

The server has no key and sends no transactions. It simulates each transaction first, so that the
page can explain a failure before the wallet opens.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from http import HTTPStatus
from typing import Any, Final

from fastapi import Request, Response
from fastapi.responses import JSONResponse
from fastapi.routing import APIRoute

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.explain import explain
from rackstream.chain.networks import coin_of, network_name
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.simulation import simulate_plan
from rackstream.chain.transactions import gas_limit_of
from rackstream.domain.errors import (
    ChainError,
    Conflict,
    ContractReverted,
    GatewayUnavailable,
    InvalidInput,
    Malformed,
    MistypedAddress,
    RackstreamError,
    TransactionRefused,
    Unavailable,
    UnknownCluster,
)
from rackstream.domain.formatting import CENT, coins
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.terms import OrderTerm, TermKind, grave_risk
from rackstream.domain.types import Address, ClusterId
from rackstream.kit.review import Review
from rackstream.kit.service.paymaster import Paymaster
from rackstream.kit.service.transactions.gas_cost import gas_price
from rackstream.kit.service.web.problems import problem, status_of
from rackstream.kit.service.web.rate_limit import client_ip
from rackstream.kit.web.admissions import AdmissionsClient
from rackstream.kit.web.site import Site, site_of

_Planner = Callable[..., Awaitable[Plan]]

STEP_GAS: Final = 300_000
"""The gas assumed for a step that cannot be estimated."""

_MAX_CLUSTER_ID: Final = 2**32 - 1


class WalletRoute(APIRoute):
    """A route that turns errors into problem documents, with a `detail` for the page to show.

    The member `lacksDollars` tells the page that more dollars in the wallet would help.
    """

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        handle = super().get_route_handler()

        async def answer(request: Request) -> Response:
            try:
                return await handle(request)
            except ContractReverted as revert:
                text = explain(revert).sentence
                return problem(request, HTTPStatus.CONFLICT, TransactionRefused.code, text)
            except RackstreamError as error:
                status, text = status_of(error), _words(error)
                if isinstance(error, Conflict) and error.lacks_dollars:
                    return problem(request, status, error.code, text, lacksDollars=True)
                return problem(request, status, error.code, text)

        return answer


async def next_step(request: Request, plan: Plan, **fields: str) -> Response:
    """Respond with a plan's next transaction for the wallet to sign, and the terms to review.

    If the response has `hasMore`, the script sends the transaction and then asks again, adding the
    response's `fields` to the query. `EVENTS` in `host/web/outcomes.py` must list the function.

    The script asks for a new review if the figures in a step's text change (`static/consent.js`).
    So that text must have the amounts that the step moves, and no estimates.

    The query parameter `signer` names the account that pays for gas. The parameter `batch` asks for
    all steps at once (EIP-5792). `batch=sponsored` also asks for a paymaster to pay the gas.
    """
    if not plan.steps:
        raise TransactionRefused(plan.note or "There is nothing to do.")
    site = site_of(request)
    step = plan.steps[0]
    notices = []
    if plan.invests_in:
        buyer = parse_address(request.path_params["address"], "address")
        notices = await site.order_terms(plan.invests_in, plan.party, buyer)
    repeated = [grave_risk(plan.done_before)] if plan.done_before else []
    terms = [_listed(term) for term in (*repeated, *notices, *plan.terms) if term]
    title = plan.title or request.scope["route"].summary
    assert title, "the route is declared with `Routes.order`"
    review = Review.of(replace(plan, terms=terms, title=title))
    sent, fields = (plan.steps, {}) if is_batch(request) else ([step], fields)
    return wallet_answer(
        **await _gas_fields(request, plan.steps),
        to=step.to,
        data=to_hex(step.data),
        calls=[
            {"to": call.to, "data": to_hex(call.data), "isApproval": call.is_approval}
            for call in sent
        ],
        text="\n".join([*terms, *(each.text for each in plan.steps), *plan.later]),
        action="\n".join(call.text for call in sent),
        review=site.render("review.html", review=review, plan=plan, name=await _name(site, plan)),
        risks=review.risks,
        stepTexts=[each.text for each in plan.steps if not each.is_approval],
        laterTexts=plan.later,
        isApproval=sent[-1].is_approval,
        hasMore=sent[-1].is_approval or bool(plan.later or fields),
        fields=fields,
    )


async def _name(site: Site, plan: Plan) -> str:
    """Return the name of the cluster in an order's title, or else an empty string."""
    if plan.summary is None or plan.summary.cluster_id is None:
        return ""
    share = await site.platform.share(plan.summary.cluster_id)
    return str(await share.read("name"))


def is_batch(request: Request) -> bool:
    return bool(request.query_params.get("batch"))


def in_turn(request: Request, planner: _Planner) -> _Planner:
    """Make a wallet that cannot send batches come back for each further step of the plan."""

    async def plan_first(*arguments: object) -> Plan:
        plan = await planner(*arguments)
        later = [*(step.text for step in plan.steps[1:]), *plan.later]
        return replace(plan, steps=plan.steps[:1], later=later)

    return planner if is_batch(request) else plan_first


async def _gas_fields(request: Request, steps: Sequence[Step]) -> dict[str, object]:
    """Return the answer's fields about gas. `gas` is the first step's gas limit. It has a margin,
    because some wallets add none to their own estimate."""
    if "signer" not in request.query_params:
        return {}
    signer = parse_address(request.query_params["signer"], "signer")
    client = site_of(request).platform.client
    first, *later = steps
    fields: dict[str, object] = {}
    estimate = STEP_GAS
    with suppress(ChainError):
        call = {"from": signer, "to": str(first.to), "data": to_hex(first.data)}
        estimate = await client.estimate(call)
        fields["gas"] = hex(gas_limit_of(first.data, estimate))
    # Later steps cannot be estimated, because they depend on the first.
    fee_wei = (estimate + STEP_GAS * len(later)) * await gas_price(client)
    return fields | await _fee(request, steps, signer=signer, fee_wei=fee_wei)


async def _fee(
    request: Request, steps: Sequence[Step], *, signer: Address, fee_wei: int
) -> dict[str, object]:
    """Return the answer's fee field: `paymaster` if gas is sponsored, otherwise `missingFee`.

    It is `needsSignIn` if the visitor must first prove that the wallet is theirs. Otherwise a
    stranger could use up the wallet's budget.
    """
    site = site_of(request)
    query = request.query_params
    is_own = signer.lower() == request.path_params["address"].lower()
    if query.get("batch") == "sponsored" and is_own and (paymaster := site.find(Paymaster)):
        ip = client_ip(request.scope)
        admissions = site.find(AdmissionsClient)
        if admissions is None or await admissions.is_signed_in(request, signer):
            if ticket := await paymaster.ticket(signer, steps, ip, fee_wei):
                return {"paymaster": f"/paymaster/{ticket}"}
        elif await paymaster.has_budget(signer, ip, fee_wei):
            is_admitted = await site.platform.identity.can_receive(signer)
            if is_admitted:
                return {"needsSignIn": True}
    return {"missingFee": await missing_fee(site.platform, signer, fee_wei)}


async def missing_fee(platform: Platform, wallet: Address, fee_wei: int) -> str | None:
    """Return a message that asks for a top-up if the wallet cannot pay `fee_wei`; else None. The
    top-up brings the balance to twice the fee, because wallets reserve about that much."""
    held = await platform.client.balance_of(wallet)
    if held >= fee_wei:
        return None
    coin = coin_of(platform.chain_id)
    network = network_name(platform.chain_id)
    return (
        f"The network fee is about {coins(fee_wei)} {coin}, and your wallet has {coins(held)}. Send"
        f" it at least {coins(2 * fee_wei - held)} {coin} on {network}."
    )


def _listed(line: str) -> str:
    """Convert a line of a plan's terms for the web: an indented detail becomes a list item."""
    if isinstance(line, OrderTerm) and line.kind is not TermKind.STANDING:
        return line
    return f"– {line.lstrip()}" if line.startswith(" ") else line


async def simulated_step(request: Request, planner: _Planner, *arguments: object) -> Response:
    """Respond with the first step of `simulated_plan`."""
    return await next_step(request, await simulated_plan(request, planner, *arguments))


async def simulated_plan(request: Request, planner: _Planner, *arguments: object) -> Plan:
    """Call `planner(platform, account, *arguments)`, where the account comes from the URL's path.
    Simulate all steps of the resulting plan."""
    platform = site_of(request).platform
    account = parse_address(request.path_params["address"], "address")
    plan = await planner(platform, account, *arguments)
    await simulate_plan(platform, plan, account)
    return plan


async def can_plan(request: Request, *, invests: bool) -> bool:
    """Whether a ticket's order can be planned for the account in the URL's path, to quote it.

    The zero address stands for a visitor without a wallet. An investor without admission or dollars
    is led to the checklist, and reviews the order afterwards.
    """
    account = parse_address(request.path_params["address"], "address")
    if account == ZERO_ADDRESS:
        return False
    if not invests:
        return True
    platform = site_of(request).platform
    is_admitted, usd6 = await asyncio.gather(
        platform.identity.can_receive(account), platform.stablecoin.balance_of(account)
    )
    return is_admitted and usd6 >= CENT


def wallet_answer(**content: object) -> Response:
    return JSONResponse(content, headers={"Cache-Control": "no-store"})


def parse_clusters(text: str) -> list[ClusterId]:
    parts = text.split(",")
    if not all(part.isascii() and part.isdecimal() and len(part) <= 10 for part in parts):
        raise Malformed("clusters", text, "cluster ids, separated by commas")
    ids = [ClusterId(int(part)) for part in dict.fromkeys(parts)]
    if max(ids) > _MAX_CLUSTER_ID:
        raise UnknownCluster(max(ids))
    return ids


def _words(error: RackstreamError) -> str:
    if isinstance(error, MistypedAddress):
        return f"This address has a typing error. {error.ADVICE}."
    if isinstance(error, Malformed):
        return f"This is not an address. Expected: {error.limit}."
    if isinstance(error, GatewayUnavailable):
        return "The gateway did not answer as expected. Try again in a moment."
    if isinstance(error, Unavailable | ChainError):
        return "The blockchain’s node did not answer as expected. Try again in a moment."
    # Planners word their refusals for the terminal, where they follow "Error: ".
    return error.message[:1].upper() + error.message[1:].removesuffix(".") + "."


def chosen(offer: str) -> str:
    if not offer:
        raise TransactionRefused("Choose an offer first.")
    return offer


@contextmanager
def typed() -> Iterator[None]:
    """Convert InvalidInput from a form field into TransactionRefused, worded for the page."""
    try:
        yield
    except InvalidInput as error:
        raise TransactionRefused(
            f"{error.message[:1].upper()}{error.message[1:]}.", value=error.value, limit=error.limit
        ) from error
