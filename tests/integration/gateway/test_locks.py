"""A gateway that gives little credit and requires locks, which no other gateway can collect."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.client.transport import PayingTransport
from rackstream.client.voucher_channel import Terms, VoucherChannel
from rackstream.domain.payments.vouchers import Lock
from rackstream.domain.payments.x402 import Payment, PaymentRequired
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.selling import (
    MODEL,
    USD,
    Customer,
    GatewaySetup,
    balance_of,
    take_all,
    until,
)

CREDIT_USD6 = 100
CONFIRMATIONS = 2
REQUEST_ABOVE_CREDIT = {"model": MODEL, "prompt": "A rack", "max_tokens": 160, "seed": 7}
"""A request that costs more than the credit."""


def locking_gateway(
    gateway_setup: GatewaySetup, postgres: EmbeddedPostgres, index: int, confirmations: int
) -> GatewaySetup:
    """A gateway that collects at its start, and then not for a long time."""
    account = Account(index, f"careful_{index}")
    return gateway_setup.beside(
        account,
        postgres.migrated_url(account.name),
        lock_above_usd6=CREDIT_USD6,
        collect_s=3_600,
        confirmations=confirmations,
    )


@pytest.fixture(scope="module")
def first_gateway(
    gateway_setup: GatewaySetup, postgres: EmbeddedPostgres
) -> Iterator[GatewaySetup]:
    first_gateway = locking_gateway(gateway_setup, postgres, index=110, confirmations=0)
    yield first_gateway
    first_gateway.gateway.stop()


@pytest.fixture(scope="module")
def second_gateway(
    gateway_setup: GatewaySetup, postgres: EmbeddedPostgres
) -> Iterator[GatewaySetup]:
    """A gateway whose locks need some confirmations."""
    second_gateway = locking_gateway(
        gateway_setup, postgres, index=111, confirmations=CONFIRMATIONS
    )
    yield second_gateway
    second_gateway.gateway.stop()


def ask(
    customer: Customer, headers: dict[str, str], body: object = REQUEST_ABOVE_CREDIT
) -> httpx.Response:
    return httpx.post(
        f"{customer.shop.gateway.url}/v1/completions",
        json=body,
        headers=headers,
        timeout=60,
    )


def ask_by_api_key(customer: Customer, body: object = REQUEST_ABOVE_CREDIT) -> httpx.Response:
    return ask(customer, {"authorization": f"Bearer {customer.api_key}"}, body)


def paying_client(customer: Customer) -> httpx.Client:
    """A client with a paying transport."""
    gateway_setup = customer.shop
    terms = Terms(
        LOCAL_CHAIN_ID,
        gateway_setup.payments,
        gateway_setup.gateway.address,
        gateway_setup.stablecoin,
    )
    promises = VoucherChannel(
        terms, customer.session.signer, customer.account.address, limit_usd6=5_000, step_usd6=100
    )
    transport = PayingTransport(gateway_setup.gateway.url, promises)
    return httpx.Client(transport=transport, timeout=60)


def ask_by_client(customer: Customer) -> httpx.Response:
    with paying_client(customer) as http:
        return http.post(f"{customer.shop.gateway.url}/v1/completions", json=REQUEST_ABOVE_CREDIT)


def spent(customer: Customer) -> int:
    return int(customer.channel()["spentUsd6"])


def locked(customer: Customer) -> int:
    """The amount locked on chain for the customer's channel."""
    gateway_setup = customer.shop
    key = customer.account.address, customer.session.address, gateway_setup.gateway.address
    return int(gateway_setup.read("InferencePayments", gateway_setup.payments, "channel", *key)[3])


def test_serve__above_credit_without_lock__is_locked_and_collected_after_withdrawal(
    first_gateway, second_gateway
):
    """A request can cost more than either gateway's credit. The second gateway counts a lock only
    after CONFIRMATIONS blocks."""
    customer = first_gateway.customer(number=12, balance_usd6=USD)
    at_second = customer.at(second_gateway)

    assert ask_by_api_key(customer).status_code == 200
    with ThreadPoolExecutor(1) as pool:
        asking: Future[httpx.Response] = pool.submit(ask_by_client, at_second)
        until(lambda: locked(at_second) > 0, "the lock mined")
        # The lock has too few confirmations, so nothing is served.
        assert asking.done() is False
        assert spent(at_second) == 0
        rpc(first_gateway.anvil.port, "anvil_mine", hex(CONFIRMATIONS))
        assert asking.result().status_code == 200
    charges = [spent(customer), spent(at_second)]
    assert min(charges) > 0
    assert all(
        locked(buyer) >= charge
        for buyer, charge in zip((customer, at_second), charges, strict=True)
    )

    # The payer empties its balance. At their restart, both gateways collect from their locks.
    take_all(customer)
    assert balance_of(customer) == 0

    for buyer in (customer, at_second):
        buyer.shop.gateway.stop()
        buyer.shop.gateway.start()
    until(
        lambda: [payer.shop.collected(payer) for payer in (customer, at_second)] == charges,
        "collected",
    )


