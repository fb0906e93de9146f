"""A payer whose balance disappears during a request: rejections, losses, and their reports."""

import asyncio
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from decimal import Decimal

import httpx

from rackstream.host.machine.checks import machine
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.odd_upstream import OddUpstream
from tests.support.gateway.selling import MODEL, USD, Customer, balance_of, take_all, until

SLOW_STREAM = {"model": MODEL, "prompt": "a server that drips", "max_tokens": 200, "stream": True}


@contextmanager
def during_a_stream(customer: Customer, odd_upstream: OddUpstream) -> Iterator[None]:
    """Stream to the customer in this context; part of the stream has been read."""
    odd_upstream.enough.clear()
    try:
        with httpx.stream(
            "POST",
            f"{customer.shop.gateway.url}/v1/completions",
            json=SLOW_STREAM,
            headers=customer.pay(),
            timeout=30,
        ) as answer:
            pieces = answer.iter_text()
            assert "one" in next(pieces)
            yield
            odd_upstream.enough.set()
            assert "".join(pieces).endswith("[DONE]\n\n")
    finally:
        odd_upstream.enough.set()


def refusal_reason(customer: Customer) -> str | None:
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


def test_serve__withdrawal_announced__rejects_requests_and_collects_charges(
    lenient_gateway, odd_upstream
):
    customer = lenient_gateway.customer(number=20, balance_usd6=USD)
    with during_a_stream(customer, odd_upstream):
        payer = customer.account.address
        lenient_gateway.transact(
            payer, "InferencePayments", lenient_gateway.payments, "requestWithdrawal", USD
        )
        until(lambda: refusal_reason(customer) == "insufficient_funds", "nothing more served")

    spent = int(customer.channel()["spentUsd6"])
    assert spent > 0
    until(lambda: lenient_gateway.collected(customer) == spent, "what was served collected")
    assert balance_of(customer) == USD - spent


def test_serve__balance_collected_by_another_gateway__reports_the_loss(
    lenient_gateway, odd_upstream
):
    customer = lenient_gateway.customer(number=21, balance_usd6=USD)
    assert refusal_reason(customer) is None
    until(
        lambda: lenient_gateway.collected(customer) == int(customer.channel()["spentUsd6"]),
        "collected",
    )

    # During a stream, the payer acts as its own gateway and collects its whole balance.
    before = lenient_gateway.collected(customer)
    with during_a_stream(customer, odd_upstream):
        held = int(customer.channel()["heldUsd6"])
        take_all(customer)
        until(lambda: refusal_reason(customer) == "insufficient_funds", "nothing more served")

    # Until its balance was gone, its charges were collected as usual.
    lost = debt(customer)
    assert balance_of(customer) == 0
    assert 0 < lost <= held
    assert lenient_gateway.collected(customer) >= before
    # Other customers of this gateway may have debts too.
    until(lambda: lenient_gateway.gateway.figure("uncollected_usd6") >= lost, "the debt reported")
    until(
        lambda: lenient_gateway.gateway.figure("unpayable_usd6") >= lost,
        "a debt that cannot be paid",
    )
    assert debt(customer) == lost
    assert "are owed by keys that cannot pay" in asyncio.run(
        sales_line(lenient_gateway.gateway.url)
    )
    until(
        lambda: any(
            '"channel cannot pay"' in line and customer.account.address in line
            for line in lenient_gateway.gateway.log().splitlines()
        ),
        "the payer named",
    )


def test_collect__remedy_for_a_revoked_keys_debt__frees_the_credit(
    lenient_gateway, odd_upstream, postgres, request
):
    gateway_setup = lenient_gateway.beside(
        Account(131, "tight"), postgres.migrated_url("bad_tight"), collect_s=3600, lock_above_usd6=0
    )
    gateway = gateway_setup.gateway
    request.addfinalizer(gateway.stop)
    revoked = gateway_setup.customer(number=22, balance_usd6=USD)
    other = replace(revoked, session=Account(132, "other key"))
    gateway_setup.authorise(other)

    # A key that is revoked during a stream leaves a debt.
    with during_a_stream(revoked, odd_upstream):
        channel = revoked.channel()
        key = revoked.session.address, gateway.address
        gateway_setup.transact(
            revoked.account.address, "InferencePayments", gateway_setup.payments, "revoke", *key
        )
    # The credit covers exactly one such request, so any debt blocks the next.
    credit_usd6 = int(channel["spentUsd6"]) + int(channel["heldUsd6"])
    gateway.environment["RACKSTREAM_GATEWAY_CREDIT_USD6"] = str(credit_usd6)
    gateway.environment["RACKSTREAM_GATEWAY_COLLECT_S"] = "1"
    gateway.stop()
    gateway.start()

    def ask(customer):
        url = f"{gateway.url}/v1/completions"
        return httpx.post(url, json=SLOW_STREAM, headers=customer.pay(), timeout=30)

    # The other key's refusal names the limit with which the revoked key would pay its debt.
    remedy = re.search(rf"payment session {key[0]} .*? --limit (\S+)", ask(other).json()["detail"])
    gateway_setup.authorise(revoked, int(Decimal(remedy[1]) * USD))
    # A restart skips the five minutes until the collector tries this key again.
    gateway.stop()
    gateway.start()

    until(lambda: debt(revoked) == 0, "the debt collected")
    until(lambda: ask(other).status_code == 200, "the other key served")
    # The new limit covered only the debt, so that key can buy nothing more.
    assert refusal_reason(revoked) == "insufficient_funds"
