"""A payer whose balance disappears during a request: rejections, losses, and their reports."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager

import httpx

from rackstream.hosting.checks import machine
from tests.support.odd_upstream import OddUpstream
from tests.support.selling import MODEL, USD, Customer, balance_of, take_all, until


@contextmanager
def being_served(customer: Customer, odd: OddUpstream) -> Iterator[None]:
    """Stream to the customer in this context; part of the stream has been read."""
    body = {"model": MODEL, "prompt": "a server that drips", "max_tokens": 200, "stream": True}
    odd.enough.clear()
    try:
        with httpx.stream(
            "POST",
            f"{customer.shop.gateway.url}/v1/completions",
            json=body,
            headers=customer.pay(),
            timeout=30,
        ) as answer:
            pieces = answer.iter_text()
            assert "one" in next(pieces)
            yield
            odd.enough.set()
            assert "".join(pieces).endswith("[DONE]\n\n")
    finally:
        odd.enough.set()


def refusal(customer: Customer) -> str | None:
    """The reason why another request is rejected; None if it is served."""
    body = {"model": MODEL, "prompt": "a server that answers", "max_tokens": 50}
    url = f"{customer.shop.gateway.url}/v1/completions"
    answer = httpx.post(url, json=body, headers=customer.pay(), timeout=30)
    return None if answer.status_code == 200 else str(answer.json()["reason"])


def debt(customer: Customer) -> int:
    """The unpaid charges of a customer."""
    return int(customer.channel()["spentUsd6"]) - customer.shop.collected(customer)


async def sales_line(url: str) -> str:
    """The text that `rackstream status` shows for a gateway's sales."""
    async with httpx.AsyncClient(timeout=30) as http:
        findings = machine._sales(await machine._metrics(http, url))
    return next(finding.text for finding in findings if finding.subject == "sales")


def test_serve__withdrawal_announced__rejects_requests_and_collects_charges(patient, odd):
    customer = patient.customer(20, USD)
    with being_served(customer, odd):
        payer = customer.account.address
        patient.transact(payer, "InferencePayments", patient.payments, "requestWithdrawal", USD)
        until(lambda: refusal(customer) == "insufficient_funds", "nothing more served")

    spent = int(customer.channel()["spentUsd6"])
    assert spent > 0
    until(lambda: patient.collected(customer) == spent, "what was served collected")
    assert balance_of(customer) == USD - spent


def test_serve__balance_collected_by_another_gateway__reports_the_loss(patient, odd):
    customer = patient.customer(21, USD)
    assert refusal(customer) is None
    until(lambda: patient.collected(customer) == int(customer.channel()["spentUsd6"]), "collected")
    before = patient.collected(customer)
    with being_served(customer, odd):
        held = int(customer.channel()["heldUsd6"])
        take_all(customer)
        until(lambda: refusal(customer) == "insufficient_funds", "nothing more served")

    # Until its balance was gone, its charges were collected as usual.
    lost = debt(customer)
    assert balance_of(customer) == 0
    assert 0 < lost <= held
    assert patient.collected(customer) >= before
    # Other customers of this gateway may have debts too.
    until(lambda: patient.gateway.figure("uncollected_usd6") >= lost, "a debt told")
    until(lambda: patient.gateway.figure("unpayable_usd6") >= lost, "a debt that cannot be paid")
    assert debt(customer) == lost
    assert "are owed by keys that cannot pay" in asyncio.run(sales_line(patient.gateway.url))
    until(
        lambda: any(
            '"channel cannot pay"' in line and customer.account.address in line
            for line in patient.gateway.log().splitlines()
        ),
        "the payer named",
    )
