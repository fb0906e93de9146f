"""A stranger without a wallet invests, asks the model, finds their part, and claims."""

import re
from decimal import Decimal

from playwright.async_api import Locator, async_playwright, expect

from tests.browser.conftest import chromium_path
from tests.browser.first_screen import check_first_screen, check_review
from tests.browser.test_pages import check_looks

MAX_CLICKS = 16
MAX_HOME_WORDS = 200
PATIENCE_MS = 120_000


def _dollars(text: str) -> Decimal:
    return Decimal(re.search(r"\$([\d,]+\.\d+)", text)[1].replace(",", ""))


async def invest_ask_and_claim(url: str) -> None:
    """From the first page of `rackstream up`. A click into a field counts too."""
    clicks, errors = [], []

    async def click(target: Locator) -> None:
        clicks.append(target)
        await target.click()
        await target.page.wait_for_load_state()

    expect.set_options(timeout=PATIENCE_MS)
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=chromium_path())
        page = await browser.new_page()
        page.set_default_timeout(PATIENCE_MS)
        page.on("pageerror", errors.append)
        account, sign = page.locator(".account"), page.locator(".review .button")
        await page.goto(url)
        assert await page.evaluate("window.ethereum") is None

        buy = page.locator("a[href='/cluster/1#buy']")
        await expect(buy).to_be_visible()
        parts = ".card h2", ".card .chart", ".card .return", ".card .warnings", ".card .button"
        await expect(page.locator(".card")).to_have_count(4)
        await check_first_screen(page, "up", MAX_HOME_WORDS, *parts)

        await click(page.locator(".purse"))
        await click(page.get_by_text("Give me test dollars"))
        await expect(account).to_contain_text("You got $10,000.00")
        await click(page.get_by_text("Admit me"))
        await expect(account).to_contain_text("$10,000.00, admitted")

        await page.keyboard.press("Escape")
        await click(buy)
        await click(page.locator("#buy-amount"))
        await page.keyboard.type("5000 shares")
        await click(page.locator("#buy form .button"))
        await check_review(page, "up-review")
        await click(page.get_by_label("I accept"))
        await click(sign)
        await expect(page.locator("#buy .note")).to_contain_text("You bought 5,000 shares")

        await click(page.locator(".top nav").get_by_text("Models"))
        await click(page.locator("#question"))
        await page.keyboard.type("What is a rack?")
        await click(page.get_by_role("button", name="Ask"))
        await click(sign)
        await expect(page.locator(".bill b")).to_be_visible()
        assert (await page.inner_text(".answer")).strip()
        cost = _dollars(await page.inner_text(".bill"))

        await click(page.get_by_text("Follow this payment"))
        await expect(page.locator("tr.you")).to_contain_text("You")
        assert _dollars(await page.inner_text("#split-title")) == cost
        parts = {
            name: _dollars(await page.inner_text(f"#{name}-part"))
            for name in ("royalty", "operator", "lenders", "holders")
            if await page.locator(f"#{name}-part").count()
        }
        assert 0 < _dollars(await page.inner_text("#earned")) < parts["holders"]
        assert parts["royalty"] > 0
        assert sum(parts.values()) <= cost
        await check_looks(page, "paid-request")

        await click(page.get_by_text("Claim in your portfolio"))
        await click(page.locator(".hero [data-sign=claim]"))
        await click(sign)
        await expect(page.locator(".hero .note")).to_contain_text("Cluster 1 paid $")
        assert _dollars(await page.inner_text(".hero .note")) > 0
        await browser.close()
    assert len(clicks) <= MAX_CLICKS
    assert not errors
