"""Two gateways with the same payer: each collects its own charges, together at most the balance."""

from collections.abc import Iterator

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.payments.x402 import PaymentRequired
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.selling import MODEL, USD, Customer, GatewaySetup, unmined, until

RIVAL = Account(29, "rival")


@pytest.fixture(scope="module")
def gateway_setup(chain_state, postgres, tmp_path_factory):
    """A separate shop: charges of other test files, collected late, would add to the income."""
    gateway_setup = GatewaySetup.open(
        chain_state, tmp_path_factory.mktemp("shared_payer"), postgres.migrated_url("shared_payer")
    )
    yield gateway_setup
    gateway_setup.close()


@pytest.fixture(scope="module")
def second_gateway(
    gateway_setup: GatewaySetup, postgres: EmbeddedPostgres
) -> Iterator[GatewaySetup]:
    second_gateway = gateway_setup.beside(RIVAL, postgres.migrated_url("rival"))
    yield second_gateway
    second_gateway.gateway.stop()


def ask(customer: Customer, headers: dict[str, str], **fields: object) -> httpx.Response:
    body = {"model": MODEL, "prompt": "A rack", "max_tokens": 60, "seed": 7} | fields
    url = f"{customer.shop.gateway.url}/v1/completions"
    return httpx.post(url, json=body, headers=headers, timeout=30)


def buy(customer: Customer) -> int:
    """The charge of a request, in 10⁻⁶ dollars."""
    before = int(customer.channel()["spentUsd6"])
    answer = ask(customer, customer.pay())
    assert answer.status_code == 200, answer.text
    return int(customer.channel()["spentUsd6"]) - before


def max_cost_of(customer: Customer) -> int:
    """The maximum cost of such a request."""
    required = PaymentRequired.from_header(ask(customer, {}).headers["PAYMENT-REQUIRED"])
    return next(offer.amount for offer in required.accepts if offer.scheme == "voucher")


def collected(*customers: Customer) -> list[int]:
    return [customer.shop.collected(customer) for customer in customers]


def has_pending_batch(customer: Customer) -> bool:
    """Whether the gateway has a transaction that is not mined."""
    port = customer.shop.anvil.port
    gateway = customer.shop.gateway.address
    mined, sent = (
        int(rpc(port, "eth_getTransactionCount", gateway, at), 16) for at in ("latest", "pending")
    )
    return sent > mined


def test_collect__two_gateways_serve_one_payer__each_collects_its_charges(
    gateway_setup, second_gateway
):
    customer = gateway_setup.customer(number=9, balance_usd6=5 * USD)
    at_second = customer.at(second_gateway)
    before = gateway_setup.income()

    charges = [sum(buy(customer) for _ in range(3)), sum(buy(at_second) for _ in range(2))]

    until(lambda: collected(customer, at_second) == charges, "each has its own")
    assert gateway_setup.income() - before == sum(charges)


def test_collect__two_gateways_share_too_small_balance__second_is_short(
    gateway_setup, second_gateway
):
    """The balance covers one request, but each gateway serves one before either can collect."""
    customer = gateway_setup.customer(number=10, balance_usd6=1)
    at_second = customer.at(second_gateway)
    balance = max_cost_of(customer)
    gateway_setup.fund(customer, balance - 1)
    income_before = gateway_setup.income()
    shortfalls_before = [
        payer.shop.gateway.figure("short_usd6_total") for payer in (customer, at_second)
    ]

    with unmined(gateway_setup.anvil.port):
        until(lambda: int(at_second.channel()["roomUsd6"]) == balance, "the money seen")
        charges = [buy(customer), buy(at_second)]
        assert max(charges) <= balance < sum(charges)
        until(
            lambda: has_pending_batch(customer) and has_pending_batch(at_second),
            "both batches sent",
        )

    # The batch that is mined first is paid in full. The other gets the remainder.
    until(lambda: sum(collected(customer, at_second)) == balance, "all there was is collected")
    got = collected(customer, at_second)
    assert sorted(got) == sorted([charges[0], balance - charges[0]])
    missing = sum(charges) - balance
    underpaid = at_second if got[0] == charges[0] else customer
    shortfall_before = shortfalls_before[(customer, at_second).index(underpaid)]
    until(
        lambda: underpaid.shop.gateway.figure("short_usd6_total") == shortfall_before + missing,
        "short reported",
    )
    # Other customers of this gateway may have debts too.
    until(lambda: underpaid.shop.gateway.figure("uncollected_usd6") >= missing, "a debt reported")
    assert ask(underpaid, underpaid.pay()).json()["reason"] == "insufficient_funds"

    gateway_setup.fund(customer, missing)
    underpaid.shop.gateway.stop()
    # After a restart, channels that could not pay are tried again at once.
    underpaid.shop.gateway.start()
    until(lambda: collected(customer, at_second) == charges, "the rest collected")
    assert gateway_setup.income() - income_before == sum(charges)
