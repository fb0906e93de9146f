"""Investors trade shares in the browser, with their own wallets."""

import re

import pytest
from ape import chain
from playwright.async_api import expect

from tests.browser.conftest import PHONE, Market, connect, follow, keep_picture
from tests.browser.test_pages import LOOKS, check_looks, faults
from tests.support.contracts.scenario import SHARE, USD, current_epoch
from tests.support.features.marketplace import Marketplace
from tests.support.website.browser_wallet import REJECTED

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.fixture(scope="module")
def market(marketplace: Marketplace) -> Market:
    return Market(marketplace.scenario, (marketplace.share,) * 2, marketplace.record.deployment)


async def test_trade__post_buy_sell_and_cancel__each_by_wallet(open_page, marketplace, wallet):
    """The wallet starts as the holder's. The newcomer has $50,000 and no shares."""
    marketplace.post(
        marketplace.other_holder, is_sale=False, shares=50 * SHARE, price_usd6=29 * USD
    )

    # The holder offers 400 shares, with two transactions: an approval and the offer.
    page = await open_page("/cluster/1/market")
    await page.click("#buy >> text=Sell")
    await page.fill("#sell-amount", "400")
    await page.fill("#sell-price", "30.40")
    await page.click("#sell >> text=More options")
    await page.fill("#sell [name=smallest]", "1")
    await expect(page.locator("#sell output")).to_contain_text("$12,160.00 for 400 shares, if")
    await page.click("#sell form .button")
    await expect(page.locator("#sell .note")).to_contain_text("is posted")
    assert [sent["to"] for sent in wallet.sent()] == [
        marketplace.share.address,
        marketplace.market.address,
    ]

    # The newcomer tries to buy too few, and then buys $7,600 / $30.40 = 250 shares.
    wallet.accounts = [marketplace.newcomer.address]
    await page.click("#sell >> text=Buy")
    await page.fill("#buy-amount", "80 shares")
    await page.click("#buy form .button")
    await expect(page.locator("#buy .note")).to_have_text(
        "The buyer would hold 80 shares, less than the least holding of 100. 100 shares would be"
        " accepted."
    )
    assert len(wallet.sent()) == 2
    await page.fill("#buy-amount", "7,600")
    await expect(page.locator("#buy output")).to_contain_text("get 250 shares for $7,600.00")
    await page.click("#buy form .button")
    await expect(page.locator("#buy .note")).to_have_text("You bought 250 shares for $7,600.00.")
    await expect(page.locator("#trades")).to_contain_text("You bought 250 at $30.40")
    await expect(page.locator("#buy .balance")).to_contain_text("$42,400.00 in your wallet")

    # The newcomer sells 50 of them to the $29 bid.
    await page.click("#buy >> text=Sell")
    await page.click("#sell >> text=New order")
    await expect(page.locator("#sell [name=smallest]")).to_have_value("")
    await page.fill("#sell-amount", "all")
    await expect(page.locator("#sell-amount")).to_have_value("250")
    await page.fill("#sell-amount", "50")
    await page.click("#sell form .button")
    # The result stays when the last offer is gone.
    await expect(page.locator("#book")).to_contain_text("Nobody offers to buy")
    await expect(page.locator("#sell .note")).to_have_text("You sold 50 shares for $1,450.00.")
    assert marketplace.share.balanceOf(marketplace.newcomer) == 200 * SHARE
    assert marketplace.stablecoin.balanceOf(marketplace.holder) == 7_600 * USD
    await keep_picture(page, "traded-light")

    # The holder cancels the rest of the offer.
    wallet.accounts = [marketplace.holder.address]
    await page.goto(f"/portfolio/{marketplace.holder.address}/market")
    await page.get_by_label("Sell at $30.40").check()
    await page.click("#offers button")
    await expect(page.locator("#offers .note")).to_contain_text("is cancelled")
    await expect(page.locator("#offers")).to_contain_text("There are none.")


async def test_post__far_below_the_bid__is_signed_only_after_the_warning_is_acknowledged(
    open_page, marketplace, wallet
):
    marketplace.post(marketplace.other_holder, is_sale=False, price_usd6=29 * USD)
    page = await open_page("/cluster/1/market#sell", reviews=True)
    await page.fill("#sell-amount", "400")
    await page.fill("#sell-price", "3.04")
    await page.click("#sell form .button")
    await expect(page.locator(".review .warning").first).to_contain_text("89% below the best bid")
    await check_looks(page, "review")

    # Without "I accept", the review's button signs nothing.
    await page.click(".review .button")
    await page.click(".review >> text=Cancel")
    await expect(page.locator("#sell .note")).to_have_text("Nothing was sent.")
    assert not wallet.sent()

    await page.click("#sell form .button")
    await page.get_by_label("I accept").check()
    await page.click(".review .button")
    await expect(page.locator("#sell .note")).to_contain_text("is posted")


