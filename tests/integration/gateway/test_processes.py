"""Two processes serve one account, and are killed in turn: each charge is collected once."""

import asyncio
import random
import secrets

import httpx
import psycopg
import pytest

from rackstream.base.store.processes import partition_of
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.x402 import Payment, PaymentRequired
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.types import LOCAL_CHAIN_ID, Digest
from rackstream.simulate.localnet.anvil import rpc
from tests.integration.gateway.test_faults import answer_text, assert_receipts_cover_answers
from tests.support.gateway.selling import MODEL, USD, GatewaySetup, balance_of, until

REQUEST = {"model": MODEL, "prompt": "What is a rack", "max_tokens": 30}


@pytest.fixture(scope="module")
def two_processes(chain_state, postgres, tmp_path_factory):
    gateway_setup = GatewaySetup.open(
        chain_state,
        tmp_path_factory.mktemp("group"),
        postgres.migrated_url("group"),
        upstream={"tokens_per_second": 100},
        is_shared=True,
        credit_usd6=10 * USD,
        lock_above_usd6=150,
    )
    peer = gateway_setup.peer()
    try:
        # Payers in both halves of the partitions; the last pays by x402.
        for number in (0, 1, 10, 20):
            gateway_setup.customer(number=number, balance_usd6=50 * USD)
        assert (
            len(
                {
                    partition_of(payer.account.address) // 32
                    for payer in gateway_setup.customers[:-1]
                }
            )
            == 2
        )
        yield gateway_setup, [gateway_setup.gateway, peer]
    finally:
        peer.stop()
        gateway_setup.close()


def wait_until_balanced(processes):
    until(lambda: all(process.figure("partitions") == 32 for process in processes), "balanced", 60)


def pay_by_x402(gateway_setup, customer, offer):
    now = int(
        rpc(gateway_setup.anvil.port, "eth_getBlockByNumber", "latest", False)["timestamp"], 16
    )
    nonce = Digest(secrets.token_bytes(32))
    authorization = Authorization(
        customer.account.address, offer.pay_to, offer.amount, 0, now + 3_000, nonce
    )
    domain = Eip712Domain("USDC", "2", LOCAL_CHAIN_ID, gateway_setup.stablecoin)
    signed = ExactPayment.signed(authorization, domain, customer.account.signer)
    return {"PAYMENT-SIGNATURE": Payment(offer, signed.to_payload()).to_header()}


def exact_offer(process):
    unpaid = httpx.post(f"{process.url}/v1/completions", json=REQUEST, timeout=60)
    required = PaymentRequired.from_header(unpaid.headers["PAYMENT-REQUIRED"])
    return next(option for option in required.accepts if option.scheme == "exact")


