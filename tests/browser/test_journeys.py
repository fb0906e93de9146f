"""Customers rent GPUs, manage API keys and chat in the browser."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from ape import chain
from eth_account import Account
from playwright.async_api import Route, expect

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.leases.ssh_key import parse_ssh_key
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.work import model_id_of
from rackstream.sell.leases.extension import plan_extension
from rackstream.sell.payments import plans
from tests.browser.conftest import HOSTILE_NAME, Market, follow, keep_picture
from tests.browser.test_pages import check_looks
from tests.support.contracts.payments import CollectingGateway
from tests.support.contracts.scenario import USD, current_epoch, travel_to_epoch
from tests.support.features.marketplace import FUNDS, Marketplace
from tests.support.website.browser_wallet import BrowserWallet

pytestmark = pytest.mark.asyncio(loop_scope="module")

GATEWAY = "0x40Fc963A729c542424cD800349a7E4Ecc4896624"
KYC_URL = "https://kyc.example/start?platform=1&x=2"
SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
RECEIPT_ID = "ab" * 16


@pytest.fixture(scope="module")
def market(marketplace: Marketplace) -> Market:
    return Market(marketplace.scenario, (marketplace.share,) * 2, marketplace.record.deployment)


@pytest.fixture
def wallet(marketplace: Marketplace) -> BrowserWallet:
    return BrowserWallet([marketplace.customer.address], int(chain.chain_id))


@pytest.fixture(scope="module")
def urls() -> Iterator[dict[str, str]]:
    """With a gateway whose model's name is markup."""
    served = {"clusterId": 1, "inputPrice": 500_000, "outputPrice": 1_500_000, "isLive": True}
    models = [
        {"id": "embedder", "kind": "embedding", "clusters": [served]},
        {"id": HOSTILE_NAME, "kind": "chat", "clusters": [served]},
    ]

    class Gateway(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"gateway": GATEWAY, "data": models}).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Gateway) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield {"gateway_url": f"http://127.0.0.1:{server.server_port}", "kyc_url": KYC_URL}
        server.shutdown()


@pytest.mark.parametrize("confirmations", [12])
async def test_rent__with_confirmations__each_next_page_knows_the_order(
    open_page, marketplace, wallet, confirmations
):
    """The customer rents, extends and ends. None of these transactions becomes final."""
    operator = marketplace.scenario.operator
    first = current_epoch() + 1
    offer = {
        "maker": operator.address,
        "taker": ZERO_ADDRESS,
        "clusterId": 1,
        "gpus": 8,
        "priceUsd6PerGpuHour": 2 * USD,
        "fromEpoch": first,
        "untilEpoch": first + 720,
        "minHours": 1,
        "endFeeBps": 1_000,
        "termsHash": bytes(32),
        "expiresAt": first * 3_600 + 86_400,
        "salt": 0,
    }
    marketplace.leases.post(tuple(offer.values()), sender=operator)
    chain.mine(confirmations)
    page = await open_page("/market")
    await follow(page.locator("a[href^='/rent?offer=']").first)
    await page.get_by_label("GPUs", exact=True).fill("2")
    await page.get_by_label("Hours").fill("10")
    await page.get_by_label("SSH public key").fill(SSH_KEY[:-4])
    await page.get_by_role("button", name="Rent").click()
    await expect(page.locator("#rent .note")).to_contain_text("damaged or incomplete")
    assert not wallet.sent()

    await page.get_by_label("SSH public key").fill(f"{SSH_KEY} mira@laptop")
    await page.get_by_role("button", name="Rent").click()
    await expect(page.locator("#rent .note")).to_contain_text("Lease 1 has your SSH key")
    await check_looks(page, "rent")
    await expect(page.get_by_label("Hours")).to_have_value("")
    assert marketplace.stablecoin.balanceOf(marketplace.customer) == FUNDS - 2 * 10 * 2 * USD
    assert wallet.sent()[-1]["data"] == (
        marketplace.leases.setKey.encode_input(1, SSH_KEY.encode()).to_0x_hex()
    )

    await follow(page.locator("text=Open lease 1").first)
    await page.get_by_label("More hours").fill("10")
    await page.get_by_role("button", name="Extend").click()
    await expect(page.locator("#stay .note")).to_contain_text("Lease 2 has your SSH key")
    await expect(page.get_by_role("button", name="Extend")).to_have_count(0)
    await check_looks(page, "extended")

    # One transaction gives both leases of the stay a new key.
    new_key = f"{SSH_KEY[:-1]}B"
    other = await page.context.new_page()
    await other.goto("/lease/1")
    await other.get_by_label("SSH public key").fill(new_key)
    await other.get_by_role("button", name="Set key").click()
    await expect(other.locator("#access .note")).to_contain_text("Lease 1 has your SSH key")

    # Ending the extension before it begins costs 10% of its $40 rent.
    await follow(page.locator("text=Open lease 2").first)
    fingerprint = parse_ssh_key(new_key.encode()).fingerprint
    await expect(page.locator("#access")).to_contain_text(f"SSH key {fingerprint}")
    await page.click("text=End the lease early")
    await expect(page.locator("#access .note")).to_contain_text("Its refund is $36.00")
    await expect(page.get_by_role("button", name="End the lease early")).to_have_count(0)
    assert marketplace.stablecoin.balanceOf(marketplace.customer) == FUNDS - (40 + 4) * USD


