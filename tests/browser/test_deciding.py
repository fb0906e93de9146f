"""From its offering to an auction, a person can decide on a cluster from one screen."""

import asyncio

import pytest
from playwright.async_api import expect

from tests.browser.conftest import Market
from tests.browser.first_screen import MAIN_ACTION, check_first_screen, check_review
from tests.browser.test_pages import check_looks
from tests.support.contracts.borrowing import PRINCIPAL, offer_and_borrow
from tests.support.contracts.oracle import ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.scenario import SHARE, USD
from tests.support.deployments.fixtures import record, records, terminal  # noqa: F401
from tests.support.features.owners import days_later

# ruff: noqa: F811

pytestmark = pytest.mark.asyncio(loop_scope="module")

MAX_WORDS = 300
MAX_PORTFOLIO_WORDS = 260


@pytest.fixture(scope="module")
def offered(recorded_scenario, issuer, newcomer, transfer_agent, relayer, holder):
    """Cluster 1 is offered. `holder` has shares of four others, which had no offering."""
    found = offer_and_borrow(
        recorded_scenario, issuer, newcomer, transfer_agent, relayer, has_spare=True
    )
    recorded_scenario.attest(holder, issuer)
    for _ in range(4):
        recorded_scenario.live_cluster([holder], [100 * SHARE])
    recorded_scenario.give_usd(holder, 10_000 * USD)
    return found


@pytest.fixture(scope="module")
def market(recorded_scenario, offered, record):
    return Market(recorded_scenario, (offered.raised.share,) * 2, record.deployment)


