"""Investors subscribe and are refunded in the browser, with their own wallet."""

from typing import Any

import pytest
from ape import chain
from ape.api import AccountAPI
from playwright.async_api import expect

from rackstream.domain.formatting import dollars, price
from tests.browser.conftest import HOSTILE_NAME, Market, keep_picture
from tests.browser.test_pages import LOOKS, faults
from tests.support.contracts.borrowing import PRINCIPAL, BorrowingRaise, offer_and_borrow
from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY, HARD_CAP, PRICE
from tests.support.contracts.scenario import USD, Scenario, travel_to

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.fixture(scope="module")
def borrowing(
    scenario: Scenario,
    issuer: AccountAPI,
    newcomer: AccountAPI,
    transfer_agent: AccountAPI,
    relayer: AccountAPI,
    holder: AccountAPI,
) -> BorrowingRaise:
    scenario.attest(holder)
    return offer_and_borrow(scenario, issuer, newcomer, transfer_agent, relayer, HOSTILE_NAME)


@pytest.fixture(scope="module")
def market(scenario: Scenario, borrowing: BorrowingRaise) -> Market:
    """Instead of live clusters: the deployment with the Offering."""
    return Market(scenario, (borrowing.raised.share,) * 2, borrowing.deployment())


async def test_subscribe__approve_and_sign__then_refund_when_it_failed(
    open_page, borrowing, holder, wallet
):
    """The offering has 1,500 shares at $100. Selling only 25 misses its minimum."""
    raised, coin = borrowing.raised, borrowing.scenario.system.stablecoin
    page = await open_page("/cluster/1/offering")
    section = page.locator("#subscribe")
    await section.locator("input").fill("2000")
    await section.locator(".button").click()
    await expect(section.locator(".note")).to_have_text(
        "1,500 shares are left. Choose a number between 1 and 1,500."
    )
    assert not wallet.sent()

    borrowing.scenario.give_usd(holder, 25 * PRICE)
    wallet.late_answers = 2  # Its node reports an old block number twice.
    await section.locator("input").fill("25")
    await section.locator("input").press("Enter")
    await expect(section.locator(".note")).to_contain_text("You subscribed 25 shares.")
    assert [sent["to"] for sent in wallet.sent()] == [coin.address, raised.offering.address]
    # The second signature waited until the wallet's node had the approval.
    before_signing = [method for method, _ in wallet.requests[-5:-1]]
    assert before_signing == [*["eth_blockNumber"] * 3, "eth_chainId"]
    assert raised.offering.subscriptionOf(1, holder).shares == 25
    # The page shows the state after it.
    await expect(page.locator(".raised")).to_contain_text("$2,500.00 subscribed")
    await keep_picture(page, "subscribed-light")

    # The offering closes below its minimum, so the portfolio offers a refund.
    raised.close()
    await page.goto(f"/portfolio/{holder.address}")
    await expect(page.locator(".notice").first).to_contain_text("Offering failed")
    await expect(page.locator(".at-risk, .worth .bad")).to_have_count(0)
    await page.click("#positions >> text=Manage")
    section = page.locator("#subscription1")
    await section.get_by_role("button", name="Refund $2,500.00").click()
    # The refund empties the portfolio, so the outcome moves to the top of the page.
    await expect(page.locator(".last-outcome")).to_contain_text("$2,500.00 was paid back")
    await expect(section.get_by_role("button")).to_have_count(0)
    assert coin.balanceOf(holder) == 25 * PRICE


async def test_claim_loan__after_a_payment__pays_the_lender(
    open_page, borrowing, oracle_admin, keeper, holder, customer, wallet
):
    _lend_and_earn(borrowing, oracle_admin, keeper, holder, customer)
    borrowing.facility.book(sender=keeper)
    lender, coin = borrowing.lender, borrowing.scenario.system.stablecoin
    due = borrowing.facility.claimableUsd6(lender)
    wallet.accounts = [lender.address]
    page = await open_page(f"/portfolio/{lender.address}")
    section = page.locator(".hero")
    await expect(section).to_contain_text(f"This includes {dollars(due)} from {HOSTILE_NAME}")
    await section.get_by_role("button", name="Claim").click()

    await expect(section.locator(".note")).to_contain_text(f"{price(due)} was paid to")
    assert coin.balanceOf(lender) == due > 0
    # The figures beside it are renewed.
    await expect(page.locator("dt:has-text('+ Withdrawn') + dd")).to_have_text(dollars(due))


