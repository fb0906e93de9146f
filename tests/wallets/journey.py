"""New wallets without coins apply and buy, on a chain that is not local.

EntryPoint, account, bundler, paymaster and MetaMask's middleware are real. The rest of each wallet
is a double.
"""

import json
import os
import shutil
from contextlib import ExitStack, asynccontextmanager
from dataclasses import astuple
from pathlib import Path

import httpx
import psutil
import pytest
from ape import accounts, chain
from eth_account import Account
from playwright.async_api import async_playwright, expect

from rackstream.chain.views import IncomeKind
from rackstream.invest.trades.contract import ShareOffer
from rackstream.kit.processes import Program, is_answering
from rackstream.own.platform.rollout import RoleHolders
from tests.browser.conftest import PHONE, chromium_path, follow, keep_picture
from tests.support.chain.ape_chain import connected
from tests.support.chain.own_node import Node
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.deployments.record import Record, allow_test_accounts, roll_out
from tests.support.servers.ports import standing_ports
from tests.support.website.admissions import providing
from tests.support.website.server import serving

TESTS = Path(__file__).parents[1]
TOOLS = TESTS.parent / ".toolchain" / "wallets"
CHAIN_ID = 84_532
NOBODY = "0x" + "00" * 20


@pytest.fixture
def stack():
    up = {name for name, state in psutil.net_if_stats().items() if state.isup}
    assert up == {"lo"}, "the bundler listens on every address: run `make verify KIND=wallets`"
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def node(stack):
    node = Node()
    stack.callback(node.kill)
    node.start(CHAIN_ID, 20, "--hardfork", "prague")
    stack.enter_context(connected(node.url))
    return node


@pytest.fixture
def key():
    """The KYC provider's. Services refuse the test accounts on this chain."""
    return Account.create()


@pytest.fixture
def platform(node, key, tmp_path):
    """A live cluster whose only holder offers 400 shares at $10."""
    allow_test_accounts()
    owner, seller = accounts.test_accounts[10], accounts.test_accounts[11]
    holders = RoleHolders(*[owner.address] * 6, kyc_providers=(owner.address, key.address))
    list(roll_out(owner, holders, None, tmp_path, test_dollar=True))
    record = Record(tmp_path)
    scenario = Scenario(record.system(), *[owner] * 4, *accounts.test_accounts[12:14])
    _, share = scenario.live_cluster([seller], [1_000 * SHARE])
    market, expires_at = scenario.system.share_market, chain.pending_timestamp + 86_400
    share.approve(market, 400 * SHARE, sender=seller)
    offer = ShareOffer(seller.address, NOBODY, 1, True, 400 * SHARE, 0, 10 * USD, expires_at, 0)
    market.post(astuple(offer), sender=seller)
    return record.deployment, scenario, share


def start_wallet(stack, node, folder, name):
    """The URLs of wallet and paymaster."""
    ports = standing_ports(3)
    wallet, _, paymaster = (f"http://127.0.0.1:{port}" for port in ports)
    for script in Path(__file__).parent.glob("*.mjs"):
        shutil.copy(script, TOOLS)
    program = Program(
        "wallet",
        ["node", name, node.url, *map(str, ports)],
        {"PATH": os.environ["PATH"]},
        folder / "wallet.log",
        lambda: is_answering(wallet),
        ready_seconds=180,
        directory=TOOLS,
    )
    stack.callback(program.stop)
    program.start()
    return wallet, paymaster


@pytest.fixture
def start_platform(stack, node, key, platform, postgres, tmp_path):
    """Starts admissions and pages with these settings. Returns the provider and the pages' URL."""
    node.rpc("anvil_setBalance", key.address, hex(10**18))
    (tmp_path / "key").write_text(json.dumps(key.encrypt("password", "pbkdf2", 1)))
    (tmp_path / "password").write_text("password")
    keystore = {"KEYSTORE": tmp_path / "key", "KEYSTORE_PASSWORD_FILE": tmp_path / "password"}
    deployment, *_ = platform

    def start(admissions, web):
        (port,) = standing_ports(1)
        origin = f"http://127.0.0.1:{port}"
        provider = stack.enter_context(
            providing(
                deployment,
                tmp_path,
                postgres.url(f"kyc{key.address.lower()}"),
                origin,
                **keystore,
                **admissions,
            )
        )
        urls = {
            "DATABASE_URL": postgres.url(f"web{key.address.lower()}"),
            "ADMISSIONS_URL": provider.url,
        }
        stack.enter_context(serving(deployment, tmp_path, port, **urls, **web))
        return provider, origin

    return start


@asynccontextmanager
async def ordering(origin, wallet_url):
    """Orders for $1,000 on a phone. Yields the page, the wallet's address and its requests."""
    asked = []

    async def ask_wallet(_, method, parameters):
        asked.append((method, parameters))
        return (await http.post(wallet_url, json={"method": method, "params": parameters})).json()

    expect.set_options(timeout=60_000)
    async with httpx.AsyncClient(timeout=120) as http, async_playwright() as playwright:
        (stranger,) = (await ask_wallet(None, "eth_requestAccounts", []))["result"]
        browser = await playwright.chromium.launch(executable_path=chromium_path())
        page = await browser.new_page(base_url=origin, viewport=PHONE)
        await page.expose_binding("answerWallet", ask_wallet)
        await page.add_init_script("window.walletNames = ['Test wallet'];")
        await page.add_init_script(path=TESTS / "browser" / "wallet.js")
        await page.goto("/")
        await follow(page.locator("main a[href='/cluster/1#buy']").first)
        await page.fill("#buy-amount", "1000")
        await page.press("#buy-amount", "Enter")
        yield page, stranger, asked
        await browser.close()


