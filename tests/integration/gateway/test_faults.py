"""Processes that are killed under load: no charge is lost, and none is collected twice."""

import asyncio
import json
import os
import random
import signal
from collections.abc import Iterator

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.simulate.localnet.anvil import rpc
from tests.support.gateway.selling import MODEL, USD, Customer, GatewaySetup, until
from tests.support.measuring.reporting import ChainState

KILLS = int(os.environ.get("RACKSTREAM_GATEWAY_KILLS", "6"))
"""Number of kills under load; `make verify KIND=chaos` uses a hundred."""

CUSTOMERS = 4


@pytest.fixture(scope="module")
def killable_gateway(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[GatewaySetup]:
    """A separate shop, because its gateway is killed."""
    gateway_setup = GatewaySetup.open(
        chain_state,
        tmp_path_factory.mktemp("fragile"),
        postgres.migrated_url("fragile"),
        upstream={"tokens_per_second": 2_000},
    )
    yield gateway_setup
    gateway_setup.close()


async def buy(
    gateway_setup: GatewaySetup,
    customer: Customer,
    http: httpx.AsyncClient,
    text_by_receipt: dict[str, str],
) -> None:
    """Send one request, whole or streamed, and store the result in `text_by_receipt`."""
    body = {
        "model": MODEL,
        "prompt": f"What is number {random.random()} of a rack",
        "max_tokens": random.randrange(1, 60),
        "stream": random.random() < 0.5,
    }
    try:
        async with http.stream(
            "POST",
            f"{gateway_setup.gateway.url}/v1/completions",
            json=body,
            headers=customer.pay(more_usd6=2_000),
        ) as answer:
            receipt = answer.headers.get("Receipt-Id")
            text = ""
            if receipt is None:
                return
            try:
                async for piece in answer.aiter_text():
                    text += piece
            finally:
                text_by_receipt[receipt] = answer_text(text, is_stream=body["stream"] is True)
    except httpx.HTTPError:
        # The gateway was killed during the response.
        return


def answer_text(text: str, *, is_stream: bool) -> str:
    """The text received from the model, possibly incomplete."""
    if not is_stream:
        try:
            return str(json.loads(text)["choices"][0]["text"])
        except ValueError:
            return ""
    events = [line[6:] for line in text.split("\n") if line.startswith("data: {")]
    parts = []
    for event in events:
        try:
            parts += [choice["text"] for choice in json.loads(event).get("choices", [])]
        except ValueError:
            # The last event was incomplete.
            break
    return "".join(parts)


async def buy_continuously(
    gateway_setup: GatewaySetup,
    customers: list[Customer],
    seconds: float,
    text_by_receipt: dict[str, str],
) -> None:
    """Let customers send requests continuously, two at a time each, for this long after the first
    answers.
    """
    before = len(text_by_receipt)
    async with httpx.AsyncClient(timeout=60, verify=False) as http:

        async def customer(one: Customer) -> None:
            while True:
                await buy(gateway_setup, one, http, text_by_receipt)
                await asyncio.sleep(0.01)

        tasks = [asyncio.create_task(customer(one)) for one in customers for _ in range(2)]
        await asyncio.to_thread(
            until, lambda: len(text_by_receipt) >= before + len(tasks), "first answers"
        )
        await asyncio.sleep(seconds)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def test_load__gateway_killed_at_random__charges_are_collected_once(killable_gateway):
    """`buy_continuously` records the text of every answer that a customer received."""
    customers = [
        killable_gateway.customer(number=number, balance_usd6=50 * USD)
        for number in range(CUSTOMERS)
    ]
    before = killable_gateway.income()
    text_by_receipt: dict[str, str] = {}
    dice = random.Random(7)
    for _ in range(KILLS):
        await buy_continuously(killable_gateway, customers, dice.random(), text_by_receipt)
        killable_gateway.gateway.kill()
        # Started from this thread, because a child process ends with the thread that started it.
        killable_gateway.gateway.start()
    await buy_continuously(
        killable_gateway, customers, seconds=1.0, text_by_receipt=text_by_receipt
    )

    def channel(customer: Customer) -> dict[str, str]:
        path = f"/v1/channels/{customer.account.address}/{customer.session.address}"
        answer: dict[str, str] = httpx.get(killable_gateway.gateway.url + path, timeout=60).json()
        return answer

    # The gateway notices a disconnected client a moment later.
    until(
        lambda: all(channel(customer)["heldUsd6"] == "0" for customer in customers),
        "nothing held any more",
    )
    total = sum(int(channel(customer)["spentUsd6"]) for customer in customers)
    until(
        lambda: sum(killable_gateway.collected(customer) for customer in customers) == total,
        "everything collected",
    )
    assert killable_gateway.income() - before == total
    await assert_receipts_cover_answers(killable_gateway, text_by_receipt, total)


async def assert_receipts_cover_answers(
    gateway_setup: GatewaySetup, text_by_receipt: dict[str, str], total: int
) -> None:
    """Check that each answer has a receipt for at least its output, that a collection covers it,
    and that all charges together do not exceed what was collected.
    """
    from rackstream.domain.payments.tokenizer import count_tokens

    charged = 0
    async with httpx.AsyncClient(timeout=60) as http:
        for receipt_id, text in text_by_receipt.items():
            answer = await http.get(f"{gateway_setup.gateway.url}/v1/receipts/{receipt_id}")
            if not text and answer.status_code == 404:
                # Only the headers arrived.
                continue
            assert answer.status_code == 200, (receipt_id, text, answer.text)
            shape = answer.json()
            assert shape["receipt"]["outputTokens"] >= count_tokens(text) - 1, (shape, text)
            assert not shape["isOpen"]
            if shape["receipt"]["chargeUsd6"] != "0":
                assert "collection" in shape
            charged += int(shape["receipt"]["chargeUsd6"])
    assert charged <= total


@pytest.mark.parametrize("dependency", ["database", "chain"])
async def test_load__dependency_briefly_unavailable__continues_without_loss(
    killable_gateway, postgres, dependency
):
    # Each case has its own customer, because the gateway is shared.
    customer = killable_gateway.customer(
        CUSTOMERS + ("database", "chain").index(dependency), 50 * USD
    )
    text_by_receipt: dict[str, str] = {}
    work = asyncio.create_task(
        buy_continuously(killable_gateway, [customer], seconds=4.0, text_by_receipt=text_by_receipt)
    )
    await asyncio.sleep(1.0)
    if dependency == "database":
        await asyncio.to_thread(postgres.stop)
        await asyncio.sleep(1.0)
        postgres.start()
    else:
        pid = killable_gateway.anvil.pid
        assert pid is not None
        os.kill(pid, signal.SIGSTOP)
        await asyncio.sleep(1.0)
        os.kill(pid, signal.SIGCONT)
    await work
    await asyncio.to_thread(until, lambda: is_served(killable_gateway, customer), "served again")

    path = f"/v1/channels/{customer.account.address}/{customer.session.address}"

    def all_collected() -> bool:
        channel = httpx.get(killable_gateway.gateway.url + path, timeout=60).json()
        return int(channel["spentUsd6"]) == killable_gateway.collected(customer) > 0

    await asyncio.to_thread(until, all_collected, "everything collected", 60)
    await assert_receipts_cover_answers(
        killable_gateway, text_by_receipt, killable_gateway.collected(customer)
    )
    assert rpc(killable_gateway.anvil.port, "eth_chainId")


def is_served(gateway_setup: GatewaySetup, customer: Customer) -> bool:
    body = {"model": MODEL, "prompt": "A rack", "max_tokens": 3}
    try:
        answer = httpx.post(
            f"{gateway_setup.gateway.url}/v1/completions",
            json=body,
            headers=customer.pay(more_usd6=2_000),
            timeout=60,
        )
    except httpx.HTTPError:
        return False
    return answer.status_code == 200


def test_collect__too_few_confirmations__is_sent_once(chain_state, postgres, tmp_path_factory):
    folder = tmp_path_factory.mktemp("deep")
    confirmations = 3
    gateway_setup = GatewaySetup.open(
        chain_state,
        folder,
        postgres.migrated_url("deep"),
        confirmations=confirmations,
        log_level="debug",
    )
    try:
        customer = gateway_setup.customer(number=0, balance_usd6=50 * USD)
        port = gateway_setup.anvil.port
        gateway = gateway_setup.gateway.address
        nonce_before = int(rpc(port, "eth_getTransactionCount", gateway, "latest"), 16)
        assert is_served(gateway_setup, customer)
        until(lambda: gateway_setup.collected(customer) > 0, "collected")
        until(
            lambda: gateway_setup.gateway.log().count('"batch is not confirmed yet"') > 3,
            "several polls of the batch",
        )
        assert int(rpc(port, "eth_getTransactionCount", gateway, "latest"), 16) == nonce_before + 1
        assert '"collected"' not in gateway_setup.gateway.log()

        rpc(port, "anvil_mine", hex(confirmations))
        until(lambda: '"collected"' in gateway_setup.gateway.log(), "settled")
    finally:
        gateway_setup.close()
