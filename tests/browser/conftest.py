"""One browser and one market for all tests of a module. The pages are answered without a socket."""

import asyncio
import os
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import httpx
import pytest
import pytest_asyncio
from ape import chain, networks
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from playwright.async_api import (
    Browser,
    ConsoleMessage,
    Locator,
    Page,
    Route,
    async_playwright,
    expect,
)

from rackstream.chain.batches import BatchingClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import IncomeKind
from rackstream.host.web.app import create_app
from rackstream.kit.web.admissions import AdmissionsClient
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.contracts.system import deploy_share
from tests.support.required import require
from tests.support.website.browser_wallet import BrowserWallet
from tests.support.website.pages import web_settings
from tests.support.website.server import deployment_of

BROWSERS: Final = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")

PATIENCE_MS: Final = 60_000
"""On a busy machine a page may need this long."""

REFUSED: Final = "status of 409 (Conflict)"
ORIGIN: Final = "http://pages.localhost"
SCREENSHOTS: Final = Path(__file__).resolve().parents[2] / "out" / "web"
HOSTILE_NAME: Final = "<img src=//x.test onerror=a()>"
AGREES: Final = """new MutationObserver(() => {
  const review = document.querySelector('.review[open]');
  review?.querySelector('input:not(:checked)')?.click();
  review?.querySelector('.button').click();
}).observe(document, { subtree: true, attributeFilter: ['open'] });"""

DESKTOP: Final = {"width": 1280, "height": 900}
PHONE: Final = {"width": 390, "height": 844}


@dataclass(frozen=True)
class Market:
    """Two live clusters whose income streams. The second share's name is markup."""

    scenario: Scenario
    shares: tuple[ContractInstance, ContractInstance]
    deployment: Deployment

    def ready(self, holder: AccountAPI) -> int:
        """What the contracts let `holder` claim at the newest block."""
        newest = chain.blocks.head.number
        return sum(
            int(share.claimableUsd6(holder, block_identifier=newest)) for share in self.shares
        )


@pytest.fixture(scope="module")
def market(
    scenario: Scenario, holder: AccountAPI, other_holder: AccountAPI, customer: AccountAPI
) -> Market:
    system = scenario.system
    holders, amounts = [holder, other_holder], [300 * SHARE, 100 * SHARE]
    _, first = scenario.live_cluster(holders, amounts)
    named = scenario.register_cluster()
    second = deploy_share(system, named, HOSTILE_NAME, "RACK2", scenario.deployer)
    system.registry.registerShare(named, second, sender=scenario.registrar)
    system.registry.openFunding(named, sender=scenario.registrar)
    scenario.issue(second, holders, amounts)
    system.registry.goLive(named, sender=scenario.issuer)
    scenario.give_usd(customer, 10_000 * USD)
    system.stablecoin.approve(system.waterfall, 2**255, sender=customer)
    for cluster_id, income in ((1, 4_000 * USD), (2, 1_500 * USD)):
        system.waterfall.receiveIncome(
            cluster_id, income, int(IncomeKind.LEASE), bytes(32), sender=customer
        )
        system.waterfall.distribute(cluster_id, sender=customer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 9 * 3_600 + 1_234)
    return Market(scenario, (first, second), deployment_of(system))


def chromium_path() -> str:
    path = next(filter(None, map(shutil.which, BROWSERS)), None)
    require(path, f"none of {', '.join(BROWSERS)} is on PATH")
    return path


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def browser() -> AsyncIterator[Browser]:
    path = chromium_path()
    expect.set_options(timeout=PATIENCE_MS)
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=path)
        yield browser
        await browser.close()


@pytest.fixture
def wallet(holder: AccountAPI) -> BrowserWallet:
    """The holder's wallet, on the right network."""
    return BrowserWallet([holder.address], int(chain.chain_id))


OpenPage = Callable[..., Awaitable[Page]]


@dataclass
class Visits:
    """What the pages of a test did that they must not do."""

    elsewhere: list[str]
    complaints: list[str]
    is_server_down: bool = False


@pytest.fixture
def visits() -> Visits:
    return Visits([], [])


@pytest.fixture
def urls() -> dict[str, str]:
    """The application's settings that are URLs."""
    return {"wallet_rpc_url": "http://127.0.0.1:8545"}


@pytest.fixture
def confirmations() -> int:
    return 0


