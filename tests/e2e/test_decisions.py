"""On a phone, a holder follows only what the pages say: to a new operator, and to a sale."""

import asyncio
from urllib.parse import urlsplit

import pytest
from playwright.async_api import expect

import rackstream
from tests.browser.conftest import PHONE, follow
from tests.browser.test_pages import check_looks
from tests.e2e.owners import visiting
from tests.support.operator_site import HOLDER, OPERATOR, RENT, SPONSOR, SUCCESSOR, TRUSTEE, Site

SMALL_HOLDER = "TEST::2"
BUYER = "TEST::4"
GPUS = ["GPU-a", "GPU-b"]


@pytest.fixture
def site(tmp_path, monkeypatch):
    """`HOLDER` has 450 of 600 shares. Nobody has delegated."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with rackstream.local(tmp_path / "chain", quiet=True) as platform:
        platform.create_cluster(
            "Harbor",
            "HAR",
            gpus=len(GPUS),
            model="H100",
            holders={HOLDER: 450, SMALL_HOLDER: 150},
            share_price=100,
            issuer=SPONSOR,
            operator=OPERATOR,
            forecast={"rent": RENT, "utilisation": 0.7},
        ).send()
        platform.simulate(1, 3, rent=RENT)
        yield Site(platform, tmp_path, monkeypatch)


class Story:
    """Each visit starts at the cluster's page or at a portfolio. The rest is found from there."""

    def __init__(self, site, visit):
        self.site = site
        self.visit = visit
        self.page = visit.page

    async def account(self, name):
        return await asyncio.to_thread(self.site.platform.as_account, name)

    async def pass_days(self, days, uptime):
        await asyncio.to_thread(self.site.platform.simulate, 1, days, uptime=uptime, rent=RENT)
        await asyncio.to_thread(self.site.platform.advance, seconds=3_600)

    async def open(self, name, path=None):
        account = await self.account(name)
        # The server keeps a block for seconds, in which days have passed here.
        newest = self.site.platform.web3.eth.block_number
        url = f"{self.visit.web}/v1/clusters/1/votes"
        while (await (await self.page.request.get(url)).json())["block"]["number"] < newest:
            await self.page.wait_for_timeout(200)
        await self.visit.open(account, path or f"/portfolio/{account.address}")

    async def follow(self, label):
        await follow(self.page.get_by_role("link", name=label, exact=True))

    async def look(self, name):
        await check_looks(self.page, name)

    async def duty(self, name):
        """Return the command of an account's only duty."""
        await self.open(name)
        command = await self.page.locator(".duties p:last-child > code").inner_text()
        return command.removeprefix("rackstream ")


def tell(site, story):
    web = site.platform.start_pages()

    async def run():
        async with visiting(urlsplit(site.rpc_url).port, web, PHONE) as visit:
            await story(Story(site, visit))

    asyncio.run(run())


