"""Requests without `max_tokens`, paid in all three ways, with retries and a restart.

An answer costs about $0.0024, and reserves $0.0033 or more. The gateway's credit is $0.13, so it
fits forty requests, like the default credit at $15 per million tokens.
"""

import asyncio
import random
import secrets
import time
from contextlib import AsyncExitStack

import httpx
import pytest
from eth_account import Account
from x402 import x402Client
from x402.http.clients import x402HttpxClient
from x402.mechanisms.evm.exact import register_exact_evm_client

from rackstream.client import AsyncPayingTransport, Client
from rackstream.domain.errors import SpendLimitReached
from rackstream.simulate.localnet.anvil import rpc
from tests.support.gateway.odd_upstream import LONG_TOKENS
from tests.support.gateway.selling import MODEL, USD, GatewaySetup, until

SEED = 7
METHODS = ("key", "voucher", "x402")


@pytest.fixture(scope="module")
def shop(chain_state, postgres, odd_upstream, tmp_path_factory):
    folder = tmp_path_factory.mktemp("whole")
    shop = GatewaySetup.open(
        chain_state,
        folder,
        postgres.migrated_url(folder.name),
        upstreams=[odd_upstream.url],
        has_model=False,
        tokenizer=None,
        credit_usd6=130_000,
        collect_least_usd6=1,
        x402_least_usd6=1,
        unpaid_per_second=1_000,
    )
    # x402's client dates its payments by the machine's clock.
    rpc(shop.anvil.port, "evm_mine", int(time.time()))
    yield shop
    shop.close()


async def ask(http, shop, name):
    """Return the receipt's id, and the answer's tokens."""
    answer = await http.post(
        f"{shop.gateway.url}/v1/completions",
        json={"model": MODEL, "prompt": "it rambles"},
        headers={"Idempotency-Key": name},
        timeout=120,
    )
    assert answer.status_code == 200, answer.text
    return answer.headers["Receipt-Id"], answer.json()["usage"]["completion_tokens"]


def by_key(customer):
    return httpx.AsyncClient(headers={"Authorization": f"Bearer {customer.api_key}"})


def by_voucher(customer, limit_usd):
    url = customer.shop.gateway.url
    with Client(url, customer.api_key, limit_usd=limit_usd) as client:
        return httpx.AsyncClient(transport=AsyncPayingTransport(url, client.channel))


def by_x402(customer):
    payer = x402Client()
    coin = {"network": "eip155:31337", "asset": customer.shop.stablecoin}
    payer.set_spend_controls({"allowed_assets": [coin]})
    register_exact_evm_client(payer, Account.from_key(customer.account.key))
    return x402HttpxClient(payer)


def money_usd6(shop, customer):
    """A payer's dollars in its wallet, in its balance, and in the locks of its key."""
    payer = customer.account.address
    names = payer, customer.session.address, shop.gateway.address
    return (
        shop.read("Stablecoin", shop.stablecoin, "balanceOf", payer)
        + shop.read("InferencePayments", shop.payments, "account", payer).balanceUsd6
        + shop.read("InferencePayments", shop.payments, "channel", *names).lockedUsd6
    )


async def test_requests__bursts_retries_and_a_restart__are_whole_charged_once_and_collected(shop):
    dice = random.Random(SEED)
    customers = {method: shop.customer(number, USD) for number, method in enumerate(METHODS)}
    shop.mint(customers["x402"].account.address, USD)
    before = {method: money_usd6(shop, customer) for method, customer in customers.items()}
    receipts = {}

    def new(count, methods=METHODS):
        return [(method, secrets.token_hex()) for method in methods for _ in range(count)]

    async def send(request):
        method, name = request
        receipt_id, tokens = await ask(clients[method], shop, name)
        assert tokens == LONG_TOKENS
        assert receipts.setdefault(request, receipt_id) == receipt_id

    async def send_together(requests):
        await asyncio.gather(*map(send, dice.sample(requests, len(requests))))

    async with AsyncExitStack() as stack:
        clients = {
            "key": await stack.enter_async_context(by_key(customers["key"])),
            "voucher": await stack.enter_async_context(by_voucher(customers["voucher"], "1")),
            "x402": await stack.enter_async_context(by_x402(customers["x402"])),
        }
        first = new(3)
        for request in first + dice.sample(first, 3):
            await send(request)
        burst = new(60, ["key", "voucher"]) + new(6, ["x402"])
        await send_together(burst + dice.sample(burst, 12))
        assert int(customers["key"].channel()["lockedUntil"]) > 0

        shop.gateway.kill()
        shop.gateway.start()
        await send_together(first + dice.sample(burst, 12) + new(3))

    revoked = customers["key"]
    names = revoked.session.address, shop.gateway.address
    shop.transact(revoked.account.address, "InferencePayments", shop.payments, "revoke", *names)
    charged = dict.fromkeys(METHODS, 0)
    async with httpx.AsyncClient(base_url=shop.gateway.url) as http:
        for (method, _), receipt_id in receipts.items():
            receipt = (await http.get(f"/v1/receipts/{receipt_id}")).json()["receipt"]
            charged[method] += int(receipt["chargeUsd6"])
    assert len(set(receipts.values())) == len(receipts)
    for method, customer in customers.items():
        left_usd6 = before[method] - charged[method]
        until(lambda: money_usd6(shop, customer) == left_usd6, f"{method} is collected")  # noqa: B023


async def test_requests__a_client_with_money_for_less_than_two_answers__spends_no_more(shop):
    """An earlier client has left a voucher that is far above this one's limit."""
    customer = shop.customer(3, USD)
    async with by_voucher(customer, "1") as http:
        await ask(http, shop, "earlier")
    spent_usd6 = int(customer.channel()["spentUsd6"])

    async with by_voucher(customer, "0.0046") as http:
        _, whole = await ask(http, shop, "first")
        _, last = await ask(http, shop, "second")
        await ask(http, shop, "third")
        with pytest.raises(SpendLimitReached):
            await ask(http, shop, "fourth")

    assert whole == LONG_TOKENS
    assert 1_024 < last < LONG_TOKENS
    assert int(customer.channel()["spentUsd6"]) - spent_usd6 <= 4_600