async def test_end__hour_turns_during_the_review__asks_again_and_pays_the_new_refund(
    open_page, marketplace, wallet
):
    """The lease costs $4 an hour for 10 hours, and ending it costs 10 % of the rest. Lease 2
    extends it."""
    customer = marketplace.customer
    marketplace.rent(customer, gpus=2, hours=10, price_usd6=2 * USD)
    marketplace.record.send(customer, plan_extension, 1, 10)
    first = current_epoch() + 1
    travel_to_epoch(first)
    before = marketplace.stablecoin.balanceOf(customer)
    page = await open_page("/lease/1", reviews=True)
    review = page.locator(".review")

    async def confirm() -> None:
        await page.get_by_label("I accept").check()
        await page.click(".review .button")

    await page.click("text=End the lease early")
    await expect(review).to_contain_text("refunds $32.40")
    await expect(review).to_contain_text("the refund falls to $28.80")
    travel_to_epoch(first + 1)
    await confirm()

    await expect(review).to_contain_text("This order has changed")
    await expect(review).to_contain_text("refunds $28.80")
    await keep_picture(page, "changed-review")
    assert not wallet.sent()
    await confirm()
    await expect(page.locator("#access .note")).to_contain_text("Its refund is $28.80")
    assert marketplace.stablecoin.balanceOf(customer) == before + 28_800_000
    await expect(page.locator("#stay").get_by_role("link", name="lease 2")).to_be_visible()


async def test_claim__only_royalties__pays_them(open_page, marketplace, keeper, accounts):
    record, customer = marketplace.record, marketplace.customer
    payee = accounts[19]
    payments = record.system().payments
    key = Account.create()
    record.send(customer, plans.register_model, "llama", 500, payee.address)
    record.send(customer, plans.deposit, 10 * USD)
    payments.authorise(key.address, keeper, 10 * USD, 2**32, sender=customer)
    till = CollectingGateway(
        payments, keeper, (1,), models=(model_id_of(customer.address, "llama"),)
    )
    till.collect(till.voucher(customer, key, 10 * USD))

    second_tab = await open_page(f"/portfolio/{payee.address}")
    page = await open_page(f"/portfolio/{payee.address}")
    await page.click(".hero [data-sign=claim]")
    await page.get_by_role("button", name="Claim for").click()

    await expect(page.locator("main")).to_contain_text("This address holds nothing yet.")
    await expect(page.get_by_text("$0.50 was paid out: royalties")).to_be_visible()
    assert payments.royaltyOwedUsd6(payee) == 0

    await second_tab.evaluate("renewFigures()")
    await expect(second_tab.locator("main")).to_contain_text("This address holds nothing yet.")


async def test_keys__deposit_create_revoke_withdraw__each_is_on_chain(open_page, marketplace):
    """The form for a new key suggests a limit of $20. A withdrawal waits for one day."""
    payments, customer = marketplace.scenario.system.payments, marketplace.customer
    page = await open_page("/keys")
    await follow(page.locator("text=Show my keys").first)
    await page.fill("#deposit", "25")
    await page.press("#deposit", "Enter")
    await expect(page.locator("#balance")).to_contain_text("Your balance is $25.00.")

    await page.get_by_label("Name").fill("Laptop")
    await page.click("text=Create key")
    await expect(page.locator("#keys")).to_contain_text("$20.00")
    await expect(page.locator("#keys tbody th")).to_contain_text("Laptop")
    key = ApiKey.parse(await page.inner_text(".secret code"))
    assert key.payer == customer.address
    assert payments.channel(customer, key.signer.address, GATEWAY).limitUsd6 == 20 * USD
    await check_looks(page, "keys")

    await page.check("#keys [type=radio]")
    await page.click("text=Revoke the chosen key")
    await expect(page.locator("#keys")).to_contain_text("has no valid key")
    assert (
        payments.channel(customer, key.signer.address, GATEWAY).expiresAt <= chain.pending_timestamp
    )

    # The customer cancels a first request, and then asks for everything.
    await page.fill("#withdrawal", "5")
    await page.press("#withdrawal", "Enter")
    await page.get_by_role("button", name="Cancel the request").click()
    await expect(page.locator("#balance .note")).to_have_text("Your withdrawal is cancelled.")
    await expect(page.locator("#balance .notice")).to_be_hidden()
    await page.get_by_role("button", name="Max").click()
    await page.press("#withdrawal", "Enter")
    await expect(page.locator("#balance")).to_contain_text("You can withdraw $25.00")
    await expect(page.locator("#balance .notice")).to_contain_text("the request lapses")
    await check_looks(page, "withdrawal")
    chain.mine(timestamp=int(chain.pending_timestamp) + 86_400)
    await page.reload()
    await page.get_by_role("button", name="Withdraw $25.00").click()
    await expect(page.locator("#balance")).to_contain_text("You withdrew $25.00.")
    await expect(page.locator("#balance .button")).to_have_text(["Deposit", "Request"])
    assert marketplace.stablecoin.balanceOf(customer) == FUNDS