async def agree_and_read(page, place):
    await page.wait_for_selector(".review")
    for box in await page.locator(".review input").all():
        await box.check()
    await page.click(".review .button")
    states = ", ".join(f"[data-state={state}]" for state in ("done", "refused", "failed", "slow"))
    return await page.locator(f"{place}:is({states}) .note").first.inner_text(timeout=60_000)


async def test_metamask__nothing_in_it__gets_ready_and_buys_with_a_sped_up_batch(
    stack, node, key, platform, start_platform, tmp_path
):
    _, scenario, share = platform
    scenario.system.stablecoin.configureMinter(key.address, 10**12, sender=scenario.deployer)
    wallet_url, _ = start_wallet(stack, node, tmp_path, "metamask.mjs")
    gifts = {"ADMIT_ALL": True, "FAUCET_DAY_USD": 50_000, "FAUCET_DAY_GWEI": 10**7}
    _, origin = start_platform(admissions=gifts, web={})

    async with ordering(origin, wallet_url) as (page, stranger, asked):
        await page.get_by_role("button", name="Switch to Base Sepolia").click()
        await expect(page.locator("#fee")).to_contain_text("may offer another way to pay")
        await keep_picture(page, "ready-test-network")
        await page.get_by_role("button", name="Apply").click()
        await page.get_by_role("button", name="Get test dollars").click()
        await expect(page.locator("#fee")).to_contain_text("has enough ETH")
        await follow(page.get_by_role("link", name="Review my order"))
        assert "not known yet whether you paid" in await agree_and_read(page, "#buy .claim")
        await keep_picture(page, "sped-up")
        node.rpc("evm_mine")
        await expect(page.locator("#buy .note")).to_contain_text("bought 100")
        await expect(page.locator("#buy-amount")).to_be_empty()

    assert share.balanceOf(stranger) == 100 * SHARE
    (added,) = dict(asked)["wallet_addEthereumChain"]
    assert added["rpcUrls"] == ["https://sepolia.base.org"]


async def test_smart_wallet__dollars_and_no_coins__applies_buys_and_claims(
    stack, node, platform, start_platform, tmp_path
):
    _, scenario, share = platform
    coin = scenario.system.stablecoin
    waterfall = scenario.system.waterfall
    wallet_url, paymaster_url = start_wallet(stack, node, tmp_path, "wallet.mjs")
    sponsor = {"PAYMASTER_URL": paymaster_url, "PAYMASTER_WALLET_GWEI": str(10**7)}
    provider, origin = start_platform(admissions={}, web=sponsor)

    async with ordering(origin, wallet_url) as (page, stranger, asked):
        scenario.give_usd(stranger, 2_000 * USD)
        await page.get_by_role("button", name="Apply").click()
        await expect(page.locator("#fee")).to_contain_text("The platform pays it")
        link = page.get_by_role("link", name="Start the identity check")
        code = (await link.get_attribute("href")).rpartition("=")[2]
        approval = provider.run(
            f"approve {code} --reference 1 --salt s --country 528 --class retail"
        )
        assert approval.exit_code == 0, approval.stderr
        await expect(page.get_by_role("link", name="Review my order")).to_be_visible()
        await keep_picture(page, "ready-done")
        await follow(page.get_by_role("link", name="Review my order"))
        assert "bought 100" in await agree_and_read(page, "#buy .claim")
        assert share.balanceOf(stranger) == 100 * SHARE

        scenario.give_usd(scenario.operator, 5_000 * USD)
        coin.approve(waterfall, 5_000 * USD, sender=scenario.operator)
        waterfall.receiveIncome(
            1, 5_000 * USD, int(IncomeKind.LEASE), bytes(32), sender=scenario.operator
        )
        waterfall.distribute(1, sender=scenario.operator)
        chain.mine(timestamp=chain.pending_timestamp + 36_000)
        before = coin.balanceOf(stranger)
        # In another browser, the wallet must sign in again.
        await page.evaluate("localStorage.clear()")
        await page.goto(f"/portfolio/{stranger}")
        await page.locator("button[data-sign=claim]").first.click()
        assert "paid" in await agree_and_read(page, ".claim")

    assert coin.balanceOf(stranger) > before
    confirmations = ("personal_sign", "wallet_sendCalls", "eth_sendTransaction")
    confirmed = [method for method, _ in asked if method in confirmations]
    assert confirmed == ["personal_sign", "wallet_sendCalls"] * 2
    blocks = range(int(node.rpc("eth_blockNumber"), 16) + 1)
    assert {node.rpc("eth_getBalance", stranger, hex(block)) for block in blocks} == {"0x0"}
