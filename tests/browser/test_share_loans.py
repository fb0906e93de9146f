"""Holders borrow against shares in the browser, and others lend and buy, with their own wallets."""

from __future__ import annotations

import asyncio

import pytest
from playwright.async_api import Page, expect

from tests.browser.conftest import Market, follow, keep_picture
from tests.browser.test_pages import LOOKS, faults
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.marketplace import Marketplace
from tests.support.features.share_loans import (
    OFFER,
    admit_wallet,
    lend_to_holder,
    loan_command,
    loans_of,
    pass_days,
    post_loan_offer,
    stream_income,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.fixture(scope="module")
def market(marketplace: Marketplace) -> Market:
    return Market(marketplace.scenario, (marketplace.share,) * 2, marketplace.record.deployment)


async def submit(page: Page, part: str, expected_note: str, **fields: str) -> None:
    for name, value in fields.items():
        await page.fill(f"#{part} [name={name}]", value)
    await page.click(f"#{part} form button")
    await expect(page.locator(f"#{part} .note")).to_contain_text(expected_note)


async def test_loan__offered_called_bought_and_repaid__each_by_wallet(
    open_page, marketplace, wallet
):
    """The borrower pledges 600 of 1,000 shares. No investor may hold fewer than 100."""
    borrower, newcomer, lender = marketplace.holder, marketplace.newcomer, marketplace.lender
    page = await open_page("/cluster/1/market")
    await follow(page.get_by_role("link", name="Loans against shares"))
    wallet.accounts = [lender.address]
    await submit(
        page, "lend", expected_note="is posted", dollars="20000", limit="15", rate="11", notice="7"
    )

    # The borrower can take the offer only after admission by the KYC provider.
    wallet.accounts = [borrower.address]
    await page.get_by_label("11.00%").check()
    await submit(page, "borrow", expected_note="ask your KYC provider", dollars="7500")
    await asyncio.to_thread(admit_wallet, marketplace)
    await submit(page, "borrow", expected_note="$7,500.00 were paid out")

    # The lender calls the loan, and then cancels the offer.
    await follow(page.locator("#loans th a").first)
    wallet.accounts = [lender.address]
    await submit(page, "call", expected_note="The lender called the loan")
    # The outcome stays, and its button goes.
    await expect(page.locator("#withdraw-call button")).to_be_visible()
    await expect(page.locator("#call .note")).to_be_visible()
    await expect(page.locator("#call button")).to_be_hidden()
    await expect(page.locator("#buyer")).to_be_hidden()
    await keep_picture(page, "share-loan-called-light")

    await page.goto(f"/portfolio/{lender.address}/share-loans")
    await page.get_by_label("11.00%").check()
    await submit(page, "offers", expected_note="is cancelled")

    # The notice ends and the shares are auctioned. Only an existing holder may buy as few as 50.
    # The price starts at six times the loan's limit of $15 per share.
    pass_days(7)
    await page.goto("/cluster/1/market")
    await follow(page.get_by_role("link", name="Buy at $90.00"))
    wallet.accounts = [newcomer.address]
    await submit(page, "buy", expected_note="100 shares would be accepted", shares="50")
    wallet.accounts = [marketplace.other_holder.address]
    await submit(page, "buy", expected_note="bought 50 shares at $90.00 each")

    # The borrower repays $500, then the rest, and gets back the 600 - 50 unsold shares.
    await page.goto(f"/portfolio/{borrower.address}")
    await expect(page.locator(".notice.alert")).to_contain_text("are being auctioned")
    await follow(page.get_by_role("link", name="Repay the loan"))
    wallet.accounts = [borrower.address]
    await submit(page, "repay", expected_note="are left", dollars="500")
    await submit(page, "repay", expected_note="The loan is repaid", dollars="")
    await expect(page.locator(".notice")).to_have_count(0)
    await submit(page, "release", expected_note="550 shares were released")
    await expect(page.locator("main button:visible")).to_have_count(0)
    await keep_picture(page, "share-loan-repaid-light")
    assert marketplace.share.balanceOf(borrower) == (1_000 - 50) * SHARE
    assert loans_of(marketplace).debtUsd6(1, borrower) == 0


async def test_share_loan_pages__in_each_look__are_accessible_and_fit(
    open_page, marketplace, visits
):
    borrower, other_borrower, lender = (
        marketplace.holder,
        marketplace.other_holder,
        marketplace.lender,
    )

    # Fill the pages: a trade, a running loan, a called loan in its auction, and open offers. The
    # amounts are arbitrary.
    def arrange() -> None:
        _, sale = marketplace.post(other_borrower, shares=150 * SHARE)
        marketplace.approve_all(marketplace.newcomer)
        marketplace.market.take(sale, 100 * SHARE, sender=marketplace.newcomer)
        offer = lend_to_holder(marketplace)
        marketplace.run(
            f"share_loan --cluster 1 --borrower {other_borrower} --admit",
            marketplace.scenario.kyc_provider,
        )
        marketplace.run(f"share_loan --borrow {offer} --dollars 10500", other_borrower)
        marketplace.run(loan_command(marketplace, "--call"), lender)
        stream_income(marketplace, 1_000 * USD)
        marketplace.run(loan_command(marketplace, "--collect"), lender)
        stream_income(marketplace, 400 * USD)
        pass_days(5)
        marketplace.run(loan_command(marketplace, "--lower"), lender)
        marketplace.run(loan_command(marketplace, "--price 75.5"), borrower)
        post_loan_offer(marketplace, f"{OFFER} --min-dollars 1000 --hours 72")
        post_loan_offer(
            marketplace, f"{OFFER} --rate-bps 875 --borrower {borrower}", marketplace.newcomer
        )
        marketplace.stablecoin.approve(
            loans_of(marketplace), 12_000 * USD, sender=marketplace.newcomer
        )
        marketplace.post(borrower, shares=100 * SHARE)

    await asyncio.to_thread(arrange)
    for look, options in LOOKS.items():
        page = await open_page("/portfolio", **options)
        for name, path in (
            ("cluster", "/cluster/1/share-loans"),
            ("auction", f"/cluster/1/share-loans/{borrower}"),
            ("running", f"/cluster/1/share-loans/{other_borrower}"),
            ("unknown", f"/cluster/1/share-loans/{lender}"),
            ("lender", f"/portfolio/{lender}/share-loans"),
            ("portfolio", f"/portfolio/{borrower}"),
            ("no-own-shares", f"/portfolio/{other_borrower}"),
            ("market", "/market"),
            ("cluster-market", "/cluster/1/market"),
        ):
            await page.goto(path)
            await keep_picture(page, f"share-loan-{name}-{look}")
            assert await faults(page) == []
            assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")

    # The lender has not borrowed, so the 404 of the "unknown" page is expected.
    visits.complaints[:] = [one for one in visits.complaints if "status of 404" not in one]
