"""The paymaster's proxy. The paymaster behind it is a double; tests/wallets has a real one."""

import asyncio
import json
import secrets
import threading
from contextlib import asynccontextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest
from ape import networks
from eth_abi import encode

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.host.web.app import create_app
from rackstream.kit.service.paymaster import Paymaster
from tests.support.clock import ManualClock
from tests.support.website.pages import web_settings

ENTRY_POINT = "0x4337084D9E255Ff0702461CF8895CE9E3b5Ff108"
OLD_ENTRY_POINT = "0x5FF137D4b0FDCD49DcA30c7CF57E578a026d2789"
WALLET_BUDGET = 10**16
GAS_LIMIT = 10**6
PLATFORM_CONTEXT = {"policy": 1}


@pytest.fixture
def upstream():
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            server.asked.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(server.answer).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.asked, server.answer = [], {"result": {"paymasterData": "0x01"}}
        server.url = f"http://127.0.0.1:{server.server_port}/secret"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def clock():
    return ManualClock(10**12)


@pytest.fixture
def start_website(marketplace, postgres, upstream, clock):
    """Starts a web server. Those of one test share a database."""
    url, deployment = (
        postgres.migrated_url(f"t{secrets.token_hex(6)}"),
        marketplace.record.deployment,
    )

    @asynccontextmanager
    async def started(day_wei=10 * WALLET_BUDGET, **settings):
        client = ChainClient(networks.active_provider.http_uri, chain_id=deployment.chain_id)
        budgets = {"database_url": url, "wallet_wei": WALLET_BUDGET, "day_wei": day_wei}
        paymaster = Paymaster(
            Platform(client, deployment), clock, upstream.url, PLATFORM_CONTEXT, **budgets
        )
        app = create_app(client, deployment, clock, web_settings(**settings), paymaster=paymaster)
        transport = httpx.ASGITransport(app)
        async with (
            app.router.lifespan_context(app),
            httpx.AsyncClient(transport=transport, base_url="http://pages") as http,
        ):
            yield http

    return started


async def plan_deposit(http, account, **changes):
    query = {"dollars": "5", "signer": account.address, "batch": "sponsored"} | changes
    answer = await http.get(f"/portfolio/{account.address}/deposit", params=query)
    assert answer.status_code == 200, answer.text
    return answer.json() | {"sender": account.address}


def batch_of(calls):
    """`executeBatch((address,uint256,bytes)[])`."""
    values = [(call["to"], 0, bytes.fromhex(call["data"][2:])) for call in calls]
    return "0x34fcd5be" + encode(["(address,uint256,bytes)[]"], [values]).hex()


