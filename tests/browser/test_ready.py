"""A stranger's way to a first order, on a platform without a test account."""

import json
import re
import secrets
from dataclasses import replace

import pytest
from ape import chain, networks
from playwright.async_api import expect

from tests.browser.conftest import ORIGIN, Market, connect, follow
from tests.browser.first_screen import check_first_screen
from tests.browser.test_pages import check_looks
from tests.browser.test_share_loans import submit
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.marketplace import FUNDS, open_marketplace
from tests.support.website.admissions import providing
from tests.support.website.browser_wallet import BrowserWallet

pytestmark = pytest.mark.asyncio(loop_scope="module")

NOTE = "#buy .note"


@pytest.fixture(scope="module")
def marketplace(request, scenario):
    marketplace = open_marketplace(request, scenario)
    marketplace.post(marketplace.holder)
    return marketplace


@pytest.fixture(scope="module")
def market(marketplace):
    deployment = marketplace.record.deployment
    contracts = {name: one for name, one in deployment.contracts.items() if name != "TestUsd"}
    return Market(
        marketplace.scenario, (marketplace.share,) * 2, replace(deployment, contracts=contracts)
    )


@pytest.fixture
def wallet(marketplace):
    return BrowserWallet([marketplace.newcomer.address], int(chain.chain_id))


@pytest.fixture(scope="module")
def admissions(market, postgres, kyc_provider, tmp_path_factory):
    url, folder = postgres.migrated_url(f"t{secrets.token_hex(6)}"), tmp_path_factory.mktemp("kyc")
    with providing(market.deployment, folder, url, ORIGIN, KEY=kyc_provider.private_key) as started:
        yield started


@pytest.fixture
def urls(admissions):
    return {"admissions_url": admissions.url}


async def order_100_shares(open_page, **options):
    page = await open_page("/cluster/1", **options)
    await page.fill("#buy-amount", "3040")
    await page.press("#buy-amount", "Enter")
    return page


async def test_buy__not_admitted__applies_and_finds_the_order_again(
    open_page, marketplace, wallet, admissions
):
    wallet.accounts = [marketplace.customer.address]
    page = await order_100_shares(open_page)
    await page.get_by_role("button", name="Apply").click()
    identity_check = page.get_by_role("link", name="Start the identity check")
    await expect(identity_check).to_have_attribute("href", re.compile("kyc.example"))
    await check_looks(page, "ready-pending")
    max_words = 110
    await check_first_screen(page, "ready-pending", max_words, "[data-check]")

    # The KYC provider approves the application, which needs a reference to the investor.
    (listed,) = json.loads(admissions.run("list --json").stdout)
    assert (await identity_check.get_attribute("href")).endswith(f"={listed['code']}")
    line = f"approve {listed['code']} --country 528 --class retail"
    assert "must name its investor" in admissions.run(line).stderr
    assert "approved" in admissions.run(f"{line} --reference mira --salt secret").stdout
    # The provider's check sends the applicant back without the order.
    await page.goto("/ready")
    await follow(page.get_by_role("link", name="Review my order"))

    await expect(page.locator(NOTE)).to_contain_text("bought 100")
    assert marketplace.share.balanceOf(marketplace.customer) == 100 * SHARE
    assert len(wallet.sent()) == 2, "the approval and the trade"

    # The first visit of the checklist has the order in its address.
    await page.go_back()
    await page.go_back()
    assert "kind=order" in page.url
    await expect(page.locator("[data-continue]")).to_be_visible()
    await expect(page.locator("[data-continue]")).to_have_text("See the clusters")


async def test_buy__no_wallet__offers_ways_into_a_phones_wallet(open_page):
    page = await order_100_shares(open_page, wallets=())

    await expect(page.get_by_alt_text("QR code of this page")).to_be_visible()
    link = page.get_by_role("link", name="MetaMask")
    await expect(link).to_have_attribute("href", re.compile(r"/dapp/pages.localhost/ready\?.*3040"))
    await check_looks(page, "ready-no-wallet")


async def test_buy__no_coins__names_the_fee_before_the_review(open_page, marketplace, wallet):
    networks.active_provider.make_request("anvil_setBalance", [marketplace.newcomer.address, "0x0"])
    page = await order_100_shares(open_page, reviews=True)

    await expect(page.locator(NOTE)).to_contain_text(re.compile(r"Send it at least 0\.\d+ ETH"))
    assert not await page.locator(".review").count()


async def test_buy__batch_wallet__needs_one_confirmation(open_page, marketplace, wallet, relayer):
    wallet.bundler = relayer.address
    page = await order_100_shares(open_page)

    await expect(page.locator(NOTE)).to_contain_text("bought 100")
    (batch,) = [asked[0] for method, asked in wallet.requests if method == "wallet_sendCalls"]
    assert len(batch["calls"]) == 2, "the approval and the trade"
    assert batch["atomicRequired"] is True
    assert wallet.sent() == []
    assert marketplace.share.balanceOf(marketplace.newcomer) == 100 * SHARE


async def test_buy__two_equal_offers_one_by_one__reports_their_sum_rounded_once(
    open_page, marketplace
):
    for seller in (marketplace.holder, marketplace.other_holder):
        marketplace.post(seller, shares=100 * SHARE, price_usd6=20_091_240)
    page = await open_page("/cluster/1")
    await page.select_option("#buy select", "shares")
    await page.fill("#buy-amount", "200")
    await page.press("#buy-amount", "Enter")

    await expect(page.locator(NOTE)).to_have_text("You bought 200 shares for $4,018.25.")


