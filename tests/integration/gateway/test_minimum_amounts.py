"""A gateway on a chain where gas costs money: it does not spend more on gas than it collects."""

from collections.abc import Iterator

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.payments.x402 import PaymentRequired
from rackstream.sell.gateway.billing.minimum_amounts import collection_gas
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.selling import MODEL, USD, Customer, GatewaySetup, until

MAX_WAIT_SECONDS = 600


@pytest.fixture(scope="module")
def gateway_with_dear_gas(
    gateway_setup: GatewaySetup, postgres: EmbeddedPostgres
) -> Iterator[GatewaySetup]:
    """A gateway on a chain whose coin is worth a dollar."""
    gateway_with_dear_gas = gateway_setup.beside(
        Account(120, "thrifty"),
        postgres.migrated_url("thrifty"),
        coin_usd=1,
        collect_within_s=MAX_WAIT_SECONDS,
    )
    yield gateway_with_dear_gas
    gateway_with_dear_gas.gateway.stop()


def complete(gateway_setup: GatewaySetup, tokens: int, headers: dict[str, str]) -> httpx.Response:
    body = {"model": MODEL, "prompt": "A rack", "max_tokens": tokens, "ignore_eos": True}
    return httpx.post(
        f"{gateway_setup.gateway.url}/v1/completions", json=body, headers=headers, timeout=60
    )


def collection_gas_usd6(gateway_setup: GatewaySetup) -> int:
    """The gas of a collection if a coin is worth a dollar, at the highest price there can be."""
    port = gateway_setup.anvil.port
    base = int(rpc(port, "eth_getBlockByNumber", "latest", False)["baseFeePerGas"], 16)
    return collection_gas(1) * (base + int(rpc(port, "eth_maxPriorityFeePerGas"), 16)) // 10**12


def spent(customer: Customer) -> int:
    return int(customer.channel()["spentUsd6"])


def test_collect__worth_less_than_20_times_its_gas__waits(gateway_with_dear_gas):
    customer = gateway_with_dear_gas.customer(number=44, balance_usd6=USD)
    while spent(customer) <= 2 * collection_gas_usd6(gateway_with_dear_gas):
        assert (
            complete(gateway_with_dear_gas, tokens=400, headers=customer.pay()).status_code == 200
        )
    # Once the collector has seen a further charge, it has decided on those before.
    for _ in range(2):
        assert complete(gateway_with_dear_gas, tokens=1, headers=customer.pay()).status_code == 200
        until(
            lambda: gateway_with_dear_gas.gateway.figure("uncollected_usd6") == spent(customer),
            "seen",
        )
    assert spent(customer) < 20 * collection_gas_usd6(gateway_with_dear_gas)
    assert gateway_with_dear_gas.collected(customer) == 0

    # After the longest wait, even this small amount is collected.
    rpc(gateway_with_dear_gas.anvil.port, "evm_increaseTime", MAX_WAIT_SECONDS)
    rpc(gateway_with_dear_gas.anvil.port, "anvil_mine", "0x1")
    until(lambda: gateway_with_dear_gas.collected(customer) == spent(customer), "collected")


def test_offer__request_costs_less_than_the_gas_of_x402__omits_x402(
    gateway_with_dear_gas,
):
    def schemes_and_reason(tokens: int) -> tuple[set[str], str]:
        answer = complete(gateway_with_dear_gas, tokens, {})
        assert answer.status_code == 402
        required = PaymentRequired.from_header(answer.headers["PAYMENT-REQUIRED"])
        return {offer.scheme for offer in required.accepts}, answer.json()["detail"]

    cheap, reason = schemes_and_reason(tokens=1)
    assert cheap == {"voucher"}
    assert "Because of gas fees, x402 is offered only" in reason
    expensive, reason = schemes_and_reason(tokens=2_000)
    assert expensive == {"voucher", "exact"}
    assert "gas fees" not in reason