async def replace_operator(story):
    page, visit, site = story.page, story.visit, story.site
    headline = page.locator(".notice h2").first
    await story.pass_days(8, uptime=0)
    await story.open(HOLDER, "/cluster/1")
    await expect(headline).to_have_text("GPUs down for 8 days")
    await story.look("dark-cluster")
    await story.follow("Replace the operator")
    await page.get_by_role("textbox", name="Successor").fill(
        (await story.account(SUCCESSOR)).address
    )
    await page.get_by_label("Your reasons").fill("Dark for 8 days")
    await visit.press("Propose", "Holders must delegate by")
    await expect(page.locator(".proposal h2")).to_have_text("Replace the operator")

    # The trouble stays the headline, and leads the other holder to delegate.
    await story.open(SMALL_HOLDER, "/cluster/1")
    await expect(headline).to_contain_text("GPUs down")
    await story.follow("See the proposal")
    await expect(page.locator(".ballot h3")).to_have_text("Your 150 shares cannot vote yet")
    await story.look("proposed")
    await visit.press("Delegate to myself", "You vote with your shares")
    await expect(page.locator(".tally")).to_contain_text("600 of 600")

    for days, button, outcome in (
        (3, "For", "Your 450 votes count: for"),
        (7, "Execute the result", "is executed"),
        (14, "Complete the change", "The approved call is executed"),
    ):
        await story.pass_days(days, uptime=0)
        await story.open(HOLDER, "/cluster/1")
        await story.follow("See the proposal")
        await expect(page.get_by_role("button", name=button, exact=True)).to_be_visible()
        await story.look(button.split()[0].lower())
        await visit.press(button, outcome)
    await expect(page.locator(".proposal .tag")).to_have_text("Hand-over")

    # Successor and trustee follow their duties.
    setup = (await story.duty(SUCCESSOR)).removeprefix("init ")
    await asyncio.to_thread(site.install, "first", GPUS, f"{setup} --account {SUCCESSOR}")
    await asyncio.to_thread(site.at, "first", "apply --yes")
    await asyncio.to_thread(site.by, TRUSTEE, await story.duty(TRUSTEE))
    await story.open(SUCCESSOR)
    await expect(page.locator(".duties")).to_contain_text("No duty is due")
    await asyncio.to_thread(site.await_change)
    assert await asyncio.to_thread(site.measure) == (2, 2)

    await story.pass_days(10, uptime=1)
    await story.open(HOLDER)
    await expect(page.locator("main")).not_to_contain_text("GPUs down")
    await page.click(".hero [data-sign=claim]")
    await expect(page.locator(".hero .note")).to_contain_text("Cluster 1 paid $")

    # The card can be read without JavaScript.
    plain = await page.context.browser.new_page(java_script_enabled=False, viewport=PHONE)
    await plain.goto(f"{visit.web}/cluster/1/votes")
    await expect(plain.locator(".ballot")).to_contain_text("450 for")
    await expect(plain.locator(".ballot")).to_contain_text("Done on")


def test_pages__dark_cluster__lead_a_holder_to_a_new_operator_and_a_claim(site):
    tell(site, replace_operator)


def test_course__dismissed_operator_still_measures__the_hand_over_stays_open(site):
    holder = site.platform.as_account(HOLDER)
    holder.propose(1, operator=SUCCESSOR, dismiss_operator=OPERATOR).send()
    (proposal,) = holder.proposals(1)
    for days, order in (
        (3, lambda: holder.vote(1, proposal, "for")),
        (7, lambda: holder.execute_proposal(1, proposal)),
        (14, lambda: holder.complete_proposal(1, proposal)),
    ):
        site.wait(days * 86_400 + 60)
        order().send()

    site.platform.simulate(1, 1, uptime=1, rent=RENT)

    assert holder.proposals(1)[0].course.stage == "hand-over"


async def sell_cluster(story):
    page, visit = story.page, story.visit
    await story.open(HOLDER)
    await story.follow("Put it to a vote")
    await page.get_by_role("button", name="Connect to see my votes").click()
    await expect(page.get_by_role("button", name="Put it to the vote")).to_be_visible()
    await story.look("requested")
    await page.get_by_role("button", name="Put it to the vote").click()
    await expect(page.locator(".proposal .tag")).to_have_text("Proposed")

    for days, name, link, button, outcome in (
        (3, HOLDER, "See the proposal", "For", "votes count: for"),
        (7, HOLDER, "Execute the result", "Execute the result", "is executed"),
        (1, BUYER, "See the sale", "Pay and open the auction", "is executed"),
    ):
        await story.pass_days(days, uptime=1)
        await story.open(name, "/cluster/1")
        await story.follow(link)
        await visit.press(button, outcome)

    await story.pass_days(30, uptime=1)
    await story.open(HOLDER, "/cluster/1")
    await story.follow("Close the auction")
    await page.locator("[data-sign=close-auction]").click()
    await expect(page.locator(".claim[data-state=done]")).to_be_visible()
    await story.open(HOLDER)
    await page.click(".hero [data-sign=claim]")
    await expect(page.locator(".hero .claim[data-state=done]")).to_be_visible()


def test_pages__requested_sale__lead_holder_and_buyer_to_the_payout(site):
    platform = site.platform
    platform.fund(BUYER, 60_000)
    connection = f"--rpc-url {site.rpc_url} --deployments {site.records}"
    for office in (TRUSTEE, SPONSOR):
        site.by(
            office, f"consent wind-up 1 --payer {BUYER} --document s --price 60000 {connection}"
        )
    before_usd6 = platform.balance(HOLDER).balance_usd6

    tell(site, sell_cluster)

    assert platform.balance(HOLDER).balance_usd6 - before_usd6 >= 60_000 * 10**6 * 450 // 600