async def refusal_of(
    http,
    deposit,
    wei=WALLET_BUDGET // 10,
    *,
    method="pm_getPaymasterData",
    entry_point=ENTRY_POINT,
    chain_id=31_337,
    **changes,
):
    """The refusal's message, or None."""
    operation = {
        "sender": deposit["sender"],
        "nonce": "0x0",
        "callData": batch_of(deposit["calls"]),
        "verificationGasLimit": hex(GAS_LIMIT),
        "maxFeePerGas": hex(wei // GAS_LIMIT),
    }
    parameters = [operation | changes, entry_point, hex(chain_id), {"policy": "the wallet's"}]
    body = {"jsonrpc": "2.0", "id": 7, "method": method, "params": parameters}
    answer = (await http.post(deposit["paymaster"], json=body)).json()
    assert (answer["id"], "result" in answer) == (7, "error" not in answer)
    return answer.get("error", {}).get("message")


async def test_paymaster__planned_calls__are_passed_on_with_our_context(
    start_website, marketplace, upstream
):
    """A deposit is an approval and one more call. The extra field `accountGasLimits` is dropped."""
    async with start_website() as http:
        deposit = await plan_deposit(http, marketplace.newcomer)
        assert await refusal_of(http, deposit, accountGasLimits="0xff") is None

    ((operation, _, _, context),) = [request["params"] for request in upstream.asked]
    assert context == PLATFORM_CONTEXT
    assert "accountGasLimits" not in operation
    assert [call["isApproval"] for call in deposit["calls"]] == [True, False]


async def test_paymaster__unplanned_calls_unadmitted_wallet_or_expired_ticket__is_not_passed_on(
    start_website, marketplace, upstream, clock, compliance
):
    admitted = marketplace.newcomer
    unadmitted = marketplace.customer
    async with start_website() as http:
        assert "paymaster" not in await plan_deposit(http, unadmitted)
        assert "paymaster" not in await plan_deposit(http, unadmitted, signer=admitted.address)

        # A plan's ticket covers only its own calls, sender and chain, and only paymaster methods.
        deposit = await plan_deposit(http, admitted, dollars="5")
        other = await plan_deposit(http, admitted, dollars="6")
        for calls in (other["calls"], deposit["calls"][:1], deposit["calls"] * 2):
            assert "prepared on its website" in await refusal_of(
                http, deposit, callData=batch_of(calls)
            )
        assert "prepared on its website" in await refusal_of(
            http, deposit, sender=marketplace.other_holder.address
        )
        assert "only on chain" in await refusal_of(http, deposit, chain_id=1)
        assert "method" in await refusal_of(http, deposit, method="eth_sendUserOperation")
        assert "has ended" in await refusal_of(http, deposit | {"paymaster": "/paymaster/guessed"})

        # Even the right request fails after a revocation, or after an hour.
        marketplace.scenario.system.identity.revokeWallet(admitted, sender=compliance)
        assert "admitted wallets" in await refusal_of(http, deposit)
        clock.advance_ms(3_600_000)
        assert "has ended" in await refusal_of(http, deposit)
    assert not upstream.asked


async def test_paymaster__wallets_budget__holds_at_once_and_after_a_restart(
    start_website, marketplace, clock
):
    async with start_website() as http:
        deposit = await plan_deposit(http, marketplace.newcomer)
        asked = (
            refusal_of(http, deposit, wei=WALLET_BUDGET // 4, nonce=hex(nonce))
            for nonce in range(7)
        )
        granted = (await asyncio.gather(*asked)).count(None)
        assert granted == 4

    async with start_website() as http:
        assert "this wallet's daily budget" in await refusal_of(http, deposit, nonce="0x99")
        assert "paymaster" not in await plan_deposit(http, marketplace.newcomer)
        readiness = await http.get(f"/portfolio/{marketplace.newcomer.address}/readiness")
        assert not readiness.json()["hasPaymaster"]
        clock.advance_ms(86_400_000)
        next_day = await plan_deposit(http, marketplace.newcomer)
        assert await refusal_of(http, next_day, wei=WALLET_BUDGET) is None


async def test_paymaster__total_budget__counts_each_nonce_once(start_website, marketplace):
    """Three requests share a nonce, so only the largest counts. A quarter of the budget stays."""
    async with start_website(day_wei=WALLET_BUDGET) as http:
        deposit = await plan_deposit(http, marketplace.newcomer)
        other_deposit = await plan_deposit(http, marketplace.other_holder)
        for wei in (WALLET_BUDGET // 2, WALLET_BUDGET * 3 // 4, GAS_LIMIT):
            assert await refusal_of(http, deposit, wei=wei) is None
        assert "platform's daily budget" in await refusal_of(
            http, other_deposit, wei=WALLET_BUDGET // 4 + GAS_LIMIT
        )
        assert await refusal_of(http, other_deposit, wei=WALLET_BUDGET // 4) is None


async def test_paymaster__gas_beyond_the_stated_limits__counts(
    start_website, marketplace, upstream
):
    async with start_website() as http:
        deposit = await plan_deposit(http, marketplace.newcomer)
        assert "budget" in await refusal_of(
            http, deposit, wei=WALLET_BUDGET // 2, entry_point=OLD_ENTRY_POINT
        )
        upstream.answer["result"]["paymasterPostOpGasLimit"] = "0x1"
        assert "budget" in await refusal_of(
            http, deposit, wei=WALLET_BUDGET, method="pm_getPaymasterStubData"
        )


async def test_paymaster__refuses__keeps_its_url_secret(start_website, marketplace, upstream):
    upstream.answer = {"error": {"message": f"bad key in {upstream.url}"}}
    async with start_website() as http:
        message = await refusal_of(http, await plan_deposit(http, marketplace.newcomer))
    assert (
        message == "the platform cannot pay your network fee: its paymaster service refused,"
        " or did not answer"
    )


async def test_paymaster__ambire_account__is_sponsored(start_website, marketplace):
    ambire_selector = "0xabc5345e"
    async with start_website() as http:
        deposit = await plan_deposit(http, marketplace.newcomer)
        arguments = batch_of(deposit["calls"])[len(ambire_selector) :]
        assert await refusal_of(http, deposit, callData=ambire_selector + arguments) is None


async def test_paymaster__stranger__gets_no_ticket_for_another_wallet(
    start_website, marketplace, upstream
):
    # Here the double is the admission service, which names the wallet behind a code.
    upstream.answer = {"wallet": marketplace.other_holder.address}
    async with start_website(admissions_url=upstream.url) as http:
        assert (await plan_deposit(http, marketplace.other_holder))["needsSignIn"]
        http.headers["X-Sign-In"] = "c0de" * 5
        assert "paymaster" not in await plan_deposit(http, marketplace.newcomer)
        assert "paymaster" in await plan_deposit(http, marketplace.other_holder)