async def test_pages__good_day_and_auction__fit_one_screen_and_warn(
    open_page,
    server,
    offered,
    recorded_scenario,
    terminal,
    admin,
    oracle_admin,
    keeper,
    issuer,
    holder,
    relayer,
    wallet,
):
    """Follows cluster 1 through its offering at $100 a share, a loan, trading, an auction, and
    the payment that ends the auction. The holder also has shares of four other clusters."""
    page = await open_page("/cluster/1/offering", reviews=True)
    risks = page.locator(".review .accept")
    portfolio = f"/portfolio/{holder.address}"

    async def run(line, account):
        await asyncio.to_thread(terminal.ok, line, account)

    async def check_page_and_review(name, path, amount):
        await page.goto(path)
        await check_first_screen(page, name, MAX_WORDS, ".head .big", MAIN_ACTION)
        await check_looks(page, name)
        await page.set_viewport_size({"width": 1280, "height": 800})
        await page.locator(".field input").first.fill(amount)
        await page.locator(MAIN_ACTION).click()
        await check_review(page, f"{name}-review")
        await check_looks(page, f"{name}-review")

    async def check_total(path, typed, words):
        await page.goto(path)
        await page.set_viewport_size({"width": 1280, "height": 800})
        await page.locator(".field input").first.fill(typed)
        await expect(page.locator(".ticket output")).to_contain_text(words)

    async def renew_first(route):
        await page.evaluate("renewFigures()")
        await route.fallback()

    # The offering is open.
    await page.goto("/offerings")
    await expect(page.locator(".offering .big")).to_be_visible()
    await check_looks(page, "offerings-open")
    await check_total("/cluster/1/offering", "12,50", "Enter a whole number")
    await check_total("/cluster/1/offering", "12", "You pay $1,200.00")
    await check_total("/cluster/1/offering", "99,999", "The offering has only")
    await check_page_and_review("offering", "/cluster/1/offering", "20")
    await expect(risks).to_contain_text("Not fully financed")
    # The review has connected the wallet, which has $10,000.
    await check_total("/cluster/1/offering", "101", "this address has only $10,000.00")

    # The shares are sold, the hardware is accepted, and half of the loan is funded.
    let_name_reporters(recorded_scenario.system, oracle_admin, admin)
    keys = tuple(reporter_keys(4))
    recorded_scenario.system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    offered.sell([holder, issuer], [1_000, 500])
    offered.accept(ReporterGroup(recorded_scenario.system.oracle, keys, keeper))
    offered.lend(PRINCIPAL // 2)
    await check_total("/cluster/1/loans", "12,50", "For $12.50, you get")
    await check_total("/cluster/1/loans", "9,000,000", "is more than can be lent now")
    await check_page_and_review("loan", "/cluster/1/loans", "1,000")
    await expect(risks).to_contain_text("No early withdrawal")

    # The cluster earns, and its shares are for sale. The review has no grave warning.
    offered.earn(keeper, 100 * USD)
    await run("trade sell 1 --shares 200 --price 100 --hours 720", issuer)
    await check_page_and_review("cluster", "/cluster/1", "1,000")
    await expect(page.locator(".review .huge")).to_have_text("$1,000.00")
    await expect(risks).to_contain_text("Lenders are paid $50,0")
    await expect(page.locator(".review .grave")).to_have_count(0)

    # Every page shows the API's outlook, rounded to whole percent.
    cases = (await server.get("/v1/clusters/1/outlook")).json()["cases"]
    best, middle, worst = (
        f"{(case['returnBps'] + 50) // 100}%".replace("-", "−") for case in cases
    )
    for path in ("/", "/market", "/cluster/1"):
        await page.goto(path)
        await expect(page.locator(":is(.card .return, .head) .big").first).to_contain_text(
            f"{middle} a year, middle case"
        )
        if path.startswith("/cluster"):
            name = f"From {worst} to {best} a year"
            await expect(page.locator(".range").first).to_have_accessible_name(name)
        else:
            await expect(page.locator(".card .return").first).to_contain_text(f"{worst} to {best}")
    await page.goto("/cluster/1/market")
    await expect(page.locator(".head .return")).to_contain_text(
        f"{middle} a year, middle case ({worst} to {best}"
    )
    await page.goto("/cluster/2")
    await check_first_screen(
        page, "unprotected", MAX_WORDS, ".risks >> text=The issuer decides alone"
    )
    await page.goto(portfolio)
    await expect(page.locator("#positions tbody tr:has(.acts)")).to_have_count(5)
    await check_first_screen(
        page, "portfolio", MAX_PORTFOLIO_WORDS, ".worth .huge", ".hero .button"
    )

    # The lender funds the rest. After 70 days without income, it starts an auction.
    recorded_scenario.give_usd(relayer, PRINCIPAL // 2)
    await run(f"loan fund 1 --total {PRINCIPAL // USD}", relayer)
    days_later(70)
    recorded_scenario.give_usd(relayer, 250_000 * USD)
    await run("auction enforce 1 --amount 250000", relayer)
    await run("trade sell 1 --shares 200 --price 90", issuer)
    await check_page_and_review("auction", "/cluster/1", "1,000")
    await expect(risks).to_contain_text("Being auctioned")
    await expect(page.locator(".review .button")).to_have_text("Buy anyway: $1,000.00")
    await page.goto("/cluster/1")
    await expect(page.locator(".yours")).to_contain_text("You would get")
    await check_first_screen(page, "auction-own", MAX_WORDS, ".timeline", ".yours")
    for name, path in (
        ("auction-loan", "/cluster/1/loans"),
        ("auction-offering", "/cluster/1/offering"),
    ):
        await page.goto(path)
        await check_first_screen(page, name, MAX_WORDS, ".head .big", ".notice h2")
    await page.goto(portfolio)
    await check_first_screen(
        page, "auction-portfolio", MAX_PORTFOLIO_WORDS, ".worth .bad", ".timeline", ".yours"
    )
    await check_looks(page, "auction-portfolio")

    # The holder pays the arrears, which ends the auction. The page renews before it learns the
    # outcome, and so loses the line that would report it.
    await page.route("**/transaction/*", renew_first)
    await expect(page.locator(".notice .button")).to_have_count(0)
    await page.click("text=See the loans")
    coin = recorded_scenario.system.stablecoin
    pay = page.locator("#remedies button")
    trouble = page.locator(".trouble")
    await expect(trouble).to_contain_text("would end the default")
    before, notice = coin.balanceOf(holder), await trouble.text_content()
    wallet.bundler = relayer.address
    wallet.requests.clear()
    await pay.click()
    await expect(risks).to_contain_text("You do not get the")
    await page.get_by_label("I accept").check()
    await page.click(".review .button")
    await expect(page.locator(".last-outcome")).to_contain_text("Nothing is sold.")
    await expect(page.locator(".head")).not_to_contain_text("Being auctioned")
    assert f"${(before - coin.balanceOf(holder)) / USD:,.2f} would end the default" in notice
    assert not wallet.sent(), "one batch pays the arrears and ends the auction"
    assert not offered.facility.isInDefault()
