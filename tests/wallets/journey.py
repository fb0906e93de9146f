"""A new wallet with dollars and no coins applies, buys and claims, on a chain that is not local.

Only the wallet's own code is a double. EntryPoint, account, bundler and paymaster are real.
"""

import json
import os
import shutil
from contextlib import ExitStack
from dataclasses import astuple
from pathlib import Path

import httpx
import psutil
import pytest
from ape import accounts, chain
from eth_account import Account
from playwright.async_api import async_playwright, expect

from rackstream.chain.views import IncomeKind
from rackstream.features.platform.rollout import RoleHolders
from rackstream.features.trades.contract import ShareOffer
from rackstream.kit.processes import Program, is_answering
from tests.browser.conftest import chromium_path, follow, keep_picture
from tests.support.admissions import providing
from tests.support.ape_chain import connected
from tests.support.own_node import Node
from tests.support.ports import standing_ports
from tests.support.record import Record, allow_test_accounts, roll_out
from tests.support.scenario import SHARE, USD, Scenario
from tests.support.web import serving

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


def start_wallet(stack, node, folder):
    """The URLs of wallet and paymaster."""
    ports = standing_ports(3)
    wallet, _, paymaster = (f"http://127.0.0.1:{port}" for port in ports)
    script = shutil.copy(Path(__file__).with_name("wallet.mjs"), TOOLS)
    program = Program(
        "wallet",
        ["node", str(script), node.url, *map(str, ports)],
        {"PATH": os.environ["PATH"]},
        folder / "wallet.log",
        lambda: is_answering(wallet),
        ready_seconds=180,
        directory=TOOLS,
    )
    stack.callback(program.stop)
    program.start()
    return wallet, paymaster


async def test_stranger__dollars_and_no_coins__applies_buys_and_claims(
    stack, node, key, platform, postgres, tmp_path
):
    node.rpc("anvil_setBalance", key.address, hex(10**18))
    (tmp_path / "key").write_text(json.dumps(key.encrypt("password", "pbkdf2", 1)))
    (tmp_path / "password").write_text("password")
    deployment, scenario, share = platform
    wallet_url, paymaster_url = start_wallet(stack, node, tmp_path)
    (port,) = standing_ports(1)
    keystore = {"KEYSTORE": tmp_path / "key", "KEYSTORE_PASSWORD_FILE": tmp_path / "password"}
    origin = f"http://127.0.0.1:{port}"
    provider = stack.enter_context(
        providing(deployment, tmp_path, postgres.url("kyc"), origin, **keystore)
    )
    settings = {
        "ADMISSIONS_URL": provider.url,
        "PAYMASTER_URL": paymaster_url,
        "PAYMASTER_WALLET_GWEI": str(10**7),
    }
    stack.enter_context(
        serving(deployment, tmp_path, port, DATABASE_URL=postgres.url("web"), **settings)
    )
    asked, coin, waterfall = [], scenario.system.stablecoin, scenario.system.waterfall

    async def ask_wallet(_, method, parameters):
        asked.append(method)
        return (await http.post(wallet_url, json={"method": method, "params": parameters})).json()

    expect.set_options(timeout=60_000)
    async with httpx.AsyncClient(timeout=120) as http, async_playwright() as playwright:
        (stranger,) = (await ask_wallet(None, "eth_requestAccounts", []))["result"]
        scenario.give_usd(stranger, 2_000 * USD)
        browser = await playwright.chromium.launch(executable_path=chromium_path())
        page = await browser.new_page(base_url=origin)
        await page.expose_binding("answerWallet", ask_wallet)
        await page.add_init_script("window.walletNames = ['Smart wallet'];")
        await page.add_init_script(path=TESTS / "browser" / "wallet.js")

        async def agree_and_read(note):
            await page.wait_for_selector(".review")
            for box in await page.locator(".review input").all():
                await box.check()
            await page.click(".review .button")
            ended = page.locator(
                f"{note}:is([data-state=done], [data-state=refused], [data-state=failed]) .note"
            )
            return await ended.first.inner_text(timeout=60_000)

        await page.goto("/")
        await follow(page.locator("main a[href^='/cluster/1']").first)
        await page.fill("#buy-amount", "1000")
        await page.press("#buy-amount", "Enter")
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
        assert "bought 100" in await agree_and_read("#buy .claim")
        assert share.balanceOf(stranger) == 100 * SHARE

        scenario.give_usd(scenario.operator, 5_000 * USD)
        coin.approve(waterfall, 5_000 * USD, sender=scenario.operator)
        waterfall.receiveIncome(
            1, 5_000 * USD, int(IncomeKind.LEASE), bytes(32), sender=scenario.operator
        )
        waterfall.distribute(1, sender=scenario.operator)
        chain.mine(timestamp=chain.pending_timestamp + 36_000)
        before = coin.balanceOf(stranger)
        await page.goto(f"/portfolio/{stranger}")
        await page.locator("button[data-sign=claim]").first.click()
        assert "paid" in await agree_and_read(".claim")
        await browser.close()

    assert coin.balanceOf(stranger) > before
    confirmations = ("personal_sign", "wallet_sendCalls", "eth_sendTransaction")
    assert [one for one in asked if one in confirmations] == [
        "personal_sign",
        *["wallet_sendCalls"] * 2,
    ]
    blocks = range(int(node.rpc("eth_blockNumber"), 16) + 1)
    assert {node.rpc("eth_getBalance", stranger, hex(block)) for block in blocks} == {"0x0"}