async def test_change_price__taken_meanwhile_and_declined__can_be_finished_with_the_rest(
    open_page, marketplace, wallet
):
    """The holder offers 400 shares to a friend, who takes 150 just before the cancellation."""
    friend = marketplace.newcomer
    _, offer = marketplace.post(marketplace.holder, taker=friend.address, min_shares=100 * SHARE)
    marketplace.approve_all(friend)
    page = await open_page("/cluster/1/market", viewport=PHONE, reviews=True)
    await connect(page, wallet, marketplace.holder)

    async def sign(words: str) -> None:
        await expect(page.locator(".review")).to_contain_text(words)
        await page.get_by_label("I accept").check()
        await page.click(".review .button")

    await follow(page.get_by_role("link", name="Change the price"))
    await page.get_by_label("New price").fill("31")
    await page.click("#change .button")
    await expect(page.locator(".review")).to_contain_text("400 shares at $31.00")
    wallet.before_sending = lambda: marketplace.market.take(offer, 150 * SHARE, sender=friend)
    await sign("Cancel your offer to sell at $30.40")

    # The page asks again. The holder agrees, but declines in the wallet.
    await expect(page.locator(".review")).to_contain_text("Somebody has taken 150 shares")
    await keep_picture(page, "price-taken")
    wallet.before_sending = None
    wallet.errors["eth_sendTransaction"] = REJECTED
    await sign("250 shares at $31.00")
    await expect(page.locator("#change h2")).to_have_text("Post your offer again")
    await expect(page.locator("#change-status")).to_contain_text("Nothing more was sent")
    await expect(page.locator("#own li")).to_have_count(0)
    await keep_picture(page, "price-declined")

    wallet.errors.clear()
    await page.click("#change .button")
    await sign(friend.address)
    await expect(page.locator("#own h2")).to_have_text(["Your offer: sell 250 at $31.00"])
    await expect(page.locator("#book")).to_contain_text("only for")
    await keep_picture(page, "price-changed")


async def test_buy__declined_after_the_approval__says_what_was_sent(open_page, marketplace, wallet):
    marketplace.post(marketplace.holder)
    wallet.accounts = [marketplace.newcomer.address]
    wallet.before_sending = lambda: wallet.errors.update(eth_sendTransaction=REJECTED)
    page = await open_page("/cluster/1/market")
    await page.fill("#buy-amount", "3040")

    await page.click("#buy form .button")

    await expect(page.locator("#buy .note")).to_have_text(
        "You declined in your wallet. Only the approval was sent, which moves no money."
    )


async def test_buy__reloaded_while_the_wallet_sends__shows_that_trade(
    open_page, marketplace, wallet
):
    marketplace.post(marketplace.holder, price_usd6=30_400_000)
    marketplace.approve_all(marketplace.newcomer)
    wallet.accounts = [marketplace.newcomer.address]
    wallet.silent.add("eth_sendTransaction")  # The wallet never answers this request.
    page = await open_page("/cluster/1/market")
    await page.fill("#buy-amount", "3040")
    await page.click("#buy form .button")
    await expect(page.locator("#buy .note")).to_contain_text("Check this in your wallet")

    await page.reload()

    await expect(page.locator("#buy .note")).to_contain_text("Do not repeat it")
    await expect(page.locator("#buy form .button")).to_have_attribute("aria-disabled", "true")

    # The wallet sends the transaction at last.
    (sent,) = wallet.sent()
    marketplace.newcomer.transfer(sent["to"], 0, data=sent["data"])
    await expect(page.locator("#buy .note")).to_have_text("You bought 100 shares for $3,040.00.")