async def test_buy__batch_of_two_offers__reports_their_sum(open_page, marketplace, wallet, relayer):
    """The order is for $3,040. The new offer fills $3,000 of it, and one at $30.40 the rest."""
    marketplace.post(marketplace.other_holder, shares=100 * SHARE, price_usd6=30 * USD)
    wallet.bundler = relayer.address
    page = await order_100_shares(open_page)

    await expect(page.locator(NOTE)).to_have_text("You bought 101.315789 shares for $3,040.00.")
    assert [method for method, _ in wallet.requests].count("wallet_sendCalls") == 1
    # The seller began with 900 shares.
    assert marketplace.share.balanceOf(marketplace.other_holder) == (900 - 100) * SHARE
    assert wallet.sent() == []


async def test_buy__batch_fails__gives_the_contracts_reason(
    open_page, marketplace, wallet, relayer, compliance
):
    wallet.bundler = relayer.address
    identity = marketplace.scenario.system.identity
    wallet.before_sending = lambda: identity.revokeWallet(marketplace.newcomer, sender=compliance)
    page = await order_100_shares(open_page)

    await expect(page.locator(NOTE)).to_contain_text(re.compile("failed.*not admitted", re.DOTALL))
    assert marketplace.stablecoin.allowance(marketplace.newcomer, marketplace.market) == 0


async def test_buy__wallet_reports_a_failure_but_pays__is_not_paid_twice(
    open_page, marketplace, wallet, relayer
):
    wallet.bundler = relayer.address
    wallet.loses_batches = True
    page = await order_100_shares(open_page)
    await expect(page.locator(NOTE)).to_contain_text("not known yet whether you paid")
    await page.press("#buy-amount", "Enter")
    await expect(page.locator(NOTE)).to_contain_text("you could pay twice")

    # The first order is mined after all, just before the buyer confirms the second.
    wallet.send_batch(*dict(wallet.requests)["wallet_sendCalls"])
    await page.get_by_role("button", name="Send this one too").click()

    await expect(page.locator(NOTE)).to_contain_text("Your earlier order went through")
    assert [method for method, _ in wallet.requests].count("wallet_sendCalls") == 1
    assert marketplace.share.balanceOf(marketplace.newcomer) == 100 * SHARE


async def test_ready__no_coins__goes_on_if_the_wallet_pays_another_way(
    open_page, marketplace, wallet, relayer
):
    wallet.bundler = relayer.address
    networks.active_provider.make_request("anvil_setBalance", [marketplace.newcomer.address, "0x0"])
    page = await order_100_shares(open_page)
    await follow(page.locator("#buy").get_by_role("link", name="Get ready"))
    await expect(page.get_by_text("operator for ETH")).to_be_visible()
    await check_looks(page, "ready-no-coins")

    await page.get_by_role("button", name="My wallet pays it another way").click()
    await follow(page.get_by_role("link", name="Review my order"))

    await expect(page.locator(NOTE)).to_contain_text("bought 100")


async def test_buy__too_few_dollars__leads_to_the_checklist(open_page, marketplace):
    """With $100, the refusal offers more. With nothing, the checklist opens by itself."""
    buyer = marketplace.newcomer
    marketplace.stablecoin.transfer(marketplace.customer, FUNDS - 100 * USD, sender=buyer)
    page = await order_100_shares(open_page)
    await expect(page.locator("#buy").get_by_role("link", name="Add dollars")).to_be_visible()

    marketplace.stablecoin.transfer(marketplace.customer, 100 * USD, sender=buyer)
    await page.press("#buy-amount", "Enter")

    await expect(page.locator("#dollars code")).to_have_text(buyer.address)


async def test_ready__account_switched__shows_the_new_one(open_page, marketplace, wallet):
    """The wallet starts with an admitted account. The customer is not admitted."""
    page = await open_page("/ready")
    await page.get_by_role("button", name="Connect my wallet").click()
    await expect(page.locator("#admission")).to_have_class("done")

    wallet.accounts = [marketplace.customer.address]
    await page.reload()
    await expect(page.locator("#dollars code")).to_have_text(marketplace.customer.address)
    await expect(page.locator("#admission")).not_to_have_class("done")

    switch = "detail => dispatchEvent(new CustomEvent('wallet:accountsChanged', { detail }))"
    await page.evaluate(switch, [marketplace.other_holder.address])
    await expect(page.locator("#dollars code")).to_have_text(marketplace.other_holder.address)


@pytest.mark.parametrize("code", [5750, -32603], ids=["upgrade rejected", "internal error"])
async def test_buy__batch_refused__offers_single_steps(open_page, wallet, relayer, code):
    wallet.bundler, wallet.errors = relayer.address, {"wallet_sendCalls": code}
    page = await order_100_shares(open_page)
    await page.get_by_role("button", name="Sign them one by one").click()

    await expect(page.locator(NOTE)).to_contain_text("bought 100")
    assert len(wallet.sent()) == 2, "the approval and the trade"


async def test_borrow__new_loan_wallet__is_admitted_on_request(open_page, marketplace, wallet):
    page = await open_page("/cluster/1/share-loans#lend")
    await submit(
        page, "lend", expected_note="is posted", dollars="20000", limit="15", rate="11", notice="7"
    )
    await connect(page, wallet, marketplace.other_holder)
    await page.click("#lend .sides >> text=Borrow")
    await submit(page, "borrow", expected_note="must be admitted first", dollars="7500")

    await page.get_by_role("button", name="Admit my loan wallet").click()

    await expect(page.locator("#borrow .note")).to_contain_text("You received $7,500.00")