def test_serve__a_busy_api_key__gets_its_next_lock_before_a_request_needs_it(
    first_gateway, second_gateway
):
    """No request may wait for a lock but the first, because no other gets its confirmations."""
    customer = first_gateway.customer(number=19, balance_usd6=USD).at(second_gateway)
    whole_length = REQUEST_ABOVE_CREDIT | {"ignore_eos": True}
    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(ask_by_api_key, customer, whole_length)
        until(lambda: locked(customer) > 0, "the lock mined")
        rpc(first_gateway.anvil.port, "anvil_mine", hex(CONFIRMATIONS))
        assert first.result().status_code == 200
    first_lock = locked(customer)

    assert ask_by_api_key(customer, whole_length).status_code == 200

    until(lambda: locked(customer) > first_lock, "the next lock mined")


def test_serve__lock_needed_without_consent__is_rejected_with_offer(first_gateway):
    """The request can cost more than the gateway's credit. By default, a lock lasts seven hours."""
    customer = first_gateway.customer(number=13, balance_usd6=USD)

    refused = ask(customer, customer.pay())

    assert refused.status_code == 402
    assert refused.json()["reason"] == "lock_needed"
    required = PaymentRequired.from_header(refused.headers["PAYMENT-REQUIRED"])
    offer = required.accepts[0]
    wanted = int(offer.extra["lock"]["cumulativeUsd6"])
    assert wanted == customer.promised
    # A lock that does not cover the request, or expires soon, is rejected.
    assert ask(customer, voucher_with_lock(customer, offer.amount - 1)).status_code == 402
    assert ask(customer, voucher_with_lock(customer, wanted, seconds=3_600)).status_code == 402
    assert locked(customer) == 0
    assert ask(customer, voucher_with_lock(customer, wanted)).status_code == 200
    assert locked(customer) == wanted
    # Requests within the locked amount and the credit need no further lock.
    assert ask(customer, customer.pay()).status_code == 200
    assert locked(customer) == wanted


def test_serve__lock_rejected_by_contract__is_rejected_with_its_reason(first_gateway):
    customer = first_gateway.customer(number=14, balance_usd6=USD)

    refused = ask(customer, voucher_with_lock(customer, cover_usd6=2 * USD))

    assert refused.status_code == 402
    assert refused.json()["reason"] == "lock_refused"
    assert "InsufficientBalance" in refused.json()["detail"]


def transaction_count(gateway_setup: GatewaySetup) -> int:
    """The number of the gateway's mined transactions."""
    gateway = gateway_setup.gateway.address
    return int(rpc(gateway_setup.anvil.port, "eth_getTransactionCount", gateway, "latest"), 16)


def voucher_with_lock(
    customer: Customer, cover_usd6: int, seconds: int = 7 * 3_600
) -> dict[str, str]:
    """A voucher with the consent to a lock."""
    gateway_setup = customer.shop
    (header,) = customer.pay().values()
    payment = Payment.from_header(header)
    newest = int(
        rpc(gateway_setup.anvil.port, "eth_getBlockByNumber", "latest", False)["timestamp"], 16
    )
    lock = Lock.signed(
        gateway_setup.payments_domain,
        customer.session.signer,
        customer.account.address,
        gateway_setup.gateway.address,
        cover_usd6,
        newest + seconds,
    )
    payload = {**payment.payload, "lock": lock.payload()}
    return {"PAYMENT-SIGNATURE": Payment(payment.accepted, payload).to_header()}


def lock_metrics(gateway_setup: GatewaySetup) -> dict[str, int]:
    """The gateway's metrics of locks: their number, and amounts by state."""
    states = ("owed", "held", "unused", "uncounted")
    by_state = {
        payer: gateway_setup.gateway.figure(f'locked_usd6{{state="{payer}"}}') for payer in states
    }
    told = by_state | {"locks": gateway_setup.gateway.figure("locks")}
    return {name: int(value) for name, value in told.items()}


def test_metrics__lock_in_use__is_reported_by_state(first_gateway):
    customer = first_gateway.customer(number=18, balance_usd6=USD)
    cover = 5_000
    before = lock_metrics(first_gateway)

    assert ask(customer, voucher_with_lock(customer, cover)).status_code == 200

    increase = {name: value - before[name] for name, value in lock_metrics(first_gateway).items()}
    charged = spent(customer)
    assert 0 < charged < cover
    assert increase == {
        "locks": 1, "owed": charged, "held": 0, "unused": cover - charged, "uncounted": 0,
    }  # fmt: skip


@pytest.mark.parametrize(("number", "how"), [(16, "api key"), (17, "client")])
def test_serve__concurrent_requests_need_a_lock__share_few_transactions(first_gateway, number, how):
    customer = first_gateway.customer(number=number, balance_usd6=USD)
    request_count = 12
    before = transaction_count(first_gateway)
    with ThreadPoolExecutor(request_count) as pool:
        if how == "api key":
            answers = list(pool.map(ask_by_api_key, [customer] * request_count))
        else:
            with paying_client(customer) as http:
                url = f"{first_gateway.gateway.url}/v1/completions"
                answers = list(
                    pool.map(
                        lambda _: http.post(url, json=REQUEST_ABOVE_CREDIT), range(request_count)
                    )
                )
    assert {answer.status_code for answer in answers} == {200}
    assert 0 < transaction_count(first_gateway) - before < request_count / 2
    outstanding = spent(customer) - first_gateway.collected(customer)
    assert locked(customer) >= outstanding - CREDIT_USD6
