"""An operator refuses a payer, and then damages the file that says so."""

import httpx
import pytest

from rackstream.domain.payments.x402 import Payment
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.processes import ProcessFailure
from rackstream.simulate.localnet.anvil import rpc
from tests.integration.gateway.test_processes import REQUEST, exact_offer, pay_by_x402
from tests.support.gateway.selling import USD, GatewaySetup, balance_of, until


@pytest.fixture(scope="module")
def shop(chain_state, postgres, tmp_path_factory):
    """It collects nothing until it is restarted with a lower minimum."""
    folder = tmp_path_factory.mktemp("refusing")
    (folder / "refused.txt").write_text("# none\n")
    shop = GatewaySetup.open(
        chain_state,
        folder,
        postgres.migrated_url("refusing"),
        refused_payers=folder / "refused.txt",
        collect_least_usd6=USD,
        least_facilitated_usd6=1,
    )
    yield shop
    shop.close()


def ask(shop, headers):
    return httpx.post(f"{shop.gateway.url}/v1/completions", json=REQUEST, headers=headers)


def ask_in_every_way(shop, customer):
    ways = [
        lambda: {"Authorization": f"Bearer {customer.api_key}"},
        lambda: customer.pay(more_usd6=10_000),
        lambda: pay_by_x402(shop, customer, exact_offer(shop.gateway)),
    ]
    return [ask(shop, headers()).status_code for headers in ways]


def metrics_of(shop):
    return httpx.get(f"{shop.gateway.url}/metrics").text


def withdraw_all(shop, customer):
    """Return how much reached the payer's wallet."""
    payer = customer.account.address
    before = shop.read("Stablecoin", shop.stablecoin, "balanceOf", payer)
    call = payer, "InferencePayments", shop.payments
    shop.transact(*call, "requestWithdrawal", balance_of(customer))
    rpc(shop.anvil.port, "evm_increaseTime", DAY_SECONDS)
    shop.transact(*call, "withdraw")
    return shop.read("Stablecoin", shop.stablecoin, "balanceOf", payer) - before


def test_gateway__a_payer_is_refused__serves_only_others_and_still_collects(shop):
    refused, other = (shop.customer(number, balance_usd6=USD) for number in (0, 1))
    for customer in (refused, other):
        shop.mint(customer.account.address, USD)
    path = shop.folder / "refused.txt"
    assert ask_in_every_way(shop, refused) == [200] * 3
    owed_usd6 = int(refused.channel()["spentUsd6"])

    path.write_text(f"{refused.account.address}\n")
    until(lambda: 'refused_payers{problem=""} 1' in metrics_of(shop), "the list read")

    assert ask_in_every_way(shop, refused) == [403] * 3
    assert ask_in_every_way(shop, other) == [200] * 3
    assert "does not serve" in refused.channel()["refusal"]
    offer = exact_offer(shop.gateway)
    payment = Payment.from_header(pay_by_x402(shop, refused, offer)["PAYMENT-SIGNATURE"])
    body = {"paymentPayload": payment.to_json(), "paymentRequirements": offer.to_json()}
    settled = httpx.post(f"{shop.gateway.url}/settle", json=body).json()
    assert settled["errorReason"] == "payer_refused"

    # A damaged file keeps the list in force, but prevents a start.
    path.write_text("0x12\n")
    until(lambda: "line 1 of" in metrics_of(shop), "the damage reported")
    assert ask_in_every_way(shop, refused) == [403] * 3
    shop.gateway.stop()
    with pytest.raises(ProcessFailure):
        shop.gateway.start()
    assert "the file of refused payers cannot be used" in shop.gateway.log()

    path.write_text(f"{refused.account.address}\n")
    shop.gateway.environment["RACKSTREAM_GATEWAY_COLLECT_LEAST_USD6"] = "1"
    assert shop.collected(refused) == 0
    shop.gateway.start()
    until(lambda: shop.collected(refused) == owed_usd6, "the earlier charges collected")
    # The balance also gets the unused part of the x402 payment.
    assert withdraw_all(shop, refused) >= USD - owed_usd6

    path.write_text("")
    until(lambda: "as after a failed download" in shop.gateway.log(), "the empty file ignored")
    path.write_text("# none\n")
    until(lambda: 'refused_payers{problem=""} 0' in metrics_of(shop), "all refusals ended")