async def test_keys__api_key_without_a_wallet__shows_its_spending(open_page, urls):
    expiry = 1_900_000_000

    async def gateway(route: Route) -> None:
        assert route.request.headers["authorization"] == "Bearer rk_mine"
        day = {"day": "2030-01-01", "model": HOSTILE_NAME, "requests": 1_200, "chargeUsd6": "1500"}
        usage = {"usage": [day | {"inputTokens": 5, "outputTokens": 7}], "chargeUsd6": "1500"}
        state = {"balanceUsd6": "24998500", "roomUsd6": "19998500", "limitUsd6": "20000000"}
        found = usage if "/usage" in route.request.url else state | {"expiresAt": expiry}
        await route.fulfill(json=found, headers={"Access-Control-Allow-Origin": "*"})

    page = await open_page("/keys")
    await page.route(f"{urls['gateway_url']}/**", gateway)
    await page.fill("#api-key", "rk_mine")
    await page.press("#api-key", "Enter")
    limit = "$20.000000 until 17 Mar 2030, 17:46 UTC"
    await expect(page.locator("#spending .note")).to_contain_text(limit)
    cells = ["2030-01-01", HOSTILE_NAME, "1,200", "5", "7", "$0.001500"]
    await expect(page.locator("#spending td")).to_have_text(cells)

    # The spending of a month can also be downloaded.
    await page.fill("#month", "2030-01")
    async with page.expect_download() as download:
        await page.get_by_role("button", name="Download CSV").click()
    assert (await download.value).suggested_filename == "inference-2030-01.csv"


async def test_chat__markup_from_the_model__stays_text_and_one_key_pays(
    open_page, marketplace, wallet, urls
):
    """The first question sends three transactions: approve, deposit $1, and authorise a key.
    The second reuses that key, and its answer ends with an error."""
    chat_requests = []

    async def gateway(route: Route) -> None:
        headers = {"Access-Control-Allow-Origin": "*", "Access-Control-Expose-Headers": "*"}
        if route.request.method == "GET":
            usage = {"chargeUsd6": "123", "inputTokens": 5, "outputTokens": 7, "clusterId": 1}
            await route.fulfill(json={"receipt": usage}, headers=headers)
            return
        chat_requests.append((route.request.headers["authorization"], route.request.post_data_json))
        events = [{"choices": [{"delta": {"content": text}}]} for text in (HOSTILE_NAME, " <b>é")]
        events += [{"error": {"message": HOSTILE_NAME}}] * (len(chat_requests) - 1)
        body = "".join(f"data: {json.dumps(event)}\n\n" for event in events) + "data: [DONE]\n\n"
        await route.fulfill(body=body, headers=headers | {"Receipt-Id": RECEIPT_ID})

    page = await open_page("/ask")
    await page.route(f"{urls['gateway_url']}/**", gateway)
    await expect(page.locator("tbody tr")).to_have_count(1)
    await expect(page.locator("tbody tr")).to_contain_text("$0.50")
    await page.fill("#question", HOSTILE_NAME)
    await page.press("#question", "Enter")
    await expect(page.locator(".bill")).to_contain_text("$0.000123 for 5 tokens in and 7 out")
    await expect(page.locator(".answer")).to_have_text(f"{HOSTILE_NAME} <b>é")
    assert len(wallet.sent()) == 3
    assert marketplace.stablecoin.balanceOf(marketplace.customer) == FUNDS - USD

    # A question of only spaces is not sent.
    await page.fill("#question", "   ")
    await page.press("#question", "Enter")
    await expect(page.locator("#question:invalid")).to_have_count(1)

    await page.fill("#question", "And then?")
    await page.get_by_role("button", name="Ask").click()
    await expect(page.locator(".chat .note")).to_contain_text(f"stopped early: {HOSTILE_NAME}")
    assert await page.locator("main img").count() == 0
    assert len(wallet.sent()) == 3
    (bearer, first), (same_bearer, second) = chat_requests
    assert bearer == same_bearer
    assert first["model"] == HOSTILE_NAME
    assert len(second["messages"]) == 3
    key = ApiKey.parse(bearer.removeprefix("Bearer ")).signer.address
    assert (
        marketplace.scenario.system.payments.channel(marketplace.customer, key, GATEWAY).limitUsd6
        == USD
    )
    await check_looks(page, "ask")


async def test_buy__not_admitted__links_to_the_kyc_provider(open_page, marketplace):
    """The browser's wallet has $50,000, and is not admitted as an investor."""
    marketplace.post(marketplace.holder)
    page = await open_page("/cluster/1/market")
    await page.fill("#buy-amount", "3040")
    await page.press("#buy-amount", "Enter")

    await follow(page.locator("#buy").get_by_role("link", name="Get ready"))
    await expect(page.get_by_role("link", name="Get admitted")).to_have_attribute("href", KYC_URL)
    await expect(page.locator(".account")).to_contain_text("$50,000.00, not admitted")