async def test_lend__open_loan__refuses_too_much_and_takes_the_rest(
    open_page, borrowing, oracle_admin, keeper, holder, wallet
):
    _sell_and_accept_hardware(borrowing, oracle_admin, keeper, holder, HARD_CAP)
    borrowing.lend(PRINCIPAL - 500 * USD)
    borrowing.scenario.give_usd(holder, 600 * USD)
    page = await open_page("/cluster/1/loans")
    await page.fill("#lent", "600")
    await page.click("#lend .button")
    await expect(page.locator("#lend .note")).to_contain_text("more than can be lent now, $500.00")
    assert not wallet.sent()

    await page.click("#lend >> text=Max")
    await expect(page.locator("#lent")).to_have_value("500")
    await page.click("#lend .button")
    await expect(page.locator("#lend")).to_contain_text(
        "No loan of this cluster can be funded at the moment."
    )
    await expect(page.locator("#lend .note")).to_contain_text("You lent $500.00.")
    assert borrowing.facility.balanceOf(holder) > 0
    assert borrowing.scenario.system.stablecoin.balanceOf(holder) == 100 * USD


async def test_subscribe__not_admitted__is_refused_before_signing(
    open_page, borrowing, customer, wallet
):
    wallet.accounts = [customer.address]
    page = await open_page("/cluster/1/offering")
    await page.fill("#shares", "1")
    await page.press("#shares", "Enter")

    await expect(page.locator("#admission")).to_contain_text("You cannot apply on this site")
    assert not wallet.sent()


async def _assert_accessible_and_fits(page: Any, name: str, look: str) -> None:
    await keep_picture(page, f"{name}-{look}")
    assert await faults(page) == []
    assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")


def _sell_and_accept_hardware(
    borrowing: BorrowingRaise, oracle_admin, keeper, holder, shares: int
) -> None:
    keys = tuple(reporter_keys(4))
    oracle = borrowing.scenario.system.oracle
    oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    borrowing.sell([holder], [shares])
    borrowing.accept(ReporterGroup(oracle, keys, keeper))
    borrowing.raised.offering.release(1, sender=keeper)


def _lend_and_earn(
    borrowing: BorrowingRaise,
    oracle_admin: AccountAPI,
    keeper: AccountAPI,
    holder: AccountAPI,
    customer: AccountAPI,
    shares: int = HARD_CAP,
) -> None:
    """Sell the last shares, accept the hardware, lend, and earn for a month."""
    _sell_and_accept_hardware(borrowing, oracle_admin, keeper, holder, shares)
    borrowing.lend()
    travel_to(int(chain.pending_timestamp) + 35 * DAY)
    borrowing.earn(customer, 24_000 * USD)


@pytest.mark.parametrize("look", LOOKS)
async def test_financing_pages__in_each_look__are_accessible_and_fit(
    open_page, borrowing, oracle_admin, keeper, holder, customer, look
):
    raised, trustee = borrowing.raised, borrowing.scenario.trustee
    raised.subscribe(holder, 600)
    page = await open_page("/offerings", **LOOKS[look])
    await _assert_accessible_and_fits(page, "offerings", look)
    await page.goto("/cluster/1/offering")
    await _assert_accessible_and_fits(page, "offering", look)
    await page.goto(f"/portfolio/{holder.address}")
    await _assert_accessible_and_fits(page, "investments", look)

    _lend_and_earn(borrowing, oracle_admin, keeper, holder, customer, HARD_CAP - 600)
    sale = raised.vehicle.windUp.encode_input(customer, 90_000 * USD, 0, b"\x11" * 32)
    borrowing.consent(raised.vehicle, sale, raised.sponsor, trustee, borrowing.lender)
    payee = raised.offering.changePayee.encode_input(1, customer)
    borrowing.consent(raised.offering, payee, trustee)
    for name, path in (
        ("offering-live", "/cluster/1/offering"),
        ("loans", "/cluster/1/loans"),
        ("financed-cluster", "/cluster/1"),
        ("financed-portfolio", f"/portfolio/{holder.address}"),
        ("lender", f"/portfolio/{borrowing.lender.address}"),
    ):
        await page.goto(path)
        await _assert_accessible_and_fits(page, name, look)