@pytest_asyncio.fixture(loop_scope="module")
async def server(
    market: Market, urls: dict[str, str], confirmations: int
) -> AsyncIterator[httpx.AsyncClient]:
    """Asks the application, without a socket."""
    client = BatchingClient(
        str(networks.active_provider.http_uri), chain_id=market.deployment.chain_id
    )
    settings = web_settings(confirmations=confirmations, **urls)
    app = create_app(client, market.deployment, ManualClock(0), settings)
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app=app, raise_app_exceptions=False), base_url=ORIGIN
    ) as server:
        yield server
    await client.close()
    if admissions := app.state.site.find(AdmissionsClient):
        await admissions.aclose()


@pytest_asyncio.fixture(loop_scope="module")
async def open_page(
    browser: Browser, server: httpx.AsyncClient, wallet: BrowserWallet, visits: Visits
) -> AsyncIterator[OpenPage]:
    """Opens a path, with options of Playwright's contexts. `wallets` are the names of the wallets
    in the browser. If it `has_own_clock`, only the test advances the page's time. Unless the
    test `reviews` them itself, the visitor agrees to all terms. A test fails if a page asks another
    host or logs an error.
    """
    contexts = []
    running = set()

    async def answer(route: Route) -> None:
        url = route.request.url
        if not url.startswith(f"{ORIGIN}/"):
            visits.elsewhere.append(url)
            await route.abort()
        elif visits.is_server_down:
            await route.abort()
        else:
            if running and route.request.is_navigation_request():
                # Concurrent requests share one read of the newest block. The previous page may
                # have started that read before the test changed the chain.
                await asyncio.wait(running)
            parts = urlsplit(url)
            cookies = await route.request.frame.page.context.cookies(url)
            cookie = "; ".join(f"{each['name']}={each['value']}" for each in cookies)
            request = server.request(
                route.request.method,
                f"{parts.path}?{parts.query}",
                content=route.request.post_data_buffer,
                headers={"origin": ORIGIN, "content-type": "application/json", "cookie": cookie},
            )
            task = asyncio.create_task(request)
            running.add(task)
            task.add_done_callback(running.discard)
            response = await task
            headers = {
                name: value for name, value in response.headers.items() if name != "content-length"
            }
            await route.fulfill(status=response.status_code, headers=headers, body=response.content)

    def note(said: ConsoleMessage) -> None:
        # Chromium reports each refusal by the server as an error.
        if said.type == "error" and REFUSED not in said.text:
            visits.complaints.append(said.text)

    async def open_path(
        path: str,
        *,
        wallets: tuple[str, ...] = ("Test wallet",),
        has_own_clock: bool = False,
        reviews: bool = False,
        **options: Any,
    ) -> Page:
        context = await browser.new_context(base_url=ORIGIN, **({"viewport": DESKTOP} | options))
        contexts.append(context)
        context.set_default_timeout(PATIENCE_MS)
        await context.route("**/*", answer)
        await context.expose_binding("answerWallet", lambda _, *asked: wallet.answer(*asked))
        names = ", ".join(f"'{name}'" for name in wallets)
        await context.add_init_script(f"window.walletNames = [{names}];")
        await context.add_init_script(path=Path(__file__).with_name("wallet.js"))
        if not reviews:
            await context.add_init_script(AGREES)
        page = await context.new_page()
        page.on("console", note)
        page.on("pageerror", lambda error: visits.complaints.append(str(error)))
        if has_own_clock:
            await page.clock.install(time=0)
        await page.goto(path)
        if has_own_clock:
            # Moving the clock starts a renewal, which could end in the middle of the test. The page
            # ignores it once a later one has ended.
            await page.clock.pause_at(60)
            await page.evaluate("renewFigures()")
        return page

    yield open_path
    for context in contexts:
        await context.close()
    # Playwright would raise the error of a request to the closed server in the next test.
    while running:
        await asyncio.wait(running)
    assert not visits.elsewhere
    if not visits.is_server_down:
        assert not visits.complaints


async def keep_picture(page: Page, name: str) -> None:
    """Save a screenshot for people to look at, if they have asked for them."""
    if os.environ.get("RACKSTREAM_TEST_SCREENSHOTS"):
        await page.screenshot(path=SCREENSHOTS / f"{name}.png", full_page=True)


async def connect(page: Page, wallet: BrowserWallet, account: AccountAPI) -> None:
    """Connect an account on a page with a personal part, and wait until that part is shown."""
    wallet.accounts = [account.address]
    await page.evaluate("wallet.begin(document.querySelector('.account'), { kind: 'connect' })")
    await page.wait_for_url(f"**/*for={account.address.lower()}*")
    await page.keyboard.press("Escape")
    await page.evaluate("renewFigures()")


async def follow(link: Locator) -> None:
    """Click a link, and wait until the next page's scripts have run."""
    async with link.page.expect_navigation():
        await link.click()
