"""What the pages look like, and what they do by themselves."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import pytest
from ape import chain
from playwright.async_api import Page, expect

from tests.browser.conftest import (
    DESKTOP,
    HOSTILE_NAME,
    PHONE,
    keep_picture,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

AXE: Final = Path(__file__).resolve().parents[2] / "node_modules" / "axe-core" / "axe.min.js"
PAST_NEXT_RENEWAL_MS: Final = 31_000
LOOKS: Final[dict[str, dict[str, Any]]] = {
    "light": {"viewport": DESKTOP, "color_scheme": "light"},
    "phone-dark": {"viewport": PHONE, "color_scheme": "dark", "has_touch": True},
}
PATHS: Final = {
    "clusters": "/",
    "cluster": "/cluster/1",
    "operator": "/cluster/1/operator",
    "portfolio": "/portfolio/{}",
    "address": "/portfolio",
    "statement": "/portfolio/{}/statement",
    "statement-to-print": "/portfolio/{}/statement.html?year={year}",
    "receipt": "/receipt",
    "connect-for-keys": "/keys",
}


async def faults(page: Page) -> list[str]:
    """The accessibility rules that the page breaks in any of its tabs, and where."""
    if not await page.evaluate("'axe' in window"):
        await page.evaluate(AXE.read_text())
    panes = page.locator(".pane")
    await panes.evaluate_all("panes => panes.forEach(pane => pane.style.display = 'grid')")
    found = await page.evaluate(
        "axe.run({resultTypes: ['violations']}).then(run => run.violations)"
    )
    assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    await panes.evaluate_all("panes => panes.forEach(pane => pane.style.display = '')")
    return [
        f"{one['id']}: {node['html']} {node['failureSummary']}"
        for one in found
        for node in one["nodes"]
    ]


async def check_looks(page: Page, name: str) -> None:
    """The page as it is now, in each look."""
    for look, options in LOOKS.items():
        await page.set_viewport_size(options["viewport"])
        await page.emulate_media(color_scheme=options["color_scheme"])
        await keep_picture(page, f"{name}-{look}")
        assert await faults(page) == []
        assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")


@pytest.mark.parametrize("look", LOOKS)
async def test_pages__in_each_look__are_accessible_and_fit(open_page, holder, look):
    page = await open_page("/", **LOOKS[look])
    year = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).year
    for name, path in PATHS.items():
        await page.goto(path.format(holder.address, year=year))
        await keep_picture(page, f"{name}-{look}")

        assert await faults(page) == []
        # Nothing is wider than the window.
        assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")


async def test_portfolio__without_javascript__says_how_to_claim_and_escapes_names(
    open_page, market, holder
):
    page = await open_page(f"/portfolio/{holder.address}", java_script_enabled=False)
    await keep_picture(page, "portfolio-no-script")

    await expect(page.locator(".hero")).to_contain_text("Claiming here needs JavaScript")
    await expect(page.locator("[data-sign=claim]").first).to_be_hidden()
    await page.click(".hero >> text=Claim without a browser wallet")
    await expect(page.locator(".otherwise code")).to_be_visible()
    # A share's name is text wherever it is shown.
    assert await page.locator(f"text={HOSTILE_NAME}").count() >= 3


async def test_portfolio__millions_to_claim__fit_a_phone(open_page, holder):
    page = await open_page(f"/portfolio/{holder.address}", viewport=PHONE, has_own_clock=True)

    await page.locator(".amount [data-rates] span").evaluate("e => e.textContent = '$4,340,000.69'")

    await keep_picture(page, "portfolio-millions")
    assert await page.evaluate("document.documentElement.scrollWidth <= innerWidth")


async def test_front_page__a_long_date_on_a_phone__stays_in_its_column(open_page):
    page = await open_page("/", viewport=PHONE)
    since = page.locator(".card .whole").first

    await since.evaluate("e => e.textContent = 'since September 2027'")

    assert await since.evaluate("e => e.closest('div').scrollWidth <= e.closest('div').clientWidth")


async def shown_usd6(page: Page) -> int:
    """The amount on the page at this moment, in units."""
    shown = await page.locator(".amount [data-rates]").inner_text()
    return int(shown.replace("$", "").replace(",", "").replace(".", ""))


async def test_portfolio__at_each_renewal__equals_the_contracts_answer(open_page, market, holder):
    page = await open_page(f"/portfolio/{holder.address}", has_own_clock=True)
    for hours in (1, 5):
        chain.mine(timestamp=int(chain.blocks.head.timestamp) + hours * 3_600)
        newest = int(chain.blocks.head.number)
        async with page.expect_response("**/portfolio/*"):
            await page.clock.fast_forward(PAST_NEXT_RENEWAL_MS)
        await expect(page.locator("footer")).to_contain_text(f"block {newest} ")
        assert await shown_usd6(page) == pytest.approx(market.ready(holder), abs=1)


async def test_portfolio__server_is_down__says_since_when(open_page, holder, visits):
    page = await open_page(f"/portfolio/{holder.address}", has_own_clock=True)
    visits.is_server_down = True
    await page.clock.fast_forward(PAST_NEXT_RENEWAL_MS)
    await page.clock.fast_forward(PAST_NEXT_RENEWAL_MS)

    await expect(page.locator(".old")).to_contain_text("No new figures since")
    await expect(page.locator(".hero h2").first).to_have_text("Ready to claim")
