"""On `rackstream up`, with a moved clock: owners vote and lenders enforce, in a browser."""

import time
from contextlib import asynccontextmanager

import httpx
from playwright.async_api import async_playwright, expect

from rackstream.chain import deployments, roles
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from tests.browser.conftest import AGREES, DESKTOP, chromium_path
from tests.browser.first_screen import check_first_screen
from tests.browser.test_pages import check_looks
from tests.e2e.conftest import ROOT

DAY = 86_400
PATIENCE_MS = 180_000


class Visit:
    """A page whose wallet holds the account `signer`, which the node signs for."""

    def __init__(self, page, port, web, viewport):
        self.page = page
        self.port = port
        self.web = web
        self.viewport = viewport
        self.signer = None
        self.last_sent = None

    def answer(self, _, method, parameters):
        if method in ("eth_requestAccounts", "eth_accounts"):
            return {"result": [self.signer]}
        if method == "eth_sendTransaction":
            (self.last_sent,) = parameters
            if "gas" not in self.last_sent:
                # A wallet adds a margin to its estimate. Anvil does not.
                estimate = int(rpc(self.port, "eth_estimateGas", self.last_sent), 16)
                parameters = [self.last_sent | {"gas": hex(estimate * 5 // 4)}]
        return {"result": rpc(self.port, method, *parameters)}

    async def open(self, account, path):
        self.signer = account.address
        rpc(self.port, "anvil_impersonateAccount", self.signer)
        await self.page.set_viewport_size(self.viewport)
        since = int(rpc(self.port, "eth_blockNumber"), 16)
        await self.page.goto(f"{self.web}{path}?since={since}")

    async def press(self, button, outcome):
        await self.page.get_by_role("button", name=button, exact=True).click()
        ended = self.page.locator(".claim:is([data-state=done], [data-state=refused]) .note")
        await expect(ended).to_be_visible()
        assert outcome in await ended.inner_text()

    def days_later(self, days):
        self.seconds_later(days * DAY + 60)

    def seconds_later(self, seconds):
        def now():
            return int(rpc(self.port, "eth_getBlockByNumber", "latest", False)["timestamp"], 16)

        later = now() + seconds
        # `up` sets the time of blocks too, which can undo a jump.
        while (missing := later - now()) > 0:
            rpc(self.port, "evm_increaseTime", missing)
            rpc(self.port, "evm_mine")


@asynccontextmanager
async def visiting(port, web, viewport=DESKTOP):
    """A browser whose visitor agrees to all terms."""
    executable = chromium_path()
    expect.set_options(timeout=PATIENCE_MS)
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=executable)
        visit = Visit(await browser.new_page(), port, web, viewport)
        visit.page.set_default_timeout(PATIENCE_MS)
        await visit.page.expose_binding("answerWallet", visit.answer)
        await visit.page.add_init_script("window.walletNames = ['Test wallet'];")
        await visit.page.add_init_script(AGREES)
        await visit.page.add_init_script(path=ROOT / "tests" / "browser" / "wallet.js")
        yield visit
        await browser.close()


async def follow_notice(page, label):
    """Only the most urgent warning is open. After a jump of the clock, that depends on how far the
    reporters and the keeper have caught up."""
    link = page.locator("a", has_text=label)
    await expect(link).to_be_attached()
    async with page.expect_navigation():
        await link.dispatch_event("click")


async def vote_and_enforce(up, port, web, records):
    """The operator is dismissed, and a lender is outbid. It moves the clock by most of a year."""
    client = ChainClient(f"http://127.0.0.1:{port}", chain_id=LOCAL_CHAIN_ID)
    try:
        async with visiting(port, web) as visit:
            platform = Platform(client, deployments.load(records, LOCAL_CHAIN_ID))
            await dismiss_operator(visit, up, platform)
            await enforce_and_outbid(visit, platform)
    finally:
        await client.close()


async def dismiss_operator(visit, up, platform):
    page, holder, operator = visit.page, dev_accounts.HOLDERS[0], dev_accounts.operator().address
    await visit.open(holder, "/cluster/1/votes")
    await page.get_by_label("Change").select_option("dismiss")
    await page.get_by_label("Your reasons").fill("<b>Half</b> of the GPUs are down")
    await visit.press("Propose", "Holders must delegate by")
    await expect(page.locator(".calls bdi")).to_have_text(f"Dismiss {operator} as operator")

    visit.days_later(3)
    await visit.open(holder, f"/portfolio/{holder.address}")
    await check_looks(page, "portfolio-votes")
    await follow_notice(page, "Open the vote")
    await visit.press("For", "votes count: for")
    await expect(page.locator(".tally b").first).to_have_text("400,000")
    await check_looks(page, "votes")

    def state():
        return httpx.get(f"{visit.web}/v1/clusters/1/votes", timeout=60).json()["proposals"][0]

    visit.days_later(7)
    up.wait_until("the keeper's execution", lambda: state()["state"] == "executed")
    visit.days_later(14)
    role, deadline = roles.over(roles.OPERATOR, 1), time.monotonic() + PATIENCE_MS / 1_000
    while await platform.authority.has_role(role, operator):
        assert time.monotonic() < deadline
        # While income keeps arriving, the keeper distributes it first, for up to an hour.
        visit.seconds_later(600)
        await page.wait_for_timeout(1_000)


async def enforce_and_outbid(visit, platform):
    page, lender, rival = visit.page, dev_accounts.LENDERS[0], dev_accounts.HOLDERS[1]
    coin, minter = platform.contract("TestUsd"), dev_accounts.account(dev_accounts.DEPLOYER).address
    for bidder in (lender, rival):
        mint = to_hex(coin.encode("mint", bidder.address, 500_000 * 10**6))
        call = {"from": minter, "to": coin.address, "data": mint}
        rpc(visit.port, "eth_sendTransaction", call)
    # Lending ends, then the grace period, then a large lender's wait.
    visit.days_later(200)

    await visit.open(lender, "/cluster/1/auction")
    await page.get_by_label("your first bid").fill("30,000")
    await visit.press("Force the sale", "You lead with $30,000.00")
    assert "gas" in visit.last_sent, "income that arrives meanwhile can outgrow a wallet's margin"
    await visit.open(rival, "/cluster/1/auction")
    await page.get_by_label("Your bid in dollars").fill("450,000")
    await visit.press("Bid", "You lead with $450,000.00")
    await expect(page.locator("#bids tbody tr")).to_have_count(2)
    await check_looks(page, "auction")
    await visit.open(rival, "/")
    await check_first_screen(page, "up-auction", 250, ".card >> text=Being auctioned", ".card .big")
    await visit.open(lender, "/cluster/1/auction")
    await visit.press("Withdraw my outbid money", f"$30,000.00 paid to {lender.address}")
