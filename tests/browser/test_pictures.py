"""Charts give their values, a ticket answers and ends with a receipt, and an operator withdraws."""

import re

import pytest
from playwright.async_api import expect

from rackstream.kit.caches import missing_parts
from rackstream.own.income.sources import PayerReader
from tests.browser.conftest import PHONE, Market
from tests.browser.first_screen import check_first_screen
from tests.browser.test_pages import check_looks
from tests.support.cli.terminal import Terminal
from tests.support.contracts.scenario import USD
from tests.support.deployments.fixtures import record, records  # noqa: F401
from tests.support.features.owners import days_later, financed_cluster  # noqa: F401

# ruff: noqa: F811

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.fixture(scope="module")
def market(recorded_scenario, financed_cluster, record, customer, issuer):
    """Cluster 1 has earned for ten days, and its sponsor sells shares at $100."""
    for _ in range(10):
        days_later(1)
        financed_cluster.earn(customer, 2_000 * USD)
    Terminal(record.directory).ok("trade sell 1 --shares 400 --price 100 --hours 720", issuer)
    return Market(recorded_scenario, (financed_cluster.raised.share,) * 2, record.deployment)


async def test_chart__hover_tap_and_keys__give_the_values(open_page, holder):
    """The holder has invested $100,000 in a cluster that has earned for ten days."""
    page = await open_page(f"/portfolio/{holder.address}", has_touch=True)
    max_words = 250
    await check_first_screen(page, "portfolio-chart", max_words, ".causes", ".course .chart")
    await check_looks(page, "portfolio-chart")
    chart, tip = page.locator(".course [data-tips]"), page.locator(".tip")
    gain = re.search(r"\$[\d,]+", await page.locator(".returns dd").nth(1).inner_text())[0]

    await chart.focus()
    await page.keyboard.press("End")
    await expect(tip).to_contain_text(f"Gain: {gain}")
    await page.keyboard.press("Home")
    first = await tip.inner_text()
    await page.keyboard.press("ArrowRight")
    await expect(tip).not_to_have_text(first, use_inner_text=True)
    await page.keyboard.press("Escape")
    await expect(tip).to_be_hidden()

    await chart.tap(position={"x": 1, "y": 20})
    await expect(tip).to_have_text(first, use_inner_text=True)
    await page.hover("h1")
    await expect(tip).to_be_hidden()
    await chart.hover()
    await expect(tip).to_contain_text("Invested: $100,000.00")


async def test_record__without_javascript__is_on_the_first_screen_with_the_risks(open_page):
    page = await open_page("/cluster/1", java_script_enabled=False)

    await check_first_screen(page, "record", 300, "#record .rows", "#record .part", ".risks li")
    await expect(page.locator("#record dt")).to_have_text(
        ["GPUs, measured", "Received", "Where it went"]
    )
    await expect(page.locator("text=GPUs not verified >> visible=true")).to_have_count(1)


async def test_ticket__stranger_without_a_wallet__gets_ready_once_and_a_receipt(open_page, server):
    """Shares cost $100. On this test platform, "Get ready" completes all three missing steps."""
    page = await open_page("/cluster/1#buy", wallets=(), viewport=PHONE)
    await page.fill("#buy-amount", "1000")
    middle = (await server.get("/v1/clusters/1/outlook")).json()["cases"][1]
    payback = f"Month {middle['paybackMonth']}" if middle["paybackMonth"] else "Never"
    await expect(page.locator("#buy .prospects")).to_contain_text(payback)
    await expect(page.locator("#buy .prospects")).to_contain_text("you can lose it all")
    await expect(page.locator("#buy .readiness li:not(.done)")).to_have_count(3)
    max_words = 400
    await check_first_screen(page, "ticket", max_words, "#buy .prospects", "#buy .readiness")
    await check_looks(page, "ticket")

    await page.get_by_role("button", name="Get ready").click()

    await expect(page.locator("#buy .note")).to_have_text("You bought 10 shares for $1,000.00.")
    await expect(page.get_by_role("heading", name="Receipt")).to_be_focused()
    await expect(page.locator("#buy form")).to_be_hidden()
    await expect(page.locator("#record .part")).to_contain_text("Yours: $")
    await check_looks(page, "receipt")
    await page.click("text=New order")
    await expect(page.locator("#buy form .button")).to_contain_text("Review")
    await expect(page.locator("#buy .readiness")).to_be_hidden()


async def test_cards__history_is_slow__say_so_and_fill_in(open_page, monkeypatch):
    async def give_up(_, part, reading):
        reading.close()
        missing_parts().add(part)

    with monkeypatch.context() as patch:
        patch.setattr(PayerReader, "unless_slow", give_up)
        page = await open_page("/")
        card = page.locator(".card.shares")
        await expect(page.locator(".incomplete")).to_contain_text("this page is incomplete")
        await expect(card).to_contain_text("The estimate has not loaded yet")
        await expect(card).to_contain_text("The record has not loaded yet")
        # The income is not checked, the GPUs are not verified, and lenders are paid first.
        await expect(card).to_contain_text("3 more risks")
        await check_looks(page, "loading")

    await page.evaluate("renewFigures()")

    await expect(card).to_contain_text("middle case")
    await expect(page.locator(".incomplete")).to_be_empty()


async def test_operator__own_address__withdraws_its_pay(open_page, recorded_scenario, wallet):
    operator, state = recorded_scenario.operator, recorded_scenario.system.waterfall.state(1)
    wallet.accounts = [operator.address]
    page = await open_page(f"/portfolio/{operator.address}")
    await check_looks(page, "offices")

    await page.get_by_role("button", name="Withdraw $").click()

    await expect(page.locator("#office1 .note")).to_contain_text("You withdrew")
    assert recorded_scenario.system.stablecoin.balanceOf(operator) == state.operatorEarned > 0
