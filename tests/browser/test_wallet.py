"""Holders claim and choose payees in the browser, with their own wallet."""

import pytest
from ape import chain, networks
from ape.api import AccountAPI
from playwright.async_api import expect

from rackstream.domain.formatting import dollars
from tests.browser.conftest import Market, keep_picture
from tests.support.contracts.enforcement import ALL
from tests.support.website.browser_wallet import (
    INTERNAL,
    INVALID_PARAMS,
    PENDING,
    REJECTED,
    UNKNOWN_CHAIN,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

CLAIM_ALL_BUTTON = ".hero [data-sign=claim]"
NOTE = ".hero .note"


def _freeze(market: Market, holder: AccountAPI, cluster_id: int) -> None:
    share = market.shares[cluster_id - 1]
    enforcement = share.ENFORCEMENT()
    provider = networks.active_provider
    provider.make_request("anvil_impersonateAccount", [enforcement])
    provider.make_request("anvil_setBalance", [enforcement, hex(10**18)])
    data = share.setFrozenTokens.encode_input(holder, ALL).to_0x_hex()
    order = {"from": enforcement, "to": share.address, "data": data}
    provider.make_request("eth_sendTransactionSync", [order])


async def test_claim__everywhere__says_what_the_chain_paid(open_page, market, holder, wallet):
    coin, desk = market.scenario.system.stablecoin, market.scenario.system.desk
    page = await open_page(f"/portfolio/{holder.address}")

    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")

    paid = int(coin.balanceOf(holder))
    assert paid > 1_000
    await expect(page.locator(NOTE)).to_contain_text(f"{dollars(paid)} to {holder.address[:6]}")
    assert [sent["to"] for sent in wallet.sent()] == [desk.address]
    # The page shows the state after the claim.
    await expect(page.locator("dt:has-text('+ Withdrawn') + dd")).to_have_text(dollars(paid))
    await keep_picture(page, "claimed-light")


async def test_claim__figures_change_later__its_result_stays(open_page, market, holder):
    page = await open_page(f"/portfolio/{holder.address}")
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")

    _freeze(market, holder, cluster_id=1)
    chain.mine(timestamp=int(chain.blocks.head.timestamp) + 3_600)
    await page.evaluate("renewFigures()")

    # The new warning about frozen income takes away neither the result nor the focus.
    await expect(page.locator(".hero .bad")).to_contain_text("more is held")
    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")
    assert await page.evaluate("document.activeElement.textContent") == "Claim"


async def test_claim__one_cluster__leaves_the_other(open_page, market, holder, wallet):
    """The holder has income in two clusters, about $388 of it in the second."""
    first, second = market.shares
    page = await open_page(f"/portfolio/{holder.address}#more")

    payout_row = page.locator(".payouts li").nth(1)
    await payout_row.locator("[data-sign=claim]").click()

    await expect(payout_row.locator(".note")).to_contain_text("Cluster 2 paid $388.")
    assert [sent["to"] for sent in wallet.sent()] == [second.address]
    assert second.claimedUsd6(holder) > 0
    assert first.claimedUsd6(holder) == 0


async def test_payee__another_address__gets_the_next_claim(open_page, market, holder, newcomer):
    page = await open_page(f"/portfolio/{holder.address}#more")
    payout_row = page.locator(".payouts li").first
    await payout_row.locator("summary").click()
    await payout_row.locator("input").fill(newcomer.address)
    await payout_row.locator("form button").click()

    await expect(payout_row.locator(".note")).to_contain_text(f"now go to {newcomer.address}")
    assert market.shares[0].payeeOf(holder) == newcomer.address
    await payout_row.locator("[data-sign=claim]").click()
    await expect(payout_row.locator(".note")).to_contain_text("Cluster 1 paid")
    assert market.scenario.system.stablecoin.balanceOf(newcomer) > 0


@pytest.mark.parametrize(
    ("method", "code", "words"),
    [
        ("eth_sendTransaction", REJECTED, "You declined in your wallet. Nothing was sent"),
        ("eth_requestAccounts", PENDING, "answer that one first. It says: eth_requestAccounts"),
        ("eth_sendTransaction", -32000, "It says: eth_sendTransaction refused"),
    ],
)
async def test_claim__wallet_refuses__says_why_and_can_be_repeated(
    open_page, holder, wallet, method, code, words
):
    wallet.errors[method] = code
    page = await open_page(f"/portfolio/{holder.address}")
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text(words)

    wallet.errors.clear()
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")


@pytest.mark.parametrize("code", [UNKNOWN_CHAIN, INTERNAL])
async def test_claim__wallet_on_another_network__can_switch(open_page, holder, wallet, code):
    """The wallet does not know the local chain, so switching must first add it."""
    wallet.chain_id = 137
    wallet.errors["wallet_switchEthereumChain"] = code
    page = await open_page(f"/portfolio/{holder.address}")
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text("Your wallet is on another network")
    await keep_picture(page, "other-network-light")

    assert not wallet.sent()

    await page.click("text=Switch to the local chain")
    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")
    (added,) = dict(wallet.requests)["wallet_addEthereumChain"]
    assert (added["chainId"], added["rpcUrls"]) == (hex(31_337), ["http://127.0.0.1:8545"])
    assert added["nativeCurrency"] == {"name": "ETH", "symbol": "ETH", "decimals": 18}


async def test_claim__fails_inside_a_bundle_that_pays_another__is_no_success(
    open_page, market, holder, other_holder, wallet
):
    bundle = market.scenario.system.desk.claimMany
    wallet.relay = lambda _: bundle(other_holder, [1, 2], sender=other_holder).txn_hash
    page = await open_page(f"/portfolio/{holder.address}")
    await page.click(CLAIM_ALL_BUTTON)

    await expect(page.locator(NOTE)).to_contain_text("did nothing for this account")
    assert await page.get_attribute(".hero .claim", "data-state") == "failed"


async def test_claim__mined_later_under_another_hash__is_found(
    open_page, market, holder, other_holder, wallet
):
    desk = market.scenario.system.desk
    desk.claimMany(holder, [1], sender=holder)
    chain.mine(timestamp=int(chain.blocks.head.timestamp) + 3_600)
    wallet.relay = lambda _: f"0x{'5a' * 32}"  # Returns a hash, but sends nothing.
    page = await open_page(f"/portfolio/{holder.address}")
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text("Sent.")

    # Neither the account's earlier claim nor that of another account counts.
    desk.claimMany(other_holder, [1, 2], sender=other_holder)
    # The first poll may have begun before that claim, so check the second.
    for _ in range(2):
        async with page.expect_response("**/transaction/*") as polled:
            pass
    assert "block" not in await (await polled.value).json()

    real_hash = networks.active_provider.make_request("eth_sendTransaction", wallet.sent())
    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")
    await expect(page.locator(".hero .more")).to_contain_text(real_hash)


async def test_connect__on_the_portfolio_page__shows_the_own_one_from_then_on(open_page, holder):
    page = await open_page("/portfolio")
    await page.click("text=Show my portfolio")
    await expect(page.locator(".hero h2").first).to_have_text("Ready to claim")

    await page.goto("/")
    await expect(page.locator(".account")).to_contain_text("$0.00, admitted")
    link = page.locator(".top nav").get_by_text("Portfolio")
    await expect(link).to_have_attribute("href", f"/portfolio/{holder.address.lower()}")
    # Disconnecting makes the pages forget the account.
    await page.click(".purse")
    await page.click("text=Disconnect")
    await expect(link).to_have_attribute("href", "/portfolio")


async def test_claim__wallet_of_somebody_else__pays_the_holder(
    open_page, market, holder, newcomer, wallet
):
    wallet.accounts = [newcomer.address]
    page = await open_page(f"/portfolio/{holder.address}")
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text(f"belongs to {holder.address[:6]}")
    assert not wallet.sent()

    await page.click(f"text=Claim for {holder.address[:6]}")
    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")
    coin = market.scenario.system.stablecoin
    assert coin.balanceOf(holder) > 0
    assert coin.balanceOf(newcomer) == 0


async def _order_payee(open_page, holder, payee, **options):
    """Submit the form for a payee of cluster 1, and return that cluster's row."""
    page = await open_page(f"/portfolio/{holder.address}#more", **options)
    payout_row = page.locator(".payouts li").first
    await payout_row.locator("summary").click()
    await payout_row.locator("input").fill(payee.address)
    await payout_row.locator("input").press("Enter")
    return payout_row


async def test_payee__wrong_account__is_refused_until_the_wallet_gives_another(
    open_page, holder, newcomer, wallet
):
    wallet.accounts = [newcomer.address]
    wallet.selected = holder.address
    payout_row = await _order_payee(open_page, holder, newcomer)
    await expect(payout_row.locator(".note")).to_contain_text("can change this")
    assert not wallet.sent()

    await payout_row.get_by_role("button", name="Use another account").click()

    await expect(payout_row.locator(".note")).to_contain_text("now go to")


async def test_payee__network_changes_after_the_first_check__can_switch_and_send(
    open_page, holder, newcomer, wallet
):
    """The visitor changes the network during the review, and again just before signing."""
    payout_row = await _order_payee(open_page, holder, newcomer, reviews=True)
    confirm = payout_row.page.locator(".review .button")
    switch = payout_row.get_by_role("button", name="Switch to the local chain")
    await expect(confirm).to_be_visible()
    wallet.chain_id = 137
    await confirm.click()
    await switch.click()
    assert not wallet.sent()

    wallet.network_at_signing = 137
    await confirm.click()
    await switch.click()
    await confirm.click()

    await expect(payout_row.locator(".note")).to_contain_text("now go to")


@pytest.mark.parametrize("code", [PENDING, INVALID_PARAMS])
async def test_payee__error_that_a_node_can_cause__counts_as_maybe_sent(
    open_page, holder, newcomer, wallet, code
):
    wallet.errors["eth_sendTransaction"] = code
    payout_row = await _order_payee(open_page, holder, newcomer)
    await expect(payout_row.locator(".note")).to_contain_text("eth_sendTransaction refused")

    await payout_row.locator("input").press("Enter")

    await expect(payout_row.locator(".note")).to_contain_text("may still go through")


async def test_claim__several_wallets__the_reader_chooses_again_after_declining(
    open_page, holder, wallet
):
    wallet.errors["eth_requestAccounts"] = REJECTED
    page = await open_page(f"/portfolio/{holder.address}", wallets=("First", "<b>Second</b>"))
    await page.click(CLAIM_ALL_BUTTON)
    await page.get_by_role("button", name="First").click()
    await expect(page.locator(NOTE)).to_contain_text("You declined")

    wallet.errors.clear()
    await page.get_by_role("button", name="<b>Second</b>").click()

    await expect(page.locator(NOTE)).to_contain_text("2 clusters paid")


async def test_claim__no_wallet__says_who_can_claim(open_page, holder):
    page = await open_page(f"/portfolio/{holder.address}", wallets=())
    await page.click(CLAIM_ALL_BUTTON)

    await expect(page.locator(NOTE)).to_contain_text("This browser has no wallet")


async def test_claim__wallet_does_not_answer__says_where_to_look(open_page, holder, wallet):
    wallet.silent.add("eth_sendTransaction")
    page = await open_page(f"/portfolio/{holder.address}", has_own_clock=True)
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text("Nothing is sent before you do")
    assert await page.get_attribute(CLAIM_ALL_BUTTON, "aria-disabled") == "true"

    await page.clock.fast_forward(15_000)
    await expect(page.locator(NOTE)).to_contain_text("Your wallet has not answered yet")
    assert await page.get_attribute(CLAIM_ALL_BUTTON, "aria-disabled") == "false"


async def test_claim__frozen_in_one_cluster__offers_and_pays_the_other(open_page, market, holder):
    """The holder has income in two clusters, about $388 of it in the second."""
    _freeze(market, holder, cluster_id=1)
    page = await open_page(f"/portfolio/{holder.address}")

    assert await page.get_attribute(CLAIM_ALL_BUTTON, "data-clusters") == "2"
    assert await page.locator(".payouts li").first.locator("[data-sign=claim]").count() == 0
    await page.click(CLAIM_ALL_BUTTON)
    await expect(page.locator(NOTE)).to_contain_text("Cluster 2 paid $388.")


async def test_claim__frozen_since_the_page_was_loaded__is_refused_before_signing(
    open_page, market, holder, wallet
):
    page = await open_page(f"/portfolio/{holder.address}#more")
    _freeze(market, holder, cluster_id=1)
    payout_row = page.locator(".payouts li").first
    await payout_row.locator("[data-sign=claim]").click()

    await expect(payout_row.locator(".note")).to_contain_text(
        "A legal order has frozen or replaced"
    )
    assert not wallet.sent()


async def test_claim__frozen_after_signing__says_the_contracts_reason(
    open_page, market, holder, wallet
):
    wallet.before_sending = lambda: _freeze(market, holder, cluster_id=1)
    page = await open_page(f"/portfolio/{holder.address}#more")
    payout_row = page.locator(".payouts li").first
    await payout_row.locator("[data-sign=claim]").click()

    await expect(payout_row.locator(".note")).to_contain_text("The transaction failed")
    await expect(payout_row.locator(".note")).to_contain_text(
        "A legal order has frozen or replaced"
    )


async def test_share__shown_in_the_wallet__is_the_right_token(open_page, market, holder, wallet):
    page = await open_page(f"/portfolio/{holder.address}#more")
    payout_row = page.locator(".payouts li").first
    await payout_row.locator("[data-watch]").click()

    await expect(payout_row.locator(".note")).to_have_text("Your wallet shows RACK1 now.")
    options = {"address": market.shares[0].address, "symbol": "RACK1", "decimals": 6}
    assert ("wallet_watchAsset", {"type": "ERC20", "options": options}) in wallet.requests
    assert market.shares[0].decimals() == 6