async def test_buy__cancelled_in_the_wallet__frees_the_ticket(open_page, marketplace, wallet):
    marketplace.post(marketplace.holder, price_usd6=30_400_000)
    marketplace.approve_all(marketplace.newcomer)
    wallet.accounts = [marketplace.newcomer.address]
    wallet.relay = lambda _: f"0x{'5a' * 32}"  # Returns a hash, but sends nothing.
    page = await open_page("/cluster/1")
    await page.fill("#buy-amount", "3040")
    await page.click("#buy form .button")
    await expect(page.locator("#buy .note")).to_contain_text("Sent.")
    await page.reload()
    await expect(page.locator("#buy .note")).to_contain_text("Do not repeat it")

    # Blocks before and after the cancellation make the server search for it.
    chain.mine(3)
    # A wallet cancels by using the nonce for an empty transfer to itself.
    marketplace.newcomer.transfer(marketplace.newcomer, 0)
    chain.mine(2)

    await expect(page.locator("#buy .note")).to_contain_text("You cancelled it in your wallet")
    wallet.relay = None
    await page.fill("#buy-amount", "3040")
    await page.click("#buy form .button")
    await expect(page.locator("#buy .note")).to_have_text("You bought 100 shares for $3,040.00.")


async def test_outcome__nonce_is_used_by_another_call__is_still_pending(server, marketplace):
    """An approval takes the trade's nonce. A pending outcome has only the field `since`."""
    _, offer = marketplace.post(marketplace.holder)
    path = f"/portfolio/{marketplace.newcomer.address}"
    start = (await server.get(f"{path}/newest-block")).json()
    data = marketplace.market.take.encode_input(offer, 100 * SHARE).to_0x_hex()
    marketplace.approve_all(marketplace.newcomer)

    call = {"to": marketplace.market.address, "data": data, "sender": marketplace.newcomer.address}
    watch = {"since": start["block"], "nonce": start["nonce"]}
    outcome = await server.get(f"{path}/transaction/0x{'5a' * 32}", params=call | watch)

    assert outcome.json().keys() == {"since"}


async def test_terms__first_on_a_page__are_explained_also_after_a_renewal(open_page, marketplace):
    page = await open_page("/cluster/1#details")
    term = page.locator("dfn", has_text="Power usage effectiveness")
    await expect(term).to_have_attribute("data-meaning", re.compile("cooling"))

    await page.evaluate("renewFigures()")

    await expect(term).to_have_count(1)


async def test_choice__offer_replaced_by_a_dearer_one__is_dropped(open_page, marketplace):
    _, offer = marketplace.post(marketplace.other_holder, price_usd6=30_400_000)
    page = await open_page("/cluster/1/market")
    await follow(page.get_by_role("link", name="Buy at $30.40"))
    await expect(page.get_by_label("Take only the offer at $30.40")).to_be_checked()
    marketplace.market.cancel(offer, sender=marketplace.other_holder)
    marketplace.post(marketplace.other_holder, price_usd6=90 * USD)
    await page.evaluate("renewFigures()")
    await expect(page.locator("#book")).to_contain_text("$90.00")
    await expect(page.locator("#buy [name=offer]")).to_have_count(0)


async def test_market_pages__in_each_look__are_accessible_and_fit(open_page, marketplace):
    newcomer, operator, now = marketplace.newcomer, marketplace.scenario.operator, current_epoch()
    # Fill the pages: a lease with long markup, a curtailment and an outage, then three offers and a
    # trade. The amounts are arbitrary.
    marketplace.rent(newcomer, gpus=4, hours=720, price_usd6=2_200_000)
    marketplace.leases.place(1, [b"\x01" * 32], b"<img src=//x.test>" * 14, sender=operator)
    marketplace.leases.announceCurtailment(1, now + 60, now + 62, 4, sender=operator)
    marketplace.settle(lease_id=1, hours=24, missing_gpu_seconds=0)
    marketplace.settle(lease_id=1, hours=24, missing_gpu_seconds=4 * 42_600)
    _, offer = marketplace.post(marketplace.holder, min_shares=100 * SHARE)
    marketplace.post(
        marketplace.other_holder, shares=1_000 * SHARE, price_usd6=31 * USD, taker=newcomer.address
    )
    marketplace.post(newcomer, is_sale=False, price_usd6=29 * USD)
    marketplace.market.take(offer, 250 * SHARE, sender=newcomer)
    for look, options in LOOKS.items():
        page = await open_page("/portfolio", **options)
        for name, path in (
            ("market", "/market"),
            ("cluster-market", "/cluster/1/market"),
            ("account-market", f"/portfolio/{newcomer.address}/market"),
            ("lease", "/lease/1"),
        ):
            await page.goto(path)
            await keep_picture(page, f"{name}-{look}")
            assert await faults(page) == []
            assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")