async def test_processes__killed_in_turn_under_load__charge_everything_once(two_processes):
    """The processes share 64 partitions of payers. Each of four customers has deposited $50."""
    gateway_setup, processes = two_processes
    *customers, x402_payer = gateway_setup.customers
    gateway_setup.mint(x402_payer.account.address, USD)
    wait_until_balanced(processes)
    offer = exact_offer(processes[1])
    income_before = gateway_setup.income()
    text_by_receipt = {}
    dice = random.Random(7)

    def payment(customer):
        if customer is x402_payer:
            return pay_by_x402(gateway_setup, x402_payer, offer)
        if dice.random() < 0.5:
            customer.promised += 1_000
            return customer.pay(more_usd6=100)
        return {"Authorization": f"Bearer {customer.api_key}"}

    async with httpx.AsyncClient(timeout=60) as http:
        # One payment, sent to both processes at once, buys one answer.
        for headers in [
            *(customer.pay(more_usd6=100) for customer in customers),
            payment(x402_payer),
        ]:
            answers = await asyncio.gather(
                *(
                    http.post(f"{process.url}/v1/completions", json=REQUEST, headers=headers)
                    for process in processes
                )
            )
            assert sorted(answer.status_code for answer in answers) == [200, 402]
        # A repeated request gets its first answer from either process.
        idempotent = payment(customers[0]) | {"Idempotency-Key": "once"}
        first, again = [
            await http.post(f"{process.url}/v1/completions", json=REQUEST, headers=idempotent)
            for process in processes
        ]
        assert again.text == first.text
        assert again.headers["Idempotent-Replayed"] == "true"

        # A voucher that is too low is not stored, so only the payer's owner knows it.
        low = customers[1].pay(more_usd6=1)
        long = REQUEST | {"max_tokens": 500}
        refused = await http.post(f"{processes[0].url}/v1/completions", json=long, headers=low)
        assert refused.json()["reason"] == "voucher_too_low"
        key = {"Authorization": f"Bearer {customers[1].api_key}"}
        states = [
            (await http.get(f"{process.url}/v1/key", headers=key)).json() for process in processes
        ]
        assert [state["promisedUsd6"] for state in states] == [str(customers[1].promised)] * 2

        # All customers keep buying from random processes, while the first process is killed twice.
        served = {id(customer): 0 for customer in gateway_setup.customers}

        async def buy(customer):
            is_stream = dice.random() < 0.6
            text = ""
            receipt = None
            url = f"{dice.choice(processes).url}/v1/completions"
            body = REQUEST | {"stream": is_stream}
            headers = payment(customer)
            try:
                async with http.stream("POST", url, json=body, headers=headers) as answer:
                    receipt = answer.headers.get("Receipt-Id")
                    async for piece in answer.aiter_text():
                        text += piece
                    served[id(customer)] += answer.is_success
            except httpx.HTTPError:
                pass
            if receipt:
                text_by_receipt[receipt] = answer_text(text, is_stream=is_stream)

        async def keep_buying(customer):
            while is_buying:
                await buy(customer)
                await asyncio.sleep(0.1)

        async def all_served_again():
            before = dict(served)
            await asyncio.to_thread(
                until,
                lambda: all(served[payer] > before[payer] + 1 for payer in served),
                "served",
                90,
            )

        is_buying = True
        tasks = [asyncio.create_task(keep_buying(customer)) for customer in gateway_setup.customers]
        try:
            await all_served_again()
            # The first process leads. After its restart, it does not.
            assert [process.figure("leading") for process in processes] == [1, 0]
            processes[0].kill()
            await all_served_again()
            assert processes[1].figure("partitions") == 64
            processes[0].start()
            await asyncio.to_thread(wait_until_balanced, processes)
            await all_served_again()
            processes[0].kill()
            await all_served_again()
        finally:
            is_buying = False
            await asyncio.gather(*tasks)

    # A single process continues with the same database.
    processes[1].kill()
    del gateway_setup.gateway.environment["RACKSTREAM_GATEWAY_PEER_URL"]
    gateway_setup.gateway.start()
    receipts = {
        customer.account.address: sum_of_receipts(gateway_setup, customer)
        for customer in gateway_setup.customers
    }
    for customer in customers:
        spent = int(customer.channel()["spentUsd6"])
        assert spent == receipts[customer.account.address] > 0
    total = sum(receipts.values())
    until(
        lambda: gateway_setup.income() - income_before == total, "everything collected", seconds=60
    )
    wallet = gateway_setup.read(
        "Stablecoin", gateway_setup.stablecoin, "balanceOf", x402_payer.account.address
    )
    deposited_and_minted = 50 * USD + USD
    paid_by_x402 = deposited_and_minted - wallet - balance_of(x402_payer)
    assert paid_by_x402 == receipts[x402_payer.account.address] > 0
    await assert_receipts_cover_answers(gateway_setup, text_by_receipt, total)
    # The second process has also sent a transaction that locks a payer's funds.
    assert "lock/" in processes[1].log()


def sum_of_receipts(gateway_setup, customer):
    """The sum of a payer's receipts in the database."""
    url = gateway_setup.gateway.environment["RACKSTREAM_GATEWAY_DATABASE_URL"].replace(
        "+psycopg", ""
    )
    with psycopg.connect(url) as connection:
        payer = bytes.fromhex(customer.account.address[2:])
        query = "select sum(charge_usd6) from receipts where payer = %s"
        return int(connection.execute(query, [payer]).fetchone()[0])
